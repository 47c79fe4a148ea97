"""Finds the values under a prefix that were overwritten or deleted, but can still be read."""

from collections.abc import AsyncIterator
from typing import Final, NamedTuple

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

_GROWTH_FACTOR: Final = 8
# A batch that overflows costs another scan, so the estimate leaves room.
_FILL_RATIO: Final = 0.7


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
    """Watch only the prefix where possible: that transfers less, and needs fewer permissions."""
    status = await reader.caller.unary("Maintenance", "Status")
    if not _reports_progress(status.version):
        return await _among_all_keys(reader, prefix, after, last)
    # Go back until there is an event. Those that are found show how dense the older ones are.
    first, step, newer = last, BATCH_REVISIONS, list[_Event]()
    while first > after and not newer:
        first, last = max(first - step, after), first
        newer = await _without_later_event(reader, prefix, first, last)
        step *= _GROWTH_FACTOR
    expected = int(_FILL_RATIO * BATCH_REVISIONS * (last - first) / max(len(newer), 1))
    stride = max(expected, BATCH_REVISIONS)
    older = EventScan(reader, after, first, _event_of, prefix=prefix, stride=stride)
    return await older.read() + newer


async def _without_later_event(
    reader: MemberReader, prefix: bytes, after: int, last: int
) -> list[_Event]:
    """Watches of the prefix might stay silent here, so those of all keys read a long rest."""
    events, may_watch_all = list[_Event](), True
    while after < last:
        batch, after = await next_batch(
            reader, after, last, _event_of, prefix=prefix, fragment=True
        )
        events += batch
        if len(batch) < BATCH_REVISIONS:
            break
        if may_watch_all:
            try:
                return events + await _among_all_keys(reader, prefix, after, last)
            except EtcdError as error:
                if error.failure is not Failure.PERMISSION_DENIED:
                    raise
                may_watch_all = False
    return events


async def _among_all_keys(
    reader: MemberReader, prefix: bytes, after: int, last: int
) -> list[_Event]:
    events = await EventScan(reader, after, last, _event_of).read()
    return [event for event in events if event.key.startswith(prefix)]


def _event_of(event: Message) -> _Event:
    pair = event.kv
    return _Event(pair.key, pair.version, pair.value[:VALUE_PREFIX_BYTES])


def _reports_progress(text: str) -> bool:
    """Return whether progress notifications wait for earlier events (etcd-io/etcd#15220)."""
    version = version_of(text) or (0, 0, 0)
    return version >= (3, 5, 13) or (3, 4, 31) <= version < (3, 5, 0)
