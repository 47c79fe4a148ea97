"""The interface of a place that holds backups."""

from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Protocol

from etcdscope.clients.etcd.snapshot_summary import SnapshotSummary
from etcdscope.inputs.age import Identities
from etcdscope.tools.backup.results import Progress


class BackupLocation(Protocol):
    """A directory or an S3 prefix. All methods block. Errors: BackupError, OSError."""

    def address(self, name: str = "") -> str:
        """Return the path or URL of a file, or of the location itself."""

    def snapshots(self) -> Iterator[str]:
        """Yield the names of the snapshots of any tool, newest first."""

    def saved_at(self, name: str) -> float:
        """Return the Unix time in the name of a snapshot, or else that of its last change."""

    def fetched(
        self, name: str, progress: Progress, identities: Identities = ()
    ) -> AbstractContextManager[Path]:
        """Provide the snapshot as a local, unpacked file."""

    def staged(self, name: str, size: int) -> AbstractContextManager[Path]:
        """Provide an empty private file for ``size`` bytes, which is gone after the block."""

    def publish(self, staged: Path, name: str, progress: Progress) -> None:
        """Store the staged file durably under its name, completely or not at all."""

    def sha256(self, name: str, progress: Progress) -> str:
        """Return the SHA-256 of a file as it is stored."""

    def summary(self, name: str) -> SnapshotSummary | None:
        """Return the summary of a snapshot; None if it is missing or damaged."""

    def write(self, name: str, data: bytes) -> None:
        """Store a small private file durably."""

    def names(self) -> list[str]:
        """Return the names of all files, without those in subdirectories."""

    def delete(self, name: str) -> None: ...
