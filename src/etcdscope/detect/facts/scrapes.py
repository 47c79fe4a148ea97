"""What the scrapes of a Prometheus say of a member that they no longer reach.

Measured on etcd 3.5.30. A peer counts a member as active until it cannot connect to it any more:
that of a dead process or host drops to 0 within seconds, that of a frozen process stays at 1, since
its kernel still accepts connections, but no more bytes arrive.
"""

from enum import Enum

from etcdscope.detect.facts.leader import leader
from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    COMMITTED_INDEX,
    DISCONNECTED_PEERS,
    HAS_LEADER,
    IS_LEADER,
    PEER_RECEIVED_BYTES,
    PEER_SENT_BYTES,
    PROPOSALS_FAILED,
    PROPOSALS_PENDING,
    RAFT_LEAD,
    WAL_FSYNC,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.window import SCRAPES_FRESH, Window, once

# etcd restarts within seconds: one failed scrape is no fault, and two in a row are none if scrapes
# are close together.
RESTARTS_WITHIN = 12.0
# Bytes a second. The streams to a peer send 36 to stay open, each answer to a heartbeat 45 more.
KEEPALIVES = 50.0
# etcd gives up a proposal after 5 s and two election timeouts (ReqTimeout).
REQUEST_TIMEOUT = 7.0
# The endpoints of readings about Prometheus itself: a query fails, lacks series, or has old ones.
QUERY, PARTIAL, DELAYED = "", "prometheus:partial", "prometheus:delayed"


class ScrapeState(Enum):
    """What is known of a member from Prometheus alone."""

    UP = "up"
    DOWN = "down"
    FROZEN = "frozen"
    UNSEEN = "not scraped, but its peers hear it"
    UNSURE = "not scraped, and no peer can say why"


def failing(window: Window, member: str) -> TargetHealth | None:
    """Return the health of its target if the last scrape failed."""
    target = window.targets_of(member).get(SourceName.METRICS)
    return target if target and target.failure else None


def failed_for(window: Window, member: str) -> float:
    """Return for how many seconds its scrapes have failed; 0 after a single failure."""
    target = failing(window, member)
    if target is None or target.failures < 2:
        return 0.0
    return max(target.at - target.since, (target.failures - 1) * window.interval)


@once
def scrape_state(window: Window, member: str) -> ScrapeState:
    """Return what its own scrapes and those of its peers say of the member now."""
    if window.reachable(member):
        return ScrapeState.UP
    target = failing(window, member)
    since = _failing_since(window, member)
    peers = [m.id for m in window.members if m.id != member and window.reachable(m.id)]
    active = [p for peer in peers if (p := window.last(peer, ACTIVE_PEERS, member))]
    after = [p.value for p in active if p.at > since]
    if any(_received(window, peer, member, since) for peer in peers):
        return ScrapeState.UNSEEN
    if after and 0.0 in after:
        return ScrapeState.DOWN
    silent = any(_received(window, peer, member, since) is False for peer in peers)
    timed_out = target is not None and target.failure is Failure.TIMEOUT
    return ScrapeState.FROZEN if after and silent and timed_out else ScrapeState.UNSURE


def _failing_since(window: Window, member: str) -> float:
    """Return when its first failed scrape began; one that times out ends much later."""
    target = failing(window, member)
    if target is None:
        return window.answered(member) or window.began
    expected = (target.last_ok or 0.0) + window.interval
    return expected if 0 < target.since - expected < window.interval else target.since


def heard_while_failing(window: Window, member: str) -> bool:
    """Return whether a peer still received from it just before its last failed scrape.

    A member that shuts down is heard after its first failed scrape, one that starts after its last.
    """
    target, over = failing(window, member), window.now - _failing_since(window, member)
    counters = (window.points(m.id, PEER_RECEIVED_BYTES, member, over=over) for m in window.members)
    return target is not None and any(
        len({*[p.value for p in points if p.at <= target.at][-2:]}) > 1 for points in counters
    )


def _received(window: Window, peer: str, member: str, since: float) -> bool | None:
    """Return whether the peer received from the member between its last two scrapes.

    None: one was before ``since``, or it need not have. Only the leader and its followers exchange
    heartbeats.
    """
    points = window.points(peer, PEER_RECEIVED_BYTES, member, over=window.now - since)[-2:]
    if len(points) < 2:
        return None
    if points[-1].value != points[0].value:
        return True
    led = {str(p.value) for p in window.points(peer, RAFT_LEAD)[-2:]}
    return None if led.isdisjoint({peer, member}) else False


def lacks_a_witness(window: Window, member: str) -> bool:
    """Return whether only the leader could tell if it runs, and that is not scraped either."""
    lead = leader(window)
    unsure = scrape_state(window, member) is ScrapeState.UNSURE
    return unsure and bool(lead) and scrape_state(window, lead) is ScrapeState.UNSEEN


@once
def cut_off(window: Window, member: str) -> bool:
    """Return whether it had no leader in its last two scrapes, while a quorum has one."""
    lead = leader(window)
    if not lead or lead == member or not window.reachable(member):
        return False
    alone, newest = window.held(member, RAFT_LEAD, ""), window.last(member, RAFT_LEAD)
    if not alone or newest is None:
        return False
    # A scrape that hangs leaves the leader of the one before, which proves nothing.
    led = (m.id for m in window.voters if not _was_leaderless(window, m.id, newest.at))
    said = (window.last(m, RAFT_LEAD) for m in led if not raft_blocked(window, m))
    following = [p for p in said if p and p.value == lead and p.at > newest.at - alone]
    return len(following) >= window.quorum


def _was_leaderless(window: Window, member: str, at: float) -> bool:
    """Return whether it had no leader either: after an outage one member is scraped last."""
    before = [
        p.value for p in window.points(member, RAFT_LEAD) if at - window.interval < p.at <= at
    ]
    return before[-1:] == [""]


def times_lost(window: Window, member: str) -> float:
    """Return how often all its peers lost it in their last scrapes: once for each exit."""
    peers = (m.id for m in window.members if m.id != member and window.reachable(m.id))
    over = 2 * window.interval
    lost = (window.increase(peer, DISCONNECTED_PEERS, member, over=over) or 0.0 for peer in peers)
    return min(lost, default=0.0)


def hears_a_peer(window: Window, member: str) -> bool:
    """Return whether it received anything between its last two scrapes, keepalives included."""
    peers = window.keys(member, PEER_RECEIVED_BYTES)
    fresh = (peer for peer in peers if window.last(member, PEER_RECEIVED_BYTES, peer))
    return any(window.increase(member, PEER_RECEIVED_BYTES, peer, over=0.0) for peer in fresh)


@once
def raft_blocked(window: Window, member: str) -> bool:
    """Return whether it had work between its last two scrapes, but wrote and answered nothing.

    Raft answers only after the WAL is written; the streams' keepalives do not wait for that. The
    same goroutine sets the gauges of leadership, so they keep the values from before.
    """
    fsyncs = window.histogram(member, WAL_FSYNC, over=0.0)
    if fsyncs is None or fsyncs[0].count or failing(window, member):
        return False
    if not window.fresh(member, WAL_FSYNC):
        return False
    return (
        _ignores_entries(window, member)
        or _ignores_proposals(window, member)
        or (_skips_heartbeats(window, member) and _writes_wait(window))
    )


def _ignores_entries(window: Window, member: str) -> bool:
    """Return whether it does not answer a leader that is ahead of it."""
    index = window.number(member, COMMITTED_INDEX)
    return index is not None and any(
        (window.number(peer.id, COMMITTED_INDEX) or 0.0) > index
        and window.word(peer.id, RAFT_LEAD) == peer.id
        and window.increase(member, PEER_RECEIVED_BYTES, peer.id, over=0.0)
        and 0 < (window.rate(member, PEER_SENT_BYTES, peer.id, over=0.0) or 0.0) < KEEPALIVES
        for peer in window.members
    )


def _ignores_proposals(window: Window, member: str) -> bool:
    """Return whether it leads, and has neither saved nor committed the proposals that it gets.

    Proposals that only wait to be applied time out, and the next ones are saved.
    """
    over = window.now - window.columns(member, WAL_FSYNC).newest.at + REQUEST_TIMEOUT
    fsyncs = window.histogram(member, WAL_FSYNC, over=over)
    if fsyncs is None or fsyncs[0].count or not window.held(member, IS_LEADER, 1.0):
        return False
    pending = [p.value for p in window.samples(member, PROPOSALS_PENDING)[-2:]]
    stands = window.increase(member, COMMITTED_INDEX, over=over) == 0
    return stands and fsyncs[1] >= REQUEST_TIMEOUT and len(pending) > 1 and all(pending)


def _skips_heartbeats(window: Window, member: str) -> bool:
    """Return whether it claims to have a leader, but neither sends nor answers heartbeats."""
    sent = _rates(window, member, PEER_SENT_BYTES)
    if not sent or max(sent.values()) >= KEEPALIVES or not window.held(member, HAS_LEADER, 1.0):
        return False
    if window.number(member, IS_LEADER):
        return any(sent.values())  # else it may be a cluster of its own
    if not any(sent.values()) and any(window.number(member, ACTIVE_PEERS, peer) for peer in sent):
        return False  # its streams stood still too, so the whole process did
    # Without even keepalives to a peer that it hears, only its way there is cut.
    received = _rates(window, member, PEER_RECEIVED_BYTES)
    return all(sent.get(peer) for peer, rate in received.items() if rate)


def _rates(window: Window, member: str, signal: Signal) -> dict[str, float]:
    """Return by peer the bytes a second between its last two scrapes."""
    peers = (m.id for m in window.members if window.last(member, signal, m.id))
    rates = {peer: window.rate(member, signal, peer, over=0.0) for peer in peers}
    return {peer: rate for peer, rate in rates.items() if rate is not None}


@once
def _writes_wait(window: Window) -> bool:
    """Return whether the cluster is not just idle, which rare heartbeats would look like."""
    return any(
        window.number(m.id, PROPOSALS_PENDING)
        or window.increase(m.id, PROPOSALS_FAILED, over=0.0)
        or window.number(m.id, HAS_LEADER) == 0
        for m in window.members
        if window.reachable(m.id)
    )


def has_no_leader(window: Window, member: str) -> bool:
    """Return whether it had no leader in its last two scrapes, or raft is blocked on it."""
    return window.held(member, RAFT_LEAD, "") > 0 or raft_blocked(window, member)


@once
def nobody_leads(window: Window) -> bool:
    """Return whether a quorum of voters is scraped, and none of them works with a leader."""
    up = [m.id for m in window.voters if window.reachable(m.id)]
    return len(up) >= window.quorum and all(has_no_leader(window, m) for m in up)


def overdue(window: Window) -> bool:
    """Return whether Prometheus itself has no news of any member."""
    return window.now - last_scrape(window) > SCRAPES_FRESH * window.interval


def last_scrape(window: Window) -> float:
    """Return when Prometheus last scraped a member, whether that answered or not."""
    scrapes = (t.at for t in window.targets.values() if t.source is SourceName.METRICS)
    return max(scrapes, default=0.0)


@once
def without_scrapes(window: Window) -> tuple[str, ...]:
    """Return the members of which Prometheus returns no recent scrape, not even a failed one."""
    since = window.now - SCRAPES_FRESH * window.interval
    scrapes = (t for t in window.targets.values() if t.source is SourceName.METRICS)
    scraped = {t.member for t in scrapes if t.at >= since}
    return tuple(m.id for m in window.members if m.id not in scraped)


def scrape_problem(window: Window, kind: str) -> str:
    """Return what is wrong with Prometheus' answers. ``kind``: QUERY, PARTIAL or DELAYED."""
    target = window.targets.get((SourceName.PROMETHEUS, kind))
    return target.detail if target and target.failure else ""
