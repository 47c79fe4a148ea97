"""Advances the status of each direction of each link. ``step`` keeps the result in the window."""

from collections.abc import Iterator, Mapping
from itertools import chain, permutations
from math import inf
from typing import Final

from etcdscope.core.detect.facts.agent_lag import max_read_age, may_poll_less
from etcdscope.core.detect.facts.arrivals import (
    IN_FLIGHT_SECONDS,
    USUAL_PERIOD,
    Flow,
    KeepalivePeriod,
    Scrapes,
    keepalive_period,
    may_miss_keepalives,
)
from etcdscope.core.detect.facts.flags import election_timeout
from etcdscope.core.detect.facts.leader import (
    has_quorum,
    leader,
    leader_reported_by,
    was_recently_leader,
)
from etcdscope.core.detect.facts.liveness import MAX_RESPONSE_GAP_SECONDS
from etcdscope.core.detect.facts.peer_traffic import scraped_at, scrapes_of
from etcdscope.core.detect.facts.reachability import NotFollowing, not_following
from etcdscope.core.detect.status.blame import blame
from etcdscope.core.detect.status.certainty import certain_cuts
from etcdscope.core.detect.status.delays import delays, is_unsteady, lossy_links
from etcdscope.core.detect.status.directions import (
    Circumstances,
    LinkSample,
    LinkSamples,
    flows,
    given_up,
    sample,
)
from etcdscope.core.detect.status.latency import link_delays
from etcdscope.core.detect.status.loss import QUIET_SECONDS, replication_losses
from etcdscope.core.detect.status.members import status, statuses
from etcdscope.core.detect.status.transitions import PAUSE_SECONDS, next_status
from etcdscope.model.finding import Evidence
from etcdscope.model.links import (
    Blame,
    Direction,
    DirectionStatus,
    Link,
    LinkSign,
    LinkState,
    LinkStatuses,
    LossSign,
    both_ways,
    link_of,
)
from etcdscope.model.records import replace
from etcdscope.model.signal import LINEARIZABLE_OK, PEER_RECEIVED_BYTES, RAFT_STATE
from etcdscope.model.status import Condition, MemberStatus
from etcdscope.model.timeseries.window import Window, cached_per_window

# By then the scrapes have shown the usual period of keepalives apart from one a little longer.
_PERIOD_SECONDS: Final = 20.0
_GONE: Final = frozenset(
    {Condition.NEVER_STARTED, Condition.STOPPED, Condition.FROZEN, Condition.DOWN}
)


@cached_per_window
def network(window: Window) -> LinkStatuses:
    """Return the status of the links. It changes only with a scrape, or with a member's status."""
    if window.through_prometheus or len(window.members) < 2:
        return LinkStatuses()
    inputs = tuple(
        (member, scraped_at(window, member) or _read_at(window, member), one.indication)
        for member, one in statuses(window).items()
    )
    return window.network if inputs == window.network.inputs else _advanced(window, inputs)


def _read_at(window: Window, member: str) -> float:
    """Where the members' counters cannot be read, their reads still time the links."""
    return window.columns(member, LINEARIZABLE_OK).newest.at


def direction_evidence(window: Window, sender: str, receiver: str) -> Evidence:
    """Return the status of a direction as the evidence of a finding."""
    one = network(window).direction(sender, receiver)
    says = one.sign.value.format(sender=window.label(sender), receiver=window.label(receiver))
    value = 0.0 if one.is_silent or one.sign is LinkSign.ONE_STREAM_STALLS else "growing"
    return window.evidence(receiver, PEER_RECEIVED_BYTES, value, name="received_from", says=says)


def _advanced(window: Window, inputs: tuple[object, ...]) -> LinkStatuses:
    before = window.network
    running = {m: one for m, one in statuses(window).items() if not _is_gone(one)}
    scrapes = {
        m: scrapes_of(window, m) if one.responds and scraped_at(window, m) else []
        for m, one in running.items()
    }
    period = USUAL_PERIOD if before.has_usual_period else keepalive_period(scrapes)
    messages, changed_at = flows(scrapes), _changed_at(window)
    late = delays(window, scrapes, messages, period, changed_at)
    repairs = (at for one in before.directions.values() for at in one.repairs)
    known = Circumstances(
        changed_at=max([changed_at, *repairs]),
        overdue=dict(_overdue(window, messages)),
        presumed=frozenset(_presumed(window, messages)),
        was_silent=frozenset(d for d, one in before.directions.items() if one.is_silent),
        was_cut=frozenset(_cut_or_reconnecting(before)),
        port_blocked=before.port_suspected[0],
        is_unsteady=is_unsteady(late, window.now),
    )
    samples = sample(scrapes, messages, period, known)
    repaired = _repaired_unscraped(window, scrapes)
    samples = replace(samples, by_direction={**repaired, **samples.by_direction})
    unseen = {**_still_silent(before, samples, window.now), **given_up(scrapes, samples)}
    measured = samples.measured(() if _only_reconnects(before, samples, unseen) else unseen)
    found = blame(measured) if samples.are_current else before.blame
    if found.cut_off - before.blame.cut_off and _is_between_rare_scrapes(window, scrapes):
        found = before.blame
    evidence = {**_blamed(found, samples, window.now), **unseen, **samples.by_direction}
    stalled = (d for d, one in evidence.items() if one.sign is LinkSign.ONE_STREAM_STALLS)
    losses = dict(replication_losses(window, messages))
    in_bursts = {link for link, one in losses.items() if one.sign is LossSign.FALLS_BEHIND}
    lossy = lossy_links(late, window.now) | {link_of(*d) for d in stalled} | in_bursts
    directions = {
        d: replace(
            next_status(window, d, evidence, is_lossy=link_of(*d) in lossy), delays=late.get(d, ())
        )
        for d in permutations((m for m, one in running.items() if one.responds), 2)
    }
    suspect, since = before.port_suspected
    suspected = samples.port_blocked, since if suspect == samples.port_blocked else window.now
    cuts = certain_cuts(window, found, directions, suspected)
    expected = {d: one for d, one in directions.items() if d[0] != cuts.port_blocked}
    return LinkStatuses(
        inputs,
        directions,
        cuts,
        has_usual_period=before.has_usual_period or _has_usual_period(scrapes, period),
        short_of_peers=frozenset(_short_of_peers(scrapes, period, expected, changed_at)),
        in_doubt_since=min(before.in_doubt_since, window.now) if cuts.candidates else inf,
        port_suspected=suspected,
        losses=losses,
        lost_at={link: at for link, at in before.lost_at.items() if link in directions}
        | dict.fromkeys(losses, window.now),
        lossy_during={link: one for link, one in before.lossy_during.items() if link in directions}
        | {link: (_lossy_since(window, link), window.now) for link in (*lossy, *losses)},
        delays=dict(link_delays(window, lossy)),
    )


def _is_between_rare_scrapes(window: Window, scrapes: Mapping[str, Scrapes]) -> bool:
    """Silent directions are then remembered and working ones are not, which mimics an isolation."""
    stale = (m for m, own in scrapes.items() if not own and status(window, m).responds)
    return may_poll_less(window) and any(scrapes_of(window, member) for member in stale)


def _lossy_since(window: Window, link: Link) -> float:
    since, until = window.network.lossy_during.get(link, (-inf, -inf))
    return since if window.now - until < QUIET_SECONDS else window.now


def _cut_or_reconnecting(before: LinkStatuses) -> Iterator[Direction]:
    cut = before.cut
    return (d for d, one in before.directions.items() if one.awaits_retry or link_of(*d) in cut)


def _is_gone(one: MemberStatus) -> bool:
    has_lasted = one.away.seconds > PAUSE_SECONDS or one.condition is not Condition.FROZEN
    return one.condition in _GONE and has_lasted and not one.seen.heard


def _changed_at(window: Window) -> float:
    """Return when a member last went or returned."""
    times = (
        one.away.until if one.responds else _silent_change(one)
        for one in statuses(window).values()
        if one.away.seconds > PAUSE_SECONDS or _is_gone(one)
    )
    return max(times, default=-inf)


def _silent_change(one: MemberStatus) -> float:
    """Its peers may hear a new process before that answers the agent."""
    went_at = one.away.since + MAX_RESPONSE_GAP_SECONDS
    return went_at if _is_gone(one) else max(went_at, one.since)


def _has_usual_period(scrapes: Mapping[str, Scrapes], period: KeepalivePeriod) -> bool:
    spans = (own[-1].at - own[0].at if own else 0.0 for own in scrapes.values())
    return period == USUAL_PERIOD and min(spans, default=0.0) > _PERIOD_SECONDS


def _overdue(
    window: Window, messages: Mapping[Direction, Flow]
) -> Iterator[tuple[Direction, float]]:
    """Yield what a member's election timeout shows, seconds before the counters alone would.

    It has had no heartbeat from the leader, and has since asked all voters for their votes.
    """
    leader_id = leader(window)
    for voter in window.voters if leader_id else ():
        loss = not_following(window, voter.id, leader_id)
        if loss is None or not status(window, voter.id).is_observed(Condition.ISOLATED):
            continue
        since = loss.since - election_timeout(window, voter.id)[0]
        heartbeats = messages.get((leader_id, voter.id))
        if heartbeats and heartbeats.heard_after < loss.since:
            yield (leader_id, voter.id), since
        # Of three members, a leader that has lost its quorum has lost both links.
        lost_both = len(window.voters) == 3 and was_recently_leader(window, voter.id)
        lost_both |= _led_between_rare_scrapes(window, voter.id, loss)
        for peer in loss.agreeing:
            if (requests := messages.get((voter.id, peer))) is None:
                continue
            # On a leader's link, the last bytes may be from before the cut.
            heard_at = requests.heard_after if peer == leader_id or lost_both else requests.heard_by
            is_due = lost_both or (
                requests.since <= since and requests.at > loss.first_seen_at + IN_FLIGHT_SECONDS
            )
            asks = lost_both or window.string(voter.id, RAFT_STATE) not in ("leader", "follower")
            if asks and is_due and heard_at < loss.since:
                yield (voter.id, peer), since


def _led_between_rare_scrapes(window: Window, member: str, loss: NotFollowing) -> bool:
    """A late agent's next scrape still has the last heartbeats of a deposed leader."""
    return may_poll_less(window) and was_recently_leader(window, member, loss.seconds)


def _presumed(window: Window, messages: Mapping[Direction, Flow]) -> Iterator[Direction]:
    """Yield a deposed leader's directions on which no scrape has yet missed its vote requests.

    Among more than three voters, it has lost most of its links, and may have kept any of them.
    """
    leader_id = leader(window)
    for (sender, receiver), one in messages.items() if leader_id and window.quorum > 2 else ():
        loss = not_following(window, sender, leader_id)
        if loss is None or not _led_between_rare_scrapes(window, sender, loss):
            continue
        if one.heard_by == one.at or one.at <= loss.first_seen_at + IN_FLIGHT_SECONDS:
            yield sender, receiver


def _repaired_unscraped(
    window: Window, scrapes: Mapping[str, Scrapes]
) -> dict[Direction, LinkSample]:
    """Return the leader's silent directions that a read has crossed since the last scrapes.

    A follower's linearizable read needs its link to the leader both ways.
    """
    leader_id = leader(window)
    return {
        direction: LinkSample(LinkSign.MESSAGES_ARRIVE, window.now)
        for direction, one in window.network.directions.items()
        if one.is_silent and leader_id in direction and scrapes.get(direction[1]) == []
        for follower in set(direction) - {leader_id}
        if leader_reported_by(window, follower) == leader_id
        and has_quorum(window, follower, max(one.since, window.now - max_read_age(window)))
    }


def _still_silent(
    before: LinkStatuses, samples: LinkSamples, now: float
) -> dict[Direction, LinkSample]:
    """Return the silent directions without a sample, as after another fault has begun or ended.

    Once the receiver has counted its peers anew, only those of a blamed link stay silent.
    One whose fault has ended needs a new sample to count as cut again.
    """

    def stays(direction: Direction) -> bool:
        one = before.directions[direction]
        if one.state is LinkState.RECONNECTING and now >= one.retry_by:
            return False
        reverse = samples.by_direction.get(direction[::-1])
        is_blamed = link_of(*direction) in before.blame.links and (not reverse or reverse.is_silent)
        return is_blamed or not samples.is_counted(direction[1])

    return {
        direction: LinkSample(one.sign, one.since)
        for direction, one in before.directions.items()
        if one.is_silent
        and direction not in samples.by_direction
        and samples.members.issuperset(direction)
        and stays(direction)
    }


def _only_reconnects(
    before: LinkStatuses, samples: LinkSamples, unseen: Mapping[Direction, LinkSample]
) -> bool:
    """Return whether the only silence is remembered from a fault that has ended.

    To blame it would make further directions count as cut, which would then confirm each other.
    """
    return (
        all(before.direction(*one).state is LinkState.RECONNECTING for one in unseen)
        and not any(one.sign is LinkSign.GIVEN_UP for one in unseen.values())
        and not any(one.is_silent for one in samples.by_direction.values())
        and not any(least for least, _ in samples.unheard.values())
    )


def _blamed(found: Blame, samples: LinkSamples, now: float) -> dict[Direction, LinkSample]:
    """Return the directions that must be the silent ones, given all the counts of keepalives."""
    others = samples.members - found.cut_off
    links = found.links | {link_of(member, other) for member in found.cut_off for other in others}
    blocked = [(samples.port_blocked, peer) for peer in others if samples.port_blocked]
    return {
        direction: LinkSample(
            LinkSign.KEEPALIVES_MISSING, samples.counted_since.get(direction[1], now)
        )
        for direction in chain(blocked, *map(both_ways, links))
    }


def _short_of_peers(
    scrapes: Mapping[str, Scrapes],
    period: KeepalivePeriod,
    directions: Mapping[Direction, DirectionStatus],
    since: float,
) -> Iterator[str]:
    for member, own in scrapes.items():
        expected = [
            sender
            for (sender, receiver), one in directions.items()
            if receiver == member and one.state in (LinkState.WORKING, LinkState.UNKNOWN)
        ]
        if may_miss_keepalives([one for one in own if one.at >= since], expected, period):
            yield member
