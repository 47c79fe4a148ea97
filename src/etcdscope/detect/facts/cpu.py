"""Detects CPU starvation from the latency of requests that a member serves from memory."""

from collections.abc import Sequence
from math import inf
from operator import countOf
from statistics import fmean, median, median_low

from msgspec import Struct

from etcdscope.detect.facts.agent_lag import may_poll_less, range_widths, timing_error, upper_ends
from etcdscope.detect.facts.distance import connect_times, latency
from etcdscope.detect.facts.host import agent_cpu_wait, is_disk_idle, throttled_ratio
from etcdscope.detect.facts.shortage import lacking_cores, recent_uses
from etcdscope.model.knowledge.thresholds import FSYNC_SLOW_SECONDS
from etcdscope.model.signal import (
    BACKEND_COMMIT,
    CLIENT_SENT_BYTES,
    CONNECT_SECONDS,
    LINEARIZABLE_SECONDS,
    METRICS_SECONDS,
    RAFT_LEAD,
    RAFT_STATUS_SECONDS,
    STATUS_SECONDS,
    WAL_FSYNC,
    Signal,
)
from etcdscope.model.timeseries.measurements import Measurements, Unknown
from etcdscope.model.timeseries.window import STALE_AFTER_SCRAPES, Window, cached_per_window
from etcdscope.model.usage import CPU, DISK, ResourceUse

# etcd serves Status and /debug/vars from memory in 1 to 3 ms, and occasionally in 50 ms on a busy
# machine. A throttled process takes tens of milliseconds for most responses, because it runs for
# only a few milliseconds in every 100 (the kernel's cfs_period).
SLOW_RESPONSE_SECONDS = 0.015
RESPONSE_LOOKBACK_SECONDS = 5.0
# With a slow disk, half or all of the Status calls wait for the backend; /debug/vars never does.
SLOW_RESPONSE_RATIO = 0.4
SLOWER_THAN_PEERS_FACTOR = 3.0
# Over a long distance, a lost packet can explain one slow response, and jitter a second one.
MIN_SLOW_RESPONSES = 3
# If the kernel throttled most periods, half as many slow responses suffice, and the other members
# are not compared.
MOSTLY_THROTTLED_RATIO = 0.5
ALWAYS_THROTTLED_RATIO = 0.9
# A slow disk, or a storm of lists, delayed responses from memory by 15 to 34 ms.
MILD_DELAY_SECONDS = 0.04
HEAVY_READS_BYTES_PER_SECOND = 5 * 2**20
# etcd logs a request that takes longer than this.
SLOW_READ_SECONDS = 0.1
# etcd serves /metrics from memory, in about 10 ms.
SLOW_SCRAPE_SECONDS = 0.25
# On a busy machine, healthy members responded in 10 to 50 ms, and one with 1.5 % of a core in 200
# to 900 ms. Few of its polls could be timed, so the comparison needs a longer period.
OUTLIER_PERIOD_SECONDS = 15.0
OUTLIER_MIN_RESPONSE_SECONDS = 0.1
OUTLIER_FACTOR = 5.0
OUTLIER_MIN_RESPONSES = 6
OUTLIER_MIN_DURATION_SECONDS = 4.0
# An fsync waits for a core no more often than a response from memory does, so a lack of CPU cannot
# make it this many times slower than such a response.
DISK_BOUND_FACTOR = 4.0


class ResponseTimes(Struct, frozen=True):
    """In-memory response times without network latency, and the ratio of slow ones."""

    median: float
    slow_ratio: float
    raftvars: float  # the mean for /debug/vars


@cached_per_window
def response_times(window: Window, member: str, *, at_worst: bool = False) -> ResponseTimes | None:
    """Return the recent response times, or None with fewer than six samples.

    ``at_worst``: with the agent's own lag, as is needed to show that the member is fast.
    """
    network = latency(window, member).upper_seconds
    status = _recent_times(window, member, STATUS_SECONDS, at_worst=at_worst)
    raftvars = debug_vars_times(window, member, at_worst=at_worst)
    times = status + raftvars
    if len(times) < 6 or not raftvars:
        return None
    if _is_mostly_quick(raftvars) and not is_throttled(window, member):
        times = raftvars  # a late Status call has waited for the backend
    slow_ratio = sum(1 for t in times if t > SLOW_RESPONSE_SECONDS) / len(times)
    if network > SLOW_RESPONSE_SECONDS and status:
        # A /debug/vars response spans several packets. For seconds after a packet loss it takes
        # several round trips, so Status has to confirm the delay.
        slow_status_calls = sum(1 for t in status if t > SLOW_RESPONSE_SECONDS)
        confirmed = slow_status_calls >= MIN_SLOW_RESPONSES or is_throttled(window, member)
        slow_ratio = min(slow_ratio, slow_status_calls / len(status) if confirmed else 0.0)
    return ResponseTimes(median(times), slow_ratio, sum(raftvars) / len(raftvars))


def _is_mostly_quick(times: list[float]) -> bool:
    """Return whether responses are quick but for one, such as the first on a new connection."""
    usual = sorted(times)[:-1]
    return len(usual) > 1 and fmean(usual) < SLOW_RESPONSE_SECONDS / 2


def debug_vars_times(window: Window, member: str, *, at_worst: bool = False) -> list[float]:
    """Return the last response times of /debug/vars, less network latency."""
    return _recent_times(window, member, RAFT_STATUS_SECONDS, at_worst=at_worst)


def _recent_times(window: Window, member: str, signal: Signal, *, at_worst: bool) -> list[float]:
    network = latency(window, member).upper_seconds
    times = window.numbers(member, signal, over=RESPONSE_LOOKBACK_SECONDS)
    if at_worst and range_widths(window, member, signal):
        times = upper_ends(window, member, signal, RESPONSE_LOOKBACK_SECONDS)
        if may_poll_less(window):  # lag has lengthened the latest connects too
            network = min(window.numbers(member, CONNECT_SECONDS, over=inf), default=0.0)
    return [max(t - network, 0.0) for t in _without_concurrent(window, member, signal, times)]


def _without_concurrent(
    window: Window, member: str, signal: Signal, times: Sequence[float]
) -> Sequence[float]:
    """Count simultaneous polls of a member's several URLs once, since one delay affects them all.

    The first poll goes to every URL, and is often slow because the agent is still starting.
    """
    if countOf(window.endpoints.values(), member) < 2:
        return times
    polls = window.samples(member, signal, over=RESPONSE_LOOKBACK_SECONDS)
    counted, busy_until = [], -inf
    for poll, seconds in zip(polls, times, strict=True):
        if poll.at >= busy_until:
            counted.append(seconds)
            busy_until = poll.at + seconds
    return counted


class LatencyOutlier(Struct, frozen=True):
    """The median response times of a member, and of the faster half of the other members."""

    seconds: float
    others_seconds: float
    slow_ratio: float  # of its latest responses


@cached_per_window
def latency_outlier(window: Window, member: str) -> LatencyOutlier | None:
    """Return the response times if the member has long been far slower than half its peers.

    A busy machine or lag of the agent's event loop delays all members alike, and a slow network
    also delays TCP probes, so neither produces an outlier.
    """
    responses = window.numbers(member, RAFT_STATUS_SECONDS, over=OUTLIER_PERIOD_SECONDS)
    if len(responses) < OUTLIER_MIN_RESPONSES:
        return None
    latest = responses[-OUTLIER_MIN_RESPONSES:]
    seconds = median(latest)
    if seconds < OUTLIER_MIN_RESPONSE_SECONDS:
        return None
    samples = window.samples(member, RAFT_STATUS_SECONDS, over=OUTLIER_PERIOD_SECONDS)
    same_period = max(window.now - samples[-OUTLIER_MIN_RESPONSES].at, RESPONSE_LOOKBACK_SECONDS)
    others = [
        median(times)
        for other in window.members
        if other.id != member
        and (times := upper_ends(window, other.id, RAFT_STATUS_SECONDS, same_period))
    ]
    if not others:
        return None
    network_seconds = median(connect_times(window, member) or [0.0])
    usual = median_low(others)  # a second member may lack CPU too
    threshold = max(OUTLIER_FACTOR * max(usual, network_seconds), OUTLIER_MIN_RESPONSE_SECONDS)
    slow = [sample.at for sample in samples if sample.value > threshold]
    if seconds <= threshold or len(slow) < OUTLIER_MIN_RESPONSES:
        return None
    lasting = slow[-1] - slow[0] >= OUTLIER_MIN_DURATION_SECONDS
    current = window.now - slow[-1] < RESPONSE_LOOKBACK_SECONDS
    slow_ratio = sum(took > threshold for took in latest) / len(latest)
    return LatencyOutlier(seconds, usual, slow_ratio) if lasting and current else None


@cached_per_window
def is_cpu_starved(window: Window, member: str) -> bool:
    """Return whether in-memory responses are slow on this member, but not on the others."""
    proofs = (latency_outlier, fsync_waits_for_cpu, starved_on_host)
    if any(proof(window, member) for proof in proofs):
        return True
    own = response_times(window, member)
    others = [
        peer
        for m in window.members
        if m.id != member and (peer := response_times(window, m.id, at_worst=True))
    ]
    if own is None:  # as through a pod, which is polled rarely
        return (throttled_ratio(window, member) or 0.0) > ALWAYS_THROTTLED_RATIO
    if is_throttled(window, member) and own.slow_ratio >= SLOW_RESPONSE_RATIO / 2:
        return True
    if own.slow_ratio < SLOW_RESPONSE_RATIO or own.raftvars < SLOW_RESPONSE_SECONDS / 2:
        return False
    if is_mild(window, member, own) and _has_other_load(window, member):
        return False
    faster = sum(
        peer.slow_ratio < SLOW_RESPONSE_RATIO / 2
        and own.raftvars > SLOWER_THAN_PEERS_FACTOR * peer.raftvars
        for peer in others
    )
    return faster >= (len(others) if is_mild(window, member, own) else len(others) / 2)


def may_respond_slowly(window: Window, member: str) -> bool:
    """Return whether too many in-memory responses may have been slow to rule out a lack of CPU."""
    times = debug_vars_times(window, member, at_worst=True)
    return sum(t > SLOW_RESPONSE_SECONDS for t in times) > SLOW_RESPONSE_RATIO * len(times)


def fsync_waits_for_cpu(window: Window, member: str) -> float | None:
    """Return the seconds of slow fsyncs on an idle disk, on a host where the agent starves too.

    etcd times its fsyncs itself, so they count when the agent is too late to time any response.
    """
    if not agent_cpu_wait(window, member) or not is_disk_idle(window, member):
        return None
    if any(use.limit for _, use in recent_uses(window, member, DISK)):  # that keeps the disk idle
        return None
    fsync = Measurements(window, member).mean(WAL_FSYNC, over=RESPONSE_LOOKBACK_SECONDS)
    is_slow = fsync and fsync.value > FSYNC_SLOW_SECONDS and may_respond_slowly(window, member)
    return fsync.value if fsync and is_slow and not _is_disk_bound(window, member) else None


def _is_disk_bound(window: Window, member: str) -> bool:
    """Return whether the member's fsyncs are far slower than a wait for a core can explain."""
    at_worst = response_times(window, member, at_worst=True)
    fsync = Measurements(window, member).mean(WAL_FSYNC, over=RESPONSE_LOOKBACK_SECONDS)
    if at_worst is None or not fsync:
        return False
    return fsync.value > max(DISK_BOUND_FACTOR * at_worst.median, FSYNC_SLOW_SECONDS)


@cached_per_window
def starved_on_host(window: Window, member: str) -> tuple[ResourceUse, float] | None:
    """Return the host's record and a slow duration, if the member is slow and hardly gets a core.

    This needs no comparison with other members, and no agent that is on time. A member that is
    proven to answer quickly from memory waits for something else, however busy its host is.
    """
    if not recent_uses(window, member, CPU):
        return None
    at_worst = response_times(window, member, at_worst=True)
    if at_worst and at_worst.slow_ratio < SLOW_RESPONSE_RATIO / 2:
        return None
    if _is_disk_bound(window, member):
        return None
    over = max(2 * RESPONSE_LOOKBACK_SECONDS, STALE_AFTER_SCRAPES * window.interval)
    from_memory = median(debug_vars_times(window, member) or [0.0])
    scrapes = (
        () if window.through_pod(member) else window.numbers(member, METRICS_SECONDS, over=over)
    )
    responds_slowly = (
        from_memory > MILD_DELAY_SECONDS or min(scrapes, default=0) > SLOW_SCRAPE_SECONDS
    )
    use = lacking_cores(window, member, responds_slowly=responds_slowly)
    fsync = Measurements(window, member).mean(WAL_FSYNC, over=over)
    reads = window.numbers(member, LINEARIZABLE_SECONDS, over=RESPONSE_LOOKBACK_SECONDS)
    if "" in window.values(member, RAFT_LEAD, over=over):
        reads = ()  # they have waited for a leader
    network = latency(window, member).upper_seconds
    seconds = max(from_memory, fsync.value if fsync else 0.0, median(reads or [0.0]) - network)
    return (use, seconds) if use and seconds > SLOW_READ_SECONDS else None


def is_mild(window: Window, member: str, times: ResponseTimes) -> bool:
    """Return whether responses are only a little late, and the host shows no throttling."""
    return max(times.median, times.raftvars) < MILD_DELAY_SECONDS and not is_throttled(
        window, member
    )


def _has_other_load(window: Window, member: str) -> bool:
    """Return whether a slow disk or large reads explain a mild delay."""
    own = Measurements(window, member)
    # The p99 shows a slow disk from its first seconds on, and for as long as its delays do.
    over = 2 * RESPONSE_LOOKBACK_SECONDS
    writes = (own.quantile(signal, 0.99, over=over) for signal in (WAL_FSYNC, BACKEND_COMMIT))
    means = (own.mean(s, over=RESPONSE_LOOKBACK_SECONDS) for s in (WAL_FSYNC, BACKEND_COMMIT))
    sent = own.rate(CLIENT_SENT_BYTES, over=RESPONSE_LOOKBACK_SECONDS)
    slow_disk = any(p99 and p99.value > SLOW_READ_SECONDS for p99 in writes) or any(
        mean and mean.value > FSYNC_SLOW_SECONDS for mean in means
    )
    return slow_disk or (not isinstance(sent, Unknown) and sent > HEAVY_READS_BYTES_PER_SECOND)


def is_cpu_overloaded(window: Window, member: str) -> bool:
    """Return whether most in-memory responses are very slow, regardless of the other members."""
    own = response_times(window, member)
    return (
        own is not None
        and own.slow_ratio >= SLOW_RESPONSE_RATIO
        and own.median > 2 * SLOW_RESPONSE_SECONDS
    )


def cpu_shortage_confirmed(window: Window, member: str) -> bool:
    """Return whether the member lacks CPU, and the agent's own lag does not explain the signs."""
    own = response_times(window, member)
    agent_on_time = own is not None and timing_error(window, member) <= own.median / 2
    conclusive = is_cpu_starved(window, member) or is_throttled(window, member)
    return conclusive or (agent_on_time and is_cpu_overloaded(window, member))


def is_throttled(window: Window, member: str) -> bool:
    """Return whether the kernel throttles the member in most periods."""
    return (throttled_ratio(window, member) or 0.0) > MOSTLY_THROTTLED_RATIO
