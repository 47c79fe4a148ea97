"""Keeps the recent changes of a cluster for the Load view, while somebody looks at it."""

import asyncio
import time
from collections import deque
from collections.abc import Callable
from contextlib import AsyncExitStack, aclosing, suppress
from itertools import chain, islice
from typing import Final

from etcdscope.app.changes import member_callers
from etcdscope.app.settings import Settings
from etcdscope.etcd import history
from etcdscope.etcd.caller import Caller
from etcdscope.etcd.errors import EtcdError
from etcdscope.model.commands.changes import ChangeQuery, ChangeSummary
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count
from etcdscope.model.timeseries.window import Window
from etcdscope.sources.registry.changes.change import KeyChange
from etcdscope.sources.registry.changes.members import member_to_read
from etcdscope.sources.registry.changes.summarizer import ChangeSummarizer
from etcdscope.sources.registry.changes.times import RevisionTimes
from etcdscope.sources.registry.changes.watching import WatchReader

# The first request makes a member scan about 25 times as many. Later ones read only what is new.
_FIRST_REVISIONS: Final = 50_000
_MAX_CHANGES: Final = 100_000
_KEPT_SECONDS: Final = 60.0  # after the last request
_ANSWER_SECONDS: Final = 4.0
_PAUSE_SECONDS: Final = 1.0  # between two reads, however many requests there are
_ROWS: Final = 200
_CHANGES_PER_TURN: Final = 300  # occupy the event loop for some milliseconds
# These revisions before a period show where a burst of deletions began.
_CONTEXT_REVISIONS: Final = 5_000

_Batch = tuple[int, list[KeyChange]]  # the changes after a revision


class RecentChanges:
    """All requests share one copy of the changes, so a search costs etcd nothing."""

    def __init__(self, settings: Settings, window: Callable[[], Window]) -> None:
        self.times = RevisionTimes()
        self._settings, self._window = settings, window
        self._task: asyncio.Task[None] | None = None
        self._requested = asyncio.Event()
        self._updated = asyncio.Event()
        self._summarizing = asyncio.Lock()
        self._batches: deque[_Batch] = deque()
        self._reader: WatchReader | None = None
        self._endpoint, self._oldest, self._last, self._read_at = "", 0, 0, 0.0

    async def summary(self, query: ChangeQuery) -> ChangeSummary:
        """Return what has been read after a few seconds. Errors: EtcdError."""
        await self._wait_for_update()
        if (reader := self._reader) is None:
            return ChangeSummary(complete=False)
        batches, complete = [*self._batches], reader.revision >= self._last
        wanted = self.times.revision_at(query.since or 0.0) - _CONTEXT_REVISIONS
        del batches[: max(sum(after <= wanted for after, _ in batches) - 1, 0)]
        first = batches[0][0] if batches else reader.revision
        summarizer = ChangeSummarizer(query, first, self.times, time.time())
        read_at, oldest = self._read_at, self._oldest
        changes = chain.from_iterable(batch for _, batch in batches)
        async with self._summarizing:
            while not summarizer.done and (some := list(islice(changes, _CHANGES_PER_TURN))):
                began = time.thread_time()
                summarizer.add(some)
                await asyncio.sleep(time.thread_time() - began)  # leaves half a core to the polls
        found = summarizer.summary(_ROWS, read_at if complete else None)
        notes = found.notes
        if found.from_revision == first > oldest:
            older = "The command etcdscope registry changes reads the older ones too."
            notes += (f"The agent has read only the revisions after {count(first)}. {older}",)
        return replace(
            found, of=self._endpoint, oldest_revision=oldest, complete=complete, notes=notes
        )

    async def _wait_for_update(self) -> None:
        if self._task is None or self._task.done():
            self._task = asyncio.ensure_future(self._read_while_requested())
            self._task.add_done_callback(lambda task: task.cancelled() or task.exception())
        task, updated = self._task, self._updated
        self._requested.set()
        with suppress(TimeoutError):
            async with asyncio.timeout(_ANSWER_SECONDS):
                await updated.wait()
        if task.done():
            task.result()

    async def _read_while_requested(self) -> None:
        try:
            async with AsyncExitStack() as stack:
                connect = await member_callers(self._settings, stack)
                if not (endpoint := member_to_read(self._window())):
                    raise EtcdError(Failure.UNREACHABLE, "no member responds.")
                self._endpoint, caller = endpoint, stack.push_async_exit(connect(endpoint))
                while await self._is_requested():
                    await self._update(caller)
                    self._announce()
                    await asyncio.sleep(_PAUSE_SECONDS)
        finally:
            self._reader = None
            self._batches.clear()
            self._announce()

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

    async def _update(self, caller: Caller) -> None:
        last, read_at = await history.current_revision(caller), time.time()
        oldest = await history.oldest_revision(caller, b"", last, max(self._oldest - 1, 0))
        first = max(oldest, last - _FIRST_REVISIONS)
        if self._reader is None or not first <= self._reader.revision <= last:
            # After a restore, the history may reach further back than before.
            oldest = await history.oldest_revision(caller, b"", last)
            self._reader = WatchReader(max(oldest, last - _FIRST_REVISIONS))
            self._batches.clear()
        self._oldest, self._last, self._read_at = oldest, last, read_at
        after = self._reader.revision
        async with aclosing(self._reader.read(caller, last)) as batches:
            async for batch in batches:
                self._batches.append((after, batch))
                after = self._reader.revision
                while len(self._batches) > 1 and self._size() > _MAX_CHANGES:
                    self._batches.popleft()

    def _size(self) -> int:
        return sum(len(batch) for _, batch in self._batches)
