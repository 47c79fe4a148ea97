"""Finds the newest backup file and checks it."""

import hashlib
import logging
from calendar import FRIDAY, SATURDAY
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import UTC
from functools import lru_cache, partial
from itertools import dropwhile
from pathlib import Path
from stat import S_ISREG
from typing import NamedTuple

from etcdscope.agent.sources.poll import Poll
from etcdscope.clients.etcd.bolt.file import BoltFile, FileError
from etcdscope.clients.etcd.bolt.unpacking import OversizedError, database_chunks
from etcdscope.clients.etcd.snapshot import (
    TrailerCheck,
    check_trailer,
    has_snapshot_content,
    has_snapshot_name,
    is_corrupt_alarm,
    is_unfinished,
    note_missing_buckets,
)
from etcdscope.clients.etcd.snapshot_marks import (
    SUSPICIONS,
    Mark,
    cluster_id_in,
    mark_of,
    saved_at,
    suspicion_of,
)
from etcdscope.clients.etcd.snapshot_summary import CHANGED, sha256_of, summary_beside
from etcdscope.clients.etcd.stored_revisions import revisions_of
from etcdscope.inputs.age import Identities, decrypted
from etcdscope.inputs.chunks import CHUNK_BYTES
from etcdscope.inputs.errors import FileContentError, UnsupportedPackingError, reason_of
from etcdscope.inputs.packed import HEAD_BYTES, packing_of
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal_kubernetes import BACKUP
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import moment
from etcdscope.model.timeseries.hourly import DAY_SECONDS, HOUR_SECONDS
from etcdscope.model.values.kubernetes import BackupSnapshot
from etcdscope.runtime.threads import in_thread

log = logging.getLogger(__name__)

# Each check reads a whole file, so the search for the last good backup ends after this many.
MAX_CHECKED_FILES = 30
# The same run of a schedule ends within this time of the week, also after daylight saving time.
_SAME_RUN_SECONDS = 1.5 * HOUR_SECONDS
# A longer gap between two files is more likely due to failed runs, or to pruning.
_WEEKEND_SECONDS = 3 * DAY_SECONDS + _SAME_RUN_SECONDS
# The time zone of the job's schedule is unknown. These cover every date that it can be.
_UTC_OFFSETS_HOURS = (-12, 0, 14)


class FileVersion(NamedTuple):
    """A file's modification time, size and path. A newer file compares greater."""

    modified: float
    size: int
    path: Path


class BackupsSource:
    """Checks the newest backup among the given files and directories.

    Returns: a BackupSnapshot with the backup's time, its unpacked size, and whether it is intact.
    Errors: never raised; an unreadable file becomes a failed reading.
    """

    name = SourceName.BACKUP
    schedule = Schedule(interval=60.0, timeout=600.0)

    def __init__(self, locations: Iterable[Path], identities: Identities = ()) -> None:
        self._locations = tuple(locations)
        self._check = lru_cache(2 * MAX_CHECKED_FILES)(partial(_check, identities=identities))

    async def read(self, endpoint: str, at: float) -> Reading:
        """Check the newest backup. The result is cached until the file changes."""
        poll = Poll(self.name, endpoint, at)
        try:
            newest = await in_thread(self._check_newest)
        except OSError as error:
            failed_path = error.filename or ", ".join(map(str, self._locations))
            return poll.failure(Failure.PERMISSION_DENIED, f"{failed_path}: {reason_of(error)}.")
        return poll.result([Observation(BACKUP, newest)])

    def _check_newest(self) -> BackupSnapshot:
        candidates = ((next(backup_files(place), None), place) for place in self._locations)
        if newest := max(((file, place) for file, place in candidates if file), default=None):
            backup = self._check(*newest)
            if backup.whole and not backup.suspect:
                return _with_pause(backup, *newest)
            return self._with_last_good(backup)
        reason = f"no snapshots in {', '.join(map(str, self._locations))}"
        return BackupSnapshot("", 0.0, 0, whole=False, why=reason)

    def _with_last_good(self, newest: BackupSnapshot) -> BackupSnapshot:
        """Add what is known of the last good backup to one that is damaged or suspect."""
        files = [(file, place) for place in self._locations for file in backup_files(place)]
        files.sort(key=lambda found: _order(found[0]), reverse=True)
        for file, place in files[:MAX_CHECKED_FILES]:
            try:
                backup = self._check(file, place)
            except OSError:  # which must not hide what is wrong with the newest one
                return newest
            if backup.whole and not backup.suspect:
                return replace(
                    newest,
                    earlier_good_at=backup.at,
                    cluster=backup.cluster,
                    revision=backup.revision,
                )
        return newest if len(files) > MAX_CHECKED_FILES else replace(newest, earlier_good_at=0.0)


def backup_files(location: Path) -> Iterator[FileVersion]:
    """Yield the file itself, or the backups in a directory, newest first. Errors: OSError."""
    if not location.is_dir():
        yield from _versions([location])
        return
    finished = (path for path in location.iterdir() if not is_unfinished(path.name))
    for file in sorted(_versions(finished), key=_order, reverse=True):
        if has_snapshot_name(file.path.name) or _has_snapshot_content(file):
            yield file


def _with_pause(backup: BackupSnapshot, newest: FileVersion, location: Path) -> BackupSnapshot:
    """Add the pause of a weekend, by what followed the same run a week earlier."""
    week_ago = newest.modified - 7 * DAY_SECONDS
    pause, has_same_run = 7 * DAY_SECONDS, False
    for file in backup_files(location):
        if file.modified <= week_ago + _SAME_RUN_SECONDS:
            has_same_run = file.modified >= week_ago - _SAME_RUN_SECONDS
            break
        pause = file.modified - week_ago
    if pause <= DAY_SECONDS + _SAME_RUN_SECONDS:
        return backup
    if has_same_run and pause <= _WEEKEND_SECONDS:
        return replace(backup, weekly_pause=pause)
    weekend = _seconds_until_monday(newest.modified)
    return replace(backup, possible_pause=weekend) if weekend else backup


def _seconds_until_monday(at: float) -> float:
    """Return the whole days from a Friday or Saturday, in any time zone; otherwise 0."""
    days = (moment(at + hours * HOUR_SECONDS, UTC).weekday() for hours in _UTC_OFFSETS_HOURS)
    return max((7 - day for day in days if day in (FRIDAY, SATURDAY)), default=0) * DAY_SECONDS


def _order(file: FileVersion) -> tuple[float, FileVersion]:
    return saved_at(file.path.name, file.modified), file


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


def _check(file: FileVersion, location: Path, identities: Identities) -> BackupSnapshot:
    # A link such as latest.db has the mark of its target.
    suspicion = suspicion_of(file.path.name) or suspicion_of(file.path.resolve().name)
    backup = BackupSnapshot(str(file.path), file.modified, file.size, whole=True, suspect=suspicion)
    try:
        trailer = _check_file_trailer(file.path, identities)
    except UnsupportedPackingError as error:
        return _with_origin(_unopened(backup, file.path, error.reason), file.path)
    backup = replace(backup, bytes=trailer.size or file.size)
    if trailer.problem:
        return replace(backup, whole=False, why=trailer.problem)
    backup = _with_pages_checked(backup, file.path)
    if backup.whole and not backup.suspect and _is_wiped(file, location):
        return replace(backup, suspect="it has no keys, unlike an earlier backup")
    return _with_origin(backup, file.path)


def _with_origin(backup: BackupSnapshot, path: Path) -> BackupSnapshot:
    """Add the cluster id and the revision of a good backup. A packed one has them only outside."""
    if not backup.whole or backup.suspect:
        return backup
    path = path.resolve()
    cluster, revision = cluster_id_in(path.name), 0
    with suppress(FileError, OSError, ValueError):
        with path.open("rb") as file:
            is_packed = packing_of(file.read(HEAD_BYTES))
        if not is_packed:
            with BoltFile(path) as database:
                revision = revisions_of(database)[1]
                cluster = cluster or _founded_id(database)
        elif summary := summary_beside(path):
            revision = summary.revision
    return replace(backup, cluster=cluster, revision=revision)


def _founded_id(database: BoltFile) -> str:
    """Return the id that etcd gives a cluster of these members (``RaftCluster.genID``).

    A snapshot stores no cluster id. After a change of members, this is that of no cluster.
    """
    members = sorted(int(entry.key, 16) for entry in database.bucket(b"members"))
    ids = b"".join(member.to_bytes(8) for member in members if 0 <= member < 2**64)
    digest = hashlib.sha1(ids, usedforsecurity=False).digest()
    return f"{int.from_bytes(digest[:8]):x}" if ids else ""


def _is_wiped(backup: FileVersion, location: Path) -> bool:
    """Return whether the backup is of an empty cluster, and follows one with keys."""
    for index, file in enumerate(dropwhile(lambda one: one != backup, backup_files(location))):
        has_keys = _has_keys(file.path)
        if index == 0 and has_keys is not False:
            return False
        if has_keys or mark_of(file.path.name) is Mark.ACCEPTED:
            return bool(has_keys)
    return False


def _has_keys(path: Path) -> bool | None:
    """Return whether any revision is stored; None if the file is packed or unreadable."""
    with suppress(FileError, OSError), BoltFile(path) as database:
        if b"members" in database.bucket_names():
            return next(database.bucket(b"key"), None) is not None
    return None


def _unopened(backup: BackupSnapshot, path: Path, reason: str) -> BackupSnapshot:
    """Without the private key, the summary still tells whether the file has changed."""
    summary = None
    with suppress(OSError):
        summary = summary_beside(path.resolve())
    if summary and summary.sha256:
        with path.open("rb") as file:
            if sha256_of(iter(partial(file.read, CHUNK_BYTES), b"")) != summary.sha256:
                return replace(backup, whole=False, why=CHANGED)
    else:
        log.warning("only the age of the backup %s is checked: %s", path, reason)
    return replace(backup, why=f"was not verified: {reason}")


def _check_file_trailer(path: Path, identities: Identities) -> TrailerCheck:
    try:
        with path.open("rb") as file:
            if identities and packing_of(file.peek(HEAD_BYTES)) == "age":
                with decrypted(file, str(path), identities) as plain:
                    return check_trailer(database_chunks(plain, str(path)))
            return check_trailer(database_chunks(file, str(path)))
    except UnsupportedPackingError:
        raise
    except OversizedError:
        return TrailerCheck(0, "is far longer than its meta pages declare")
    except FileContentError:
        return TrailerCheck(0, "cannot be unpacked: it is cut off or damaged")


def _with_pages_checked(backup: BackupSnapshot, path: Path) -> BackupSnapshot:
    """Check the bbolt pages of a plain snapshot.

    Compressed and encrypted files are skipped, because the agent writes no unpacked copy.
    """
    with path.open("rb") as file:
        if packing_of(file.read(HEAD_BYTES)):
            return backup
    try:
        with BoltFile(path) as database:
            for bucket, entry in database.walk():
                if bucket == b"alarm" and is_corrupt_alarm(entry.key):
                    backup = replace(backup, suspect=SUSPICIONS[Mark.CORRUPT])
            note_missing_buckets(database)
    except FileError:
        return replace(backup, whole=False, why="has no valid meta page")
    if database.damaged:
        return replace(backup, whole=False, why=f"has damaged pages: {database.damaged[0]}")
    return backup
