"""The agent's clock, the measurement of event loop lag, and an event with a deadline."""

import asyncio
import time

from etcdscope.model.protocols import Clock

# How often the event loop's lag is sampled.
SAMPLE_INTERVAL_SECONDS = 0.1
# Sampling slows down once the lag has stayed within the tolerance for a while. An evaluation, which
# blocks the loop for 10 to 40 ms, is within it.
IDLE_SAMPLE_INTERVAL_SECONDS, LAG_TOLERANCE_SECONDS, IDLE_AFTER_SECONDS = 0.25, 0.06, 10.0


class SystemClock:
    """Wall time that never runs backwards, even if the system clock is set back."""

    def __init__(self) -> None:
        self._offset = time.time() - time.monotonic()
        self._total_lag = 0.0
        self._next_sample_at = float("inf")
        self._idle_from = self.now() + IDLE_AFTER_SECONDS

    def now(self) -> float:
        # Follow a step forward, as after suspend, but not a step back.
        wall, monotonic = time.time(), time.monotonic()
        self._offset = max(self._offset, wall - monotonic - 1.0)
        return monotonic + self._offset

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(max(seconds, 0.0))

    def late(self) -> float:
        """Return the total lag of the event loop since the first call, in seconds.

        Lag comes from CPU starvation, a blocking call, a stopped process or a suspended machine.
        """
        if self._next_sample_at == float("inf"):
            self._sample_lag()
        return self._total_lag + max(self.now() - self._next_sample_at, 0.0)

    def _sample_lag(self) -> None:
        now = self.now()
        lag = max(now - self._next_sample_at, 0.0)
        if lag > LAG_TOLERANCE_SECONDS:
            self._idle_from = now + IDLE_AFTER_SECONDS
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
