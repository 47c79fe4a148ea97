"""Turns a snapshot into a new data directory or a plain file, completely or not at all."""

import fcntl
import os
import re
import shutil
import subprocess
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager
from pathlib import Path
from typing import Final

from msgspec import Struct

from etcdscope.inputs.age import Identities
from etcdscope.inputs.errors import reason_of
from etcdscope.model.knowledge.version import can_bump_revision, version_of
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.backup.choice import file_sha256, stored_series, unusable
from etcdscope.tools.backup.directory import require_space, sync_directory
from etcdscope.tools.backup.location import BackupLocation
from etcdscope.tools.backup.results import BackupError, Progress, SnapshotReport
from etcdscope.tools.backup.trial_restore import WAL_BYTES, run_restorer
from etcdscope.tools.backup.verify import check_file, failure_report

_VERSION_SECONDS: Final = 60.0
_GET_IT: Final = "It is in etcd's release archive, and in Debian's package etcd-client."


class PinnedSource(Struct, frozen=True):
    """One file, and the SHA-256 that it must have when it is unpacked."""

    location: BackupLocation
    sha256: str
    identities: Identities
    progress: Progress


class NewMember(Struct, frozen=True, kw_only=True):
    """The values of etcdutl's flags."""

    name: str
    peer_urls: str
    initial_cluster: str
    token: str
    bump: int

    @property
    def flags(self) -> tuple[str, ...]:
        bump = (f"--bump-revision={self.bump}", "--mark-compacted") if self.bump else ()
        return (
            f"--name={self.name}",
            f"--initial-advertise-peer-urls={self.peer_urls}",
            f"--initial-cluster={self.initial_cluster}",
            f"--initial-cluster-token={self.token}",
            *bump,
        )


async def unpack_directory(source: PinnedSource, target: Path, member: NewMember) -> SnapshotReport:
    """Return the report about the new database. Errors: BackupError."""
    with _staged(target) as staged:
        async with _verified(source) as (path, expected):
            restorer = await in_thread(lambda: _restorer(stored_series(path), member.bump))
            require_space(target.parent, (expected.bytes or 0) + WAL_BYTES)
            flags = (f"--data-dir={staged}", *member.flags)
            try:
                with source.progress("restoring"):
                    await run_restorer(restorer, path, flags, staged.with_name("log"))
            except BackupError:
                require_space(target.parent, WAL_BYTES // 2)  # on a full disk, its log is cut off
                raise
        database = staged / "member/snap/db"
        report, _ = await in_thread(lambda: check_file(database, str(target), source.progress))
        if report.keys != expected.keys or (report.revision or 0) < member.bump:
            raise BackupError(f"{restorer} has written a database that differs from the snapshot.")
    return report


async def unpack_file(source: PinnedSource, target: Path) -> SnapshotReport:
    """Write a plain snapshot, with the checksum that restore programs want. Errors: BackupError."""
    with _staged(target) as staged:
        async with _verified(source) as (path, report):
            require_space(target.parent, report.bytes or 0)
            checksum = b"" if report.has_checksum else bytes.fromhex(source.sha256)
            await in_thread(lambda: _copy(path, staged, checksum))
    return report


def _copy(path: Path, staged: Path, checksum: bytes) -> None:
    staged.touch(mode=0o600)
    shutil.copyfile(path, staged)
    with staged.open("ab") as file:
        file.write(checksum)
        file.flush()
        os.fsync(file.fileno())


@asynccontextmanager
async def _verified(source: PinnedSource) -> AsyncIterator[tuple[Path, SnapshotReport]]:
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
        yield path, report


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


def _restorer(series: str, bump: int) -> str:
    """Return etcdutl, or else the etcdctl that did its work before 3.5."""
    program = shutil.which("etcdutl") or shutil.which("etcdctl")
    wanted = f"etcd {series}" if series else "the cluster's release"
    if not program:
        raise BackupError(f"etcdutl of {wanted} must be on PATH; for 3.4, etcdctl. {_GET_IT}")
    printed = subprocess.run(
        (program, "version"), capture_output=True, text=True, check=False, timeout=_VERSION_SECONDS
    ).stdout
    found = re.search(r"version: (\S+)", printed)
    if not found or not (version := version_of(found[1])):
        raise BackupError(f"`{program} version` prints no version.")
    if version < (version_of(f"{series}.0") or version):
        raise BackupError(f"{program} is of etcd {found[1]}, but that of {wanted} is needed.")
    if bump and not can_bump_revision(version):
        raise BackupError(
            f"{program} is of etcd {found[1]}, which cannot raise the revision. Install that of"
            " 3.4.27, 3.5.10 or a later patch. Or plan again with --bump-revision 0, and use those"
            " steps on every host."
        )
    return program
