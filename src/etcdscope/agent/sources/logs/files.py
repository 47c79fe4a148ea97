"""Follows a file as ``tail -F`` does: through rotation, truncation, and late creation."""

import asyncio
import os
from collections import deque
from collections.abc import Callable
from pathlib import Path
from time import monotonic
from typing import BinaryIO

from etcdscope.agent.sources.logs.lines import (
    BATCH_BYTES,
    CHUNK_BYTES,
    MAX_BACKLOG_BYTES,
    POLL_INTERVAL_SECONDS,
    TAIL_BYTES,
    LinesError,
    Splitter,
)
from etcdscope.model.reading import Failure
from etcdscope.runtime.threads import in_thread

# A batch is limited both in lines and in chunks, because lines may be long.
_BATCH_LINES = 4000
_BATCH_CHUNKS = BATCH_BYTES // CHUNK_BYTES


class FileLines:
    """Follows a file, starting a few megabytes before its end.

    If ``path`` contains ``*``, the newest match is followed, because the kubelet creates a new file
    at each container start.

    Errors: LinesError if the file is missing or unreadable. The next batch tries again.
    """

    def __init__(self, path: Path, opener: Callable[[Path], BinaryIO] | None = None) -> None:
        self._pattern = path
        self._opener = opener or _open_nonblocking
        self._file: BinaryIO | None = None
        self._pending_read: asyncio.Future[bool] | None = None
        self._splitter = Splitter()
        self._buffered: deque[bytes] = deque()
        self.skipped = 0
        self.at_end = False

    @property
    def _path(self) -> Path:
        if "*" not in str(self._pattern):
            return self._pattern
        return newest_match(self._pattern) or self._pattern

    async def batch(self, timeout_seconds: float) -> list[bytes]:
        """Return newly appended lines, waiting up to ``timeout_seconds`` for the first."""
        deadline, more, chunks = monotonic() + timeout_seconds, True, 0
        while len(self._buffered) < _BATCH_LINES and not (
            self._buffered and chunks >= _BATCH_CHUNKS
        ):
            more = await self._read_in_thread()
            chunks += more
            if not more and (self._buffered or monotonic() + POLL_INTERVAL_SECONDS > deadline):
                break
            if not more:
                await asyncio.sleep(POLL_INTERVAL_SECONDS)
        self.at_end = not more and len(self._buffered) <= _BATCH_LINES
        return [self._buffered.popleft() for _ in range(min(_BATCH_LINES, len(self._buffered)))]

    async def aclose(self) -> None:
        """Close the file, unless a read hangs."""
        pending_read = self._pending_read
        if pending_read:
            await asyncio.wait([pending_read], timeout=POLL_INTERVAL_SECONDS)
        if self._file and (pending_read is None or pending_read.done()):
            self._file.close()
            self._file = None

    async def _read_in_thread(self) -> bool:
        """Read the next chunk in a thread. A hung disk blocks at most one thread."""
        if self._pending_read is None:
            self._pending_read = in_thread(self._read)
        pending_read = self._pending_read
        try:
            return await asyncio.shield(pending_read)
        finally:
            if pending_read.done():
                self._pending_read = None

    def _read(self) -> bool:
        """Read the next chunk. Return whether there was new data or the file was rotated."""
        try:
            if self._file is None:
                self._open()
            assert self._file is not None
            if chunk := self._file.read(CHUNK_BYTES):
                self._buffered.extend(self._splitter.split(chunk))
                self._catch_up()
                return True
            return self._handle_rotation()
        except FileNotFoundError:
            raise LinesError(Failure.UNREACHABLE, f"{self._path} does not exist") from None
        except PermissionError:
            denied = f"this user may not read {self._path}"
            raise LinesError(Failure.PERMISSION_DENIED, denied) from None
        except OSError as error:
            reason = (error.strerror or str(error)).lower()
            raise LinesError(Failure.UNREACHABLE, f"{self._path}: {reason}") from None

    def _open(self) -> None:
        if self._path.is_dir():
            raise LinesError(Failure.UNREACHABLE, f"{self._path} is a directory, not a log")
        self._file = self._opener(self._path)
        self._splitter = Splitter()
        self._skip_to_tail(0, counted=False)

    def _catch_up(self) -> None:
        assert self._file is not None
        offset = self._file.tell()
        if os.fstat(self._file.fileno()).st_size - offset > MAX_BACKLOG_BYTES:
            self._skip_to_tail(offset, counted=True)

    def _skip_to_tail(self, offset: int, *, counted: bool) -> None:
        """Seek to the start of a line near the end of the file."""
        assert self._file is not None
        start = os.fstat(self._file.fileno()).st_size - TAIL_BYTES
        if start <= offset:
            return
        self._file.seek(start - 1)
        self._splitter = Splitter()
        rest = self._file.read(CHUNK_BYTES) or b""
        line_end = rest.find(b"\n")
        self._file.seek(start + line_end if line_end >= 0 else start - 1 + len(rest))
        if counted:
            self.skipped += self._file.tell() - offset

    def _handle_rotation(self) -> bool:
        """Start over if the file was replaced or truncated, and return whether it was."""
        assert self._file is not None
        open_stat = os.fstat(self._file.fileno())
        if open_stat.st_size < self._file.tell():  # truncated, as copytruncate does
            self._file.seek(0)
            self._splitter = Splitter()
            return True
        try:
            path_stat = self._path.stat()
        except FileNotFoundError:
            return False  # during rotation, the old file may grow until the new one is created
        if (path_stat.st_ino, path_stat.st_dev) == (open_stat.st_ino, open_stat.st_dev):
            return False
        self._buffered.extend(self._splitter.end())
        self._file.close()
        self._file = None
        self._open()
        return True


def newest_match(pattern: Path) -> Path | None:
    """Return the most recently modified file that matches a glob pattern."""
    matches = Path(pattern.anchor).glob(str(pattern.relative_to(pattern.anchor)))
    return max(matches, key=lambda file: file.stat().st_mtime, default=None)


def _open_nonblocking(path: Path) -> BinaryIO:
    # Non-blocking, so that a named pipe without a writer does not hold the thread.
    return os.fdopen(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0)
