"""Short disk stalls that only the fsync histogram shows, because they fell between two polls."""

from msgspec import Struct

from etcdscope.core.detect.facts.disk import (
    DISK_LOOKBACK_SECONDS,
    MIN_FSYNC_SAMPLES,
    SLOW_FSYNC_SECONDS,
)
from etcdscope.core.detect.facts.waits import waits
from etcdscope.model.reading import Histogram
from etcdscope.model.signal import WAL_FSYNC
from etcdscope.model.status import MemberStatus
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window

LOOKBACK_SECONDS = 90.0
# A lagging agent evaluates the scrapes of this period in one batch.
FRESH_SECONDS = 2.5


class Stall(Struct, frozen=True):
    """The time of the scrape that counted a very long fsync, and about how long that took."""

    at: float
    seconds: float


def repeated_stalls(window: Window, member: str, min_seconds: float) -> list[Stall]:
    """Return the recent stalls of a disk that has just stalled again; otherwise nothing.

    A single stall is ignored. So are the long fsyncs that a paused process measures, and those that
    all members measure when their shared machine is paused.
    """
    latest = Measurements(window, member).histogram(WAL_FSYNC, over=DISK_LOOKBACK_SECONDS)
    if not latest or not _slower_than(latest, min_seconds):
        return []
    stalls = _stalls(window, member, min_seconds)
    scraped_at = window.columns(member, WAL_FSYNC).newest.at
    if len(stalls) < 2 or stalls[-1].at < scraped_at - FRESH_SECONDS:
        return []
    has_paused = window.statuses.get(member, MemberStatus()).was_away(
        DISK_LOOKBACK_SECONDS + FRESH_SECONDS
    )
    if has_paused or not waits(window, member).is_disk_time(stalls[-1].seconds):
        return []
    others = (_stalls(window, m.id, min_seconds) for m in window.members if m.id != member)
    return stalls if all(2 * len(peer_stalls) < len(stalls) for peer_stalls in others) else []


def _stalls(window: Window, member: str, min_seconds: float) -> list[Stall]:
    """Return the long fsyncs that follow fast ones. A disk with no fast fsyncs is simply slow."""
    stalls, fast = [], 0.0
    for _, at, fsyncs in Measurements(window, member).histogram_steps(
        WAL_FSYNC, over=LOOKBACK_SECONDS
    ):
        fast += fsyncs.count - _slower_than(fsyncs, SLOW_FSYNC_SECONDS)
        if (count := _slower_than(fsyncs, min_seconds)) and fsyncs.total >= min_seconds:
            if fast >= MIN_FSYNC_SAMPLES:
                stalls.append(Stall(at, fsyncs.total / count))
            fast = 0.0
    return stalls


def _slower_than(fsyncs: Histogram, seconds: float) -> float:
    """Return how many fsyncs are in the bucket of that duration, or above it."""
    buckets = zip(fsyncs.bounds, fsyncs.counts, strict=True)
    return fsyncs.count - max((count for bound, count in buckets if bound < seconds), default=0.0)
