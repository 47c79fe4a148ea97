"""The queue of messages for each receiver, in memory and on disk.

A message is written before it is sent, or a crash could leave a page that nothing resolves. But
it is sent from memory, so that a full or hung disk, which may be the very fault to report, holds
none back.
"""

import asyncio
import logging
from bisect import bisect_left
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import islice
from typing import TypeVar

import msgspec

from etcdscope.agent.sinks.queue_file import QueueEntry, QueueFile, QueueFileError
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.runtime.threads import in_thread

log = logging.getLogger(__name__)

Stored = TypeVar("Stored")

RETRY_DISK_SECONDS = 1.0
# How long a message waits for its copy on disk.
WRITE_AHEAD_SECONDS = 1.0
# A hung disk must not keep the agent from stopping.
LAST_WRITE_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class Bounds:
    """Limits for each receiver. Older or excess messages are dropped and counted."""

    bytes: int = 16 * 1024 * 1024  # some 10,000 incidents, in memory as well as on disk
    seconds: float = 7 * 24 * 3600.0


@dataclass(slots=True)
class Backlog:
    """The undelivered messages of one receiver.

    ``not_empty``: is set while there are any. ``appended``: is set by each new one.
    """

    entries: deque[QueueEntry] = field(default_factory=deque)
    bytes: int = 0
    dropped: int = 0
    dropped_logged: int = 0
    next_seq: int = 1
    not_empty: asyncio.Event = field(default_factory=asyncio.Event)
    appended: asyncio.Event = field(default_factory=asyncio.Event)


class Queue:
    """A backlog for each receiver, all in one event loop. Only ``run_writer`` touches the disk."""

    def __init__(
        self,
        clock: Clock,
        bounds: Bounds | None = None,
        file: QueueFile | None = None,
        max_bytes: Mapping[str, int] | None = None,
    ) -> None:
        self.max_bytes = max_bytes or {}  # of the receivers that have their own limit
        self.clock = clock
        self.bounds = bounds or Bounds()
        self.file = file
        self.events_written: Callable[[], Awaitable[None]] | None = None  # of the history
        self.disk_error = file.damage if file else ""
        self._backlogs: dict[str, Backlog] = {}
        self._added: dict[tuple[str, int], QueueEntry] = {}
        self._removed: set[tuple[str, int]] = set()
        self._dropped: set[str] = set()
        self._loaded_records = file.records() if file else {}
        self._records: dict[tuple[str, str], bytes | None] = {}  # not yet written
        self.has_records = bool(self._loaded_records)
        self._dirty = asyncio.Event()
        self._writing: asyncio.Future[None] | None = None
        self._being_written: Mapping[tuple[str, int], QueueEntry] = {}
        self._write_ended = asyncio.Event()
        self._disk_is_healthy = file is not None
        self._saved = asyncio.Event()
        self._saved.set()
        if file:
            self._load(file)

    def __getitem__(self, sink: str) -> Backlog:
        return self._backlogs.setdefault(sink, Backlog())

    def put(self, sink: str, body: bytes) -> None:
        """Append a message. Beyond the bounds, the oldest message is dropped."""
        backlog = self[sink]
        entry = QueueEntry(sink, backlog.next_seq, self.clock.now(), body)
        backlog.next_seq += 1
        backlog.entries.append(entry)
        backlog.bytes += len(body)
        backlog.not_empty.set()
        backlog.appended.set()
        self._added[sink, entry.seq] = entry
        self.trim(sink)
        self._changed()

    def first(self, sink: str, count: int) -> list[QueueEntry]:
        """Return the oldest messages without removing them."""
        return list(islice(self[sink].entries, count))

    def remove(self, sink: str, entries: Iterable[QueueEntry], *, dropped: bool = False) -> None:
        """Remove messages that were delivered, or that the receiver refused (``dropped``)."""
        backlog = self[sink]
        for entry in entries:
            position = bisect_left(backlog.entries, entry.seq, key=lambda one: one.seq)
            # ``put`` may have dropped some of them during the delivery.
            if position < len(backlog.entries) and backlog.entries[position].seq == entry.seq:
                self._remove_at(backlog, position, dropped=dropped)
        self._changed()

    def trim(self, sink: str) -> None:
        backlog, oldest = self[sink], self.clock.now() - self.bounds.seconds
        max_bytes = self.max_bytes.get(sink, self.bounds.bytes)
        while backlog.entries and (backlog.bytes > max_bytes or backlog.entries[0].at < oldest):
            self._remove_at(backlog, 0, dropped=True)
            self._changed()
        if backlog.dropped > 2 * backlog.dropped_logged:  # logged at once, then at every doubling
            log.warning("%s: %d undelivered messages were dropped", sink, backlog.dropped)
            backlog.dropped_logged = backlog.dropped

    def rename(self, names: Mapping[str, str]) -> None:
        """Move backlogs from old names to new ones, which replace any backlog that was there."""
        moved = {new: self[old] for old, new in names.items()}
        for name in {*names, *moved}:
            self._dropped.add(name)
            for entry in self._backlogs.pop(name, Backlog()).entries:
                self._added.pop((name, entry.seq), None)
                self._removed.add((name, entry.seq))
        for name, backlog in moved.items():
            backlog.entries = deque(replace(entry, sink=name) for entry in backlog.entries)
            self._backlogs[name] = backlog
            self._added |= {(name, entry.seq): entry for entry in backlog.entries}
            self._changed()

    def load_records(self, kind: str, record_type: type[Stored]) -> dict[str, Stored]:
        """Return the records of one kind that the previous run has left, by key."""
        records = {}
        for key in [key for record_kind, key in self._loaded_records if record_kind == kind]:
            try:
                records[key] = msgspec.msgpack.decode(
                    self._loaded_records.pop((kind, key)), type=record_type
                )
            except ValueError as error:
                log.warning("the saved %s %s cannot be read: %s", kind, key, error)
        return records

    def save_record(self, kind: str, key: str, value: object) -> None:
        """Save a record together with the messages queued so far. None deletes it."""
        if self.file is not None:
            self._records[kind, key] = None if value is None else msgspec.msgpack.encode(value)
            self._changed()

    async def saved(self) -> None:
        """Wait until all messages so far are on disk; return at once if there is not a file."""
        await self._saved.wait()

    async def write_ahead(self, entries: Sequence[QueueEntry]) -> None:
        """Wait until these messages and their events are on disk, unless it fails or is slow."""
        try:
            async with asyncio.timeout(WRITE_AHEAD_SECONDS):
                while self._disk_is_healthy and any(map(self._is_unsaved, entries)):
                    self._write_ended.clear()
                    await self._write_ended.wait()
        except TimeoutError:
            self._disk_is_healthy = False
        if self.events_written:
            await self.events_written()

    def _is_unsaved(self, entry: QueueEntry) -> bool:
        key = (entry.sink, entry.seq)
        return key in self._added or key in self._being_written

    async def run_writer(self) -> None:
        """Copy changes to disk until cancelled, then write the last ones."""
        if self.file is None:
            return
        try:
            while True:
                await self._dirty.wait()
                self._being_written = self._added
                self._disk_is_healthy = await self._write(self.file)
                self._being_written = {}
                self._write_ended.set()
                if not self._disk_is_healthy:
                    await self.clock.sleep(RETRY_DISK_SECONDS)
        finally:
            await self._finish(self.file)

    async def _write(self, file: QueueFile) -> bool:
        added, removed, dropped = self._added, self._removed, self._dropped
        self._added, self._removed, self._dropped = {}, set(), set()
        records, self._records = self._records, {}
        self._dirty.clear()
        counts = [(sink, self[sink].dropped) for sink in dropped]
        rows = list(added.values()), list(removed), counts, list(records.items())
        self._writing = in_thread(lambda: file.write(*rows))
        try:
            await asyncio.shield(self._writing)
        except QueueFileError as error:
            if str(error) != self.disk_error:  # log it once, not every second
                log.warning("%s; messages are kept in memory only", error)
            self.disk_error = str(error)
            # Messages that were delivered during the write need no second one.
            self._added = {k: e for k, e in added.items() if k not in self._removed} | self._added
            self._removed |= removed
            self._dropped |= dropped
            self._records = records | self._records
            self._dirty.set()
            return False
        self.disk_error = file.damage
        if not self._dirty.is_set():
            self._saved.set()
        return True

    async def _finish(self, file: QueueFile) -> None:
        """Write the remaining changes after the current write has ended."""
        if self._writing:
            await asyncio.wait({self._writing}, timeout=LAST_WRITE_SECONDS)
        if self._writing and not self._writing.done():
            log.warning("%s: the last write timed out and may be incomplete", file.path)
            return
        if self._writing and (error := self._writing.exception()):
            log.warning("%s; the last messages may be lost", error)
        if self._dirty.is_set():
            with suppress(TimeoutError):
                async with asyncio.timeout(LAST_WRITE_SECONDS):
                    await self._write(file)
        if self._writing is None or self._writing.done():
            file.close()

    def _changed(self) -> None:
        if self.file is not None:
            self._dirty.set()
            self._saved.clear()

    def _remove_at(self, backlog: Backlog, position: int, *, dropped: bool) -> None:
        entry = backlog.entries[position]
        del backlog.entries[position]
        backlog.bytes -= len(entry.body)
        if not backlog.entries:
            backlog.not_empty.clear()
        key = (entry.sink, entry.seq)
        if self._added.pop(key, None) is None:
            self._removed.add(key)
        if dropped:
            backlog.dropped += 1
            self._dropped.add(entry.sink)

    def _load(self, file: QueueFile) -> None:
        for entry in file.entries():
            backlog = self[entry.sink]
            backlog.entries.append(entry)
            backlog.bytes += len(entry.body)
            backlog.next_seq = entry.seq + 1
            backlog.not_empty.set()
        for sink, count in file.dropped().items():
            self[sink].dropped = count
        for sink in self._backlogs:
            self.trim(sink)
