"""Reads small files in /proc and /sys, and records permission errors."""

import os
from collections.abc import Iterator

# The size of one read, and the default limit. In longer files, the needed data comes first.
READ_BYTES = 65_536


class Files:
    """Reads the files for one poll.

    If permission is denied, the ``description`` passed to the method is added to ``denied``. Using
    ``os.open`` instead of ``pathlib`` halves the cost of a poll's forty files.
    """

    def __init__(self, proc: str = "/proc", sys: str = "/sys") -> None:
        self.proc = proc
        self.sys = sys
        self.denied: set[str] = set()

    def read(self, path: str, description: str = "", *, limit: int = READ_BYTES) -> bytes:
        """Return the beginning of a file, empty if it is missing or not readable."""
        try:
            file = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        except OSError as error:
            self._record_denial(error, description)
            return b""
        try:
            return _read_up_to(file, limit)
        except OSError as error:  # the process exited, or /proc checks permissions on read
            self._record_denial(error, description)
            return b""
        finally:
            os.close(file)

    def of(self, pid: int, name: str, description: str = "", *, limit: int = READ_BYTES) -> bytes:
        return self.read(f"{self.proc}/{pid}/{name}", description, limit=limit)

    def link(self, path: str, description: str = "") -> str:
        """Return a link's target, empty if it is missing or not readable."""
        try:
            return os.readlink(path)
        except OSError as error:
            self._record_denial(error, description)
            return ""

    def stat(self, path: str, description: str = "") -> os.stat_result | None:
        """Return a file's stat, None if it is missing or not readable."""
        try:
            return os.stat(path)
        except OSError as error:
            self._record_denial(error, description)
            return None

    def names(self, path: str, description: str = "", *, limit: int = 1_000_000) -> list[str]:
        """Return the names in a directory, up to the given limit."""
        try:
            with os.scandir(path) as entries:
                return [entry.name for entry, _ in zip(entries, range(limit), strict=False)]
        except OSError as error:
            self._record_denial(error, description)
            return []

    def pids(self) -> list[int]:
        return [int(name) for name in self.names(self.proc) if name.isdecimal()]

    def _record_denial(self, error: OSError, description: str) -> None:
        if description and isinstance(error, PermissionError):
            self.denied.add(description)


def _read_up_to(file: int, limit: int) -> bytes:
    chunks, size = [], 0
    while size < limit and (chunk := os.read(file, min(READ_BYTES, limit - size))):
        chunks.append(chunk)
        size += len(chunk)
    return b"".join(chunks)


def parse_counters(text: bytes, *, colon: bool = False) -> Iterator[tuple[str, int]]:
    """Parse lines of the form ``name 123``, or ``name: 123`` if ``colon`` is set."""
    for line in text.splitlines():
        name, _, rest = line.partition(b":" if colon else b" ")
        number = rest.split(None, 1)[:1]
        if number and number[0].lstrip(b"-").isdigit():
            yield name.decode(errors="replace"), int(number[0])
