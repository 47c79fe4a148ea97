"""How long a member's recent writes to its disk took, as etcd has timed them."""

from enum import Enum, auto

from etcdscope.core.detect.facts.liveness import responds
from etcdscope.model.knowledge import thresholds
from etcdscope.model.signal import WAL_FSYNC, Signal
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.measurements import Measurements, Quantile, Unknown
from etcdscope.model.timeseries.window import Window, cached_per_window

# Fewer fsyncs than this are too small a sample.
MIN_FSYNC_SAMPLES = 3
SLOW_FSYNC_SECONDS = thresholds.FSYNC_SLOW_SECONDS
# This covers two scrapes at the normal interval.
DISK_LOOKBACK_SECONDS = 6.0
# If most samples of three consecutive scrapes are slow, the slowness is sustained.
SUSTAINED_STALL_SECONDS = 2.5
# During a fault each member is scraped once a second, and a distant scrape takes another second.
MAX_SCRAPE_SKEW_SECONDS = 2.0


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


@cached_per_window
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


@cached_per_window
def recent_fsync(window: Window, member: str) -> float:
    """Return the seconds of a typical fsync, as far as the newest bear that out; 0 for too few."""
    p50 = recent_quantile(window, member, WAL_FSYNC, 0.5, SLOW_FSYNC_SECONDS)
    if not p50 or (
        p50.count < MIN_FSYNC_SAMPLES and p50.count * p50.value < SUSTAINED_STALL_SECONDS
    ):
        return 0.0
    mean = Measurements(window, member).mean(WAL_FSYNC, over=min(p50.span, DISK_LOOKBACK_SECONDS))
    # A quantile is only as exact as the buckets, each twice as wide as the one before.
    typical = min(max(mean.value, p50.value / 1.5), 1.5 * p50.value) if mean else p50.value
    newest = latest_quantile(window, member, WAL_FSYNC)
    return typical if newest is None else min(typical, newest)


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


def is_idle_after_slow_fsyncs(window: Window, member: str) -> bool:
    """Return whether there are too few fsyncs to judge, and the last ones were not fast."""
    if latest_quantile(window, member, WAL_FSYNC) is not None:
        return False
    steps = Measurements(window, member).histogram_steps(WAL_FSYNC)
    last = next((step.samples for step in reversed(steps) if step.samples.count > 0), None)
    return bool(steps) and (last is None or last.total / last.count >= SLOW_FSYNC_SECONDS)


def has_fsync_samples(window: Window, member: str) -> bool:
    """Return whether there are enough samples to evaluate the member's WAL disk."""
    scrapes = window.points(member, WAL_FSYNC, over=DISK_LOOKBACK_SECONDS)
    p90 = Measurements(window, member).quantile(WAL_FSYNC, 0.9, over=DISK_LOOKBACK_SECONDS)
    few_and_slow = p90 and p90.count < MIN_FSYNC_SAMPLES and p90.value > SLOW_FSYNC_SECONDS
    return len(scrapes) != 1 and not few_and_slow


def slow_since(window: Window, member: str, signal: Signal, threshold: float) -> float:
    """Return the time since which the mean of every scrape has exceeded half the threshold."""
    since = window.now
    for start, _, samples in reversed(Measurements(window, member).histogram_steps(signal)):
        if samples.count > 0 and samples.total / samples.count <= threshold / 2:
            break
        since = start
    return since
