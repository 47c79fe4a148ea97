"""Which voters count for the quorum now."""

from collections.abc import Sequence

from msgspec import Struct

from etcdscope.detect.facts.leader import followers_without, leader, stays_leaderless
from etcdscope.detect.facts.liveness import (
    PortState,
    accepts_connections,
    failed_by,
    others_up,
    port_state,
    refused_since,
    silence,
    still_listed,
)
from etcdscope.detect.facts.reachability import peer_reachability
from etcdscope.detect.facts.scrapes import (
    RESTARTS_WITHIN,
    ScrapeState,
    cut_off,
    failed_for,
    lacks_a_witness,
    raft_blocked,
    scrape_state,
)
from etcdscope.detect.facts.sources import fails_handshake
from etcdscope.model.signal import (
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    PORT_STATE,
    PROGRESS_MATCH,
    PROGRESS_STATE,
    RAFT_COMMIT,
    RAFT_LEAD,
)
from etcdscope.model.source import FASTEST
from etcdscope.model.window import Window, once

# etcd keeps 5,000 entries for members that fall behind (SnapshotCatchUpEntries). A member further
# behind needs a snapshot first.
CATCH_UP_ENTRIES = 5_000
# A voter that is silent for longer does not count.
GONE = 1.2
# A new leader has told the others within this time.
HEARS_OF_IT = 0.2
# A member that has lost its leader asks for votes at once. A scrape shows the replies within this.
CAMPAIGNS = 1.0
# A hypervisor that migrates a machine pauses it for about a second.
PAUSE = 1.8


class Voters(Struct, frozen=True):
    """Ids of the voters by their present state."""

    counting: tuple[str, ...]  # reachable by etcdscope or their peers, and caught up
    lagging: tuple[str, ...]  # up, but need a snapshot first
    gone: tuple[str, ...]  # unreachable, or never started
    unsure: tuple[str, ...]  # silent, and their peers were not polled since


@once
def voters(window: Window) -> Voters:
    """Return the voters of the trusted member list by their present state."""
    lead = leader(window)
    states = {m.id: _state(window, m.id, m.started, lead) for m in window.voters}
    kinds = ("counting", "lagging", "gone", "unsure")
    return Voters(*(tuple(m for m, state in states.items() if state == kind) for kind in kinds))


def _state(  # noqa: PLR0911 - one line a case reads best
    window: Window, member: str, started: bool, lead: str
) -> str:
    if not started:
        return "gone"
    if window.interval:
        return _scraped(window, member)
    refused = refused_since(window, member)
    if port_state(window, member) is PortState.REFUSED and (
        refused is not None or silence(window, member) > 0.2 or window.answered(member) is None
    ):
        closed = refused or window.answered(member) or window.began
        if still_listed(window, member, closed) is False:
            return "unsure"  # removed: the next member list will lack it
        peers = peer_reachability(window, member, closed)
        takes_part = peers.reached or _hears_peers(window, member, closed)
        return "counting" if takes_part and not peers.lost else "gone"
    if silence(window, member) > GONE:
        peers = peer_reachability(window, member, failed_by(window, member))
        if peers.reached:
            return "counting"
        known = peers.lost or _is_frozen(window, member) or _missed(window, member)
        return "gone" if known else "unsure"
    return _as_follower(window, member, lead) if lead and lead != member else "counting"


def _is_frozen(window: Window, member: str) -> bool:
    """Return whether a silent member accepts connections, and has had its time to answer.

    After a slow login the member list comes late, and a port probe ends before the first poll.
    """
    polls = (t for source, t in window.targets_of(member).items() if source in FASTEST)
    polled = window.answered(member) is not None or any(poll.failure for poll in polls)
    return polled and accepts_connections(window, member) and not fails_handshake(window, member)


def _missed(window: Window, member: str) -> bool:
    """Return whether all who answer find no leader, and get no reply to their campaigns.

    That is all that shows the loss of a follower to the other followers: they exchange nothing.
    """
    others = others_up(window, member)
    return bool(others) and all(
        stays_leaderless(window, other) or window.held(other, RAFT_LEAD, "") >= CAMPAIGNS
        for other in others
    )


@once
def without_leader_for(window: Window) -> float | None:
    """Return for how many seconds nobody has led the voters that answer; None if somebody may.

    A member whose raft loop stands still goes on naming a leader that has stepped down, or died.
    """
    named = {m.id: window.word(m.id, RAFT_LEAD) for m in window.voters if window.reachable(m.id)}
    seconds = [window.held(m, RAFT_LEAD, "") for m, lead in named.items() if lead == ""]
    if not seconds:
        return None
    for lead in filter(None, set(named.values())):
        if named.get(lead) == "":
            continue
        if lead in named or lead not in voters(window).gone:
            return None
        seconds.append(silence(window, lead))
    return min(seconds)


def _as_follower(window: Window, member: str, lead: str) -> str:
    """Return the state of a member that answers, while another one leads."""
    seen = window.word(member, RAFT_LEAD)
    if seen is not None and seen != lead and window.held(member, RAFT_LEAD, seen) > GONE:
        # Up, but cut off from its peers; or not polled since the election.
        return "unsure" if _just_elected(window, lead, member) else "gone"
    if followers_without(window, member):
        return "gone"
    return "lagging" if _behind(window, lead, member) else "counting"


def _just_elected(window: Window, lead: str, member: str) -> bool:
    """Return whether the member was last polled before it could know of the leader."""
    own = window.last(lead, RAFT_LEAD)
    since = own.at - window.held(lead, RAFT_LEAD, lead) if own and own.value == lead else 0.0
    return window.columns(member, RAFT_LEAD).newest.at < since + HEARS_OF_IT


def _hears_peers(window: Window, member: str, since: float) -> bool:
    """Return whether only its client port refuses: etcd votes on while it ends client streams."""
    probe = window.last(member, PORT_STATE, "peer")
    return probe is not None and probe.at >= since and probe.value == PortState.OPEN.value


def _scraped(window: Window, member: str) -> str:
    """Return its state where only Prometheus reads the members."""
    state = scrape_state(window, member)
    if state is ScrapeState.UNSURE:
        lasts = failed_for(window, member) >= RESTARTS_WITHIN
        return "gone" if lasts and not lacks_a_witness(window, member) else "unsure"
    if raft_blocked(window, member):
        return "lagging"
    up = state in (ScrapeState.UP, ScrapeState.UNSEEN) and not cut_off(window, member)
    return "counting" if up else "gone"


def _behind(window: Window, lead: str, member: str) -> bool:
    if window.word(lead, PROGRESS_STATE, member) == "snapshot":
        return True
    match = window.number(lead, PROGRESS_MATCH, member)
    commit = window.number(lead, RAFT_COMMIT)
    return match is not None and commit is not None and commit - match > CATCH_UP_ENTRIES


def may_be_paused(window: Window) -> bool:
    """Return whether all voters fell silent a moment ago, and none refuses connections.

    Then etcdscope's machine, or the one that all members run on, may have been paused.
    """
    members = [m.id for m in window.voters]
    refused = any(port_state(window, m) is PortState.REFUSED for m in members)
    return not refused and min(silence(window, m) for m in members) < PAUSE


def closed_since(window: Window, member: str) -> float:
    """Return since when both its ports refuse connections; 0 if they do not."""
    both = port_state(window, member) is port_state(window, member, "peer") is PortState.REFUSED
    return (refused_since(window, member) or 0.0) if both else 0.0


def serves(window: Window, member: str, since: float) -> bool:
    """Return whether it has just answered a linearizable read that was sent after `since`."""
    point = window.last(member, LINEARIZABLE_OK, within=2.5)
    lead = window.word(member, RAFT_LEAD)
    if not (point and point.value == 1 and point.at > window.now - 0.9 and lead):
        return False
    # Far away a read from before the loss is answered after the refusal that shows the loss.
    return point.at - (window.number(member, LINEARIZABLE_SECONDS) or 0.0) > since


def quorum_lost_by(window: Window, missing: Sequence[str]) -> str:
    """Return the sentence that names the voters without which the quorum is lost."""
    return (
        f"Quorum lost: {len(missing)} of {len(window.voters)} voters"
        f" {'is' if len(missing) == 1 else 'are'} unreachable ({window.labels(missing)})"
    )
