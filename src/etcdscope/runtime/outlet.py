"""Output to a terminal, pipe or file by a background thread, so that no caller blocks."""

import errno
import io
import os
import select
import sys
import termios
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from threading import Condition, Thread
from typing import Final, TextIO

# Seconds between two checks whether the terminal still exists.
CHECK_SECONDS: Final = 0.1
# The same for an idle pipe or file. Ten checks a second were a tenth of an agent's CPU.
IDLE_PIPE_CHECK_SECONDS: Final = 1.0
# About ten full screens. A terminal that is further behind gets a complete redraw instead.
BACKLOG: Final = 512 * 1024
# PIPE_BUF: a writable pipe accepts this much in one piece, without mixing it with other output.
PIECE: Final = 4096
# For blocking descriptors: a writable terminal always accepts this much.
SMALL_PIECE: Final = 64
GONE: Final = select.POLLHUP | select.POLLERR | select.POLLNVAL
FULL: Final = (errno.ENOSPC, errno.EDQUOT)
# Seconds to write the last output at exit.
LAST_OUTPUT: Final = 0.5


def is_of_output(error: BaseException) -> bool:
    """Return whether output failed because its reader is gone or its disk is full."""
    lost = (errno.EPIPE, errno.EIO, *FULL)
    return isinstance(error, OSError) and not error.filename and error.errno in lost


class Outlet:
    """Writes to a terminal, pipe or file. Its methods never block and raise nothing.

    The thread calls ``gone`` when the reader is gone, and ``behind`` when it has caught up after
    text was dropped.
    """

    def __init__(self, terminal: int, gone: Callable[[], None], behind: Callable[[], None]) -> None:
        self._gone, self._behind = gone, behind
        self._file, self._piece = _own(terminal)
        self._idle_seconds = CHECK_SECONDS if os.isatty(terminal) else IDLE_PIPE_CHECK_SECONDS
        self._texts: deque[bytes] = deque()
        self._waiting = 0  # bytes in them
        self._writing = self._skip = self._dropped = self._closing = self._lost = False
        self._change = Condition()
        self._thread = Thread(target=self._run, name="output", daemon=True)
        self._thread.start()

    def write(self, data: bytes) -> None:
        """Queue text."""
        with self._change:
            if self._lost or not data:
                return
            if self._waiting + len(data) > BACKLOG:
                self._drop()
                self._dropped = True
                return
            self._texts.append(data)
            self._waiting += len(data)
            self._change.notify_all()

    def drained(self, within: float) -> bool:
        """Wait up to ``within`` seconds until all text is written; return whether it is."""
        with self._change:
            return self._change.wait_for(lambda: self._lost or not self._busy, within)

    def forget(self) -> None:
        """Drop the text that the terminal has not read yet."""
        with self._change:
            self._drop()
            self._skip = True
        with suppress(termios.error):  # the terminal is gone
            termios.tcflush(self._file, termios.TCOFLUSH)

    def close(self, within: float) -> None:
        """Write the remaining text within ``within`` seconds, and stop the thread."""
        self.drained(within)
        with self._change:
            self._closing = True
            self._drop()
            self._change.notify_all()
        self._thread.join(within)

    @property
    def _busy(self) -> bool:
        return self._writing or bool(self._texts)

    def _drop(self) -> None:
        self._texts.clear()
        self._waiting = 0

    # --- the thread ------------------------------------------------------------------------------

    def _run(self) -> None:
        try:
            while not self._closing:
                self._put(self._next())
                self._written()
        except OSError:
            with self._change:
                self._lost = True
                self._drop()
                self._change.notify_all()
            self._gone()
        finally:
            os.close(self._file)

    def _next(self) -> bytes:
        """Wait for the next text; return nothing after a while."""
        with self._change:
            self._change.wait_for(lambda: self._texts or self._closing, self._idle_seconds)
            data = self._texts.popleft() if self._texts else b""
            self._waiting -= len(data)
            self._writing, self._skip = bool(data), False
            return data

    def _put(self, data: bytes) -> None:
        """Write the text unless it is dropped meanwhile. Errors: ``OSError`` without a reader."""
        ready = select.poll()
        ready.register(self._file, select.POLLOUT if data else 0)
        while not (self._closing or self._skip):
            state = dict(ready.poll(CHECK_SECONDS * 1000 if data else 0)).get(self._file, 0)
            if state & GONE:
                raise OSError("the terminal is gone")
            if not data:
                return
            if state & select.POLLOUT:
                data = data[self._some(data[: self._piece]) :]

    def _some(self, data: bytes) -> int:
        try:
            return os.write(self._file, data)
        except BlockingIOError:
            return 0
        except OSError as error:
            if error.errno not in FULL:
                raise
            self._dropped = True
            return len(data)

    def _written(self) -> None:
        with self._change:
            self._writing = False
            caught_up = self._dropped and not self._busy
            self._dropped = self._dropped and not caught_up
            self._change.notify_all()
        if caught_up:
            self._behind()


def _own(terminal: int) -> tuple[int, int]:
    """Return a non-blocking descriptor for the terminal, and how much to write at once.

    The original descriptor is shared with the shell and must stay blocking.
    """
    try:
        flags = os.O_WRONLY | os.O_NOCTTY | os.O_NONBLOCK
        return os.open(os.ttyname(terminal), flags), PIECE
    except OSError:  # no /dev/pts in the container, or a terminal of another user after su
        return os.dup(terminal), SMALL_PIECE if os.isatty(terminal) else PIECE


class _Raw(io.RawIOBase):
    """An outlet as a file object for ``print``, rich and logging."""

    def __init__(self, outlet: Outlet, terminal: int) -> None:
        self._outlet, self._terminal = outlet, terminal

    def writable(self) -> bool:
        return True

    def write(self, data: object) -> int:
        copied = bytes(data)  # type: ignore[call-overload]
        self._outlet.write(copied)
        return len(copied)

    def fileno(self) -> int:
        return self._terminal

    def isatty(self) -> bool:
        return os.isatty(self._terminal)


@contextmanager
def nonblocking_output(gone: Callable[[], None], behind: Callable[[], None]) -> Iterator[None]:
    """Make standard output and standard error non-blocking and safe.

    Otherwise a full pipe would block the monitoring, and a closed one would end it. ``gone`` and
    ``behind`` refer to standard output.
    """
    output, errors = sys.stdout, sys.stderr
    try:
        descriptors = output.fileno(), errors.fileno()
    except io.UnsupportedOperation:  # text in memory
        yield
        return
    outlets = Outlet(descriptors[0], gone, behind), Outlet(descriptors[1], _ignore, _ignore)
    sys.stdout, sys.stderr = map(_stream, outlets, (output, errors))
    try:
        yield
    finally:
        sys.stdout, sys.stderr = output, errors
        for outlet in outlets:
            outlet.close(LAST_OUTPUT)


def _stream(outlet: Outlet, instead_of: TextIO) -> TextIO:
    instead_of.flush()
    return io.TextIOWrapper(
        io.BufferedWriter(_Raw(outlet, instead_of.fileno())),
        encoding=instead_of.encoding,
        errors=instead_of.errors,
        line_buffering=True,
    )


def _ignore() -> None:
    """Do nothing: a failure of standard error cannot be reported."""
