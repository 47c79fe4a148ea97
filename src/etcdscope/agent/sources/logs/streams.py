"""Reads log lines from standard input or from HTTP requests."""

import asyncio
import os
import sys
import threading
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final

from etcdscope.agent.sources.logs.lines import CHUNK_BYTES, LineQueue, LinesError, Splitter
from etcdscope.model.reading import Failure

_BATCH_LINES: Final = 4000
# When this many chunks of standard input are waiting to be parsed, the writer is blocked.
_READ_AHEAD_CHUNKS: Final = 16


class PostedLines:
    """Lines sent over HTTP. If they are not read in time, the oldest are dropped."""

    at_end = False

    def __init__(self) -> None:
        self._queue = LineQueue()
        self._lines_available = asyncio.Event()

    @property
    def skipped(self) -> int:
        return self._queue.skipped

    def put(self, lines: Iterable[bytes]) -> None:
        for line in lines:
            self._queue.put(line)
        self._lines_available.set()

    async def batch(self, timeout_seconds: float) -> list[bytes]:
        if not self._queue:
            self._lines_available.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_seconds):
                    await self._lines_available.wait()
        return self._queue.take(_BATCH_LINES)

    async def aclose(self) -> None:
        """Do nothing, since there is no resource to release."""


class PipedLines:
    """Reads lines from standard input. Errors: LinesError at the end of the input."""

    skipped = 0
    at_end = False

    def __init__(self, read: Callable[[int], bytes] | None = None) -> None:
        self._read = read or (lambda max_bytes: os.read(sys.stdin.fileno(), max_bytes))
        self._chunks: asyncio.Queue[bytes] = asyncio.Queue()
        self._free_slots = threading.Semaphore(_READ_AHEAD_CHUNKS)
        self._splitter = Splitter()
        self._thread: threading.Thread | None = None
        self._ended = False

    async def batch(self, timeout_seconds: float) -> list[bytes]:
        if self._ended:
            await asyncio.sleep(timeout_seconds)
            raise LinesError(Failure.CLOSED, "standard input has ended")
        # Use a daemon thread, because a read from a terminal or pipe cannot be cancelled.
        if self._thread is None:
            loop = asyncio.get_running_loop()
            self._thread = threading.Thread(target=self._pump, args=(loop,), daemon=True)
            self._thread.start()
        try:
            async with asyncio.timeout(timeout_seconds):
                chunk = await self._chunks.get()
        except TimeoutError:
            return []
        self._free_slots.release()
        self._ended = not chunk
        return self._splitter.split(chunk) if chunk else self._splitter.end()

    async def aclose(self) -> None:
        """Do nothing, since the daemon thread ends with the process."""

    def _pump(self, loop: asyncio.AbstractEventLoop) -> None:
        chunk = b"-"
        while chunk:
            self._free_slots.acquire()
            try:
                chunk = self._read(CHUNK_BYTES)
            except OSError:
                chunk = b""
            with suppress(RuntimeError):  # the loop is already closed during shutdown
                loop.call_soon_threadsafe(self._chunks.put_nowait, chunk)
