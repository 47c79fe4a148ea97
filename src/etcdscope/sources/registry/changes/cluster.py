"""Summarizes the history of a running member, by the method that disturbs it least.

The cost of a watch grows with the square of its revisions, and it blocks the member's writes. A
long history is therefore read from a snapshot, which the member sends without a lock.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import aclosing, closing
from dataclasses import dataclass
from typing import Final

from etcdscope.etcd import history
from etcdscope.etcd.bolt.spooled import SpooledSnapshot, SpoolError
from etcdscope.etcd.caller import Caller
from etcdscope.etcd.errors import EtcdError
from etcdscope.model.commands.changes import ChangeQuery, ChangeSummary
from etcdscope.model.protocols import Clock
from etcdscope.model.reading import CONNECTION_FAILURES
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count
from etcdscope.sources.registry.changes.files import FileReader
from etcdscope.sources.registry.changes.summarizer import ChangeSummarizer
from etcdscope.sources.registry.changes.times import RevisionTimes
from etcdscope.sources.registry.changes.watching import WatchReader
from etcdscope.sources.registry.offline import Progress

MAX_WATCHED_REVISIONS: Final = 20_000
_IDLE_SECONDS: Final = 60.0
_MIN_PAUSE_SECONDS: Final = 0.01


@dataclass(kw_only=True)
class HistoryScan:
    """Errors: EtcdError, unless some changes were read: then the summary is incomplete.

    ``rate``: bytes per second; 0 is unlimited. ``limit``: the most entries in a list.
    ``stop``: returns whether to end early.
    """

    caller: Caller
    clock: Clock
    query: ChangeQuery
    times: RevisionTimes
    rate: float
    limit: int
    stop: Callable[[], bool] = bool

    async def summary(self, progress: Progress) -> ChangeSummary:
        last, now = await history.current_revision(self.caller), self.clock.now()
        oldest = await history.oldest_revision(self.caller, b"", last)
        first, notes = await self._first_revision(oldest, last), list[str]()
        if last - first > MAX_WATCHED_REVISIONS:
            try:
                return await self._from_snapshot(progress)
            except EtcdError as error:
                if error.failure in CONNECTION_FAILURES:
                    raise
                why = (
                    f"A snapshot was refused, for which a user needs the role root: {error.detail}"
                )
            except SpoolError as error:
                why = str(error)
            if last - first > history.MAX_REVISIONS:
                first = last - history.MAX_REVISIONS
                notes.append(f"Only the last {count(last - first)} revisions are read. {why}")
        summarizer = ChangeSummarizer(self.query, first, self.times, now)
        found = await self._watch(WatchReader(first, self.rate), summarizer, last, now, progress)
        return replace(found, oldest_revision=oldest, notes=(*notes, *found.notes))

    async def follow(self, after: int, seconds: float) -> AsyncIterator[ChangeSummary]:
        """Yield a summary of the new changes after each interval, until one is incomplete.

        ``after``: the revision up to which they are known, or 0 to begin now.
        """
        last, now = await history.current_revision(self.caller), self.clock.now()
        oldest = await history.oldest_revision(self.caller, b"", last)
        reader = WatchReader(after or last, self.rate)
        summarizer = ChangeSummarizer(self.query, reader.revision, self.times, now)
        while not (self.stop() or summarizer.done) and now < (self.query.until or float("inf")):
            self.times.add(now, reader.revision)
            summarizer.restart(now)
            await self.clock.sleep(seconds)
            last, now = await history.current_revision(self.caller), self.clock.now()
            found = await self._watch(reader, summarizer, last, now)
            yield replace(found, oldest_revision=oldest)
            if not found.complete:
                return

    async def _first_revision(self, oldest: int, last: int) -> int:
        """Return the revision after which to read. Some earlier ones show where a burst began."""
        query, recent = self.query, last - MAX_WATCHED_REVISIONS
        wanted = max(oldest, query.from_revision, self.times.revision_at(query.since or 0.0))
        if wanted >= recent:
            return max(oldest, recent, min(wanted, last) - (last - min(wanted, last)))
        if query.since:
            async with aclosing(WatchReader(recent).read(self.caller, last)) as batches:
                times = (one.marks.not_before for one in await anext(batches) if not one.is_context)
            if 0 < max(times, default=0) < query.since:
                return recent
        return wanted

    async def _watch(
        self,
        reader: WatchReader,
        summarizer: ChangeSummarizer,
        last: int,
        now: float,
        progress: Progress = lambda _, __: None,
    ) -> ChangeSummary:
        first, notes = reader.revision, list[str]()
        try:
            async with aclosing(reader.read(self.caller, last)) as batches:
                async for batch in batches:
                    summarizer.add(batch)
                    progress(reader.revision - first, last - first)
                    if summarizer.done or self.stop():
                        break
        except EtcdError as error:
            if reader.revision == first:
                raise
            notes.append(f"Reading ended at revision {count(reader.revision)}: {error.detail}")
        complete = summarizer.done or reader.revision >= last
        found = summarizer.summary(self.limit, now if complete else None)
        return replace(found, complete=complete, notes=(*notes, *found.notes))

    async def _from_snapshot(self, progress: Progress) -> ChangeSummary:
        now = self.clock.now()
        with closing(SpooledSnapshot()) as spool:
            if not await self._download(spool, progress):
                return ChangeSummary(complete=False)
            with spool.open() as file:
                reader = FileReader(file, self.query, self.times, now)
                while reader.step(progress) and not self.stop():
                    await self.clock.sleep(0)  # lets a signal stop it
                return reader.summary(self.limit, now)

    async def _download(self, spool: SpooledSnapshot, progress: Progress) -> bool:
        """Return whether the whole snapshot has arrived."""
        due = self.clock.now()
        async with self.caller.stream(
            "Maintenance", "Snapshot", idle_seconds=_IDLE_SECONDS
        ) as stream:
            async for part in stream:
                spool.append(part.blob, part.remaining_bytes)
                progress(spool.size >> 20, (spool.size + part.remaining_bytes) >> 20)
                if self.stop():
                    return False
                due += len(part.blob) / self.rate if self.rate else 0.0
                if (ahead := due - self.clock.now()) > _MIN_PAUSE_SECONDS:
                    await self.clock.sleep(ahead)
        return True
