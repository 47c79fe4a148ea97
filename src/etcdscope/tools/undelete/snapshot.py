"""Reads the keys of one revision from a snapshot, and the deletions in its history."""

from collections.abc import AsyncIterator, Collection, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import compress, islice
from typing import Final

from google.protobuf.message import DecodeError

from etcdscope.agent.sources.registry.deletion_history import (
    Decrypt,
    Deletion,
    DeletionCollector,
    DeletionHistory,
)
from etcdscope.agent.sources.registry.key_set import KeySet
from etcdscope.clients.etcd import mvcc
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.proto import Message, message
from etcdscope.clients.etcd.stored_revisions import revisions_of
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.undelete.errors import UndeleteError
from etcdscope.tools.undelete.old_keys import (
    KeyFilter,
    OldKey,
    OldKeys,
    Progress,
    ShowProgress,
    add_new,
    old_key,
)
from etcdscope.tools.undelete.target import UndeleteTarget

_BATCH_KEYS: Final = 4096
_KeyValue: Final = type(message("PutResponse")().prev_kv)


def member_ids(file: BoltFile) -> set[str]:
    """Return the hex ids of the members. A snapshot does not have the id of its cluster."""
    return {entry.key.decode(errors="replace") for entry in file.bucket(b"members")}


async def require_intact(file: BoltFile) -> None:
    if await in_thread(file.intact) is False:
        raise _damaged(file, "its checksum is wrong")


def read_snapshot(
    file: BoltFile, revision: int | None, wanted: KeyFilter, decrypt: Decrypt, progress: Progress
) -> tuple[OldKeys, DeletionHistory]:
    """List the wanted keys of a revision, by default the last. Errors: UndeleteError."""
    with _reading(file):
        return _read(file, revision, wanted, decrypt, progress)


async def read_file(
    file: BoltFile,
    revision: int | None,
    wanted: KeyFilter,
    target: UndeleteTarget,
    show: ShowProgress,
) -> tuple[OldKeys, DeletionHistory]:
    """Run ``read_snapshot`` in a thread, so that a signal can end it."""
    with show("reading", "bytes") as progress:
        return await in_thread(
            partial(read_snapshot, file, revision, wanted, target.decrypted, progress)
        )


async def last_values(file: BoltFile, deletions: Collection[Deletion]) -> AsyncIterator[Message]:
    """Yield the KeyValue that each deletion removed. Errors: UndeleteError."""
    if not deletions:
        return
    versions = {(one.key, one.written) for one in deletions}
    revisions = {revision for _, revision in versions}
    oldest = min(revisions)
    with _reading(file):
        for entry in file.bucket(b"key"):
            revision, deleted = mvcc.revision(entry.key)
            if revision < oldest:
                break
            if revision in revisions and not deleted:
                pair = _KeyValue.FromString(file.value(entry))
                if (pair.key, revision) in versions:
                    yield pair


@contextmanager
def _reading(file: BoltFile) -> Iterator[None]:
    try:
        yield
    except (mvcc.MalformedMessageError, DecodeError):
        file.note("a key cannot be decoded")
    _require_unchanged(file)
    # With a page missing, an outdated value would pass for the last one.
    if file.damage_count:
        raise _damaged(file, file.damaged[0])


def _read(
    file: BoltFile, revision: int | None, wanted: KeyFilter, decrypt: Decrypt, progress: Progress
) -> tuple[OldKeys, DeletionHistory]:
    first, last = revisions_of(file)
    if revision is not None and not first <= revision <= last and not file.damage_count:
        why = "had been compacted. Use an older" if revision < first else "came later. Use a newer"
        raise UndeleteError(
            f"{file.path} has the revisions {first} to {last}; revision {revision} {why} snapshot,"
            " or leave out --from-revision."
        )
    old = OldKeys(revision or last, partial(_value_of, file))
    collector, seen = DeletionCollector(first, last, decrypt), KeySet()
    changes = _changes(file, old.revision, wanted, collector, progress)
    while batch := list(islice(changes, _BATCH_KEYS)):
        newest = compress(batch, add_new(seen, [key for key, _ in batch]))
        alive = [one for _, one in newest if one]
        needless = wanted.present([one.key for one in alive])
        old.keys += (one for one in alive if one.key not in needless)
    old.keys.sort(key=lambda one: one.key)
    return old, collector.history()


def _changes(
    file: BoltFile, until: int, wanted: KeyFilter, collector: DeletionCollector, progress: Progress
) -> Iterator[tuple[bytes, OldKey | None]]:
    """Yield the changes of matching keys, newest first. A deletion has no OldKey."""
    done_bytes = 0
    for number, entry in enumerate(file.bucket(b"key")):
        length = entry.end - entry.begin
        done_bytes += length
        if number % _BATCH_KEYS == 0:
            progress(done_bytes, file.bytes)
        revision, deleted = mvcc.revision(entry.key)
        pair = _KeyValue.FromString(file.value(entry))
        if not (key := pair.key):  # etcdutl --bump-revision stores an empty record
            continue
        if deleted:
            collector.deleted(key, revision)
        elif collector.needs(key, revision):
            collector.written(key, revision, *collector.facts_of(pair))
        if revision <= until and key.startswith(wanted.prefixes) and wanted.matches(key):
            yield key, None if deleted else old_key(pair, entry.offset + entry.begin, length)


def _value_of(file: BoltFile, old: OldKey) -> bytes:
    try:
        pair = _KeyValue.FromString(file.read(old.offset, old.length))
    except (DecodeError, OSError):
        pair = _KeyValue()
    value: bytes = pair.value
    if (pair.key, pair.mod_revision, hash(value)) != (old.key, old.mod_revision, old.digest):
        raise UndeleteError(f"{file.path} has changed or become unreadable during the run.")
    return value


def _require_unchanged(file: BoltFile) -> None:
    if file.transactions_since_open():
        raise UndeleteError(
            f"etcd is writing to {file.path}. Save a snapshot with etcdscope backup save DIRECTORY."
        )


def _damaged(file: BoltFile, why: str) -> UndeleteError:
    return UndeleteError(f"{file.path} is damaged: {why}. Use another snapshot.")
