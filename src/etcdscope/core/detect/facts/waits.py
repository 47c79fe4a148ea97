"""One record for each member: how long it keeps a request waiting, and for which resource.

Each resource has its own evidence, or is unknown. The links are in ``status/links.py``.
"""

from typing import Final

from msgspec import Struct

from etcdscope.core.detect.facts.cpu import LOGIN, kernel_wait, own_work
from etcdscope.core.detect.facts.disk import DISK_LOOKBACK_SECONDS, recent_fsync
from etcdscope.core.detect.facts.host import busy_disk_write_seconds
from etcdscope.core.detect.facts.responses import (
    VERY_LATE_RESPONSE_SECONDS,
    ResponseDelay,
    response_delay,
)
from etcdscope.core.detect.facts.shortage import recent_uses
from etcdscope.model.finding import RuledOut
from etcdscope.model.knowledge.thresholds import FSYNC_GOOD_SECONDS, SLOW_STEP_SECONDS
from etcdscope.model.status import MemberStatus
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.usage import DISK

# A resource is named if it explains this share of a delay. Two can.
LARGE_SHARE: Final = 0.4
# A write to the disk needs a CPU up to so many times, and etcd counts those waits as the disk's.
WAKEUPS_PER_WRITE: Final = 3.0
# The kernel's counters give a request's wait only within this factor. Its response time is exact.
KERNEL_ERROR_FACTOR: Final = 5.0
# A poll that got no response has waited this long.
PAUSE_SECONDS: Final = 1.0
# A member on a busy machine still syncs within this time.
QUICK_FSYNC_SECONDS: Final = 2.5 * FSYNC_GOOD_SECONDS


class MemberWaits(Struct, frozen=True, kw_only=True):
    """What one step of a request takes at a member, in seconds. None was not measured.

    ``response``: at least this, without the disk. ``fsync``: a write to the WAL, as etcd times it.
    ``cpu``: the wait for a CPU. ``cpu_at_most``: the most that it can be, if anything bounds it.
    ``pause``: for how long the whole process has just stood still. An fsync may have spanned that.
    ``device``: what the kernel shows that a write waits for the disk itself.
    """

    response: float = 0.0
    fsync: float = 0.0
    cpu: float | None = None
    cpu_at_most: float | None = None
    pause: float = 0.0
    device: float = 0.0

    @property
    def total(self) -> float:
        return max(self.response, self.fsync, self.cpu or 0.0)

    @property
    def is_slow(self) -> bool:
        return self.total >= SLOW_STEP_SECONDS

    @property
    def is_slow_without_disk(self) -> bool:
        return max(self.response, self.cpu or 0.0) >= SLOW_STEP_SECONDS

    @property
    def is_late(self) -> bool:
        """Return whether the whole process runs late, and with it its messages to peers."""
        return max(self.response, self.cpu or 0.0) >= VERY_LATE_RESPONSE_SECONDS

    @property
    def cpu_share(self) -> float:
        """Return the largest share that the CPU has in a slow response, or in a slow fsync."""
        cpu = self.cpu or 0.0
        in_fsync = cpu if self.is_disk_time(self.fsync) else WAKEUPS_PER_WRITE * cpu
        steps = ((cpu, max(self.response, cpu)), (in_fsync, self.fsync))
        return max((part / step for part, step in steps if step >= SLOW_STEP_SECONDS), default=0.0)

    def is_disk_time(self, seconds: float) -> bool:
        """Return whether a large share of a write that took so long was the disk's."""
        of_process = max(WAKEUPS_PER_WRITE * (self.cpu_at_most or 0.0), self.pause)
        return max(seconds - of_process, self.device) >= LARGE_SHARE * seconds

    @property
    def is_unexplained(self) -> bool:
        """Return whether the member is slow, and no resource has a large share in that."""
        by_disk = self.fsync >= max(SLOW_STEP_SECONDS, LARGE_SHARE * self.total)
        is_explained = self.cpu_share >= LARGE_SHARE or (by_disk and self.is_disk_time(self.fsync))
        return self.is_slow and not is_explained

    @property
    def cpu_ruled_out(self) -> RuledOut | None:
        if self.cpu_at_most is None or self.cpu_at_most >= VERY_LATE_RESPONSE_SECONDS:
            return None
        if self.cpu is None:
            return RuledOut("cpu-starved", "requests that need no disk are fast")
        return RuledOut("cpu-starved", "its host shows hardly any wait for a CPU")


@cached_per_window
def waits(window: Window, member: str) -> MemberWaits:
    delay, fsync = response_delay(window, member), recent_fsync(window, member)
    before, pause = window.statuses.get(member, MemberStatus()), 0.0
    if before.was_away(DISK_LOOKBACK_SECONDS):  # the polls that timed out have no response time
        pause = max(before.away.seconds, PAUSE_SECONDS)
        delay = ResponseDelay(delay.least if delay else 0.0, pause)
    cpu = _cpu_wait(window, member, delay)
    is_limited = any(use.limit for _, use in recent_uses(window, member, DISK)[:1])
    return MemberWaits(
        response=delay.least if delay else 0.0,
        fsync=fsync,
        cpu=cpu,
        cpu_at_most=_bound(window, member, delay) if cpu is None else cpu,
        pause=pause,
        device=fsync if is_limited else busy_disk_write_seconds(window, member),
    )


def _cpu_wait(window: Window, member: str, delay: ResponseDelay | None) -> float | None:
    """A late response counts as a wait for a CPU only as far as another measurement agrees."""
    kernel, work = kernel_wait(window, member), own_work(window, member)
    if (work and work.method == LOGIN) or (kernel and kernel.seconds is None):
        return delay.least if delay and delay.least >= SLOW_STEP_SECONDS else None
    if kernel is None or kernel.seconds is None:
        return None
    if delay is None:
        return kernel.seconds
    return min(max(kernel.seconds, delay.least), KERNEL_ERROR_FACTOR * kernel.seconds, delay.most)


def _bound(window: Window, member: str, delay: ResponseDelay | None) -> float | None:
    """Lag that the responses of a member with quick fsyncs have too is the agent's own."""
    quick = (m.id for m in window.members if 0 < recent_fsync(window, m.id) < QUICK_FSYNC_SECONDS)
    lags = [one.by_lag for m in quick if m != member and (one := response_delay(window, m))]
    return delay and max(delay.most - min(delay.by_lag, min(lags, default=0.0)), 0.0)
