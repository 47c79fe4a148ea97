"""What a Prometheus' scrapes show of members and their peers."""

from collections.abc import Sequence

from etcdscope.core.detect.facts.agent_lag import OVERLOADED_MAX_AGE_SECONDS, may_poll_less
from etcdscope.core.detect.facts.arrivals import SHORTEST_PERIOD_SECONDS
from etcdscope.core.detect.facts.keepalive_sizes import KeepaliveSizes
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.peer_traffic import sizes_at
from etcdscope.model.knowledge.behaviours import ONE_RAFT_LOOP
from etcdscope.model.reading import TargetHealth
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    COMMITTED_INDEX,
    DISCONNECTED_PEERS,
    GRPC_HANDLED,
    HAS_LEADER,
    IS_LEADER,
    PEER_RECEIVED_BYTES,
    PEER_SENT_BYTES,
    PEER_SENT_FAILURES,
    PROCESS_START,
    PROPOSALS_FAILED,
    PROPOSALS_PENDING,
    RAFT_LEAD,
    WAL_FSYNC,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.status import MemberStatus
from etcdscope.model.timeseries.measurements import Growth, Measurements, Unknown
from etcdscope.model.timeseries.series import Point
from etcdscope.model.timeseries.versions import holds
from etcdscope.model.timeseries.window import STALE_AFTER_SCRAPES, Window, cached_per_window

# etcd restarts within seconds. One failed scrape is therefore not a fault, nor are two in a row if
# the scrape interval is short.
RESTART_GRACE_SECONDS = 12.0
# Half an interval allows for the duration of a scrape and for remote write.
OVERDUE_AFTER_SCRAPES = 1.5
DIAGNOSIS_SCRAPES = 4.0
# Raft sends a peer more bytes per second than this, even with only one heartbeat in that time.
MIN_RAFT_BYTES_PER_SECOND = 14.0
# etcd gives up a proposal after 5 s and two election timeouts (ReqTimeout).
REQUEST_TIMEOUT_SECONDS = 7.0
# Pseudo-endpoints for readings about Prometheus itself: failed queries, missing series, stale data.
QUERY, PARTIAL, DELAYED = "", "prometheus:partial", "prometheus:delayed"


def failing_target(window: Window, member: str) -> TargetHealth | None:
    """Return the member's scrape target if its last scrape failed."""
    target = window.targets_of(member).get(SourceName.METRICS)
    return target if target and target.failure else None


def scrape_failure_seconds(window: Window, member: str) -> float:
    """Return for how many seconds the member's scrapes have failed, or 0 after one failure."""
    target = failing_target(window, member)
    if target is None or target.failures < 2:
        return 0.0
    return max(target.at - target.since, (target.failures - 1) * window.interval)


def _seconds_without_target(window: Window, member: str) -> float:
    """Return how long a member has lacked a target while sends to it fail, as for a Pending pod.

    Nobody sends to a member that was removed.
    """
    if member not in unscraped_members(window):
        return 0.0
    peers = (Measurements(window, m.id) for m in window.members if responds(window, m.id))
    if not any(peer.increase(PEER_SENT_FAILURES, member, over=0.0) for peer in peers):
        return 0.0
    return window.now - (window.last_response_at(member) or window.began)


def seconds_unreached(window: Window, member: str) -> float:
    return max(scrape_failure_seconds(window, member), _seconds_without_target(window, member))


def just_lost(window: Window, member: str) -> bool:
    """Return whether the member has missed one scrape, and since its last one a peer has lost both
    its leader and its connection to the member.
    """
    answered_at = window.last_response_at(member) or 0.0
    intervals = (window.now - answered_at) / window.interval
    missed = intervals > OVERDUE_AFTER_SCRAPES or failing_target(window, member)
    if not missed or intervals > STALE_AFTER_SCRAPES + 1:
        return False
    leaderless = (m.id for m in window.members if window.number(m.id, HAS_LEADER) == 0)
    return any(
        link.value == 0 and link.at - window.held_seconds(peer, HAS_LEADER, 0.0) > answered_at
        for peer in leaderless
        if (link := window.last(peer, ACTIVE_PEERS, member))
    )


def lacks_witnesses(window: Window, member: str) -> bool:
    """Return whether a quorum is scraped, but without the series that show its view of a peer."""
    peers = [m.id for m in window.members if m.id != member and responds(window, m.id)]
    return len(peers) >= window.quorum and not any(window.keys(p, ACTIVE_PEERS) for p in peers)


def failing_since(window: Window, member: str) -> float:
    """Return when the first failed scrape began. A scrape that times out ends much later."""
    target = failing_target(window, member)
    if target is None:
        return window.last_response_at(member) or window.began
    expected = (target.last_ok or 0.0) + window.interval
    return expected if 0 < target.since - expected < window.interval else target.since


def sent_while_scrapes_failed(window: Window, member: str) -> bool:
    """Return whether a peer received from the member just before its last failed scrape.

    Other traffic proves nothing: a stopping member still sends after its first failed scrape, and a
    starting member sends after its last one.
    """
    target, over = failing_target(window, member), window.now - failing_since(window, member)
    counters = (window.points(m.id, PEER_RECEIVED_BYTES, member, over=over) for m in window.members)
    return target is not None and any(_grew_before(points, target) for points in counters)


def _grew_before(points: Sequence[Point], failed: TargetHealth) -> bool:
    """A member that had been silent may have returned while that scrape timed out."""
    values = [p.value for p in points if p.at <= failed.at]
    if len({*values}) < len(values):
        values = [p.value for p in points if p.at <= failed.at - failed.took]
    return len({*values[-2:]}) > 1


@cached_per_window
def is_cut_off(window: Window, member: str) -> bool:
    """Return whether the member had no leader in its last two scrapes, while a quorum has one."""
    leader_id = leader(window)
    if not leader_id or leader_id == member or not responds(window, member):
        return False
    leaderless_seconds, newest = (
        window.held_seconds(member, RAFT_LEAD, ""),
        window.last(member, RAFT_LEAD),
    )
    if not leaderless_seconds or newest is None:
        return False
    # While a scrape hangs, the leader from the previous scrape remains, and proves nothing.
    with_leader = (m.id for m in window.voters if not _was_leaderless(window, m.id, newest.at))
    reports = (window.last(m, RAFT_LEAD) for m in with_leader if not raft_blocked(window, m))
    following = [
        p for p in reports if p and p.value == leader_id and p.at > newest.at - leaderless_seconds
    ]
    return len(following) >= window.quorum


def _was_leaderless(window: Window, member: str, at: float) -> bool:
    """Return whether this member was leaderless too. Staggered scrapes show recovery unevenly."""
    before = [
        p.value for p in window.points(member, RAFT_LEAD) if at - window.interval < p.at <= at
    ]
    return before[-1:] == [""]


def peer_disconnect_count(window: Window, member: str) -> float:
    """Return how often all peers recently disconnected from the member, which is once per exit."""
    peers = (m.id for m in window.members if m.id != member and responds(window, m.id))
    over = 2 * window.interval
    lost = (
        Measurements(window, peer).increase(DISCONNECTED_PEERS, member, over=over) or 0.0
        for peer in peers
    )
    return min(lost, default=0.0)


def receives_from_any_peer(window: Window, member: str) -> bool:
    """Return whether the member received any bytes, even keepalives, in the last interval."""
    peers = window.keys(member, PEER_RECEIVED_BYTES)
    fresh = (peer for peer in peers if window.last(member, PEER_RECEIVED_BYTES, peer))
    return any(
        Measurements(window, member).increase(PEER_RECEIVED_BYTES, peer, over=0.0) for peer in fresh
    )


@cached_per_window
def raft_blocked(window: Window, member: str) -> bool:
    """Return whether the member had work in the last interval, but neither wrote nor responded.

    Raft responds only after writing the WAL, whereas stream keepalives continue. The blocked
    goroutine also sets the leadership gauges, so they keep their old values.
    """
    fsyncs = Measurements(window, member).histogram(WAL_FSYNC, over=0.0)
    if not fsyncs or fsyncs.count or failing_target(window, member):
        return False
    if not holds(window, member, ONE_RAFT_LOOP):
        return False
    if not window.fresh(member, WAL_FSYNC) or _started_between_scrapes(window, member):
        return False
    return (
        _ignores_entries(window, member)
        or _ignores_proposals(window, member)
        or (_skips_heartbeats(window, member) and _writes_wait(window))
    )


def lowest_raft_rate(sizes: KeepaliveSizes) -> float:
    """Return the bytes per second to a peer below which a member sends it only keepalives."""
    return sizes.sent_per_period / SHORTEST_PERIOD_SECONDS + MIN_RAFT_BYTES_PER_SECOND


def _is_only_keepalives(window: Window, member: str, rate: float) -> bool:
    sizes = sizes_at(window, member)
    return sizes is not None and rate < lowest_raft_rate(sizes)


def _started_between_scrapes(window: Window, member: str) -> bool:
    """The counts of two processes may be equal by chance."""
    return len(set(window.columns(member, PROCESS_START).values[-2:])) > 1


def _ignores_entries(window: Window, member: str) -> bool:
    """Return whether the member does not respond to a leader that is ahead of it."""
    index = window.number(member, COMMITTED_INDEX)
    if index is None or window.number(member, HAS_LEADER) == 0:  # its scrape may predate the leader
        return False
    return any(
        (window.number(peer.id, COMMITTED_INDEX) or 0.0) > index
        and window.string(peer.id, RAFT_LEAD) == peer.id
        and Measurements(window, member).increase(PEER_RECEIVED_BYTES, peer.id, over=0.0)
        and (sent := Measurements(window, member).rate(PEER_SENT_BYTES, peer.id, over=0.0) or 0.0)
        and _is_only_keepalives(window, member, sent)
        for peer in window.members
    )


def claims_leadership(window: Window, member: str) -> bool:
    """Return whether its last two scrapes say that it leads. A scrape that is silent ends that."""
    claimed_at = window.columns(member, IS_LEADER).newest.at
    is_current = claimed_at >= max(Measurements(window, member).scrape_times, default=0.0)
    return is_current and window.held_seconds(member, IS_LEADER, 1.0) > 0


def _ignores_proposals(window: Window, member: str) -> bool:
    """Return whether the member is leader, but neither saves nor commits its pending proposals.

    A slow apply loop looks different: its proposals time out, but new ones are still saved.
    """
    over = window.now - window.columns(member, WAL_FSYNC).newest.at + REQUEST_TIMEOUT_SECONDS
    fsyncs = Measurements(window, member).histogram(WAL_FSYNC, over=over)
    if not fsyncs or fsyncs.count or not claims_leadership(window, member):
        return False
    pending = [p.value for p in window.samples(member, PROPOSALS_PENDING)[-2:]]
    commits = Measurements(window, member).growth(COMMITTED_INDEX, over=over)
    return (
        isinstance(commits, Growth)
        and commits.increase == 0
        and commits.seconds >= REQUEST_TIMEOUT_SECONDS
        and len(pending) > 1
        and all(pending)
    )


def _skips_heartbeats(window: Window, member: str) -> bool:
    """Return whether the member reports a leader, but sends no heartbeats or responses to them."""
    sent = _rates(window, member, PEER_SENT_BYTES)
    if (
        not sent
        or not _is_only_keepalives(window, member, max(sent.values()))
        or not window.held_seconds(member, HAS_LEADER, 1.0)
    ):
        return False
    if window.number(member, IS_LEADER):
        return any(sent.values())  # without any traffic, it may be a one-member cluster
    if not any(sent.values()) and any(window.number(member, ACTIVE_PEERS, peer) for peer in sent):
        return False  # keepalives stopped too, so the whole process was paused
    # If the member receives from a peer but sends it no keepalives, the outbound link is cut.
    received = _rates(window, member, PEER_RECEIVED_BYTES)
    return all(sent.get(peer) for peer, rate in received.items() if rate)


def _rates(window: Window, member: str, signal: Signal) -> dict[str, float]:
    """Return the bytes per second between the member's last two scrapes, by peer."""
    peers = (m.id for m in window.members if window.last(member, signal, m.id))
    rates = {peer: Measurements(window, member).rate(signal, peer, over=0.0) for peer in peers}
    return {peer: rate for peer, rate in rates.items() if not isinstance(rate, Unknown)}


@cached_per_window
def _writes_wait(window: Window) -> bool:
    """Return whether work is waiting. An idle cluster with rare heartbeats also looks blocked."""
    return any(
        window.number(m.id, PROPOSALS_PENDING)
        or Measurements(window, m.id).increase(PROPOSALS_FAILED, over=0.0)
        or window.number(m.id, HAS_LEADER) == 0
        for m in window.members
        if responds(window, m.id)
    )


def has_no_leader(window: Window, member: str) -> bool:
    """Return whether the member had no leader in its last two scrapes, or its raft is blocked."""
    held = window.held_seconds(member, RAFT_LEAD, "")
    if not window.fresh(member, IS_LEADER):  # a keep list has dropped it
        held = window.held_seconds(member, HAS_LEADER, 0.0)
    return held > 0 or raft_blocked(window, member)


@cached_per_window
def is_cluster_leaderless(window: Window) -> bool:
    """Return whether a quorum of voters is scraped, and none of them has a working leader."""
    up = [m.id for m in window.voters if responds(window, m.id)]
    return len(up) >= window.quorum and all(has_no_leader(window, m) for m in up)


def scrapes_overdue(window: Window) -> bool:
    """Return whether Prometheus has no recent scrape of any member."""
    return window.now - last_scrape(window) > STALE_AFTER_SCRAPES * window.interval


def last_scrape(window: Window) -> float:
    """Return when Prometheus last scraped any member, successfully or not."""
    scrapes = (t.at for t in window.targets.values() if t.source is SourceName.METRICS)
    return max(scrapes, default=0.0)


@cached_per_window
def scraped_members(window: Window) -> list[str]:
    """Return the members with metrics. Without a member list, those that the scrapes name."""
    scrapes = (t for t in window.targets.values() if t.source is SourceName.METRICS)
    members = [m.id for m in window.members] or sorted({t.member or t.endpoint for t in scrapes})
    return [m for m in members if window.fresh(m, GRPC_HANDLED) or rare_scrapes_hold(window, m)]


def rare_scrapes_hold(window: Window, member: str) -> bool:
    """The failures in a late agent's last scrapes count for as long as their successes do.

    That is not so if they may be those of an outage that has ended.
    """
    one, over = window.statuses.get(member, MemberStatus()), 2 * OVERLOADED_MAX_AGE_SECONDS
    return (
        may_poll_less(window)
        and responds(window, member)
        and not one.was_leaderless(over)
        and any(
            window.last(member, GRPC_HANDLED, code, within=OVERLOADED_MAX_AGE_SECONDS)
            for code in window.keys(member, GRPC_HANDLED)
        )
    )


def unscraped_members(window: Window) -> tuple[str, ...]:
    """Return the members of which Prometheus returns no recent scrape, not even a failed one."""
    since = window.now - STALE_AFTER_SCRAPES * window.interval
    scrapes = (t for t in window.targets.values() if t.source is SourceName.METRICS)
    scraped = {t.member for t in scrapes if t.at >= since}
    return tuple(m.id for m in window.members if m.id not in scraped)


def scrape_problem(window: Window, kind: str) -> str:
    """Return the current Prometheus problem of this kind: QUERY, PARTIAL or DELAYED."""
    target = window.targets.get((SourceName.PROMETHEUS, kind))
    return target.detail if target and target.failure else ""


def diagnosis_delay(window: Window) -> float:
    """Return how much longer the detectors need to name a cause through a Prometheus."""
    return DIAGNOSIS_SCRAPES * window.interval
