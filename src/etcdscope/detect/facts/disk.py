"""Whether a member's fsyncs are slow because of the disk, or because the machine is busy."""

from itertools import pairwise
from statistics import median

from etcdscope.detect.facts.cpu import LATE, from_memory, shows_lack
from etcdscope.detect.facts.liveness import own_stall
from etcdscope.detect.facts.member_lists import is_new
from etcdscope.model import thresholds
from etcdscope.model.finding import RuledOut
from etcdscope.model.reading import Histogram
from etcdscope.model.signal import WAL_FSYNC, Signal
from etcdscope.model.source import SourceName
from etcdscope.model.window import Quantile, Window

# Fewer fsyncs than this say nothing about a disk.
ENOUGH = 3
SLOW = thresholds.FSYNC_SLOW_SECONDS
# Seconds; two scrapes at the normal interval.
SPAN = 6.0
# If most samples of three scrapes in a row are slow, that is no hiccup.
STALLS_FOR = 2.5
# In trouble each member is scraped once a second, and from far away that takes another one.
SAME_SCRAPE = 2.0
# If more answers from memory than this are late, the machine is busy, not the disk.
BUSY_SHARE = 0.4
# A busy machine excuses slow writes for so many seconds. Then they are reported, unless the lack of
# CPU is: whatever their cause, clients wait for them.
EXCUSED = 10.0
# Writes that take less than this many answers from memory are slow for the same reason.
ALIKE = 2.0
# Seconds from the first scrape of a new member.
CATCHES_UP = 7.0
# Seconds for which etcdscope stood still.
STOOD = 1.0


def lately(window: Window, member: str, signal: Signal, q: float, limit: float) -> Quantile | None:
    """Return the quantile of the last seconds; of fewer, if most of their samples exceed the limit.

    A slow disk completes few requests, which the many fast ones from before would hide.
    """
    half = window.quantile(member, signal, 0.5, over=STALLS_FOR)
    mean = window.mean(member, signal, over=STALLS_FOR)
    # A quantile is only as exact as the buckets, each twice as wide as the one before.
    usual = max(half.value, min(mean.value, 1.5 * half.value)) if half and mean else 0.0
    stalls = half is not None and half.count >= ENOUGH and usual > limit
    return window.quantile(member, signal, q, over=STALLS_FOR if stalls else SPAN)


def newest(window: Window, member: str, signal: Signal, q: float = 0.9) -> float | None:
    """Return the quantile of the fewest last scrapes that have enough samples, in seconds."""
    for point in reversed(window.points(member, signal, over=SPAN)):
        found = window.quantile(member, signal, q, over=window.now - point.at + 1e-3)
        if found is not None and found.count >= ENOUGH:
            return found.value
    return None


def stalled(window: Window, member: str, over: float) -> bool:
    """Return whether several fsyncs of the last seconds were slow, however many others were not."""
    found = window.histogram(member, WAL_FSYNC, over=over)
    if found is None:
        return False
    fsyncs = found[0]
    buckets = zip(fsyncs.bounds, fsyncs.counts, strict=True)
    return any(most > SLOW and fsyncs.count - within >= ENOUGH for most, within in buckets)


def hiccup(window: Window, member: str, signal: Signal, limit: float) -> bool:
    """Return whether only one write was slow: among few it makes the p90."""
    found = window.histogram(member, signal, over=SPAN)
    if found is None:
        return False
    writes = found[0]
    buckets = zip(writes.bounds, writes.counts, strict=True)
    fast = max((within for most, within in buckets if most <= limit), default=0.0)
    return writes.count - fast < 2


def untimed(window: Window) -> bool:
    """Return whether etcdscope has just stood still, so that it cannot rule out a lack of CPU."""
    return own_stall(window) > STOOD


def comparable(window: Window, member: str) -> bool:
    """Return whether the others' fsyncs are known up to about the same moment as this member's.

    A late agent gets their metrics at different times. Then a stall of storage that they share
    looks like that of one disk. Members whose metrics cannot be read are not waited for.
    """
    since = window.columns(member, WAL_FSYNC).newest.at - max(SAME_SCRAPE, window.interval)
    return all(
        scrapes.newest.at >= since
        for m in window.members
        if (scrapes := window.columns(m.id, WAL_FSYNC))
        and window.reachable(m.id)
        and not ((poll := window.targets_of(m.id).get(SourceName.METRICS)) and poll.failure)
    )


def just_joined(window: Window, member: str) -> bool:
    """Return whether it is new, so that its first fsyncs save the whole log in large batches."""
    first = window.points(member, WAL_FSYNC)[0].at
    return first > window.now - CATCHES_UP and is_new(window, member)


def eased(window: Window, member: str, signal: Signal, limit: float, q: float = 0.9) -> bool:
    """Return whether the newest samples are fast again."""
    seconds = newest(window, member, signal, q)
    return seconds is not None and seconds < limit


def measured(window: Window, member: str) -> bool:
    """Return whether a member's metrics show by now how fast its WAL disk is."""
    pages = window.points(member, WAL_FSYNC, over=SPAN)
    p90 = window.quantile(member, WAL_FSYNC, 0.9, over=SPAN)
    few_and_slow = p90 is not None and p90.count < ENOUGH and p90.value > SLOW
    return len(pages) != 1 and not few_and_slow


def busy(window: Window, member: str) -> bool:
    """Return whether answers from memory are late as well, so that not only the disk is slow."""
    times = from_memory(window, member)
    return bool(times) and sum(1 for t in times if t > LATE) > BUSY_SHARE * len(times)


def cpu_ruled_out(window: Window, member: str) -> RuledOut | None:
    """Return why a lack of CPU does not explain slow writes; None if the member is busy."""
    fast = RuledOut("cpu-starved", "requests that need no disk are fast")
    return None if busy(window, member) else fast


def excused(window: Window, member: str, signal: Signal, limit: float) -> bool:
    """Return whether a busy member's slow writes are still put down to its CPU."""
    brief = window.now - slow_since(window, member, signal, limit) < EXCUSED
    writes, answers = window.mean(member, signal, over=SPAN), from_memory(window, member)
    alike = bool(writes and answers and writes.value < ALIKE * median(answers))
    return brief or alike or shows_lack(window, member)


def slow_since(window: Window, member: str, signal: Signal, limit: float) -> float:
    """Return since when the mean between two scrapes has been near the limit."""
    since = window.now
    for older, newer in reversed(list(pairwise(window.points(member, signal)))):
        a, b = older.value, newer.value
        if not isinstance(a, Histogram) or not isinstance(b, Histogram):
            break
        count = b.count - a.count
        if count > 0 and (b.total - a.total) / count <= limit / 2:
            break
        since = older.at
    return since
