"""Classifies the voting members by whether they currently count toward the quorum."""

from collections.abc import Sequence

from msgspec import Struct

from etcdscope.detect.facts.leader import (
    has_quorum,
    leader,
    leader_reported_by,
    quorum_excluding,
    stays_leaderless,
)
from etcdscope.detect.facts.liveness import (
    PortState,
    accepts_connections,
    failed_by,
    has_never_started,
    others_up,
    port_state,
    refused_since,
    silence_duration,
    still_listed,
)
from etcdscope.detect.facts.out_of_reach import is_out_of_reach, peer_connections
from etcdscope.detect.facts.reachability import peer_reachability
from etcdscope.detect.facts.scrapes import (
    RESTART_GRACE_SECONDS,
    ScrapeState,
    is_cut_off,
    needs_leader_metrics,
    raft_blocked,
    scrape_failure_seconds,
    scrape_state,
)
from etcdscope.detect.facts.sources import rejects_polls
from etcdscope.model.signal import (
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    PORT_STATE,
    PROGRESS_MATCH,
    PROGRESS_STATE,
    RAFT_COMMIT,
    RAFT_LEAD,
)
from etcdscope.model.source import FAST_POLL_SOURCES
from etcdscope.model.timeseries.window import Window, cached_per_window

# etcd keeps 5,000 entries for members that fall behind (SnapshotCatchUpEntries). A member further
# behind needs a snapshot first.
CATCH_UP_ENTRIES = 5_000
# A voter that is unresponsive for longer does not count toward the quorum.
VOTER_TIMEOUT_SECONDS = 1.2
# The other members learn of a new leader within this time.
LEADER_PROPAGATION_SECONDS = 0.2
# A member that has lost its leader requests votes at once. A scrape shows the replies within this
# time.
CAMPAIGN_SECONDS = 1.0
# A hypervisor that migrates a machine pauses it for about a second.
VM_PAUSE_SECONDS = 1.8


class Voters(Struct, frozen=True):
    """Ids of the voters by their present state."""

    available: tuple[str, ...]  # reachable by etcdscope or their peers, and caught up
    lagging: tuple[str, ...]  # up, but need a snapshot first
    unavailable: tuple[str, ...]  # unreachable, or never started
    unsure: tuple[str, ...]  # not yet known, as when unresponsive but no peer has confirmed it


@cached_per_window
def voters(window: Window) -> Voters:
    """Return the voters of the trusted member list by their present state."""
    leader_id = leader(window)
    states = {m.id: _state(window, m.id, leader_id) for m in window.voters}
    kinds = ("available", "lagging", "unavailable", "unsure")
    return Voters(*(tuple(m for m, state in states.items() if state == kind) for kind in kinds))


def _state(  # noqa: PLR0911 - one return per case is easiest to read
    window: Window, member: str, leader_id: str
) -> str:
    """Return the name of the ``Voters`` field that the member belongs in."""
    if has_never_started(window, member):
        return "unavailable"
    if window.interval:
        return _state_from_scrapes(window, member)
    if is_out_of_reach(window, member):
        return _state_from_peers(window, member, leader_id)
    refused = refused_since(window, member)
    if port_state(window, member) is PortState.REFUSED and (
        refused is not None
        or silence_duration(window, member) > 0.2
        or window.last_response_at(member) is None
    ):
        closed_at = refused or window.last_response_at(member) or window.began
        if still_listed(window, member, closed_at) is False:
            return "unsure"  # removed: the next member list will lack it
        peers = peer_reachability(window, member, closed_at)
        participates = peers.reached or _peer_port_open(window, member, closed_at)
        return "available" if participates and not peers.lost else "unavailable"
    if silence_duration(window, member) > VOTER_TIMEOUT_SECONDS:
        peers = peer_reachability(window, member, failed_by(window, member))
        if peers.reached:
            return "available"
        confirmed = peers.lost or _is_frozen(window, member) or _others_cannot_elect(window, member)
        return "unavailable" if confirmed else "unsure"
    return (
        _follower_state(window, member, leader_id)
        if leader_id and leader_id != member
        else "available"
    )


def _state_from_peers(window: Window, member: str, leader_id: str) -> str:
    peers = peer_connections(window, member)
    if peers.reached:
        return "lagging" if _needs_snapshot(window, leader_id, member) else "available"
    return "unavailable" if peers.lost else "unsure"


def _is_frozen(window: Window, member: str) -> bool:
    """Return whether an unresponsive member accepts connections and has had time to respond.

    After a slow login the member list is delayed, and a port probe ends before the first poll.
    """
    polls = (t for source, t in window.targets_of(member).items() if source in FAST_POLL_SOURCES)
    polled = window.last_response_at(member) is not None or any(poll.failure for poll in polls)
    return polled and accepts_connections(window, member) and not rejects_polls(window, member)


def _others_cannot_elect(window: Window, member: str) -> bool:
    """Return whether all responding members are leaderless, and their campaigns fail.

    Followers exchange no messages, so this is their only sign that another follower is lost.
    """
    others = others_up(window, member)
    return bool(others) and all(
        stays_leaderless(window, other)
        or window.held_seconds(other, RAFT_LEAD, "") >= CAMPAIGN_SECONDS
        for other in others
    )


@cached_per_window
def seconds_without_leader(window: Window) -> float | None:
    """Return for how many seconds the voters have had no leader, or None if they may have one.

    A member with a blocked raft loop keeps reporting a leader that has stepped down or died.
    """
    reported = {
        m.id: window.string(m.id, RAFT_LEAD) for m in window.voters if window.reachable(m.id)
    }
    seconds = [
        window.held_seconds(m, RAFT_LEAD, "")
        for m, leader_id in reported.items()
        if leader_id == ""
    ]
    if not seconds:
        return None
    for leader_id in filter(None, set(reported.values())):
        if reported.get(leader_id) == "":
            continue
        if leader_id in reported or leader_id not in voters(window).unavailable:
            return None
        seconds.append(silence_duration(window, leader_id))
    return min(seconds)


def _follower_state(window: Window, member: str, leader_id: str) -> str:
    """Return the state of a responding member that is not the leader."""
    reported = window.string(member, RAFT_LEAD)
    if (
        reported is not None
        and reported != leader_id
        and window.held_seconds(member, RAFT_LEAD, reported) > VOTER_TIMEOUT_SECONDS
    ):
        # The member is either cut off from its peers, or has not been polled since the election.
        return "unsure" if _just_elected(window, leader_id, member) else "unavailable"
    if quorum_excluding(window, member):
        return "unavailable"
    return "lagging" if _needs_snapshot(window, leader_id, member) else "available"


def _just_elected(window: Window, leader_id: str, member: str) -> bool:
    """Return whether the member was last polled before it could know of the leader."""
    claim = window.last(leader_id, RAFT_LEAD)
    since = (
        claim.at - window.held_seconds(leader_id, RAFT_LEAD, leader_id)
        if claim and claim.value == leader_id
        else 0.0
    )
    return window.columns(member, RAFT_LEAD).newest.at < since + LEADER_PROPAGATION_SECONDS


def _peer_port_open(window: Window, member: str, since: float) -> bool:
    """Return whether the peer port is open. etcd keeps voting while it drains client streams."""
    probe = window.last(member, PORT_STATE, "peer")
    return probe is not None and probe.at >= since and probe.value == PortState.OPEN.value


def _state_from_scrapes(window: Window, member: str) -> str:
    """Return the voter's state in a cluster that is observed only through Prometheus."""
    state = scrape_state(window, member)
    if state is ScrapeState.UNSURE:
        persistent = scrape_failure_seconds(window, member) >= RESTART_GRACE_SECONDS
        return (
            "unavailable" if persistent and not needs_leader_metrics(window, member) else "unsure"
        )
    if raft_blocked(window, member):
        return "lagging"
    up = state in (ScrapeState.UP, ScrapeState.UNSEEN) and not is_cut_off(window, member)
    return "available" if up else "unavailable"


def _needs_snapshot(window: Window, leader_id: str, member: str) -> bool:
    if window.string(leader_id, PROGRESS_STATE, member) == "snapshot":
        return True
    match = window.number(leader_id, PROGRESS_MATCH, member)
    commit = window.number(leader_id, RAFT_COMMIT)
    return match is not None and commit is not None and commit - match > CATCH_UP_ENTRIES


def may_be_paused(window: Window) -> bool:
    """Return whether all voters have just stopped responding, and none refuses connections.

    Then etcdscope's machine, or the one that all members run on, may have been paused.
    """
    members = [m.id for m in window.voters]
    refused = any(port_state(window, m) is PortState.REFUSED for m in members)
    return not refused and min(silence_duration(window, m) for m in members) < VM_PAUSE_SECONDS


def closed_since(window: Window, member: str) -> float:
    """Return since when both ports of the member have refused connections, or 0 if they do not."""
    both = port_state(window, member) is port_state(window, member, "peer") is PortState.REFUSED
    return (refused_since(window, member) or 0.0) if both else 0.0


def served_read_since(window: Window, member: str, since: float) -> bool:
    """Return whether the member just served a linearizable read that was sent after ``since``."""
    point = window.last(member, LINEARIZABLE_OK, within=2.5)
    leader_id = window.string(member, RAFT_LEAD)
    if not (point and point.value == 1 and point.at > window.now - 0.9 and leader_id):
        return False
    # Compare the send time. From a distant member, the response to a read from before the failure
    # can arrive after the refused connection that reveals the failure.
    return point.at - (window.number(member, LINEARIZABLE_SECONDS) or 0.0) > since


def read_proves_quorum(window: Window) -> bool:
    """Return whether linearizable reads have succeeded since the missing voters last responded."""
    states = voters(window)
    missing = (*states.unavailable, *states.unsure)
    since = max((failed_by(window, m) for m in missing if window.last_response_at(m)), default=0.0)
    return any(
        has_quorum(window, member, since) and leader_reported_by(window, member) != ""
        for member in states.available
    )


def quorum_loss_summary(window: Window, missing: Sequence[str]) -> str:
    """Return the sentence that names the voters without which the quorum is lost."""
    return (
        f"Quorum lost: {len(missing)} of {len(window.voters)} voters"
        f" {'is' if len(missing) == 1 else 'are'} unreachable ({window.labels(missing)})"
    )
