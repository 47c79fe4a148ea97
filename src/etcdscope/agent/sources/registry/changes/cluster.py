"""Summarizes the history of a running member: with watches, or from a snapshot if it is long."""

from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from typing import Final

from etcdscope.agent.sources.registry.changes.files import FileReader
from etcdscope.agent.sources.registry.changes.summarizer import ChangeSummarizer
from etcdscope.agent.sources.registry.changes.times import RevisionTimes
from etcdscope.agent.sources.registry.offline import Progress
from etcdscope.agent.sources.registry.reader.history import HistoryTail
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.sources.registry.reader.snapshot import NoSnapshotError, snapshot_of
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.changes.summary import ChangeQuery, ChangeSummary
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count

# At most this many revisions before a period are read, to show where a burst of deletions began.
CONTEXT_REVISIONS: Final = 5_000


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

        def advance(done: int, total: int) -> None:
            if self.stop():
                raise _InterruptedError
            progress(done, total)

        try:
            if not await self._watch(tail, floor, advance, partly=False):
                try:
                    async with snapshot_of(
                        self.reader, lambda a, b: advance(a >> 20, b >> 20)
                    ) as file:
                        return await self._from_snapshot(file, now, progress)
                except NoSnapshotError as error:
                    notes.append(str(error))
                await self._watch(tail, floor, advance, partly=True)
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
        tail = HistoryTail(self.reader, last)
        await tail.extend(after or last)
        skipped = tail.first - (after or last)
        summarizer = ChangeSummarizer(self.query, tail.first, self.times, now)
        while not (self.stop() or summarizer.done) and now < (self.query.until or float("inf")):
            self.times.add(now, tail.first)
            summarizer.restart(now)
            await self.clock.sleep(seconds)
            last, now = await self.reader.current_revision(), self.clock.now()
            await tail.advance(last)
            await tail.read_context()
            while tail.parts:
                summarizer.add(tail.drop_oldest())
            found = replace(summarizer.summary(self.limit, now), oldest_revision=oldest)
            if skipped > 0:
                unread = f"The {count(skipped)} revisions after {after} were too many to watch."
                found, skipped = replace(found, complete=False, notes=(unread, *found.notes)), 0
            yield found

    async def _watch(
        self, tail: HistoryTail, floor: int, progress: Progress, *, partly: bool
    ) -> bool:
        """Read back to the start of the period. Return False if that is too far for a watch."""
        since = self.query.since
        while tail.first > floor and not tail.reaches(since):
            first = floor if since is None else tail.next_step(floor, since)
            # With times, a step is only a guess, and a part of it may be enough.
            is_guess = since is not None and (tail.is_dated or not tail.parts)
            if not await tail.extend(first, progress, partly=partly or is_guess):
                return tail.reaches(since)
        return True

    async def _from_snapshot(self, file: BoltFile, now: float, progress: Progress) -> ChangeSummary:
        reader = FileReader(file, self.query, self.times, now)
        while reader.step(progress) and not self.stop():
            await self.clock.sleep(0)  # lets a signal stop it
        return reader.summary(self.limit, now)
