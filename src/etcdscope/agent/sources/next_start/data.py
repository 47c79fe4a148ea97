"""Compares the directories of a member's next start with the files that it has open."""

import re
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from posixpath import dirname
from typing import Final

from etcdscope.agent.sources.next_start.files import READ, WRITE, FileUser, StartFiles
from etcdscope.agent.sources.next_start.launch import Launch, RunningEtcd, StartFault
from etcdscope.agent.sources.next_start.target import StartTarget
from etcdscope.clients.etcd.start_settings import StartSettings
from etcdscope.clients.etcd.wal import segments_of
from etcdscope.model.knowledge.version import DEFAULT_QUOTA_BYTES
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import size

_DATABASE: Final = "/member/snap/db"
_DELETED: Final = " (deleted)"
_SNAPSHOT: Final = re.compile(r"[0-9a-f]{16}-([0-9a-f]{16})\.snap")
_LOSES: Final = "would start without its data"
_OUTDATED: Final = "would start with outdated data, or not at all"
_REPLACE: Final = "Put the files back, or replace the member."


def data_faults(
    running: RunningEtcd, launch: Launch, settings: StartSettings, minor: int, target: StartTarget
) -> Iterator[StartFault]:
    """Errors: StartError, OSError."""
    if settings.is_on("force-new-cluster") and target.has_peers:
        yield StartFault(
            "data",
            f"{settings.at('force-new-cluster')} removes all other members from its list",
            f"Remove {settings.at('force-new-cluster')}. It is meant for one start only.",
            "would split off as a cluster of its own",
            certain=bool(launch.read) or settings.from_file,
        )
    files = replace(launch.files, user=FileUser()) if launch.adopts_data else launch.files
    data = settings.get("data-dir") or f"{settings.get('name') or 'default'}.etcd"
    wal = settings.get("wal-dir") or f"{data}/member/wal"
    database = next((path for path in running.opened if path.endswith(_DATABASE)), "")
    next_database = files.find(data + _DATABASE)
    if database and not _is_same(next_database, running.opened[database]):
        present = database.removesuffix(_DATABASE)
        change = f"Set {settings.at('data-dir')} to {present}."
        yield StartFault(
            "data",
            f"it would use {data}, which is not the directory that it has open",
            f"Correct the volume for {data} in {launch.origin}."
            if files.mounts and present == data
            else change,
            _OUTDATED if next_database else _LOSES,
        )
        return
    if fault := _wal_fault(running, files, settings, wal):
        yield fault
        return
    if not database and _is_replaced(running, next_database):
        yield StartFault(
            "data",
            f"{data}{_DATABASE} was replaced, and is not the file that it writes to",
            "Defragment the member, which writes its database to that path again.",
            _OUTDATED,
        )
    if database:
        yield from _of_contents(files, settings, data, wal, minor)
        yield from _of_quota(settings, target.db_bytes, target.quota)


def _is_replaced(running: RunningEtcd, database: str) -> bool:
    """A file that is missing is reported as ``db-file-deleted``."""
    has_data = any(path.endswith(".wal") for path in running.opened)
    is_open = any(_is_same(database, descriptor) for descriptor in running.opened.values())
    return bool(database) and has_data and not is_open


def _wal_fault(
    running: RunningEtcd, files: StartFiles, settings: StartSettings, wal: str
) -> StartFault | None:
    """etcd keeps open the segments that a restart needs."""
    if any(path.endswith(f".wal{_DELETED}") for path in running.opened):
        return StartFault("data", "its WAL was deleted", "Replace the member.", _LOSES)
    for path, descriptor in running.opened.items():
        if path.endswith(".wal") and not _is_same(
            files.find(f"{wal}/{Path(path).name}"), descriptor
        ):
            return StartFault(
                "data",
                f"its WAL is in {dirname(path)}, and it would look in {wal}",
                f"Move the WAL back, or correct {settings.at('wal-dir')}.",
                _LOSES,
            )
    return None


def _of_contents(
    files: StartFiles, settings: StartSettings, data: str, wal: str, minor: int
) -> Iterator[StartFault]:
    named_by = settings.at("data-dir")
    for directory in (data, f"{data}/member", f"{data}/member/snap", wal):
        files.require(directory, WRITE, named_by)
    files.require(data + _DATABASE, READ | WRITE, named_by)
    segments = segments_of({name: Path(wal, name) for name in files.names(wal)})
    for segment in segments:
        access = READ | WRITE if segment == segments[-1] else READ
        files.require(str(segment.path), access, named_by)
    if any(later.sequence != one.sequence + 1 for one, later in pairwise(segments)):
        yield StartFault("data", f"a segment of its WAL is missing in {wal}", _REPLACE)
    found = map(_SNAPSHOT.fullmatch, files.names(f"{data}/member/snap"))
    newest = max((int(name[1], 16) for name in found if name), default=0)
    # etcd replays the WAL from its newest snapshot file, or else from the first entry.
    if segments and newest < segments[0].first_index and minor < 7:
        yield StartFault("data", f"the .snap files in {data}/member/snap are missing", _REPLACE)


def _of_quota(settings: StartSettings, db_bytes: float, present: float) -> Iterator[StartFault]:
    quota = settings.number("quota-backend-bytes", 0) or DEFAULT_QUOTA_BYTES
    if 0 < quota <= db_bytes and quota < present:
        yield StartFault(
            "data",
            f"its quota would be {size(quota)}, and its database has {size(db_bytes)}",
            f"Raise {settings.at('quota-backend-bytes')}.",
            "would raise NOSPACE and stop all writes",
        )


def _is_same(path: str, descriptor: str) -> bool:
    return bool(path) and Path(path).samefile(descriptor)
