"""Saves a snapshot: download, verify, compare, publish, and only then prune."""

import os
import time
from collections.abc import Sequence
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Final

from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.snapshot_marks import Mark, mark_of
from etcdscope.inputs.errors import reason_of
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.backup.contents import SnapshotContents
from etcdscope.tools.backup.location import BackupLocation
from etcdscope.tools.backup.notes import file_notes, member_notes, trust_notes
from etcdscope.tools.backup.packing import PLAIN, Packing
from etcdscope.tools.backup.results import Advance, BackupError, Progress, SaveReport, no_progress
from etcdscope.tools.backup.rotation import Rotation, RotationPolicy
from etcdscope.tools.backup.source_member import SnapshotSource
from etcdscope.tools.backup.verify import check_file

_IDLE_SECONDS: Final = 60.0  # the transfer has no time limit while data arrives


async def save_snapshot(
    source: SnapshotSource,
    clients: Clients,
    location: BackupLocation,
    *,
    cluster: str = "",
    keep: int | None = None,
    accept: bool = False,
    trust_member: bool = False,
    packing: Packing = PLAIN,
    progress: Progress = no_progress,
) -> SaveReport:
    """``cluster``: its name in the file name, by default its id. Errors: BackupError."""
    began = time.monotonic()
    cluster = cluster or source.status.cluster_id
    policy = RotationPolicy(keep, accept, packing, trust_member)
    member, caught_up = source.hash_result, not source.doubt
    noticed = [*member_notes(source)]
    rotation = None
    try:
        now = datetime.now(UTC)
        rotation = await in_thread(lambda: Rotation(location, cluster, now, policy, progress))
        await in_thread(rotation.read_earlier)
        with rotation.receiving(source.status.db_bytes) as received:
            transfer_began = time.monotonic()
            with progress("receiving") as advance:
                size = await _download(source, clients, received, advance)
            transfer_seconds = time.monotonic() - transfer_began
            contents, notes = await in_thread(lambda: _verified(received, source, progress))
            objections = rotation.objections(contents, member, stands_in=source.stands_in)
            name = await in_thread(
                partial(rotation.store, received, contents, objections, member, caught_up=caught_up)
            )
    except (BackupError, EtcdError, OSError) as error:
        failure = f"The backup failed, and nothing was pruned. {_reason(error, location)}"
        raise _with_notes(failure, noticed, rotation) from error
    problems = tuple(objection.reason for objection in objections)
    noticed += [*notes, *trust_notes(source, name, policy)]
    try:
        pruned = await in_thread(partial(rotation.prune, name)) if caught_up else []
    except (BackupError, OSError) as error:
        failure = f"{location.address(name)} was saved, but pruning failed."
        failure += f" {_reason(error, location)}"
        raise _with_notes(failure, [*problems, *noticed], rotation) from error
    return SaveReport(
        path=location.address(name),
        bytes=size,
        revision=contents.revision,
        keys=contents.keys,
        endpoint=source.endpoint,
        caught_up=caught_up,
        transfer_seconds=transfer_seconds,
        seconds=time.monotonic() - began,
        pruned=tuple(map(location.address, pruned)),
        notes=(*noticed, *file_notes(rotation)),
        suspect=bool(objections),
        problems=problems,
        corrupt_alarm=contents.corrupt_alarm,
        unconfirmed=mark_of(name) is Mark.UNCONFIRMED,
        members=source.members,
        damaged=tuple(map(location.address, rotation.stored.damaged)),
        unverified=tuple(map(location.address, rotation.stored.unverified)),
    )


async def save_one(
    source: SnapshotSource,
    clients: Clients,
    location: BackupLocation,
    name: str,
    progress: Progress,
) -> tuple[int, int]:
    """Save a verified snapshot outside any rotation, and return its size and revision.

    Errors: BackupError, EtcdError, OSError.
    """
    with location.staged(name, source.status.db_bytes) as received:
        with progress("receiving") as advance:
            size = await _download(source, clients, received, advance)
        contents, _ = await in_thread(lambda: _verified(received, source, progress))
        location.publish(received, name, progress)
    return size, contents.revision


def _with_notes(failure: str, notes: Sequence[str], rotation: Rotation | None) -> BackupError:
    return BackupError(" ".join((failure, *notes, *(file_notes(rotation) if rotation else ()))))


async def _download(source: SnapshotSource, clients: Clients, path: Path, advance: Advance) -> int:
    size = 0
    with path.open("r+b", buffering=2**20) as file:
        async with (
            clients.caller(source.endpoint, _IDLE_SECONDS) as caller,
            caller.stream(
                "Maintenance", "Snapshot", to=source.identity, idle_seconds=_IDLE_SECONDS
            ) as stream,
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
    report, contents = check_file(path, source.endpoint, progress, key_hashes=True)
    if report.has_checksum is False:
        raise BackupError(f"The snapshot from {source.endpoint} ended before its checksum.")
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


def _reason(error: Exception, location: BackupLocation) -> str:
    if isinstance(error, OSError):
        return f"{location.address()}: {reason_of(error)}."
    return str(error)
