"""Which peers still receive from a member, and whether it follows the leader of a quorum.

The leader and each follower exchange heartbeats ten times a second, so the bytes received from a
living peer grow every second. ``etcd_network_active_peers`` notices a closed socket at once, but
silence only after rafthttp's read timeout of 5 s.
"""

from collections.abc import Sequence
from itertools import pairwise
from math import inf

from msgspec import Struct

from etcdscope.core.detect.facts.agent_lag import longest_lag, max_read_age
from etcdscope.core.detect.facts.distance import travel_time
from etcdscope.core.detect.facts.leader import leader, leader_signal
from etcdscope.core.detect.facts.liveness import others_responding, responds
from etcdscope.model.finding import Evidence
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    LINEARIZABLE_OK,
    PEER_RECEIVED_BYTES,
    PROGRESS_MATCH,
    RAFT_COMMIT,
    RAFT_LEAD,
    RAFT_TERM,
)
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Sample, Window, cached_per_window

# Two scrapes closer together than this cannot show that heartbeats stopped.
MIN_HEARTBEAT_GAP_SECONDS = 0.8
# A peer that has received nothing for this long no longer hears the member.
CEASED_SECONDS = 3.0
# A message that was sent before a poll arrives a moment later.
IN_FLIGHT_SECONDS = 0.05
# TCP retries after 0.2 s, 0.4 s and so on, so even with a third of all packets lost, some data
# arrives within seconds. A longer silence means that the link was cut.
LINK_CUT_SECONDS = 8.0


class PeerReachability(Struct, frozen=True):
    """Peers that still receive from a member, and peers that lost it."""

    reached: tuple[str, ...] = ()
    lost: tuple[str, ...] = ()


@cached_per_window
def peer_reachability(window: Window, member: str, since: float) -> PeerReachability:
    """Return what the peers have seen of the member after ``since``."""
    by_peer = {
        peer: _reaches(window, peer, member, since) for peer in others_responding(window, member)
    }
    return PeerReachability(
        tuple(peer for peer, reaches in by_peer.items() if reaches),
        tuple(peer for peer, reaches in by_peer.items() if reaches is False),
    )


def _reaches(window: Window, peer: str, member: str, since: float) -> bool | None:
    active = window.last(peer, ACTIVE_PEERS, member)
    if active and active.at > since and active.value == 0:
        return False
    match = window.samples(peer, PROGRESS_MATCH, member, over=window.now - since)
    advanced = any(new.value > old.value for old, new in pairwise(match))  # elections reset it
    received = window.samples(peer, PEER_RECEIVED_BYTES, member, over=window.now - since)
    if _has_ceased(received):
        return False if leader(window) in (member, peer) else None
    if advanced:
        return None if _commits_without(window, peer, match, received) else True
    if len(received) >= 2:
        if received[-1].value != received[0].value:
            return True
        heartbeats = not _leaders(window, since).isdisjoint((member, peer))
        if heartbeats and received[-1].at - received[0].at >= MIN_HEARTBEAT_GAP_SECONDS:
            return False
    return False if not received and _has_never_heard(window, peer, member, since) else None


def _commits_without(
    window: Window, leader_id: str, match: Sequence[Sample], received: Sequence[Sample]
) -> bool:
    """Return whether the leader has gone on without the member, and no later scrape shows why."""
    if not _has_ceased(match):
        return False
    stopped_at = next(one.at for one in match if one.value == match[-1].value)
    is_behind = (window.number(leader_id, RAFT_COMMIT) or 0.0) > match[-1].value
    return is_behind and sum(one.at >= stopped_at for one in received) < 2


def _has_never_heard(window: Window, peer: str, member: str, since: float) -> bool:
    """Return whether a new leader has no counter for the member, which its first reply creates."""
    led_for = window.held_seconds(peer, leader_signal(window, peer), peer)
    if led_for < CEASED_SECONDS or member in window.keys(peer, PEER_RECEIVED_BYTES):
        return False
    scrapes = _scrape_times(window, peer)
    return bool(scrapes) and scrapes[-1] > max(since, window.now - led_for + CEASED_SECONDS)


def _has_ceased(received: Sequence[Sample]) -> bool:
    """Return whether bytes arrived at first, but no more. They were on their way at the failure."""
    if not received or received[-1].value == received[0].value:
        return False
    since = next(one.at for one in received if one.value == received[-1].value)
    return received[-1].at - since >= CEASED_SECONDS


def _leaders(window: Window, since: float) -> set[str]:
    """Return all leaders that any member has followed since shortly before ``since``."""
    return {
        str(p.value)
        for m in window.members
        for p in window.points(m.id, leader_signal(window, m.id), over=window.now - since + 2.0)
        if p.value != ""
    }


class NotFollowing(Struct, frozen=True):
    """A member that does not follow the leader of a quorum.

    ``since`` is the latest time at which the member may still have followed. ``first_seen_at`` is
    the time of the first poll in which it did not, and ``seconds`` runs from there to the last
    poll. ``agreeing`` lists the members that follow the leader.
    """

    since: float
    seconds: float
    agreeing: tuple[str, ...]
    first_seen_at: float = 0.0


@cached_per_window
def not_following(window: Window, member: str, leader_id: str) -> NotFollowing | None:
    """Return since when a reachable member has not followed the leader that a quorum follows.

    This includes a member that claims leadership in an older term.
    """
    max_age = 1.0 + longest_lag(window) + travel_time(window, member)
    if member == leader_id or window.string(member, RAFT_LEAD, within=2.0) in (leader_id, None):
        return None
    if not responds(window, member) or reports_newer_leader(window, member, leader_id):
        return None
    agreeing = tuple(
        m.id
        for m in window.voters
        if m.id != member and window.string(m.id, RAFT_LEAD, within=max_age) == leader_id
    )
    if len(agreeing) < window.quorum:
        return None
    points = window.points(member, RAFT_LEAD)
    followed = [p.at for p in points if p.value == leader_id]
    agreed_at = min(_followed_since(window, m, leader_id) for m in agreeing)
    seen_at = sorted(_seen_since(window, m) for m in agreeing)[window.quorum - 1]
    since = max([agreed_at, seen_at, *followed[-1:]])
    poll_times = [p.at for p in points if p.at > since]
    return (
        NotFollowing(since, poll_times[-1] - poll_times[0], agreeing, poll_times[0])
        if poll_times
        else None
    )


def reports_newer_leader(window: Window, member: str, leader_id: str) -> bool:
    """Return whether the member already reports the leader of a later term."""
    own_term, leader_term = window.number(member, RAFT_TERM), window.number(leader_id, RAFT_TERM)
    return bool(
        window.string(member, RAFT_LEAD) and own_term and leader_term and own_term > leader_term
    )


def _followed_since(window: Window, member: str, leader_id: str) -> float:
    since = window.now
    for point in reversed(window.points(member, RAFT_LEAD)):
        if point.value != leader_id:
            break
        since = point.at
    return since


def _seen_since(window: Window, member: str) -> float:
    """Return when the member's responses last resumed. Before that it may have been frozen."""
    longest = max_read_age(window) + travel_time(window, member)
    times = reversed([point.at for point in window.points(member, RAFT_LEAD)])
    return next((later for later, earlier in pairwise(times) if later - earlier > longest), -inf)


def received_growth(window: Window, peer: str, member: str, since: float) -> float | None:
    """Return how many bytes the peer received from the member after ``since``, if known."""
    steps = Measurements(window, peer).steps(PEER_RECEIVED_BYTES, member, over=window.now - since)
    return sum(step.increase for step in steps) if steps else None


def peer_evidence(
    window: Window, member: str, peers: Sequence[str], *, reached: bool
) -> tuple[Evidence, ...]:
    """Return the peers that still receive from a member, or that lost it, as evidence."""
    if not peers:
        return ()
    verb_ending = "s" if len(peers) == 1 else ""
    predicate = f"still receive{verb_ending} from it" if reached else "lost it too"
    return (
        Evidence(
            "peers_that_hear_it" if reached else "peers_that_lost_it",
            float(len(peers)),
            source="/metrics, /debug/vars",
            member=member,
            says=f"{window.labels(peers)} {predicate}",
        ),
    )


@cached_per_window
def keeps_quorum(window: Window, leader_id: str, member: str, since: float) -> bool | None:
    """Return whether the leader has a quorum without the member, or None if not yet known.

    Members keep following an isolated leader for a second or two.
    """
    others = [m.id for m in window.voters if m.id not in (leader_id, member)]
    reads = [window.last(m, LINEARIZABLE_OK) for m in (leader_id, *others)]
    if any(read and read.at > since and read.value == 1 for read in reads):
        return True
    if any(
        _acknowledged(window, leader_id, m, since) or received_growth(window, leader_id, m, since)
        for m in others
    ):
        return True
    leader_read = reads[0]
    return (
        False if leader_read and leader_read.at > since - 0.5 and leader_read.value == 0 else None
    )


def _acknowledged(window: Window, leader_id: str, follower: str, since: float) -> bool:
    """Return whether the follower has acknowledged an entry since then."""
    points = window.samples(leader_id, PROGRESS_MATCH, follower)
    after = [p.value for p in points if p.at > since]
    before = [p.value for p in points if p.at <= since][-1:]
    return any(newer > older for older, newer in pairwise((*before, *after)))


def _scrape_times(window: Window, member: str) -> tuple[float, ...]:
    """Return when the member's metrics were read; a peer that sent nothing yet has no series."""
    keys = window.keys(member, PEER_RECEIVED_BYTES)
    return tuple(
        sorted({p.at for k in keys for p in window.points(member, PEER_RECEIVED_BYTES, k)})
    )
