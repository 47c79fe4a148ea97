"""Keeps the recent changes of a cluster for the Load view, while somebody looks at it."""

import asyncio
import time
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack, suppress
from itertools import chain, islice
from typing import Final

from etcdscope.agent.sources.registry.changes.cluster import CONTEXT_REVISIONS
from etcdscope.agent.sources.registry.changes.members import member_to_read
from etcdscope.agent.sources.registry.changes.summarizer import ChangeSummarizer
from etcdscope.agent.sources.registry.changes.times import RevisionTimes
from etcdscope.agent.sources.registry.reader.history import HistoryTail
from etcdscope.agent.sources.registry.reader.member import COMPACTED, MemberReader
from etcdscope.agent.sources.registry.reader.pace import IN_AGENT
from etcdscope.agent.sources.registry.reader.snapshot import NoSnapshotError, snapshot_of
from etcdscope.agent.store.reader import HistoryReader
from etcdscope.agent.wiring.changes import member_callers, sampled_revisions
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.changes.summary import MAX_REVISIONS_BACK, ChangeQuery, ChangeSummary
from etcdscope.model.protocols import StoreError
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count
from etcdscope.model.timeseries.window import Window
from etcdscope.runtime.clock import SystemClock

_LIMITS: Final = replace(IN_AGENT, rate=50e6)
_MAX_CHANGES: Final = 120_000
_KEPT_SECONDS: Final = 60.0  # after the last request
_ABANDONED_SECONDS: Final = 15.0  # a read ends this long after the last request
_ANSWER_SECONDS: Final = 4.0
_PAUSE_SECONDS: Final = 1.0  # between two reads, however many requests there are
_SNAPSHOT_PAUSE_SECONDS: Final = 300.0
_RECALLED_SECONDS: Final = 86_400.0
_ROWS: Final = 200
_CHANGES_PER_TURN: Final = 300  # occupy the event loop for some milliseconds
_STILL_READING: Final = "The agent is still reading."


class RecentChanges:
    """All requests share one copy of the changes, so a search costs etcd nothing.

    ``history``, ``stored_as``: have the times of the revisions before the agent's start.
    """

    def __init__(
        self,
        settings: Settings,
        window: Callable[[], Window],
        history: HistoryReader | None,
        stored_as: Callable[[], Sequence[str]],
    ) -> None:
        self.times = RevisionTimes()
        self._unread_history, self._stored_as = history, stored_as
        self._settings, self._window = settings, window
        self._task: asyncio.Task[None] | None = None
        self._requested = asyncio.Event()
        self._updated = asyncio.Event()
        self._summarizing = asyncio.Lock()
        self._tail: HistoryTail | None = None
        self._deadline: asyncio.Timeout | None = None  # of the current read
        self._periods: set[float | None] = set()  # the starts of those that are asked for
        self._endpoint, self._oldest, self._read_at = "", 0, 0.0
        self._is_too_long = False  # the tail reaches as far back as a watch may
        self._snapshot_due, self._no_snapshot = 0.0, ""

    async def summary(self, query: ChangeQuery) -> ChangeSummary:
        """Return what has been read after a few seconds. Errors: EtcdError."""
        self._periods.add(query.since)
        await self._wait_for_update()
        if (tail := self._tail) is None:
            return ChangeSummary(complete=False, notes=(_STILL_READING,))
        parts, unread = [*tail.parts], self._unread(tail, query.since)
        wanted = self.times.revision_at(query.since or 0.0) - CONTEXT_REVISIONS
        del parts[: max(sum(part.after <= wanted for part in parts) - 1, 0)]
        first = parts[0].after if parts else tail.last
        summarizer = ChangeSummarizer(query, first, self.times, time.time())
        read_at, oldest = self._read_at, self._oldest
        changes = chain.from_iterable(parts)
        async with self._summarizing:
            while not summarizer.done and (some := list(islice(changes, _CHANGES_PER_TURN))):
                began = time.thread_time()
                summarizer.add(some)
                await asyncio.sleep(time.thread_time() - began)  # leaves half a core to the polls
        found = replace(
            summarizer.summary(_ROWS, read_at), of=self._endpoint, oldest_revision=oldest
        )
        return replace(found, complete=False, notes=(unread, *found.notes)) if unread else found

    def _unread(self, tail: HistoryTail, since: float | None) -> str:
        """Return why the period is not covered, or "" if it is."""
        if self._next_step(tail, since) or any(part.context is None for part in tail.parts):
            return _STILL_READING
        if tail.first <= self._start_of(since) or tail.reaches(since):
            return ""
        return (
            f"The agent reads only the revisions after {count(tail.first)}. The command etcdscope"
            f" registry changes reads the older ones too. {self._no_snapshot}"
        ).rstrip()

    def _start_of(self, since: float | None) -> int:
        return max(self._oldest, self.times.revision_at(since or 0.0))

    def _next_step(self, tail: HistoryTail, since: float | None) -> int | None:
        """Return the revision to read back to; None if the period or a limit is reached."""
        start = self._start_of(since)
        context = min(tail.last - start, CONTEXT_REVISIONS)
        # Each step costs a whole scan, which a few more revisions at the limit are not worth.
        is_full = (
            2 * _size(tail) > _MAX_CHANGES or tail.last - tail.first >= 0.9 * MAX_REVISIONS_BACK
        )
        must_wait = self._is_too_long and time.monotonic() < self._snapshot_due
        if tail.first <= start or is_full or must_wait or tail.reaches(since):
            return None
        return tail.next_step(max(self._floor(tail), start - context), since)

    def _floor(self, tail: HistoryTail) -> int:
        return max(self._oldest, tail.last - MAX_REVISIONS_BACK)

    async def _wait_for_update(self) -> None:
        if self._task is None or self._task.done():
            self._task = asyncio.ensure_future(self._read_while_requested())
            self._task.add_done_callback(lambda task: task.cancelled() or task.exception())
        task, updated = self._task, self._updated
        self._requested.set()
        if self._deadline and not self._deadline.expired():
            self._deadline.reschedule(asyncio.get_running_loop().time() + _ABANDONED_SECONDS)
        with suppress(TimeoutError):
            async with asyncio.timeout(_ANSWER_SECONDS):
                await updated.wait()
        if task.done():
            task.result()

    async def _read_while_requested(self) -> None:
        try:
            await self._recall_times()
            async with AsyncExitStack() as stack:
                connect = await member_callers(self._settings, stack)
                if not (endpoint := member_to_read(self._window())):
                    raise EtcdError(Failure.UNREACHABLE, "no member responds.")
                self._endpoint, caller = endpoint, stack.push_async_exit(connect(endpoint))
                reader = MemberReader.of(caller, SystemClock(), _LIMITS)
                while await self._is_requested():
                    await self._update_unless_abandoned(reader)
                    self._announce()
                    await asyncio.sleep(_PAUSE_SECONDS)
        finally:
            self._tail = None
            self._periods.clear()
            self._announce()

    async def _recall_times(self) -> None:
        """Before a restore, the same revisions were other changes."""
        if (history := self._unread_history) is None:
            return
        now, changes = time.time(), self._window().persisted.changes
        restores = (one.at for one in changes if one.what in ("cluster", "revision"))
        since = max([now - _RECALLED_SECONDS, *restores])
        with suppress(StoreError):  # the summary then says that the times are unknown
            self.times.add_earlier(await sampled_revisions(history, self._stored_as(), since, now))
            self._unread_history = None

    def _announce(self) -> None:
        self._updated.set()
        self._updated = asyncio.Event()

    async def _is_requested(self) -> bool:
        with suppress(TimeoutError):
            async with asyncio.timeout(_KEPT_SECONDS):
                await self._requested.wait()
        requested = self._requested.is_set()
        self._requested.clear()
        return requested

    async def _update_unless_abandoned(self, reader: MemberReader) -> None:
        self._deadline = asyncio.timeout(_ABANDONED_SECONDS)
        try:
            with suppress(TimeoutError):
                async with self._deadline:
                    await self._update(reader)
        finally:
            self._deadline = None

    async def _update(self, reader: MemberReader) -> None:
        last, read_at = await reader.current_revision(), time.time()
        oldest = await reader.oldest_revision(last, max(self._oldest - 1, 0))
        tail = self._tail
        floor = max(oldest, last - MAX_REVISIONS_BACK)
        if tail is None or tail.last < floor or not await tail.can_advance(last):
            # After a restore, the history may reach further back than before.
            oldest = await reader.oldest_revision(last)
            tail, self._is_too_long = HistoryTail(reader, last), False
        await tail.advance(last)
        self._tail, self._oldest, self._read_at = tail, oldest, read_at
        while len(tail.parts) > 1 and _size(tail) > _MAX_CHANGES:
            tail.drop_oldest()
        periods, self._periods = self._periods, set()
        try:
            for since in periods:
                while first := self._next_step(tail, since):
                    if not await tail.extend(first) and self._next_step(tail, since):
                        await self._extend_from_snapshot(reader, tail)
        except EtcdError as error:
            if COMPACTED not in error.code:  # the next update finds the new start of the history
                raise
        await tail.read_context()

    async def _extend_from_snapshot(self, reader: MemberReader, tail: HistoryTail) -> None:
        """Take all that the agent may hold from it, so that a longer period needs no other one."""
        if time.monotonic() >= self._snapshot_due:
            self._no_snapshot = ""
            try:
                async with snapshot_of(reader) as file:
                    await tail.extend_from(file, self._floor(tail), _MAX_CHANGES // 2 - _size(tail))
            except NoSnapshotError as error:
                self._no_snapshot = str(error)
            finally:
                self._snapshot_due = time.monotonic() + _SNAPSHOT_PAUSE_SECONDS
        self._is_too_long = True


def _size(tail: HistoryTail) -> int:
    return sum(len(part.changes) + len(part.context or ()) for part in tail.parts)
