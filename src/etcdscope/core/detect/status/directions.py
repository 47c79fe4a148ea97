"""Which directions work and which are silent, from the scrapes of the members that run."""

from collections.abc import Collection, Mapping
from itertools import permutations, takewhile
from math import inf
from typing import Final

from msgspec import Struct

from etcdscope.core.detect.facts.arrivals import (
    JITTER_SECONDS,
    MIN_STALL_SECONDS,
    MISSED_KEEPALIVES,
    SHORTEST_PERIOD_SECONDS,
    Flow,
    Heard,
    KeepalivePeriod,
    Scrapes,
    flow,
    one_stream_stalls,
    peers_heard,
)
from etcdscope.core.detect.status.blame import LinkEvidence
from etcdscope.model.links import Direction, LinkSign

# TCP resends a lost packet after 0.2, 0.4, 0.8 and 1.6 s. Even if a third of all packets is lost,
# only one in a hundred is lost four times in a row.
MIN_CUT_SECONDS: Final = 2.8
# A Raft message shows that its direction works for as long as keepalives cannot show the opposite.
HEARD_SECONDS: Final = MISSED_KEEPALIVES * SHORTEST_PERIOD_SECONDS
# Over a lossy link, most keepalives arrive within this time.
UNSTEADY_JITTER_SECONDS: Final = 1.5
_SILENT: Final = frozenset(
    {
        LinkSign.MESSAGES_MISSING,
        LinkSign.NOTHING_ARRIVES,
        LinkSign.KEEPALIVES_MISSING,
        LinkSign.PRESUMED,
        LinkSign.GIVEN_UP,
    }
)


class LinkSample(Struct, frozen=True):
    """The latest evidence about a direction, and since when it has held."""

    sign: LinkSign
    since: float

    @property
    def is_silent(self) -> bool:
        return self.sign in _SILENT


class LinkSamples(Struct, frozen=True):
    """A direction without evidence has no sample. ``unheard``: as in ``LinkEvidence``.

    ``counted_since``: for each member whose number of peers is certain, since when it has been so.
    ``are_current``: each member with scrapes has had one since the latest fault began.
    ``port_blocked``: as in ``Blame``. Its keepalives are left out of the counts.
    """

    members: frozenset[str]
    by_direction: Mapping[Direction, LinkSample]
    unheard: Mapping[str, tuple[int, int]]
    counted_since: Mapping[str, float]
    are_current: bool
    port_blocked: str = ""

    def is_counted(self, member: str) -> bool:
        least, most = self.unheard.get(member, (0, 0))
        return member in self.counted_since and least == most

    def measured(self, also_silent: Collection[Direction] = ()) -> LinkEvidence:
        """``also_silent``: directions without a sample that other evidence shows to be silent."""
        silent = {direction for direction, one in self.by_direction.items() if one.is_silent}
        also_silent = [one for one in also_silent if one[0] != self.port_blocked]
        unheard = {}
        for member, (least, most) in self.unheard.items():
            known = sum(receiver == member for _, receiver in also_silent)
            unheard[member] = max(least - known, 0), max(most - known, 0)
        working = frozenset(self.by_direction.keys() - silent)
        explained = {(self.port_blocked, peer) for peer in self.members if self.port_blocked}
        working |= explained - silent
        return LinkEvidence(self.members, working, frozenset({*silent, *also_silent}), unheard)


def flows(scrapes: Mapping[str, Scrapes]) -> dict[Direction, Flow]:
    pairs = permutations(scrapes, 2)
    return {pair: flow(scrapes, *pair) for pair in pairs if scrapes[pair[1]]}


def silent_since(one: Flow) -> float | None:
    """Return since when Raft messages have been sent in vain, if that is long enough for a cut."""
    if not one.missed or one.missed[-1][1] < one.at - _recent_seconds(one):
        return None
    start, end = one.missed[0]
    is_steady = start - one.heard_by < HEARD_SECONDS / 2
    since = one.heard_by if is_steady else end
    return since if one.at - since >= MIN_CUT_SECONDS and (is_steady or one.missed[1:]) else None


def _recent_seconds(one: Flow) -> float:
    """Return for how long a missed message counts: the sender may have nothing more to send."""
    start, end = one.missed[-1]
    return max(HEARD_SECONDS, 2 * (end - start))


class Circumstances(Struct, frozen=True, kw_only=True):
    """What is known beside the counters.

    ``changed_at``: when a member last went or returned, or a cut was repaired. Earlier keepalives
    prove nothing now.
    ``overdue``: the directions that Raft shows to be silent, and since when.
    ``presumed``: those of them that may still work, since Raft shows only that most are silent.
    ``was_silent``: those that were silent before. Only a Raft message ends that, if one is due.
    ``was_cut``: those that are blamed, or whose streams may reconnect one by one after a fault.
    ``port_blocked``: the member whose peer port seemed to be blocked before.
    ``is_unsteady``: some link has just delivered late, so any keepalive may be late.
    """

    changed_at: float = -inf
    overdue: Mapping[Direction, float] = {}
    presumed: frozenset[Direction] = frozenset()
    was_silent: frozenset[Direction] = frozenset()
    was_cut: frozenset[Direction] = frozenset()
    port_blocked: str = ""
    is_unsteady: bool = False


def sample(
    scrapes: Mapping[str, Scrapes],
    messages: Mapping[Direction, Flow],
    period: KeepalivePeriod,
    known: Circumstances = Circumstances(),  # noqa: B008 - it is frozen
) -> LinkSamples:
    """``scrapes`` has all members that may be running. One without any may be sending or not."""
    missing = {d: since for d, one in messages.items() if (since := silent_since(one))}
    missing |= known.overdue
    resumed = (messages[d].heard_after for d in known.was_silent - missing.keys() if d in messages)
    changed_at = max([known.changed_at, *missing.values(), *resumed])
    found = {
        direction: LinkSample(LinkSign.MESSAGES_ARRIVE, one.heard_after)
        for direction, one in messages.items()
        if (one.heard_by == one.at and direction[::-1] not in missing)
        or (one.heard_after >= changed_at and one.heard_by > one.at - HEARD_SECONDS)
    }
    heard = _heard(scrapes, period, changed_at, is_unsteady=known.is_unsteady)
    peers = len(scrapes) - 1
    for (sender, receiver), since in missing.items():
        is_new = (sender, receiver) not in known.was_cut and (receiver, sender) not in missing
        later = [one for one in scrapes[receiver] if one.at >= changed_at]
        if is_new and one_stream_stalls(later, scrapes.keys() - {receiver}, period):
            found[sender, receiver] = LinkSample(LinkSign.ONE_STREAM_STALLS, since)
            continue
        count = heard.get(receiver, Heard(0, peers, since))
        others = peers - sum(to == receiver for _, to in missing)
        if (sender, receiver) in known.was_silent or count.at_least < peers:
            is_presumed = (sender, receiver) in known.presumed
            weaker = LinkSign.PRESUMED if is_presumed else LinkSign.MESSAGES_MISSING
            sign = LinkSign.NOTHING_ARRIVES if count.at_most <= others else weaker
            found[sender, receiver] = LinkSample(sign, since)
    # A member whose own count is open may be the one that the others miss.
    uncertain = {m for m in scrapes if m not in heard or heard[m].at_least < heard[m].at_most}
    blocked = _port_blocked(scrapes, found, heard, known.port_blocked)
    unheard = {}
    for member, count in heard.items():
        if rest := _apply_count(found, member, scrapes.keys() - {member, blocked}, count):
            least, most, senders = rest
            unheard[member] = max(least - len(senders & uncertain), 0), most
    counted_since = {member: heard[member].since for member in scrapes.keys() - uncertain}
    are_current = all(
        own[-1].at >= changed_at + MIN_STALL_SECONDS for own in scrapes.values() if own
    )
    return LinkSamples(frozenset(scrapes), found, unheard, counted_since, are_current, blocked)


def given_up(scrapes: Mapping[str, Scrapes], samples: LinkSamples) -> dict[Direction, LinkSample]:
    """Return the directions without a sample whose ends have called each other inactive for long.

    That is weak evidence, because etcd may go on saying so after a repair.
    """
    since = {
        (peer, member): recent[-1].at
        for member, own in scrapes.items()
        for peer in (own[-1].inactive if own else ())
        if (recent := [*takewhile(lambda one: peer in one.inactive, reversed(own))])  # noqa: B023
        and recent[0].at - recent[-1].at > HEARD_SECONDS
    }
    return {
        direction: LinkSample(LinkSign.GIVEN_UP, at)
        for direction, at in since.items()
        if direction[::-1] in since and direction not in samples.by_direction
    }


def _heard(
    scrapes: Mapping[str, Scrapes], period: KeepalivePeriod, since: float, *, is_unsteady: bool
) -> dict[str, Heard]:
    """A process that answers a scrape late may send its keepalives as late."""
    recent = {m: [one for one in own if one.at >= since] for m, own in scrapes.items()}
    slowest = max((one.uncertainty for own in recent.values() for one in own[-3:]), default=0.0)
    jitter = (UNSTEADY_JITTER_SECONDS if is_unsteady else JITTER_SECONDS) + slowest
    return {
        member: peers_heard(own, scrapes.keys() - {member}, period, jitter)
        for member, own in recent.items()
        if own
    }


def _port_blocked(
    scrapes: Mapping[str, Scrapes],
    found: Mapping[Direction, LinkSample],
    heard: Mapping[str, Heard],
    before: str,
) -> str:
    """Return the member that hears all its peers, while each of them misses one.

    The receiver opens a stream, so a blocked port silences its own member's keepalives. Its Raft
    messages may still arrive, as POST requests. Cuts between the others can give the same counts,
    so one of them must show that nobody else is missing.
    """
    peers = len(scrapes) - 1

    def is_silent(sender: str, receiver: str) -> bool:
        return (sender, receiver) in found and found[sender, receiver].is_silent

    def misses(receiver: str, suspect: str) -> bool:
        explained = sum(is_silent(sender, receiver) for sender in scrapes.keys() - {suspect})
        return is_silent(suspect, receiver) or heard[receiver].at_most < peers - explained

    def shows(receiver: str, suspect: str) -> bool:
        others = scrapes.keys() - {suspect, receiver}
        is_lost = is_silent(suspect, receiver) or suspect in scrapes[receiver][-1].inactive
        return is_lost or all((other, receiver) in found for other in others)

    is_still_missed = all(heard[m].at_least < peers for m in heard.keys() - {before})
    if before in scrapes and is_still_missed and (before not in heard or heard[before].at_most):
        return before  # unless it is cut off now
    for suspect in (member for member, count in heard.items() if count.at_least == peers):
        others = heard.keys() - {suspect}
        is_missed = len(others) > 1 and all(misses(receiver, suspect) for receiver in others)
        if is_missed and any(shows(receiver, suspect) for receiver in others):
            return suspect
    return ""


def _apply_count(
    found: dict[Direction, LinkSample], member: str, peers: set[str], heard: Heard
) -> tuple[int, int, set[str]] | None:
    """Add the samples that follow from the number of peers that the member hears.

    If some senders remain open, return at least and at most how many are silent, and who they are.
    """
    known = {peer: found[peer, member] for peer in peers if (peer, member) in found}
    working = {peer for peer, one in known.items() if not one.is_silent}
    senders = peers - known.keys()
    least = len(senders) - max(heard.at_most - len(working), 0)
    # Until the count has lasted, a peer that was silent may be among those that are heard again.
    is_final = heard.at_most < len(peers) or heard.at_least == len(peers)
    most = len(senders) - max(heard.at_least - len(working if is_final else known), 0)
    if most > 0 and least < len(senders):
        return max(least, 0), most, senders
    sign = LinkSign.KEEPALIVES_ARRIVE if most <= 0 else LinkSign.KEEPALIVES_MISSING
    found.update({(peer, member): LinkSample(sign, heard.since) for peer in senders})
    return None
