"""Round-trip times between members, measured by linearizable reads.

etcd's own metric is smoothed, thirty seconds old, and mixes two probers. For a linearizable read
the leader waits for a quorum, and a follower asks the leader first. So a linearizable read takes
longer than a serializable one: on the leader by the round trip to its quorum, on a follower by that
plus its round trip to the leader. Measured on etcd 3.5 with 75 ms each way to one follower: 160 to
390 ms there, 2 ms on the others. The minimum counts, since a read may wait for the one before.
"""

from statistics import median

from msgspec import Struct

from etcdscope.core.detect.facts.agent_lag import may_poll_less, upper_ends
from etcdscope.core.detect.facts.distance import latency
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.responses import delay_beyond_others
from etcdscope.core.detect.facts.waits import waits
from etcdscope.model.finding import Evidence
from etcdscope.model.knowledge.thresholds import SLOW_REQUEST_SECONDS
from etcdscope.model.signal import (
    LINEARIZABLE_SECONDS,
    PEER_RTT,
    RAFT_LEAD,
    SERIALIZABLE_SECONDS,
    WAL_FSYNC,
)
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window, cached_per_window

# Probes run once a second. Taking the minimum of four excludes outliers.
MIN_READ_SAMPLES = 4
ROUND_TRIP_LOOKBACK_SECONDS = 5.5
# A link is an outlier if its round trip is this multiple of another link's.
RTT_OUTLIER_FACTOR = 2.0
# Older values predate the current fault.
BASELINE_AGE_SECONDS = 15.0
# On a host without idle CPU, reads waited 130 ms while in-memory responses took 50 to 100 ms.
WAKEUPS_PER_ROUND_TRIP = 2.0
# Raft messages wait for the WAL, sometimes for two fsyncs. Fsyncs of 125 ms added 300 ms.
FSYNCS_PER_ROUND_TRIP, FSYNC_LOOKBACK_SECONDS = 3.0, 8.0
RARE_SCRAPE_SECONDS = 45.0
# etcd probes each peer every 30 s (rafthttp's connection monitor); a mean needs two probes.
PEER_RTT_LOOKBACK_SECONDS = 75.0
# The measurement error of a read's wait on a distant member.
READ_JITTER_SECONDS = 0.05


@cached_per_window
def quorum_wait_seconds(window: Window, member: str) -> float | None:
    """Return the minimum extra seconds that linearizable reads take over serializable ones."""
    local = dict(window.samples(member, SERIALIZABLE_SECONDS, over=ROUND_TRIP_LOOKBACK_SECONDS))
    reads = window.samples(member, LINEARIZABLE_SECONDS, over=ROUND_TRIP_LOOKBACK_SECONDS)
    # A fast linearizable read is not paired with a serializable one, and counts as no wait. A
    # canary read is never paired, so a slow one is compared with the way to the member. That of a
    # late agent proves no wait: nothing shows how long the member itself took.
    way = latency(window, member).upper_seconds
    is_punctual = not may_poll_less(window)
    slow = {at for at, seconds in reads if is_punctual and seconds - way >= SLOW_REQUEST_SECONDS}
    pairs = [(seconds, local.get(at, way if at in slow else seconds)) for at, seconds in reads]
    if len(pairs) < MIN_READ_SAMPLES:
        return None
    wait = min(linearizable - serializable for linearizable, serializable in pairs)
    # With jitter between the agent and the member, the two reads had different network delays.
    network = latency(window, member)
    fastest = min(linearizable for linearizable, _ in pairs) - min(
        serializable for _, serializable in pairs
    )
    return max(min(wait + network.upper_seconds - network.min_seconds, fastest), 0.0)


def lag_may_hide_wait(window: Window, member: str, seconds: float) -> bool:
    """Return whether a recent read was quicker than this only if the agent's lag is subtracted."""
    over, way = ROUND_TRIP_LOOKBACK_SECONDS, latency(window, member).upper_seconds
    least = window.numbers(member, LINEARIZABLE_SECONDS, over=over)
    most = upper_ends(window, member, LINEARIZABLE_SECONDS, over)
    return bool(least) and min(least) <= way + seconds < min(most)


class RoundTrips(Struct, frozen=True):
    """Seconds from the leader to its quorum, and to each follower."""

    quorum: float
    followers: dict[str, float]


@cached_per_window
def round_trips(window: Window, leader_id: str) -> RoundTrips | None:
    """Return the leader's round trips; None if its own reads were not measured."""
    leader_wait = quorum_wait_seconds(window, leader_id)
    if leader_wait is None:
        return None
    followers = {
        m.id: wait - leader_wait
        for m in window.voters
        if m.id != leader_id
        and window.string(m.id, RAFT_LEAD) == leader_id
        and (wait := quorum_wait_seconds(window, m.id)) is not None
    }
    return RoundTrips(leader_wait, followers)


def peer_rtt(window: Window, source: str, target: str) -> float | None:
    """Return the round trip in seconds from etcd's own metric, for display.

    Return None while reads contradict the metric, which stays high for minutes after a freeze.
    """
    metric = Measurements(window, source).mean(PEER_RTT, target, over=PEER_RTT_LOOKBACK_SECONDS)
    if not metric or metric.value <= READ_JITTER_SECONDS:
        return metric.value if metric else None
    leader_id = leader(window)
    inflated = any(
        _is_inflated(window, leader_id, end) for end in (source, target) if end != leader_id
    )
    return None if inflated else metric.value


def _is_inflated(window: Window, leader_id: str, follower: str) -> bool:
    """Return whether reads through a follower are faster than its round trip to the leader."""
    wait = quorum_wait_seconds(window, follower)
    directions = ((leader_id, follower), (follower, leader_id))
    means = (
        Measurements(window, source).mean(PEER_RTT, target, over=PEER_RTT_LOOKBACK_SECONDS)
        for source, target in directions
    )
    return wait is not None and any(
        m and m.value > RTT_OUTLIER_FACTOR * wait + READ_JITTER_SECONDS for m in means
    )


def is_rtt_outlier(trips: RoundTrips | None, member: str) -> bool:
    """Return whether another follower is much nearer to the leader; True if there is none.

    A similar delay on all followers indicates a busy leader or client load.
    """
    own_rtt = trips.followers.get(member) if trips else None
    others = [rtt for m, rtt in trips.followers.items() if m != member] if trips else []
    return own_rtt is not None and (not others or own_rtt > RTT_OUTLIER_FACTOR * min(others))


@cached_per_window
def own_delay(window: Window, member: str) -> float:
    """Return how much the member itself may add to a round trip of Raft messages through it."""
    fsync = Measurements(window, member).quantile(WAL_FSYNC, 0.9, over=FSYNC_LOOKBACK_SECONDS)
    seconds = max(fsync.value if fsync else 0.0, _last_timed_fsync(window, member))
    return process_delay(window, member) + FSYNCS_PER_ROUND_TRIP * seconds


def _last_timed_fsync(window: Window, member: str) -> float:
    """A disk has not become fast because a late agent scrapes it rarely."""
    steps = Measurements(window, member).histogram_steps_back(WAL_FSYNC, over=RARE_SCRAPE_SECONDS)
    return next((one.total / one.count for _, _, one in steps if one.count > 0), 0.0)


@cached_per_window
def process_delay(window: Window, member: str) -> float:
    """Return the part that also delays requests that involve no peer."""
    reads = window.numbers(member, SERIALIZABLE_SECONDS, over=ROUND_TRIP_LOOKBACK_SECONDS)
    local = median(reads) - latency(window, member).min_seconds if reads else 0.0
    return max(wakeup_delay(window, member), local)


@cached_per_window
def wakeup_delay(window: Window, member: str) -> float:
    """Return the part that involves neither a peer nor a disk."""
    own = waits(window, member)
    return WAKEUPS_PER_ROUND_TRIP * max(
        own.response, own.cpu or 0.0, delay_beyond_others(window, member)
    )


def round_trip_evidence(
    window: Window, member: str, seconds: float, threshold: float | None = None
) -> Evidence:
    description = "longer for linearizable than for serializable reads"
    value = round(seconds, 4)
    return window.evidence(
        member, LINEARIZABLE_SECONDS, value, limit=threshold, name="round_trip", says=description
    )


def delay_has_lasted(window: Window, member: str, rtt: float) -> bool:
    """Over a lossy link, some read gets through at once within this time."""
    if window.now - window.began < BASELINE_AGE_SECONDS:
        return False
    reads = upper_ends(window, member, LINEARIZABLE_SECONDS, BASELINE_AGE_SECONDS)
    return min(reads, default=0.0) - latency(window, member).min_seconds > rtt / 2
