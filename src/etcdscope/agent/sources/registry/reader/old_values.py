"""Finds the values under a prefix that were overwritten or deleted, but can still be read."""

from collections.abc import AsyncIterator, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from etcdscope.agent.sources.registry.reader.events import BATCH_REVISIONS, EventScan, next_batch
from etcdscope.agent.sources.registry.reader.member import (
    COMPACTED,
    PARALLEL_KEYS,
    MemberReader,
    concurrently,
)
from etcdscope.agent.sources.registry.reader.watch_limit import WatchLimit
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.mvcc import VALUE_PREFIX_BYTES, KeyMetadata, prefix_end
from etcdscope.clients.etcd.proto import Message
from etcdscope.model.knowledge.behaviours import PROGRESS_FOLLOWS_EVENTS
from etcdscope.model.knowledge.version import version_of

# A watch of one prefix makes the member scan its history again for each batch.
MAX_WATCHED_REVISIONS: Final = 5_000
_COUNTED_KEYS: Final = 200  # in one request


class _Event(NamedTuple):
    """``version``: 0 for a deletion. ``start``: the first bytes of the value."""

    key: bytes
    version: int
    start: bytes


class OldValues:
    """Watches a short history, and reads a long one key by key. The caller limits the time.

    ``partial``: it was long, so values are missing that were written to a key and then deleted
    with it, both since the last compaction.
    """

    def __init__(self, reader: MemberReader) -> None:
        self.partial = False
        self._reader = reader
        self._oldest = 0

    async def under(self, prefix: bytes, current: Sequence[KeyMetadata]) -> AsyncIterator[bytes]:
        """Yield the first bytes of each. ``current``: the sorted keys. Errors: EtcdError."""
        last = await self._find_history(prefix)
        revisions, limit = last - self._oldest, WatchLimit(self._reader, prefix)
        if revisions <= MAX_WATCHED_REVISIONS and await limit.allowed(revisions) == revisions:
            searches = [self._watched(prefix, last)]
        else:
            self.partial = True
            searches = [self._deleted(prefix, current), self._overwritten(current)]
        for search in searches:
            async for start in search:
                yield start

    async def _find_history(self, prefix: bytes) -> int:
        """Update the oldest revision, and return the newest."""
        last = await self._reader.current_revision(prefix)
        self._oldest = await self._reader.oldest_revision(last, key=prefix)
        return last

    async def _watched(self, prefix: bytes, last: int) -> AsyncIterator[bytes]:
        latest: dict[bytes, _Event] = {}
        older_keys = []
        for event in await _events(self._reader, prefix, self._oldest, last):
            previous, latest[event.key] = latest.get(event.key), event
            if previous and previous.version:
                yield previous.start
            elif previous is None and event.version != 1:
                older_keys.append(event.key)
        async for pair in self._reader.pairs(sorted(older_keys), self._oldest):
            yield pair.value[:VALUE_PREFIX_BYTES]

    async def _deleted(self, prefix: bytes, current: Sequence[KeyMetadata]) -> AsyncIterator[bytes]:
        inner = [one.key for one in current[_COUNTED_KEYS::_COUNTED_KEYS]]
        for number, span in enumerate(pairwise([prefix, *inner, prefix_end(prefix)])):
            keys = current[number * _COUNTED_KEYS : (number + 1) * _COUNTED_KEYS]
            try:
                found = await self._deleted_between(*span, keys)
            except EtcdError as error:
                if COMPACTED not in error.code:
                    raise
                await self._find_history(prefix)
                found = await self._deleted_between(*span, keys)
            for start in found:
                yield start

    async def _deleted_between(
        self, begin: bytes, end: bytes, current: Sequence[KeyMetadata]
    ) -> list[bytes]:
        """Read the oldest revision of a range only if it had more keys than have survived."""
        survivors = {one.key for one in current if one.create_revision <= self._oldest}
        if await self._reader.count(begin, end, self._oldest) == len(survivors):
            return []
        pages = self._reader.pages(begin, end, self._oldest)
        return [one.start async for page in pages for one in page.keys if one.key not in survivors]

    async def _overwritten(self, current: Sequence[KeyMetadata]) -> AsyncIterator[bytes]:
        pending = list(filter(self._has_previous, current))
        while batch := pending[-PARALLEL_KEYS:]:
            del pending[-PARALLEL_KEYS:]
            for previous in filter(None, await concurrently(map(self._previous, batch))):
                yield previous.start
                if self._has_previous(previous):
                    pending.append(previous)

    def _has_previous(self, one: KeyMetadata) -> bool:
        return one.version > 1 and one.mod_revision > self._oldest

    async def _previous(self, one: KeyMetadata) -> KeyMetadata | None:
        """Return the version before this one, unless it was compacted meanwhile."""
        try:
            page = await self._reader.page(one.key, b"", one.mod_revision - 1)
        except EtcdError as error:
            if COMPACTED not in error.code:
                raise
            return None
        return next(page.keys, None)


async def _events(reader: MemberReader, prefix: bytes, after: int, last: int) -> list[_Event]:
    """Watch only the prefix where possible: that transfers less, and needs fewer permissions."""
    status = await reader.caller.unary("Maintenance", "Status")
    if not PROGRESS_FOLLOWS_EVENTS.holds_for(version_of(status.version)):
        events = await EventScan(reader, after, last, _event_of).read()
        return [event for event in events if event.key.startswith(prefix)]
    events = []
    while after < last:
        batch, after = await next_batch(
            reader, after, last, _event_of, prefix=prefix, fragment=True
        )
        events += batch
        if len(batch) < BATCH_REVISIONS:
            break
    return events


def _event_of(event: Message) -> _Event:
    pair = event.kv
    return _Event(pair.key, pair.version, pair.value[:VALUE_PREFIX_BYTES])
