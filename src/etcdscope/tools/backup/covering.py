"""Finds a backup that already holds every value that a compaction would discard.

Its age does not matter. It must reach the revision of the compaction, or be followed only by
deletions: these add no value to the history, and they go on during NOSPACE as leases expire.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Final

from google.protobuf.message import DecodeError

from etcdscope.agent.sources.backups import backup_files
from etcdscope.clients.etcd import mvcc
from etcdscope.clients.etcd.bolt.file import BoltFile, FileError
from etcdscope.clients.etcd.bolt.unpacking import database_path
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.proto import Message, message
from etcdscope.clients.etcd.snapshot_marks import suspicion_of
from etcdscope.clients.etcd.snapshot_summary import summary_beside
from etcdscope.clients.etcd.stored_revisions import revisions_of
from etcdscope.inputs.packed import HEAD_BYTES, packing_of
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.backup.results import Progress, no_progress
from etcdscope.tools.backup.verify import check_file

# A member loads all revisions after the start of a watch, so only so many are examined.
MAX_LATER_REVISIONS: Final = 100
# A directory can hold the backups of several clusters.
_NEWEST_FILES: Final = 10
_WATCH_IDLE_SECONDS: Final = 5.0
_DELETE: Final = 1  # mvccpb.Event.DELETE
_ALL_KEYS: Final = {"key": b"\0", "range_end": b"\0"}
_KeyValue: Final = type(message("PutResponse")().prev_kv)


@dataclass(frozen=True, slots=True)
class SnapshotFile:
    """A verified snapshot. ``revision``: its last one."""

    path: Path
    bytes: int
    revision: int


async def covering_backup(
    places: Iterable[Path], revision: int, caller: Caller, progress: Progress = no_progress
) -> SnapshotFile | None:
    """Return a sound backup from these files and directories that covers a compaction.

    ``caller``: connects to a member that has caught up. A file that raises any doubt is left out.
    """
    for path in await in_thread(lambda: [*_newest_files(places)]):
        with suppress(OSError, FileError, EtcdError, DecodeError, mvcc.MalformedMessageError):
            if found := await _if_covering(path, revision, caller, progress):
                return found
    return None


def _newest_files(places: Iterable[Path]) -> Iterator[Path]:
    for place in places:
        with suppress(OSError):
            for file in islice(backup_files(place), _NEWEST_FILES):
                if not suspicion_of(file.path.resolve().name):
                    yield file.path


async def _if_covering(
    path: Path, revision: int, caller: Caller, progress: Progress
) -> SnapshotFile | None:
    """The cheap checks come first, and the verification of the whole file last."""
    last, pair = await in_thread(partial(_end_of, path, revision - MAX_LATER_REVISIONS))
    if pair is None:
        return None
    # A snapshot has no cluster id, and a wiped or restored cluster can keep its member ids.
    stored = await caller.unary("KV", "Range", key=pair.key, revision=last)
    if [*stored.kvs] != [pair]:
        return None
    if last < revision and not await _only_deletions(caller, last, revision):
        return None
    return await in_thread(partial(_if_sound, path, last, progress))


def _end_of(path: Path, at_least: int) -> tuple[int, Message | None]:
    """Return the last revision and, unless that is too old, the newest key that exists there."""
    with path.open("rb") as raw:
        is_packed = packing_of(raw.read(HEAD_BYTES))
    # Without the summary of `backup save`, only unpacking the file would show its revision.
    if is_packed and not ((summary := summary_beside(path)) and summary.revision >= at_least):
        return 0, None
    with BoltFile(path) as file:
        _, last = revisions_of(file)
        deleted = set[bytes]()
        for entry in file.bucket(b"key") if last >= at_least else ():
            pair = _KeyValue.FromString(file.value(entry))
            if mvcc.revision(entry.key)[1]:
                deleted.add(pair.key)
            elif pair.key and pair.key not in deleted:
                return last, pair
    return last, None


async def _only_deletions(caller: Caller, after: int, last: int) -> bool:
    request = {**_ALL_KEYS, "start_revision": after + 1}
    async with caller.stream(
        "Watch", "Watch", idle_seconds=_WATCH_IDLE_SECONDS, create_request=request
    ) as stream:
        async for response in stream:
            if response.canceled or any(event.type != _DELETE for event in response.events):
                return False
            if response.events and response.events[-1].kv.mod_revision >= last:
                return True
    return False


def _if_sound(path: Path, revision: int, progress: Progress) -> SnapshotFile | None:
    with database_path(path) as plain:
        report, _ = check_file(plain, str(path), progress)
    if report.status != "sound":
        return None
    return SnapshotFile(path.absolute(), path.stat().st_size, revision)
