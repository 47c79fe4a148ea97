"""Finds the newest backup file and checks it."""

import logging
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from stat import S_ISREG
from typing import NamedTuple

from etcdscope.etcd.bolt.file import BoltFile, FileError
from etcdscope.etcd.bolt.pages import is_database
from etcdscope.etcd.snapshot import (
    TrailerCheck,
    check_trailer,
    has_snapshot_content,
    has_snapshot_name,
    is_unfinished,
)
from etcdscope.inputs.errors import FileContentError, UnsupportedPackingError, reason_of
from etcdscope.inputs.packed import HEAD_BYTES, packing_of, unpacked_chunks
from etcdscope.model.kubernetes import BackupSnapshot
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal_kubernetes import BACKUP
from etcdscope.model.source import SourceName
from etcdscope.sources.poll import Poll
from etcdscope.threads import in_thread

log = logging.getLogger(__name__)


class FileVersion(NamedTuple):
    """A file as it was at one time. The newer of two compares greater."""

    modified: float
    size: int
    path: Path


class BackupsSource:
    """Checks the newest backup in some files or directories.

    Returns: a BackupSnapshot with its time, its unpacked size, and whether it is intact.
    Errors:  none leave; unreadable files are a failed reading.
    """

    name = SourceName.BACKUP
    schedule = Schedule(interval=60.0, timeout=600.0)

    def __init__(self, places: Iterable[Path]) -> None:
        self._places = tuple(places)
        self._check = lru_cache(maxsize=1)(_check)

    async def read(self, endpoint: str, at: float) -> Reading:
        """Check once; an unchanged file is not read again."""
        poll = Poll(self.name, endpoint, at)
        try:
            newest = await in_thread(self._newest)
        except OSError as error:
            where = error.filename or ", ".join(map(str, self._places))
            return poll.failure(Failure.PERMISSION_DENIED, f"{where}: {reason_of(error)}.")
        return poll.result([Observation(BACKUP, newest)])

    def _newest(self) -> BackupSnapshot:
        candidates = (next(backup_files(place), None) for place in self._places)
        if newest := max(filter(None, candidates), default=None):
            return self._check(newest)
        why = f"no snapshots in {', '.join(map(str, self._places))}"
        return BackupSnapshot("", 0.0, 0, whole=False, why=why)


def backup_files(place: Path) -> Iterator[FileVersion]:
    """Yield the file itself, or the backups in a directory, newest first. Errors: OSError."""
    if not place.is_dir():
        yield from _versions([place])
        return
    finished = (path for path in place.iterdir() if not is_unfinished(path.name))
    for file in sorted(_versions(finished), reverse=True):
        if has_snapshot_name(file.path.name) or _has_snapshot_content(file):
            yield file


def _versions(paths: Iterable[Path]) -> Iterator[FileVersion]:
    for path in paths:
        with suppress(FileNotFoundError):  # pruned since the directory was listed
            stat = path.stat()
            if S_ISREG(stat.st_mode):
                yield FileVersion(stat.st_mtime, stat.st_size, path)


@lru_cache(maxsize=1024)  # a large archive of other files is unpacked only once
def _has_snapshot_content(version: FileVersion) -> bool:
    with suppress(FileNotFoundError, PermissionError), version.path.open("rb") as file:
        return has_snapshot_content(file)
    return False


def _check(file: FileVersion) -> BackupSnapshot:
    try:
        size, why = _trailer(file.path)
    except UnsupportedPackingError as error:
        log.warning("only the age of the backup %s is checked: %s", file.path, error.reason)
        why = f"was not verified: {error.reason}"
        return BackupSnapshot(str(file.path), file.modified, file.size, whole=True, why=why)
    why = why or _damaged_pages(file.path)
    return BackupSnapshot(str(file.path), file.modified, size or file.size, whole=not why, why=why)


def broken(path: Path) -> str:
    """Return why a plain or packed snapshot fails its checksum; empty if it passes."""
    return _trailer(path).problem


def _trailer(path: Path) -> TrailerCheck:
    try:
        with path.open("rb") as file:
            return check_trailer(unpacked_chunks(file, str(path), is_database))
    except UnsupportedPackingError:
        raise
    except FileContentError:
        return TrailerCheck(0, "cannot be unpacked: it is cut off or damaged")


def _damaged_pages(path: Path) -> str:
    """Check the pages of a plain file. The agent writes no unpacked copy of a packed one."""
    with path.open("rb") as file:
        if packing_of(file.read(HEAD_BYTES)):
            return ""
    try:
        with BoltFile(path) as database:
            for _ in database.walk():
                pass
    except FileError:
        return "has no valid meta page"
    return f"has damaged pages: {database.damaged[0]}" if database.damaged else ""
