"""Decides when the writer thread runs, and lets the event loop wait for it, but never for long."""

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from threading import Lock as Mutex
from typing import Final

from etcdscope.agent.store.worker import Worker
from etcdscope.runtime.threads import Breaks

# How long a notification or a reader waits for a write.
WAIT_SECONDS: Final = 1.0
# How long the writer takes breaks in one piece of work.
_BREAKS_SECONDS: Final = 3.0
_RETRY_SECONDS: Final = 1.0


@dataclass(slots=True, eq=False)
class _Write:
    """One write and the clean-up after it. ``hurried_at``: since when it is waited for."""

    requested_at: float
    hurried_at: float = inf
    committed: asyncio.Event = field(default_factory=asyncio.Event)
    ended: asyncio.Event = field(default_factory=asyncio.Event)


class WriteSchedule:
    """Runs ``write`` and then ``tidy`` in the worker's thread. Neither may raise.

    ``write`` gets the time of its request by ``now``, takes what is due, and returns
    whether it succeeded. ``tidy`` gets a function that returns whether the next write is hurried.
    ``on_end`` runs in the event loop after both.
    """

    def __init__(
        self,
        worker: Worker,
        breaks: Breaks,
        write: Callable[[float], bool],
        tidy: Callable[[Callable[[], bool]], None],
        now: Callable[[], float],
        on_end: Callable[[], None],
    ) -> None:
        self._worker, self._breaks = worker, breaks
        self._write, self._tidy, self._now, self._on_end = write, tidy, now, on_end
        self._loop = asyncio.get_running_loop()
        self._mutex = Mutex()
        self._queued: _Write | None = None  # it has not taken the buffers yet
        self._unfinished: deque[_Write] = deque()
        self._timer: asyncio.TimerHandle | None = None
        self._stopped = False
        self.takes_breaks = False

    @property
    def busy_since(self) -> float | None:
        return self._unfinished[0].requested_at if self._unfinished else None

    def within(self, seconds: float) -> None:
        """Begin a write after this time at the latest."""
        due = self._loop.time() + seconds
        if self._stopped or (self._timer and self._timer.when() <= due):
            return
        self._cancel_timer()
        self._timer = self._loop.call_at(due, self.begin)

    def begin(self, *, hurry: bool = False) -> None:
        """Begin a write, unless one is queued. ``hurry``: ``committed`` is to wait for it."""
        self._cancel_timer()
        with self._mutex:
            queued = self._queued
            write = self._queued = queued or _Write(self._now())
            if hurry:
                write.hurried_at = min(write.hurried_at, self._loop.time())
            self._breaks.end()
        if queued is None:
            self._unfinished.append(write)
            self._worker.submit(self._run, write)

    def hurry(self) -> None:
        """Let ``committed`` wait for the writes that have begun."""
        with self._mutex:
            for write in self._unfinished:
                if not write.committed.is_set():
                    write.hurried_at = min(write.hurried_at, self._loop.time())
                    self._breaks.end()

    async def committed(self) -> None:
        """Wait for the hurried writes. One that hangs is waited for only once."""
        waited = [w for w in self._unfinished if w.hurried_at < inf and not w.committed.is_set()]
        if waited:
            with suppress(TimeoutError):
                async with asyncio.timeout_at(waited[0].hurried_at + WAIT_SECONDS):
                    await waited[-1].committed.wait()

    async def flush(self) -> None:
        """Write and clean up, however long it takes."""
        self.begin(hurry=True)
        await self._unfinished[-1].ended.wait()

    def stop(self) -> None:
        """Begin no more writes by the timer."""
        self._stopped = True
        self._cancel_timer()

    def _cancel_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None

    def _ended(self, write: _Write, succeeded: bool) -> None:
        self._unfinished.remove(write)
        write.ended.set()
        self._on_end()
        if not succeeded:
            self.within(_RETRY_SECONDS)

    # --- the writer thread -----------------------------------------------------------------------

    def _run(self, write: _Write) -> None:
        with self._mutex:
            self._queued = None
            self._allow_breaks(unless=write.hurried_at < inf)
        succeeded = self._write(write.requested_at)
        self._in_loop(write.committed.set)
        if succeeded:
            with self._mutex:
                self._allow_breaks(unless=self._queued is not None)
            self._tidy(self._is_hurried)
        self._in_loop(lambda: self._ended(write, succeeded))

    def _is_hurried(self) -> bool:
        queued = self._queued
        return queued is not None and queued.hurried_at < inf

    def _allow_breaks(self, *, unless: bool) -> None:
        self._breaks.allow(_BREAKS_SECONDS if self.takes_breaks and not unless else 0.0)

    def _in_loop(self, callback: Callable[[], None]) -> None:
        with suppress(RuntimeError):  # the loop has ended while the disk hung
            self._loop.call_soon_threadsafe(callback)
