"""A timeout that does not count the time in which the agent's own event loop was late.

Otherwise an agent that lacks CPU would give up on responses that are waiting in its sockets, spend
its CPU on new handshakes that time out too, and take a healthy member for frozen.
"""

import asyncio
from contextvars import ContextVar
from types import TracebackType
from typing import Final, Self

from etcdscope.model.protocols import LoopClock

# The clock of the poll that the current task belongs to. Outside a poll, all time counts.
POLL_CLOCK: Final[ContextVar[LoopClock | None]] = ContextVar("poll_clock", default=None)
# Even an idle event loop wakes a little late, which is not worth another timer.
MIN_EXTENSION_SECONDS: Final = 0.02


class Deadline:
    """Like ``asyncio.timeout``, but lengthened by the lag. Errors: TimeoutError.

    It always ends, because the clock counts some time as punctual whenever the loop runs.
    """

    def __init__(self, seconds: float | None) -> None:
        self._seconds = seconds
        self._clock = POLL_CLOCK.get()
        self._scope = asyncio.timeout(None)
        self._timer: asyncio.TimerHandle | None = None
        self._due = 0.0

    async def __aenter__(self) -> Self:
        await self._scope.__aenter__()
        if self._seconds is not None:
            self.restart(self._seconds)
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        if self._timer:
            self._timer.cancel()
        await self._scope.__aexit__(kind, error, traceback)

    def expired(self) -> bool:
        return self._scope.expired()

    def restart(self, seconds: float) -> None:
        """Expire so many seconds from now instead."""
        if self._timer:
            self._timer.cancel()
        self._due = self._punctual_time() + seconds
        self._timer = asyncio.get_running_loop().call_later(seconds, self._expire)

    def _punctual_time(self) -> float:
        return self._clock.now() - self._clock.late() if self._clock else 0.0

    def _expire(self) -> None:
        loop = asyncio.get_running_loop()
        remaining = self._due - self._punctual_time()
        if self._clock and remaining > MIN_EXTENSION_SECONDS:
            self._timer = loop.call_later(remaining, self._expire)
        else:
            self._scope.reschedule(loop.time())
