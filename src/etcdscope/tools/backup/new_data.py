"""Makes a data directory of a snapshot, with all checks, for a real restore and a test alike."""

import os
from pathlib import Path
from typing import Final

from msgspec import Struct

from etcdscope.clients.etcd.bolt.file import BoltFile, FileError
from etcdscope.clients.etcd.snapshot import SECTOR_BYTES
from etcdscope.core.runbooks.restore_versions import needed_restorer, restorer_objection
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.backup.contents import SnapshotContents, read_contents
from etcdscope.tools.backup.directory import require_space
from etcdscope.tools.backup.programs import find_restorer, last_error, running
from etcdscope.tools.backup.results import BackupError, Progress

WAL_BYTES: Final = 128 * 10**6  # etcd preallocates two segments


class NewMember(Struct, frozen=True, kw_only=True):
    """The values of etcdutl's flags."""

    name: str
    peer_urls: str
    initial_cluster: str
    token: str
    bump: int

    @property
    def identity(self) -> tuple[str, ...]:
        """The flags that etcd has too."""
        return (
            f"--name={self.name}",
            f"--initial-advertise-peer-urls={self.peer_urls}",
            f"--initial-cluster={self.initial_cluster}",
            f"--initial-cluster-token={self.token}",
        )

    @property
    def flags(self) -> tuple[str, ...]:
        bump = (f"--bump-revision={self.bump}", "--mark-compacted") if self.bump else ()
        return (*self.identity, *bump)


async def make_data_directory(
    snapshot: Path, expected: SnapshotContents, target: Path, member: NewMember, progress: Progress
) -> SnapshotContents:
    """Return the contents of the new database. The log is written beside ``target``.

    Errors: BackupError, OSError.
    """
    restorer = await in_thread(lambda: _restorer(expected.series, member.bump))
    require_space(target.parent, (await in_thread(snapshot.stat)).st_size + WAL_BYTES)
    try:
        with progress("restoring"):
            await _restore(restorer, snapshot, target, member)
    except BackupError:
        require_space(target.parent, WAL_BYTES // 2)  # on a full disk, its log is cut off
        raise
    written = await in_thread(lambda: _intact_contents(target / "member/snap/db", progress))
    if not written or written.keys != expected.keys or written.revision < member.bump:
        raise BackupError(f"{restorer} has written a database that differs from the snapshot.")
    return written


def _restorer(series: str, bump: int) -> str:
    if not (program := find_restorer()):
        raise BackupError(
            f"The restore needs {needed_restorer(series, bump)} on PATH. It is in etcd's release"
            " archive."
        )
    if objection := restorer_objection(program.version, series, bump):
        raise program.refused(objection)
    return program.path


async def _restore(restorer: str, path: Path, target: Path, member: NewMember) -> None:
    log = target.with_name("log")
    # An unpacked copy has no name that another process could open.
    command = [restorer, "snapshot", "restore", "/dev/stdin", f"--data-dir={target}", *member.flags]
    with path.open("rb") as snapshot:
        if os.fstat(snapshot.fileno()).st_size % SECTOR_BYTES == 0:  # it has no checksum
            command.append("--skip-hash-check")
        async with running(command, log, snapshot.fileno()) as process:
            if (code := await process.wait()) < 0:
                raise BackupError(f"{Path(restorer).name} was killed by signal {-code}.")
            if code:
                raise BackupError(f"{Path(restorer).name} failed: {last_error(log)}")


def _intact_contents(database: Path, progress: Progress) -> SnapshotContents | None:
    try:
        with BoltFile(database) as file, progress("checking pages") as advance:
            contents = read_contents(file, advance)
    except FileError:
        return None
    return None if file.damaged else contents
