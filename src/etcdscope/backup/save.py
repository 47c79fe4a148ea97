"""Saves a snapshot: download, verify, publish under its final name, and only then prune."""

import os
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from etcdscope.backup.contents import SnapshotContents
from etcdscope.backup.location import BackupLocation
from etcdscope.backup.naming import expired, snapshot_name
from etcdscope.backup.results import Advance, BackupError, Progress, SaveReport, no_progress
from etcdscope.backup.source_member import SnapshotSource
from etcdscope.backup.verify import check_file
from etcdscope.etcd.clients import Clients
from etcdscope.etcd.errors import EtcdError
from etcdscope.inputs.errors import reason_of
from etcdscope.threads import in_thread

_IDLE_SECONDS: Final = 60.0  # the transfer has no time limit while data arrives
_STALE: Final = (
    "No quorum confirmed this snapshot, so it may lack recent writes. Nothing was pruned."
)


async def save_snapshot(
    source: SnapshotSource,
    clients: Clients,
    location: BackupLocation,
    *,
    cluster: str = "",
    keep: int | None = None,
    progress: Progress = no_progress,
) -> SaveReport:
    """``cluster``: its name in the file name, by default its id. Errors: BackupError."""
    began = time.monotonic()
    name = snapshot_name(cluster or source.status.cluster_id, datetime.now(UTC))
    try:
        with location.staged(name, source.status.db_bytes) as staged:
            with progress("receiving") as advance:
                size = await _download(source.endpoint, clients, staged, advance)
            transfer_seconds = time.monotonic() - began
            contents, notes = await in_thread(lambda: _verified(staged, source, progress))
            await in_thread(lambda: location.publish(staged, name, progress))
    except (BackupError, EtcdError, OSError) as error:
        reason = _reason(error, location)
        raise BackupError(f"The backup failed, and nothing was pruned. {reason}") from error
    pruned: tuple[str, ...] = ()
    if keep and not source.doubt:
        pruned = await in_thread(lambda: _prune(location, name, keep))
    return SaveReport(
        path=location.address(name),
        bytes=size,
        revision=contents.revision,
        keys=contents.keys,
        endpoint=source.endpoint,
        caught_up=not source.doubt,
        transfer_seconds=transfer_seconds,
        seconds=time.monotonic() - began,
        pruned=pruned,
        notes=(*notes, _STALE) if source.doubt else notes,
    )


async def _download(endpoint: str, clients: Clients, path: Path, advance: Advance) -> int:
    size = 0
    with path.open("r+b", buffering=2**20) as file:
        async with (
            clients.caller(endpoint, _IDLE_SECONDS) as caller,
            caller.stream("Maintenance", "Snapshot", idle_seconds=_IDLE_SECONDS) as stream,
        ):
            # remaining_bytes is 0 one message early: the checksum follows.
            async for message in stream:
                size += file.write(message.blob)
                advance(size, size + message.remaining_bytes)
        file.flush()
        os.fsync(file.fileno())
    return size


def _verified(
    path: Path, source: SnapshotSource, progress: Progress
) -> tuple[SnapshotContents, tuple[str, ...]]:
    report, contents = check_file(path, source.endpoint, progress)
    if contents is None:
        raise BackupError(
            f"The snapshot from {source.endpoint} is damaged. {report.problems[0]}"
            " Try another member with --endpoints."
        )
    if contents.revision < source.revision:
        raise BackupError(
            f"The snapshot ends at revision {contents.revision}, but the cluster had reached"
            f" {source.revision}. If {source.endpoint} is a load balancer, name a member instead."
        )
    return contents, report.notes


def _prune(location: BackupLocation, saved: str, keep: int) -> tuple[str, ...]:
    try:
        names = expired(location.names(), saved, keep)
        for name in reversed(names):
            location.delete(name)
    except (BackupError, OSError) as error:
        raise BackupError(
            f"{location.address(saved)} was saved, but pruning failed. {_reason(error, location)}"
        ) from error
    return tuple(map(location.address, names))


def _reason(error: Exception, location: BackupLocation) -> str:
    if isinstance(error, OSError):
        return f"{location.address()}: {reason_of(error)}."
    return str(error)
