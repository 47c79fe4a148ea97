"""Finds the values under a prefix that were overwritten or deleted, but can still be read."""

from collections.abc import AsyncIterator
from typing import NamedTuple

from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.mvcc import VALUE_PREFIX_BYTES
from etcdscope.etcd.proto import Message
from etcdscope.model.knowledge.version import version_of
from etcdscope.model.reading import Failure
from etcdscope.sources.registry.reader.events import (
    BATCH_REVISIONS,
    MAX_REVISIONS,
    EventScan,
    next_batch,
)
from etcdscope.sources.registry.reader.member import MemberReader


class _Event(NamedTuple):
    """``version``: 0 for a deletion. ``start``: the first bytes of the value."""

    key: bytes
    version: int
    start: bytes


async def old_values(reader: MemberReader, prefix: bytes) -> AsyncIterator[bytes]:
    """Yield the first bytes of each value that was replaced since the last compaction.

    The caller limits the time. Errors: EtcdError, also if the history is too long to read safely.
    """
    last = await reader.current_revision(prefix)
    oldest = await reader.oldest_revision(last, key=prefix)
    if last - oldest > MAX_REVISIONS:
        raise EtcdError(Failure.TOO_LARGE, f"it has more than {MAX_REVISIONS:,} revisions.")
    latest: dict[bytes, _Event] = {}
    older_keys = []
    for event in await _events(reader, prefix, oldest, last):
        previous, latest[event.key] = latest.get(event.key), event
        if previous and previous.version:
            yield previous.start
        elif previous is None and event.version != 1:
            older_keys.append(event.key)
    async for pair in reader.pairs(sorted(older_keys), oldest):
        yield pair.value[:VALUE_PREFIX_BYTES]


async def _events(reader: MemberReader, prefix: bytes, after: int, last: int) -> list[_Event]:
    """A watch of the prefix transfers less than one of all keys, but needs a scan per batch."""
    status = await reader.caller.unary("Maintenance", "Status")
    by_prefix, may_watch_all = _reports_progress(status.version), True
    events: list[_Event] = []
    while after < last:
        if by_prefix:
            batch, after = await next_batch(
                reader, after, last, _event_of, prefix=prefix, fragment=True
            )
            events += batch
            if len(batch) < BATCH_REVISIONS:
                break
        if may_watch_all:
            try:
                rest = await EventScan(reader, after, last, _event_of).read()
                return events + [event for event in rest if event.key.startswith(prefix)]
            except EtcdError as error:
                if error.failure is not Failure.PERMISSION_DENIED or not by_prefix:
                    raise
                may_watch_all = False
    return events


def _event_of(event: Message) -> _Event:
    pair = event.kv
    return _Event(pair.key, pair.version, pair.value[:VALUE_PREFIX_BYTES])


def _reports_progress(text: str) -> bool:
    """Return whether progress notifications wait for earlier events (etcd-io/etcd#15220)."""
    version = version_of(text) or (0, 0, 0)
    return version >= (3, 5, 13) or (3, 4, 31) <= version < (3, 5, 0)
