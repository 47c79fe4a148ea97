"""Takes a snapshot for a history that is too long to watch. The member sends it without a lock."""

from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

from google.protobuf.message import DecodeError

from etcdscope.agent.sources.registry.reader.change import KeyChange
from etcdscope.agent.sources.registry.reader.events import Progress, no_progress
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.clients.etcd import mvcc
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.bolt.spooled import SpooledSnapshot, SpoolError
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.proto import Message, message
from etcdscope.model.reading import CONNECTION_FAILURES
from etcdscope.runtime.threads import in_thread

_IDLE_SECONDS: Final = 60.0
_WRITTEN_BYTES: Final = 1 << 20  # at once
_KeyValue: Final = type(message("PutResponse")().prev_kv)


class NoSnapshotError(Exception):
    """The member refuses the snapshot, or there is no space for it. The message says which."""


@asynccontextmanager
async def snapshot_of(
    reader: MemberReader, progress: Progress = no_progress
) -> AsyncIterator[BoltFile]:
    """Yield an encrypted temporary file, which has no name and so ends with the process.

    ``progress`` gets bytes. Errors: NoSnapshotError; EtcdError if the connection fails.
    """
    try:
        spool = SpooledSnapshot()
    except SpoolError as error:
        raise NoSnapshotError(str(error)) from None
    try:
        await _download(reader, spool, progress)
        with spool.open() as file:
            yield file
    finally:
        await in_thread(spool.close)  # freeing gigabytes takes a while


async def _download(reader: MemberReader, spool: SpooledSnapshot, progress: Progress) -> None:
    pace, pending = reader.pace, bytearray()
    asked_at = await pace.wait()
    try:
        async with reader.caller.stream(
            "Maintenance", "Snapshot", idle_seconds=_IDLE_SECONDS
        ) as stream:
            async for part in stream:
                pace.record(asked_at, len(part.blob))
                pending += part.blob
                remaining = part.remaining_bytes
                # The first write checks the free space.
                if len(pending) >= _WRITTEN_BYTES or not (spool.size and remaining):
                    await in_thread(partial(spool.append, bytes(pending), remaining))
                    pending.clear()
                    progress(spool.size, spool.size + remaining)
                asked_at = await pace.wait()
    except SpoolError as error:
        raise NoSnapshotError(str(error)) from None
    except EtcdError as error:
        if error.failure in CONNECTION_FAILURES:
            raise
        # etcd gives this refusal no gRPC code of its own.
        denied = "permission denied" in error.code
        problem = "needs the role root" if denied else "could not be read"
        raise NoSnapshotError(f"A snapshot {problem}: {error.detail}") from None


def newest_changes(
    file: BoltFile, after: int, last: int, convert: Callable[[Message], KeyChange]
) -> Iterator[KeyChange]:
    """Yield the changes after one revision and up to another, newest first.

    ``convert``: reduces a KeyValue that was written. Errors: NoSnapshotError.
    """
    try:
        for entry in file.bucket(b"key"):
            revision, deleted = mvcc.revision(entry.key)
            if revision <= after:
                break
            if revision <= last and (pair := _KeyValue.FromString(file.value(entry))).key:
                yield KeyChange(pair.key, revision) if deleted else convert(pair)
    except (mvcc.MalformedMessageError, DecodeError):
        file.note("a key cannot be decoded")
    if file.damage_count:
        raise NoSnapshotError(f"The member's snapshot is damaged: {file.damaged[0]}.")
