"""Whether a member's fsyncs are slow because of the disk, or because the machine is busy."""

from enum import Enum, auto
from statistics import median

from etcdscope.detect.facts.cpu import (
    SLOW_RESPONSE_SECONDS,
    cpu_shortage_confirmed,
    debug_vars_times,
    may_respond_slowly,
)
from etcdscope.detect.facts.liveness import responds
from etcdscope.model.finding import RuledOut
from etcdscope.model.knowledge import thresholds
from etcdscope.model.signal import WAL_FSYNC, Signal
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.measurements import Measurements, Quantile, Unknown
from etcdscope.model.timeseries.window import Window

# Fewer fsyncs than this are too small a sample.
MIN_FSYNC_SAMPLES = 3
SLOW_FSYNC_SECONDS = thresholds.FSYNC_SLOW_SECONDS
# This covers two scrapes at the normal interval.
DISK_LOOKBACK_SECONDS = 6.0
# If most samples of three consecutive scrapes are slow, the slowness is sustained.
SUSTAINED_STALL_SECONDS = 2.5
# During a fault each member is scraped once a second, and a distant scrape takes another second.
MAX_SCRAPE_SKEW_SECONDS = 2.0
# If a larger share of in-memory responses is slow, the machine is busy and the disk may be fine.
BUSY_RESPONSE_RATIO = 0.4
# Slow writes are attributed to a busy machine for this long. After that they are reported unless
# CPU starvation is, because clients wait for them whatever the cause.
BUSY_GRACE_SECONDS = 10.0
# Writes that take less than this multiple of an in-memory response are slow for the same reason.
SIMILAR_LATENCY_FACTOR = 2.0


class DiskDoubt(Enum):
    """Why a detector does not report a member's slow writes."""

    FEW_SAMPLES = auto()
    P90_FAST = auto()
    FAST_AGAIN = auto()
    FEW_SLOW = auto()
    CATCHING_UP = auto()
    BUSY_HOST = auto()
    IMPRECISE = auto()
    OTHERS_SLOW = auto()
    WAL_SLOW = auto()
    DEFRAGMENTING = auto()


def recent_quantile(
    window: Window, member: str, signal: Signal, q: float, threshold: float
) -> Quantile | Unknown:
    """Return a recent quantile, over a shorter span if most samples there exceed the threshold.

    A slow disk completes few requests, and the many earlier fast ones would hide them.
    """
    p50 = Measurements(window, member).quantile(signal, 0.5, over=SUSTAINED_STALL_SECONDS)
    mean = Measurements(window, member).mean(signal, over=SUSTAINED_STALL_SECONDS)
    # A quantile is only as exact as the buckets, each twice as wide as the one before.
    typical = max(p50.value, min(mean.value, 1.5 * p50.value)) if p50 and mean else 0.0
    sustained = isinstance(p50, Quantile) and p50.count >= MIN_FSYNC_SAMPLES and typical > threshold
    return Measurements(window, member).quantile(
        signal, q, over=SUSTAINED_STALL_SECONDS if sustained else DISK_LOOKBACK_SECONDS
    )


def latest_quantile(window: Window, member: str, signal: Signal, q: float = 0.9) -> float | None:
    """Return the quantile in seconds, over the shortest recent span that has enough samples."""
    for point in reversed(window.points(member, signal, over=DISK_LOOKBACK_SECONDS)):
        quantile = Measurements(window, member).quantile(
            signal, q, over=window.now - point.at + 1e-3
        )
        if quantile and quantile.count >= MIN_FSYNC_SAMPLES:
            return quantile.value
    return None


def has_slow_fsyncs(window: Window, member: str, over: float) -> bool:
    """Return whether several fsyncs of the last seconds were slow, however many others were not."""
    fsyncs = Measurements(window, member).histogram(WAL_FSYNC, over=over)
    if not fsyncs:
        return False
    buckets = zip(fsyncs.bounds, fsyncs.counts, strict=True)
    return any(
        bound > SLOW_FSYNC_SECONDS and fsyncs.count - count >= MIN_FSYNC_SAMPLES
        for bound, count in buckets
    )


def is_single_outlier(window: Window, member: str, signal: Signal, threshold: float) -> bool:
    """Return whether at most one write was slow. In a small sample, one write decides the p90."""
    writes = Measurements(window, member).histogram(signal, over=DISK_LOOKBACK_SECONDS)
    if not writes:
        return False
    buckets = zip(writes.bounds, writes.counts, strict=True)
    fast = max((count for bound, count in buckets if bound <= threshold), default=0.0)
    return writes.count - fast < 2


def scrapes_are_aligned(window: Window, member: str) -> bool:
    """Return whether the other members were scraped at about the same time as this one.

    A lagging agent scrapes the members at different times, which makes a stall of shared storage
    look like a stall of one disk. Members whose metrics cannot be read are ignored.
    """
    since = window.columns(member, WAL_FSYNC).newest.at - max(
        MAX_SCRAPE_SKEW_SECONDS, window.interval
    )
    return all(
        scrapes.newest.at >= since
        for m in window.members
        if (scrapes := window.columns(m.id, WAL_FSYNC))
        and responds(window, m.id)
        and not ((poll := window.targets_of(m.id).get(SourceName.METRICS)) and poll.failure)
    )


def is_fast_again(
    window: Window, member: str, signal: Signal, threshold: float, q: float = 0.9
) -> bool:
    """Return whether the newest samples are fast again."""
    seconds = latest_quantile(window, member, signal, q)
    return seconds is not None and seconds < threshold


def has_fsync_samples(window: Window, member: str) -> bool:
    """Return whether there are enough samples to evaluate the member's WAL disk."""
    scrapes = window.points(member, WAL_FSYNC, over=DISK_LOOKBACK_SECONDS)
    p90 = Measurements(window, member).quantile(WAL_FSYNC, 0.9, over=DISK_LOOKBACK_SECONDS)
    few_and_slow = p90 and p90.count < MIN_FSYNC_SAMPLES and p90.value > SLOW_FSYNC_SECONDS
    return len(scrapes) != 1 and not few_and_slow


def is_host_busy(window: Window, member: str) -> bool:
    """Return whether in-memory responses are slow too, so that the disk is not the only suspect."""
    times = debug_vars_times(window, member)
    return bool(times) and sum(
        1 for t in times if t > SLOW_RESPONSE_SECONDS
    ) > BUSY_RESPONSE_RATIO * len(times)


def is_cpu_unknown(window: Window, member: str) -> bool:
    """Return whether the agent's own lag leaves it open whether the member's host is busy."""
    return may_respond_slowly(window, member) and not is_host_busy(window, member)


def cpu_ruled_out(window: Window, member: str) -> RuledOut | None:
    """Return why a lack of CPU does not explain slow writes; None if the member may be busy."""
    fast = RuledOut("cpu-starved", "requests that need no disk are fast")
    return None if may_respond_slowly(window, member) else fast


def is_attributed_to_cpu(window: Window, member: str, signal: Signal, threshold: float) -> bool:
    """Return whether a busy member's slow writes are still attributed to its CPU."""
    brief = window.now - slow_since(window, member, signal, threshold) < BUSY_GRACE_SECONDS
    writes, responses = (
        Measurements(window, member).mean(signal, over=DISK_LOOKBACK_SECONDS),
        debug_vars_times(window, member),
    )
    similar = bool(
        writes and responses and writes.value < SIMILAR_LATENCY_FACTOR * median(responses)
    )
    return brief or similar or cpu_shortage_confirmed(window, member)


def slow_since(window: Window, member: str, signal: Signal, threshold: float) -> float:
    """Return the time since which the mean of every scrape has exceeded half the threshold."""
    since = window.now
    for start, _, samples in reversed(Measurements(window, member).histogram_steps(signal)):
        if samples.count > 0 and samples.total / samples.count <= threshold / 2:
            break
        since = start
    return since
