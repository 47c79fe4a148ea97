"""Reads changes from a running member, with a watch from an old revision."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from typing import Final

from etcdscope.etcd import history
from etcdscope.etcd.caller import Caller
from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.proto import Message
from etcdscope.sources.registry.changes.change import KeyChange, write_of
from etcdscope.sources.registry.live import COMPACTED
from etcdscope.sources.registry.selection import ROOT_PREFIXES

DEFAULT_RATE: Final = 50e6  # bytes per second
# To scan a revision costs a member less than to send it.
_SCAN_COST_RATIO: Final = 0.25
_MAX_SEEN_KEYS: Final = 100_000
_DELETE: Final = 1  # mvccpb.Event.DELETE


class WatchReader:
    """Reads the changes after ``revision``, which it advances. ``rate``: 0 is unlimited.

    For each batch of 1,000 revisions, a member scans all later ones, and applies no writes
    meanwhile (syncWatchers in mvcc/watchable_store.go). A slow client does not slow that down, so
    each batch has its own watch, with a pause after it.
    """

    def __init__(self, revision: int, rate: float = DEFAULT_RATE) -> None:
        self.revision = revision
        self._rate = rate
        self._seen: set[bytes] = set()

    async def read(self, caller: Caller, last: int) -> AsyncGenerator[list[KeyChange]]:
        """Yield batches up to the revision ``last``. Errors: EtcdError."""
        while self.revision < last:
            batch: list[KeyChange] = []
            async with aclosing(history.next_batch(caller, self.revision)) as parts:
                async for events in parts:
                    batch += (_change_of(one) for one in events if one.kv.mod_revision <= last)
            reached = batch[-1].revision if batch else last
            context = await self._previous_writes(caller, batch)
            received = sum(one.size for one in (*batch, *context))
            scanned = received * (last - self.revision) / (reached - self.revision)
            self.revision = reached
            yield context + batch
            if self._rate and reached < last:
                await asyncio.sleep((received + _SCAN_COST_RATIO * scanned) / self._rate)

    async def _previous_writes(self, caller: Caller, batch: Sequence[KeyChange]) -> list[KeyChange]:
        """Read the former state of the objects and the deleted keys that first appear here."""
        if len(self._seen) > _MAX_SEEN_KEYS:
            self._seen.clear()
        first = {one.key: one for one in reversed(batch) if one.key not in self._seen}
        keys = sorted(key for key, one in first.items() if _needs_previous_write(one))
        found = []
        try:
            async for pair in history.pairs_of(caller, keys, self.revision):
                found.append(write_of(pair, is_context=True))  # noqa: PERF401 - it may end early
        except EtcdError as error:
            if COMPACTED not in error.code:
                raise
        self._seen.update(first)
        return found


def _needs_previous_write(change: KeyChange) -> bool:
    is_object = change.key.startswith(ROOT_PREFIXES) and change.marks.not_before > 0
    return not change.version or (change.version > 1 and is_object)


def _change_of(event: Message) -> KeyChange:
    pair = event.kv
    return KeyChange(pair.key, pair.mod_revision) if event.type == _DELETE else write_of(pair)
