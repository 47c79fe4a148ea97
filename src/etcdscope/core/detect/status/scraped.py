"""What a Prometheus' scrapes indicate of a member, including when its own scrapes fail.

Measured on etcd 3.5.30: a peer counts a member as active until it can no longer connect to it. For
a dead process or host, the gauge drops to 0 within seconds. For a frozen process it stays at 1,
because the kernel still accepts connections, but no more bytes arrive.
"""

from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.liveness import others_responding, responds
from etcdscope.core.detect.facts.scrapes import (
    RESTART_GRACE_SECONDS,
    failing_since,
    failing_target,
    has_no_leader,
    is_cut_off,
    raft_blocked,
    scrape_failure_seconds,
)
from etcdscope.model.reading import Failure
from etcdscope.model.signal import ACTIVE_PEERS, PEER_RECEIVED_BYTES, RAFT_LEAD
from etcdscope.model.source import SourceName
from etcdscope.model.status import Indication, Sighting
from etcdscope.model.timeseries.window import Window, cached_per_window


def sighting(window: Window, member: str) -> Sighting:
    if responds(window, member):
        return Sighting(_of_scraped(window, member))
    if seen := _from_peers(window, member):
        return seen
    if (target := failing_target(window, member)) is None:
        return Sighting(Indication.NOT_ASKED)
    persistent = scrape_failure_seconds(window, member) >= RESTART_GRACE_SECONDS
    # If no scrape worked at that time, the fault may be that of Prometheus, its network or its
    # certificate. After a repair, the members are scraped one by one.
    scrapes = (
        window.targets_of(m).get(SourceName.METRICS) for m in others_responding(window, member)
    )
    others_work = any(one and one.since <= target.at - target.took for one in scrapes)
    lost = persistent and others_work and not needs_leader_metrics(window, member)
    return Sighting(Indication.NO_RESPONSE, False if lost else None)


def needs_leader_metrics(window: Window, member: str) -> bool:
    """Return whether only the leader's metrics could show the member's state, but are missing."""
    leader_id = leader(window)
    if not leader_id or responds(window, member) or responds(window, leader_id):
        return False
    of_leader = _from_peers(window, leader_id)
    return _from_peers(window, member) is None and bool(of_leader and of_leader.heard)


def _of_scraped(window: Window, member: str) -> Indication:
    if raft_blocked(window, member):
        return Indication.RAFT_BLOCKED
    if is_cut_off(window, member):
        return Indication.NOT_FOLLOWING
    if has_no_leader(window, member):
        return Indication.NO_LEADER
    return Indication.FOLLOWS


@cached_per_window
def _from_peers(window: Window, member: str) -> Sighting | None:
    """Return what the peers' scrapes show of a member without a scrape, or None if nothing."""
    target, since = failing_target(window, member), failing_since(window, member)
    peers = others_responding(window, member)
    received = [_received(window, peer, member, since) for peer in peers]
    if any(received):
        return Sighting(Indication.HEARD_BY_PEERS if target else Indication.SEEN_BY_PEERS, True)
    links = (window.last(peer, ACTIVE_PEERS, member) for peer in peers)
    active = [link.value for link in links if link and link.at > since]
    # The kernel of a host that is up refuses connections to a process that is gone.
    timed_out = target is not None and target.failure is Failure.TIMEOUT
    if 0.0 in active:
        gone = Indication.HOST_SILENT if timed_out else Indication.REFUSES
        return Sighting(gone if target else Indication.LOST_BY_PEERS, False)
    if active and timed_out and False in received:
        return Sighting(Indication.ONLY_ACCEPTS, False)
    return None


def _received(window: Window, peer: str, member: str, since: float) -> bool | None:
    """Return whether the peer received from the member between its last two scrapes.

    Return None if one of the scrapes predates ``since``, or if no traffic was expected. Heartbeats
    flow only between the leader and its followers.
    """
    points = window.points(peer, PEER_RECEIVED_BYTES, member, over=window.now - since)[-2:]
    if len(points) < 2:
        return None
    if points[-1].value != points[0].value:
        return True
    leaders = {str(p.value) for p in window.points(peer, RAFT_LEAD)[-2:]}
    return None if leaders.isdisjoint({peer, member}) else False
