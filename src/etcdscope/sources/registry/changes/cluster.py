"""Summarizes the history of a running member, by the method that disturbs it least.

For a watch, the member loads all its revisions at once, and applies no writes meanwhile. A long
period is therefore read from a snapshot, which the member sends without a lock.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import closing
from dataclasses import dataclass
from typing import Final

from etcdscope.etcd.bolt.spooled import SpooledSnapshot, SpoolError
from etcdscope.etcd.errors import EtcdError
from etcdscope.model.commands.changes import ChangeQuery, ChangeSummary
from etcdscope.model.protocols import Clock
from etcdscope.model.reading import CONNECTION_FAILURES
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count
from etcdscope.sources.registry.changes.files import FileReader
from etcdscope.sources.registry.changes.summarizer import ChangeSummarizer
from etcdscope.sources.registry.changes.times import RevisionTimes
from etcdscope.sources.registry.offline import Progress
from etcdscope.sources.registry.reader.events import MAX_REVISIONS
from etcdscope.sources.registry.reader.history import HistoryTail
from etcdscope.sources.registry.reader.member import MemberReader

MAX_WATCHED_BYTES: Final = 256 << 20
# At most this many revisions before a period are read, to show where a burst of deletions began.
CONTEXT_REVISIONS: Final = 5_000
_IDLE_SECONDS: Final = 60.0


class _InterruptedError(Exception):
    """The user has asked to end early."""


@dataclass(kw_only=True)
class HistoryScan:
    """Errors: EtcdError, unless some changes were read: then the summary is incomplete.

    ``limit``: the most entries in a list.
    ``stop``: returns whether to end early.
    """

    reader: MemberReader
    clock: Clock
    query: ChangeQuery
    times: RevisionTimes
    limit: int
    stop: Callable[[], bool] = bool

    async def summary(self, progress: Progress) -> ChangeSummary:
        query, notes = self.query, list[str]()
        last, now = await self.reader.current_revision(), self.clock.now()
        oldest = await self.reader.oldest_revision(last)
        wanted = max(oldest, query.from_revision, self.times.revision_at(query.since or 0.0))
        floor = max(oldest, min(wanted, last) - min(max(last - wanted, 0), CONTEXT_REVISIONS))
        tail = HistoryTail(self.reader, last)
        try:
            if not await self._watch(tail, floor, progress, MAX_WATCHED_BYTES):
                if found := await self._try_snapshot(progress, notes):
                    return found
                await self._watch(tail, max(floor, last - MAX_REVISIONS), progress, float("inf"))
            await tail.read_context(self.stop)
        except _InterruptedError:
            pass
        except EtcdError as error:
            if not tail.parts:
                raise
            notes.append(f"Reading ended early: {error.detail}")
        summarizer = ChangeSummarizer(query, tail.first, self.times, now)
        summarizer.add(tail)
        found = replace(summarizer.summary(self.limit, now), oldest_revision=oldest)
        if tail.first <= wanted or tail.reaches(query.since):
            return found
        unread = f"Only the last {count(last - tail.first)} revisions were read."
        return replace(found, complete=False, notes=(unread, *notes, *found.notes))

    async def follow(self, after: int, seconds: float) -> AsyncIterator[ChangeSummary]:
        """Yield a summary of the new changes after each interval.

        ``after``: the revision up to which they are known, or 0 to begin now.
        """
        last, now = await self.reader.current_revision(), self.clock.now()
        oldest = await self.reader.oldest_revision(last)
        tail = HistoryTail(self.reader, after or last)
        summarizer = ChangeSummarizer(self.query, tail.last, self.times, now)
        while not (self.stop() or summarizer.done) and now < (self.query.until or float("inf")):
            self.times.add(now, tail.last)
            summarizer.restart(now)
            await self.clock.sleep(seconds)
            last, now = await self.reader.current_revision(), self.clock.now()
            await tail.advance(last)
            await tail.read_context()
            while tail.parts:
                summarizer.add(tail.drop_oldest())
            yield replace(summarizer.summary(self.limit, now), oldest_revision=oldest)

    async def _watch(
        self, tail: HistoryTail, floor: int, progress: Progress, max_bytes: float
    ) -> bool:
        """Read back to the start of the period. Return False if that is too far for a watch."""

        def advance(done: int, total: int) -> None:
            if self.stop():
                raise _InterruptedError
            progress(done, total)

        since = self.query.since
        while tail.first > floor and not tail.reaches(since):
            first = floor if tail.parts and since is None else tail.next_step(floor, since)
            if tail.last - first > MAX_REVISIONS or tail.expected_bytes(first) > max_bytes:
                return False
            await tail.extend(first, advance)
        return True

    async def _try_snapshot(self, progress: Progress, notes: list[str]) -> ChangeSummary | None:
        """If there can be no snapshot, add the reason to the notes."""
        try:
            return await self._from_snapshot(progress)
        except EtcdError as error:
            if error.failure in CONNECTION_FAILURES:
                raise
            notes.append(
                f"A snapshot was refused, for which a user needs the role root: {error.detail}"
            )
        except SpoolError as error:
            notes.append(str(error))
        return None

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
        pace = self.reader.pace
        asked_at = await pace.wait()
        async with self.reader.caller.stream(
            "Maintenance", "Snapshot", idle_seconds=_IDLE_SECONDS
        ) as stream:
            async for part in stream:
                pace.record(asked_at, len(part.blob))
                spool.append(part.blob, part.remaining_bytes)
                progress(spool.size >> 20, (spool.size + part.remaining_bytes) >> 20)
                if self.stop():
                    return False
                asked_at = await pace.wait()
        return True
