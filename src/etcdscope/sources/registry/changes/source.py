"""Summarizes the latest changes once, when a finding about growth or write load appears."""

import asyncio
from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Final, Self

from etcdscope.diagnose.load import WRITE_CAUSES
from etcdscope.etcd.caller import Caller
from etcdscope.etcd.errors import EtcdError
from etcdscope.model.commands.changes import CHANGES_ENDPOINT, ChangeQuery, ChangeSummary
from etcdscope.model.finding import Finding
from etcdscope.model.protocols import Clock, Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import CHANGES, CURRENT_REVISION, DB_IN_USE_BYTES, PUT_BYTES
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.sources.poll import Poll
from etcdscope.sources.registry.changes.members import member_to_read
from etcdscope.sources.registry.changes.times import RevisionTimes
from etcdscope.sources.registry.reader.member import MemberReader

_PERIOD_SECONDS: Final = 60.0
# The member already has a problem, so it sends at most about this much.
_MAX_BYTES, _MAX_REVISIONS, _MIN_REVISIONS = 32e6, 2_000, 20
_READ_SECONDS: Final = 20.0
_PAUSE_SECONDS, _RETRY_SECONDS, _CHECK_SECONDS = 10.0, 60.0, 1.0
_ROWS: Final = 5


class ChangesSource:
    """``findings``: returns the current ones. Errors: never raised."""

    name = SourceName.CHANGES
    # The interval is 0 because read() waits until a summary is due.
    schedule = Schedule(interval=0.0, timeout=7200.0)

    def __init__(
        self,
        connect: Callable[[str], Caller],
        clock: Clock,
        window: Callable[[], Window],
        findings: Callable[[], Sequence[Finding]],
    ) -> None:
        self._connect, self._clock = connect, clock
        self._window, self._findings = window, findings
        self._summarized: set[Hashable] = set()
        self._paused_until = self._wanted_at = 0.0

    def when_needed(self) -> Mapping[str, Self]:
        """Return this source, keyed by its endpoint, while there is such a finding."""
        now = self._clock.now()
        if self._reasons():
            self._wanted_at = now
            return {CHANGES_ENDPOINT: self}
        if now - self._wanted_at > _PAUSE_SECONDS:
            self._summarized.clear()
        return {}

    def _reasons(self) -> set[Hashable]:
        return {(f.detector, f.severity) for f in self._findings() if f.detector in WRITE_CAUSES}

    async def read(self, endpoint: str, at: float) -> Reading:
        while (now := self._clock.now()) - at < self.schedule.timeout / 2:
            reasons = self._reasons()
            is_due = now >= self._paused_until and not reasons <= self._summarized
            if is_due and (member := member_to_read(self._window())):
                reading = await self._read(member, Poll(self.name, endpoint, now))
                if reading.failure is None:
                    self._summarized |= reasons
                pause = _RETRY_SECONDS if reading.failure else _PAUSE_SECONDS
                self._paused_until = self._clock.now() + pause
                return reading
            await self._clock.sleep(_CHECK_SECONDS)
        return Poll(self.name, endpoint, now).result(())

    async def _read(self, member: str, poll: Poll) -> Reading:
        try:
            async with asyncio.timeout(_READ_SECONDS), self._connect(member) as caller:
                summary = await self._summary(MemberReader.of(caller, self._clock))
        except EtcdError as error:
            return poll.failed(error)
        except TimeoutError:
            return poll.failure(Failure.TIMEOUT, f"{member} took too long to send its changes.")
        return poll.result([Observation(CHANGES, replace(summary, of=member))])

    async def _summary(self, reader: MemberReader) -> ChangeSummary:
        # These load numpy, which an agent without a history does not need otherwise.
        from etcdscope.sources.registry.changes.summarizer import ChangeSummarizer  # noqa: PLC0415
        from etcdscope.sources.registry.reader.history import HistoryTail  # noqa: PLC0415

        window, times = self._window(), RevisionTimes()
        times.observe(window)
        last, now = await reader.current_revision(), self._clock.now()
        oldest = await reader.oldest_revision(last)
        affordable = min(int(_MAX_BYTES / _revision_bytes(window, last - oldest)), _MAX_REVISIONS)
        recent = last - times.revision_at(now - _PERIOD_SECONDS)
        first = max(oldest, last - max(min(recent, affordable), _MIN_REVISIONS))
        summarizer = ChangeSummarizer(ChangeQuery(hashed=True), first, times, now)
        tail = HistoryTail(reader, last)
        await tail.extend(first)
        await tail.read_context()
        summarizer.add(tail)
        return replace(summarizer.summary(_ROWS, now), oldest_revision=oldest)


def _revision_bytes(window: Window, revisions: int) -> float:
    """Return a high estimate of the mean size of the latest revisions."""
    estimates = [1.0]
    for member in window.members:
        estimates.append((window.number(member.id, DB_IN_USE_BYTES) or 0.0) / max(revisions, 1))
        written = window.numbers(member.id, PUT_BYTES, over=_PERIOD_SECONDS)
        made = window.numbers(member.id, CURRENT_REVISION, over=_PERIOD_SECONDS)
        if written and made and made[-1] > made[0]:
            estimates.append((written[-1] - written[0]) / (made[-1] - made[0]))
    return max(estimates)
