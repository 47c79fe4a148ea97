"""The protocol, buffers and limits that all log readers share."""

from collections import deque
from typing import Final, Protocol

from etcdscope.model.reading import Failure

# Longer lines are truncated. etcd's own lines are far shorter (clients/etcd/logs/reader.py).
MAX_LINE_BYTES: Final = 64 * 1024
# How much of the end of a log is read at startup, and after falling too far behind.
TAIL_BYTES: Final = 4 * 2**20
# If the reader falls further behind than this, it skips lines and reports the gap.
MAX_BACKLOG_BYTES: Final = 8 * 2**20
CHUNK_BYTES: Final = 256 * 1024
# A batch of this size takes 0.1 s of CPU to parse.
BATCH_BYTES: Final = 2**20
# Pause before looking for new lines again.
POLL_INTERVAL_SECONDS: Final = 0.2


class LinesError(Exception):
    """A log cannot be read. ``detail`` gives the reason in one sentence."""

    def __init__(self, failure: Failure, detail: str) -> None:
        super().__init__(detail)
        self.failure = failure
        self.detail = detail


class Lines(Protocol):
    """A reader that returns the lines of one log in batches."""

    @property
    def skipped(self) -> int: ...

    @property
    def at_end(self) -> bool:
        """Return whether the last batch certainly reached the end of the log."""
        ...

    async def batch(self, timeout_seconds: float) -> list[bytes]:
        """Return new lines, waiting at most ``timeout_seconds``. Errors: LinesError."""
        ...

    async def aclose(self) -> None: ...


class Splitter:
    """Splits chunks into lines, and truncates overlong lines."""

    def __init__(self) -> None:
        self._rest = b""
        self._truncating = False  # whether the rest of a truncated line is being skipped

    def split(self, chunk: bytes) -> list[bytes]:
        """Return the lines that end in this chunk."""
        *complete, rest = (self._rest + chunk).split(b"\n")
        if complete and self._truncating:
            complete, self._truncating = complete[1:], False
        lines = [line[:MAX_LINE_BYTES] for line in complete]
        if len(rest) > MAX_LINE_BYTES:
            if not self._truncating:
                lines.append(rest[:MAX_LINE_BYTES])
            rest, self._truncating = b"", True
        self._rest = b"" if self._truncating else rest
        return lines

    def end(self) -> list[bytes]:
        rest, self._rest, self._truncating = self._rest, b"", False
        return [rest] if rest else []


class LineQueue:
    """A queue of lines with a limit in bytes."""

    def __init__(self, max_bytes: int = TAIL_BYTES) -> None:
        self._lines: deque[bytes] = deque()
        self._bytes = 0
        self._max_bytes = max_bytes
        self.skipped = 0

    def put(self, line: bytes) -> None:
        """Add a line; drop the oldest if the queue is full."""
        self._lines.append(line[:MAX_LINE_BYTES])
        self._bytes += len(self._lines[-1])
        while self._bytes > self._max_bytes:
            dropped_bytes = len(self._lines.popleft())
            self._bytes -= dropped_bytes
            self.skipped += dropped_bytes

    def take(self, max_lines: int) -> list[bytes]:
        """Remove and return the oldest lines, up to ``max_lines`` or about BATCH_BYTES."""
        taken, size = list[bytes](), 0
        while self._lines and len(taken) < max_lines and size < BATCH_BYTES:
            taken.append(self._lines.popleft())
            size += len(taken[-1])
        self._bytes -= size
        return taken

    def __len__(self) -> int:
        return len(self._lines)
