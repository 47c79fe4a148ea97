"""Shows on a terminal how much of a long text is read."""

import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

_LONG: Final = 4 * 2**20  # bytes
_BAR: Final = 24


def with_progress(source: Iterator[bytes], file: str) -> Iterator[bytes]:
    """Yield the chunks of a file, or of ``-`` for standard input. ``file`` may be empty."""
    done, size, begin, shown = 0, 0, time.monotonic(), 0.0
    visible = sys.stderr.isatty()
    for chunk in source:
        size = size if done else _size(file)
        yield chunk
        done += len(chunk)
        now = time.monotonic()
        if visible and now - shown > 0.1 and done > _LONG:
            shown, speed = now, done / 2**20 / max(now - begin, 1e-3)
            sys.stderr.write(f"\r{_bar(done, size)} {speed:.0f} MiB/s ")
            sys.stderr.flush()
    if shown:
        sys.stderr.write("\r\x1b[K")


def _size(file: str) -> int:
    try:
        return (os.fstat(sys.stdin.fileno()) if file == "-" else Path(file).stat()).st_size
    except OSError:
        return 0


def _bar(done: int, size: int) -> str:
    if not size or done > size:  # a pipe, or a packed file
        return f"{done / 2**20:.0f} MiB read"
    full = _BAR * done // size
    return f"[{'#' * full}{'.' * (_BAR - full)}] {done / size:.0%}"
