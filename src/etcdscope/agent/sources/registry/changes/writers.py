"""Records the busiest writers while they matter, since a compaction erases etcd's own history.

A cluster with steady writes and without a warning is never read.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from math import exp, inf
from typing import Final, Self

from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.registry.changes.latest import READ_SECONDS, Budget, latest_changes
from etcdscope.agent.sources.registry.changes.members import member_to_read
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.sources.registry.reader.pace import IN_AGENT
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.core.diagnose.load import WRITE_CAUSES
from etcdscope.model.changes.summary import WRITERS_ENDPOINT
from etcdscope.model.finding import Finding, Severity
from etcdscope.model.protocols import Clock, Schedule
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import CHANGES, PUT_BYTES
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Sample, Window

_BUDGET: Final = Budget(8e6, 1_000)
# A surge writes this multiple of the usual bytes per second, and at least this many.
SURGE_RATIO, SURGE_BYTES_PER_SECOND = 3.0, 100e3
_USUAL_OVER_SECONDS: Final = 1800.0
_CHECK_SECONDS: Final = 10.0
# The seconds between two summaries: during a warning, of surges, and after a failure.
WARNING_PAUSE_SECONDS, SURGE_PAUSE_SECONDS, FAILURE_PAUSE_SECONDS = 300.0, 900.0, 3600.0


class _WriteRate:
    """Compares the bytes that are written with their moving average."""

    def __init__(self) -> None:
        self._samples: dict[str, Sample] = {}
        self._usual: float | None = None

    def surges(self, window: Window) -> bool:
        """Return whether the writes since the last call were a surge."""
        before, self._samples = self._samples, {}
        steps = []
        for member in window.members:
            for new in window.samples(member.id, PUT_BYTES)[-1:]:
                self._samples[member.id] = new
                if (old := before.get(member.id)) and new.at > old.at and new.value >= old.value:
                    steps.append(((new.value - old.value) / (new.at - old.at), new.at - old.at))
        if not steps:
            return False
        # The middle member, because one that catches up applies old writes much faster.
        rate, seconds = sorted(steps)[(len(steps) - 1) // 2]
        usual = rate if self._usual is None else self._usual
        self._usual = rate + (usual - rate) * exp(-seconds / _USUAL_OVER_SECONDS)
        return rate > max(SURGE_RATIO * usual, SURGE_BYTES_PER_SECOND)


class WritersSource:
    """Summarizes the latest changes when the writes surge, and while a warning about them lasts.

    ``ChangesSource`` summarizes the beginning of a warning, and reports if changes cannot be read.
    Errors: never raised; the reading is then empty.
    """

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
        self._rate = _WriteRate()
        self._is_due = False
        self._checked_at = self._read_at = self._failed_at = -inf
        self._warned_since = inf

    def when_needed(self) -> Mapping[str, Self]:
        """Return this source, keyed by its endpoint, while a summary is due or was just read."""
        now = self._clock.now()
        if now - self._checked_at >= _CHECK_SECONDS:
            self._checked_at = now
            self._is_due |= self._has_reason(now) and now - self._failed_at >= FAILURE_PAUSE_SECONDS
        is_needed = self._is_due or now - self._read_at < _CHECK_SECONDS
        return {WRITERS_ENDPOINT: self} if is_needed else {}

    def _has_reason(self, now: float) -> bool:
        warns = any(
            finding.detector in WRITE_CAUSES and finding.severity > Severity.INFO
            for finding in self._findings()
        )
        self._warned_since = min(self._warned_since, now) if warns else inf
        if self._rate.surges(self._window()) and now - self._read_at >= SURGE_PAUSE_SECONDS:
            return True
        return now - max(self._warned_since, self._read_at) >= WARNING_PAUSE_SECONDS

    async def read(self, endpoint: str, at: float) -> Reading:
        while not self._is_due and self._clock.now() - at < self.schedule.timeout / 2:
            await self._clock.sleep(_CHECK_SECONDS)
        poll = Poll(self.name, endpoint, self._clock.now())
        try:
            return poll.result(await self._observations())
        except (EtcdError, TimeoutError):
            self._failed_at = self._clock.now()
            return poll.result(())
        finally:
            self._is_due, self._read_at = False, self._clock.now()

    async def _observations(self) -> Sequence[Observation]:
        if not (self._is_due and (member := member_to_read(self._window()))):
            return ()
        async with asyncio.timeout(READ_SECONDS), self._connect(member) as caller:
            reader = MemberReader.of(caller, self._clock, IN_AGENT)
            summary = await latest_changes(reader, self._window(), self._clock, _BUDGET)
        has_changes = summary.writes or summary.deletions
        return [Observation(CHANGES, replace(summary, of=member))] if has_changes else ()
