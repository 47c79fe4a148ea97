"""Checks the newest backup file and its checksum."""

import gzip
import hashlib
import zlib
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path

from etcdscope.model.kubernetes import BackupSnapshot
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal_kubernetes import BACKUP
from etcdscope.model.source import SourceName
from etcdscope.sources.poll import Poll
from etcdscope.threads import in_thread

_HASH = 32
_PIECE = 1 << 20
# bbolt's magic number in the first meta page, after the page header of 16 bytes.
_MAGIC = bytes.fromhex("edda0ced")
# `etcdctl snapshot save` appends a sha256 to the database, whose pages have at least 512 bytes.
_PAGE = 512
_SUFFIXES = frozenset({".db", ".snapshot", ".snap", ""})
_MOST_FILES = 10_000


class BackupsSource:
    """Checks the newest backup in some files or directories.

    Returns: a BackupSnapshot with its time and size, and whether its checksum matches.
    Errors:  none leave; unreadable files are a failed reading.
    """

    name = SourceName.BACKUP
    schedule = Schedule(interval=60.0, timeout=600.0)

    def __init__(self, places: Iterable[Path]) -> None:
        self._places = tuple(places)
        self._known: BackupSnapshot | None = None

    async def read(self, endpoint: str, at: float) -> Reading:
        """Check once; an unchanged file is not read again."""
        poll = Poll(self.name, endpoint, at)
        try:
            self._known = await in_thread(lambda: newest(self._places, self._known))
        except OSError as error:
            why = (error.strerror or "unreadable").lower()
            where = error.filename or ", ".join(map(str, self._places))
            return poll.failure(Failure.PERMISSION_DENIED, f"{where}: {why}.")
        return poll.result([Observation(BACKUP, self._known)])


def newest(places: Iterable[Path], known: BackupSnapshot | None = None) -> BackupSnapshot:
    """Return the newest file of all places. Errors: OSError."""
    files: list[tuple[float, int, Path]] = []
    for place in places:
        for path in _files(place):
            stat = path.stat()
            files.append((stat.st_mtime, stat.st_size, path))
    if not files:
        why = f"no files in {', '.join(map(str, places))}"
        return BackupSnapshot("", 0.0, 0, whole=False, why=why)
    at, size, path = max(files)
    if known and (known.path, known.at, known.bytes) == (str(path), at, size):
        return known
    why = broken(path)
    return BackupSnapshot(str(path), at, size, whole=not why, why=why)


def _files(place: Path) -> list[Path]:
    if not place.is_dir():
        return [place] if place.exists() else []
    found = [p for p in place.iterdir() if _is_named_as_backup(p) and p.is_file()]
    return found[:_MOST_FILES]


def _is_named_as_backup(path: Path) -> bool:
    return path.suffix in _SUFFIXES or path.name.endswith(".db.gz")


def broken(path: Path) -> str:
    """Return why a snapshot, plain or in gzip, cannot be restored; empty if it can."""
    try:
        with gzip.open(path) if path.suffix == ".gz" else path.open("rb") as file:
            return _flaw(iter(partial(file.read, _PIECE), b""))
    except (EOFError, gzip.BadGzipFile, zlib.error):
        return "cannot be unpacked: it is cut off or damaged"


def _flaw(pieces: Iterator[bytes]) -> str:
    rest, digest = next(pieces, b""), hashlib.sha256()
    if rest[16:20] != _MAGIC:
        return "is not an etcd database"
    for piece in pieces:  # each but the last has whole pages
        digest.update(rest)
        rest = piece
    if len(rest) % _PAGE != _HASH:
        return "has no checksum: it is cut off, or a copy of a member's database"
    digest.update(rest[:-_HASH])
    return "" if rest[-_HASH:] == digest.digest() else "has a wrong checksum"
