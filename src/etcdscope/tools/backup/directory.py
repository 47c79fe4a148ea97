"""Backups in a local or mounted directory."""

import errno
import fcntl
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import gettempdir

from etcdscope.agent.sources.backups import backup_files
from etcdscope.clients.etcd.bolt.unpacking import database_path
from etcdscope.clients.etcd.snapshot_marks import saved_at
from etcdscope.clients.etcd.snapshot_summary import SnapshotSummary, sha256_of, summary_beside
from etcdscope.inputs.age import Identities
from etcdscope.inputs.chunks import CHUNK_BYTES
from etcdscope.inputs.paths import usable_bytes
from etcdscope.model.text import formatting
from etcdscope.tools.backup.naming import cluster_of
from etcdscope.tools.backup.results import Advance, BackupError, Progress


class BackupDirectory:
    """A ``BackupLocation``. For reading, the path may also be a single file or a pipe."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def address(self, name: str = "") -> str:
        return str(self._path / name)

    def snapshots(self) -> Iterator[str]:
        if self._path.is_dir():
            yield from (file.path.name for file in backup_files(self._path))
        else:
            yield ""

    def saved_at(self, name: str) -> float:
        path = (self._path / name).resolve()
        return saved_at(path.name, path.stat().st_mtime)

    @contextmanager
    def fetched(self, name: str, progress: Progress, identities: Identities = ()) -> Iterator[Path]:
        with ExitStack() as stack:
            with progress("unpacking"):
                path = stack.enter_context(database_path(self._path / name, identities))
            yield path

    @contextmanager
    def staged(self, name: str, size: int) -> Iterator[Path]:
        self._path.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.remove_abandoned()
        require_space(self._path, size)
        path = self._path / f".{name}.part"
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        try:
            with suppress(OSError):  # a file system without locks
                fcntl.flock(descriptor, fcntl.LOCK_EX)
            yield path
        finally:
            path.unlink(missing_ok=True)
            os.close(descriptor)

    def remove_abandoned(self) -> None:
        """Delete the partial files of killed runs. A run in progress holds a lock on its file."""
        for path in self._path.glob(".*.part"):
            if cluster_of(path.stem[1:]) and path.is_file():
                with suppress(OSError), path.open("r+b") as file:
                    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    path.unlink()

    def publish(self, staged: Path, name: str, progress: Progress) -> None:  # noqa: ARG002
        staged.rename(self._path / name)
        sync_directory(self._path)

    def sha256(self, name: str, progress: Progress) -> str:
        with progress("checking SHA-256") as advance:
            return sha256_of(file_chunks(self._path / name, advance))

    def summary(self, name: str) -> SnapshotSummary | None:
        return summary_beside(self._path / name)

    def write(self, name: str, data: bytes) -> None:
        descriptor = os.open(self._path / name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        with os.fdopen(descriptor, "wb") as file:
            file.write(data)
            file.flush()
            os.fsync(descriptor)

    def names(self) -> list[str]:
        if not self._path.exists():
            return []
        return [path.name for path in self._path.iterdir() if path.is_file()]

    def delete(self, name: str) -> None:
        (self._path / name).unlink(missing_ok=True)


def sync_directory(path: Path) -> None:
    directory = os.open(path, os.O_RDONLY)
    try:
        os.fsync(directory)
    except OSError as error:
        if error.errno != errno.EINVAL:  # SMB cannot sync a directory
            raise
    finally:
        os.close(directory)


def require_space(directory: Path, size: int, advice: str = "Free some space.") -> None:
    if (usable := usable_bytes(directory)) < size:
        raise BackupError(
            f"{directory} has too little space: {formatting.size(size)} are needed, and"
            f" {formatting.size(usable)} can be used. {advice}"
        )


def require_temporary_space(size: int) -> None:
    require_space(Path(gettempdir()), size, "Set TMPDIR to a larger directory.")


def file_chunks(path: Path, advance: Advance, chunk_bytes: int = CHUNK_BYTES) -> Iterator[bytes]:
    size = path.stat().st_size
    with path.open("rb") as file:
        while chunk := file.read(chunk_bytes):
            yield chunk
            advance(file.tell(), size)
