"""Summarizes the latest changes once, when a finding about growth or write load appears."""

import asyncio
from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Final, Self

from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.registry.changes.latest import READ_SECONDS, Budget, latest_changes
from etcdscope.agent.sources.registry.changes.members import member_to_read
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.sources.registry.reader.pace import IN_AGENT
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.core.diagnose.load import WRITE_CAUSES
from etcdscope.model.changes.summary import CHANGES_ENDPOINT
from etcdscope.model.finding import Finding, Severity
from etcdscope.model.protocols import Clock, Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import CHANGES
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

# The member already has a problem, so it sends at most about this much.
_BUDGET: Final = Budget(32e6, 2_000)
_PAUSE_SECONDS, _RETRY_SECONDS, _CHECK_SECONDS = 10.0, 60.0, 1.0
_FULL: Final = ("quota-exhausted", Severity.CRITICAL)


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
        self._has_failed = False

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
            new = reasons - self._summarized
            # The steps for a full database depend on the summary, so it skips the pause.
            is_urgent = _FULL in new and not self._has_failed
            is_due = bool(new) and (now >= self._paused_until or is_urgent)
            if is_due and (member := member_to_read(self._window())):
                reading = await self._read(member, Poll(self.name, endpoint, now))
                self._has_failed = reading.failure is not None
                if not self._has_failed:
                    self._summarized |= reasons
                pause = _RETRY_SECONDS if reading.failure else _PAUSE_SECONDS
                self._paused_until = self._clock.now() + pause
                return reading
            await self._clock.sleep(_CHECK_SECONDS)
        return Poll(self.name, endpoint, now).result(())

    async def _read(self, member: str, poll: Poll) -> Reading:
        try:
            async with asyncio.timeout(READ_SECONDS), self._connect(member) as caller:
                reader = MemberReader.of(caller, self._clock, IN_AGENT)
                summary = await latest_changes(reader, self._window(), self._clock, _BUDGET)
        except EtcdError as error:
            return poll.failed(error)
        except TimeoutError:
            return poll.failure(Failure.TIMEOUT, f"{member} took too long to send its changes.")
        return poll.result([Observation(CHANGES, replace(summary, of=member))])
