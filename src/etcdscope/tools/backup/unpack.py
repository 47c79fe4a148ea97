"""Turns a snapshot into a new data directory or a plain file, completely or not at all."""

import fcntl
import os
import shutil
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager
from pathlib import Path

from msgspec import Struct

from etcdscope.inputs.age import Identities
from etcdscope.inputs.errors import reason_of
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.backup.choice import file_sha256, unusable
from etcdscope.tools.backup.contents import SnapshotContents
from etcdscope.tools.backup.directory import require_space, sync_directory
from etcdscope.tools.backup.location import BackupLocation
from etcdscope.tools.backup.new_data import NewMember, make_data_directory
from etcdscope.tools.backup.results import BackupError, Progress, SnapshotReport
from etcdscope.tools.backup.verify import check_file, failure_report


class PinnedSource(Struct, frozen=True):
    """One file, and the SHA-256 that it must have when it is unpacked."""

    location: BackupLocation
    sha256: str
    identities: Identities
    progress: Progress


async def unpack_directory(
    source: PinnedSource, target: Path, member: NewMember
) -> SnapshotContents:
    """Return the contents of the new database. Errors: BackupError."""
    with _staged(target) as staged:
        async with _verified(source) as (path, _, expected):
            return await make_data_directory(path, expected, staged, member, source.progress)


async def unpack_file(source: PinnedSource, target: Path) -> SnapshotContents:
    """Write a plain snapshot, with the checksum that restore programs want. Errors: BackupError."""
    with _staged(target) as staged:
        async with _verified(source) as (path, report, contents):
            require_space(target.parent, report.bytes or 0)
            checksum = b"" if report.has_checksum else bytes.fromhex(source.sha256)
            await in_thread(lambda: _copy(path, staged, checksum))
    return contents


def _copy(path: Path, staged: Path, checksum: bytes) -> None:
    staged.touch(mode=0o600)
    shutil.copyfile(path, staged)
    with staged.open("ab") as file:
        file.write(checksum)
        file.flush()
        os.fsync(file.fileno())


@asynccontextmanager
async def _verified(
    source: PinnedSource,
) -> AsyncIterator[tuple[Path, SnapshotReport, SnapshotContents]]:
    address, progress = source.location.address(), source.progress
    with ExitStack() as stack:
        try:
            fetched = source.location.fetched("", progress, source.identities)
            path = await in_thread(lambda: stack.enter_context(fetched))
        except (BackupError, OSError) as error:
            raise BackupError(unusable(failure_report(address, error))) from None
        report, contents = await in_thread(lambda: check_file(path, address, progress))
        if contents is None:
            raise BackupError(unusable(report))
        if await in_thread(lambda: file_sha256(path, progress)) != source.sha256:
            raise BackupError(f"{address} is not the snapshot of the plan: its SHA-256 differs.")
        yield path, report, contents


@contextmanager
def _staged(target: Path) -> Iterator[Path]:
    """Yield a path in a private directory beside the target. Only success renames it.

    A run holds a lock on that directory, so the next one can delete what a killed run has left.
    """
    work = target.with_name(f".{target.name}.unfinished")
    try:
        _require_free(target)
        work.mkdir(mode=0o700, exist_ok=True)
        with _locked(work, target):
            staged = work / "data"
            shutil.rmtree(staged, ignore_errors=True)
            staged.unlink(missing_ok=True)
            try:
                yield staged
                _require_free(target)
                staged.rename(target)
                sync_directory(target.parent)
            finally:
                shutil.rmtree(work, ignore_errors=True)
    except OSError as error:
        raise BackupError(f"{target} could not be written: {reason_of(error)}.") from None


@contextmanager
def _locked(work: Path, target: Path) -> Iterator[None]:
    descriptor = os.open(work, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        status = os.fstat(descriptor)
        if status.st_uid != os.geteuid() or status.st_mode & 0o077:
            raise BackupError(f"{work} is open to another user. Move it away.")
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise BackupError(f"Another run is writing {target}.") from None
        yield
    finally:
        os.close(descriptor)


def _require_free(target: Path) -> None:
    is_empty = target.is_dir() and not target.is_symlink() and not any(target.iterdir())
    if os.path.lexists(target) and not is_empty:
        raise BackupError(
            f"{target} exists, and is never overwritten. If an earlier attempt has left it, move it"
            " away."
        )
