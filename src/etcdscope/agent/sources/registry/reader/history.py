"""The newest part of a member's history, which grows backwards as far as a period needs."""

import asyncio
import time
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import chain, islice, takewhile
from typing import Final

from etcdscope.agent.sources.registry.reader.change import KeyChange, write_of
from etcdscope.agent.sources.registry.reader.events import (
    BATCH_REVISIONS,
    DELETE,
    EventScan,
    Progress,
    no_progress,
)
from etcdscope.agent.sources.registry.reader.member import COMPACTED, MemberReader
from etcdscope.agent.sources.registry.reader.snapshot import newest_changes
from etcdscope.agent.sources.registry.reader.watch_limit import EVENT_BYTES, Watched, WatchLimit
from etcdscope.agent.sources.registry.selection import ROOT_PREFIXES
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.proto import Message
from etcdscope.clients.etcd.stored_revisions import revisions_of
from etcdscope.runtime.threads import in_thread

# Each step back makes the member scan the newer revisions again, so steps grow quickly.
_GROWTH_FACTOR, _DATED_GROWTH_FACTOR = 8, 32
_SLACK_SECONDS: Final = 3.0  # objects have whole seconds
_MAX_KNOWN_KEYS: Final = 100_000
_FIRST_REVISIONS: Final = 2 * BATCH_REVISIONS
_CHANGES_PER_TURN: Final = 300  # of a snapshot; they take some milliseconds


@dataclass(slots=True)
class HistoryPart:
    """The changes after a revision. ``context``: their keys' former states, if read."""

    after: int
    changes: list[KeyChange]
    context: list[KeyChange] | None = None

    def __iter__(self) -> Iterator[KeyChange]:
        return chain(self.context or (), self.changes)


class HistoryTail:
    """Holds all changes after ``first`` and up to ``last``, without values. Errors: EtcdError.

    ``convert``: reduces a KeyValue that was written.
    """

    def __init__(
        self, reader: MemberReader, last: int, convert: Callable[[Message], KeyChange] = write_of
    ) -> None:
        self.first = self.last = last
        self.parts: deque[HistoryPart] = deque()  # oldest first
        self._reader, self._convert = reader, convert
        self._limit = WatchLimit(reader)
        self._known_since: dict[bytes, int] = {}  # a key's state is known from this revision on

    def __iter__(self) -> Iterator[KeyChange]:
        return chain.from_iterable(self.parts)

    @property
    def is_dated(self) -> bool:
        """Return whether any change has a time, so that a search by time can end early."""
        return any(one.marks.not_before for one in self._changes())

    def reaches(self, since: float | None) -> bool:
        """Return whether the objects prove that the oldest changes are from before that time."""
        if since is None or not 0 < self._oldest_time() < int(since):
            return False
        return 0 < self._first_new_time() < int(since)

    def next_step(self, floor: int, since: float | None = None) -> int:
        """Return the revision to extend to: where ``since`` is expected, or on the way there."""
        revisions = self.last - self.first
        if revisions >= _FIRST_REVISIONS and not self.is_dated:
            return floor
        step = revisions * (_GROWTH_FACTOR - 1) if revisions else _FIRST_REVISIONS
        if since is not None and (began := self._oldest_time()):
            newest = max(self._changes(), key=lambda one: one.marks.not_before)
            dated = newest.revision - self.first - BATCH_REVISIONS
            if dated > 0:
                per_second = dated / max(newest.marks.not_before - began, 1.0)
                expected = int((began - since + _SLACK_SECONDS) * per_second)
                step = min(max(expected, revisions // 2), revisions * _DATED_GROWTH_FACTOR)
        return max(self.first - step, floor)

    async def extend(
        self, first: int, progress: Progress = no_progress, *, partly: bool = True
    ) -> bool:
        """Watch the older changes after that revision. Return False if they are too many.

        ``partly``: then add as many of them as a watch may load.
        """
        while first < self.first:
            wanted, read = self.last - first, self._watched()
            allowed = await self._limit.allowed(wanted, read)
            if allowed <= read.revisions or (allowed < wanted and not partly):
                break
            step = self._limit.step(allowed, read)
            await self._watch_back_to(self.last - step, progress)
            if step == allowed:
                break
        return self.first <= first

    async def _watch_back_to(self, first: int, progress: Progress) -> None:
        known = self.last - self.first
        part = await self._read(
            first, self.first, lambda done, total: progress(known + done, known + total)
        )
        self.parts.appendleft(part)
        self.first = first

    async def extend_from(self, snapshot: BoltFile, first: int, max_changes: int) -> None:
        """Add the newest of the older changes after that revision. Errors: NoSnapshotError."""
        first, changes = max(first, revisions_of(snapshot)[0]), list[KeyChange]()
        older = newest_changes(snapshot, first, self.first, self._convert)
        while len(changes) <= max_changes:
            began = time.monotonic()
            if not (some := await in_thread(lambda: list(islice(older, _CHANGES_PER_TURN)))):
                break
            changes += some
            await asyncio.sleep(time.monotonic() - began)  # leaves half a core to other work
        else:
            first = changes[-1].revision  # which may have further changes
        if first < self.first:
            whole = [one for one in reversed(changes) if one.revision > first]
            self.parts.appendleft(HistoryPart(first, whole))
            self.first = first

    async def can_advance(self, last: int) -> bool:
        """Return whether a watch may load the newer changes up to that revision."""
        wanted, known = last - self.last, Watched(revision_bytes=self._watched().revision_bytes)
        return wanted >= 0 and await self._limit.allowed(wanted, known) == wanted

    async def advance(self, last: int) -> None:
        """Add the newer changes up to that revision."""
        if last > self.last:
            self.parts.append(await self._read(self.last, last, no_progress))
            self.last = last

    def drop_oldest(self) -> HistoryPart:
        part = self.parts.popleft()
        self.first = self.parts[0].after if self.parts else self.last
        return part

    async def read_context(self, stop: Callable[[], bool] = bool) -> None:
        """Read the former state of the objects and the deleted keys, where they first appear."""
        known = self._known_since
        if len(known) > _MAX_KNOWN_KEYS:
            known.clear()
        for part in [part for part in self.parts if part.context is None]:
            earliest = {
                one.key: one
                for one in reversed(part.changes)
                if known.get(one.key, part.after) >= part.after
            }
            keys = sorted(key for key, one in earliest.items() if _needs_context(one))
            context = []
            try:
                async for pair in self._reader.pairs(keys, part.after):
                    if stop():
                        return
                    context.append(write_of(pair, is_context=True))
            except EtcdError as error:
                if COMPACTED not in error.code:
                    raise
            part.context = context
            known.update(dict.fromkeys(earliest, part.after))

    async def _read(self, after: int, last: int, progress: Progress) -> HistoryPart:
        scan = EventScan(self._reader, after, last, self._change_of, progress)
        return HistoryPart(after, await scan.read())

    def _change_of(self, event: Message) -> KeyChange:
        pair = event.kv
        if event.type == DELETE:
            return KeyChange(pair.key, pair.mod_revision)
        return self._convert(pair)

    def _watched(self) -> Watched:
        revisions, written = self.last - self.first, sum(one.size for one in self._changes())
        events = sum(len(part.changes) for part in self.parts)
        return Watched(revisions, written + events * EVENT_BYTES, written / max(revisions, 1))

    def _changes(self) -> Iterator[KeyChange]:
        return chain.from_iterable(part.changes for part in self.parts)

    def _oldest_time(self) -> float:
        """Return the latest time in the oldest batch, or 0. One object may have an old time."""
        batch = takewhile(lambda one: one.revision <= self.first + BATCH_REVISIONS, self._changes())
        return max((one.marks.not_before for one in batch), default=0.0)

    def _first_new_time(self) -> float:
        """Return the time of the oldest write that is known to have set its time, or 0.

        Removing finalizers or migrating the storage rewrites many objects with their old times.
        """
        former_times: dict[bytes, float] = {}
        for one in self._changes():
            if at := one.marks.not_before:
                if one.version == 1 or at > former_times.get(one.key, at):
                    return at
                former_times[one.key] = at
        return 0.0


def _needs_context(change: KeyChange) -> bool:
    is_object = change.key.startswith(ROOT_PREFIXES) and change.marks.not_before > 0
    return not change.version or (change.version > 1 and is_object)
