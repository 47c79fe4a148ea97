"""The agent's clock, the measurement of event loop lag, and an event with a deadline."""

import asyncio
import time
from math import inf
from typing import TYPE_CHECKING

from etcdscope.model.clock_correction import ClockCorrection
from etcdscope.model.protocols import Clock
from etcdscope.runtime.cpu_time import cpu_time

if TYPE_CHECKING:
    from collections.abc import Callable

# How often the event loop's lag is sampled.
SAMPLE_INTERVAL_SECONDS = 0.1
# Sampling slows down once the lag has stayed within the tolerance for a while. An evaluation, which
# blocks the loop for 10 to 40 ms, is within it.
IDLE_SAMPLE_INTERVAL_SECONDS, LAG_TOLERANCE_SECONDS, IDLE_AFTER_SECONDS = 0.25, 0.06, 10.0
# The kernel is asked for the thread's times at most this often, and not for each poll of a fleet.
_ASK_KERNEL_SECONDS = 0.005
# A step of the system clock counts if it is larger than the tolerance, and has lasted this long.
STEP_TOLERANCE_SECONDS, STEP_LASTS_SECONDS = 1.0, 20.0
# A step back undoes a step forward if their sizes differ by no more than this share, for drift.
_SAME_STEP_SHARE = 0.01
# After a step back, what began within this time keeps its age.
_RECENT_SECONDS = 3600.0


def _uptime() -> float:
    """Return a time that nobody can set. On Linux it also counts while the machine is suspended."""
    if hasattr(time, "CLOCK_BOOTTIME"):
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.monotonic()


class SystemClock:
    """Wall time that never runs backwards, and that ignores brief steps of the system clock.

    It follows a lasting step forward. After a lasting step back it calls ``on_set_back``, in any
    thread, and its owner must replace it.
    """

    def __init__(self) -> None:
        self.on_set_back: Callable[[], object] = lambda: None
        self._started_at = time.time()
        self._offset = self._started_at - _uptime()
        self._step, self._step_counts_at = 0.0, inf  # by how much the system clock is ahead
        self._followed_step, self._followed_at = 0.0, self._started_at
        self._total_lag = 0.0
        self._next_sample_at = float("inf")
        self._idle_from = self.now() + IDLE_AFTER_SECONDS
        self._is_late = False  # it has exceeded the tolerance, and sampling has not slowed since
        self._missed_lag, self._counted_lag = 0.0, 0.0
        self._counted_cpu: float | None = None
        self._asked_kernel_at = -inf

    def now(self) -> float:
        wall, uptime = time.time(), _uptime()
        step = wall - uptime - self._offset
        if abs(step) <= STEP_TOLERANCE_SECONDS:
            self._step = 0.0
        elif not self._step or abs(step - self._step) > STEP_TOLERANCE_SECONDS:
            self._step, self._step_counts_at = step, uptime + STEP_LASTS_SECONDS
        elif uptime >= self._step_counts_at:
            self._step = 0.0
            if step > 0:
                self._offset, self._followed_step, self._followed_at = wall - uptime, step, wall
            else:
                self.on_set_back()
        return uptime + self._offset

    def correction(self) -> ClockCorrection | None:
        """Return how this clock's times differ from the system's, if it is ahead of that."""
        wall, now = time.time(), _uptime() + self._offset
        if (ahead := now - wall) <= STEP_TOLERANCE_SECONDS:
            return None
        tolerance = STEP_TOLERANCE_SECONDS + _SAME_STEP_SHARE * ahead
        if self._followed_step and abs(ahead - self._followed_step) <= tolerance:
            return ClockCorrection(ahead, self._followed_at, now)
        # A time service often sets the clock soon after the machine has started.
        if self._started_at > wall and not self._followed_step:
            return ClockCorrection(ahead, self._started_at, now)
        return ClockCorrection(ahead, now - _RECENT_SECONDS, now, is_certain=False)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(max(seconds, 0.0))

    def late(self) -> float:
        """Return the total lag of the event loop since the first call, in seconds.

        Lag comes from CPU starvation, a blocking call, a stopped process or a suspended machine.
        """
        if self._next_sample_at == float("inf"):
            self._sample_lag()
        return self._total_lag + max(self.now() - self._next_sample_at, 0.0)

    def held_up(self) -> float:
        """Return a total whose increase is the most that lag has added to a measured duration.

        A timer misses the part of each delay before it is due, and many short delays entirely. So
        while the agent is late, the kernel is asked for how long the thread ran or waited to run.
        """
        total_lag = self.late()
        lag, self._counted_lag = total_lag - self._counted_lag, total_lag
        if self._is_late or lag > LAG_TOLERANCE_SECONDS:
            awake = self._awake_seconds()
            is_stopped = lag > awake + LAG_TOLERANCE_SECONDS  # which the kernel does not count
            self._missed_lag += SAMPLE_INTERVAL_SECONDS if is_stopped else max(awake - lag, 0.0)
        return total_lag + self._missed_lag

    def _awake_seconds(self) -> float:
        """Return for how long the thread has run or waited to run since the last call, if known."""
        if (now := _uptime()) - self._asked_kernel_at < _ASK_KERNEL_SECONDS:
            return 0.0
        self._asked_kernel_at = now
        times = cpu_time() if self._is_late else None
        before, self._counted_cpu = self._counted_cpu, sum(times) if times else None
        return sum(times) - before if times and before is not None else 0.0

    def _sample_lag(self) -> None:
        now = self.now()
        lag = max(now - self._next_sample_at, 0.0)
        if lag > LAG_TOLERANCE_SECONDS:
            self._idle_from, self._is_late = now + IDLE_AFTER_SECONDS, True
        elif now >= self._idle_from:
            self._is_late, self._counted_cpu = False, None
        pause = SAMPLE_INTERVAL_SECONDS if now < self._idle_from else IDLE_SAMPLE_INTERVAL_SECONDS
        self._total_lag, self._next_sample_at = self._total_lag + lag, now + pause
        asyncio.get_running_loop().call_later(pause, self._sample_lag)


class TimedEvent:
    """An event that is awaited with a deadline. Waiters with the same deadline share one timer.

    Polling loops wait on it between polls, because ``asyncio.timeout`` can cost more than the poll
    itself.
    """

    def __init__(self, clock: Clock) -> None:
        self.is_set = False
        self._clock = clock
        self._waiting: dict[float, list[asyncio.Future[None]]] = {}

    async def wait(self, until: float) -> bool:
        """Wait until the event is set or the Unix time ``until``, and return whether it is set."""
        if not self.is_set:
            loop = asyncio.get_running_loop()
            if until not in self._waiting:
                loop.call_later(until - self._clock.now(), self._wake, until)
            self._waiting.setdefault(until, []).append(waiter := loop.create_future())
            await waiter
        return self.is_set

    def set(self) -> None:
        self.is_set = True
        for until in [*self._waiting]:
            self._wake(until)

    def clear(self) -> None:
        self.is_set = False

    def _wake(self, until: float) -> None:
        for waiter in self._waiting.pop(until, ()):
            if not waiter.done():  # a cancelled waiter is already done
                waiter.set_result(None)
