"""Reads one log as a source. Each event keeps the timestamp of its line.

A source is an object that the agent polls. Each poll returns a reading, which holds the observed
values or the reason for a failure.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from time import perf_counter
from typing import Final

from etcdscope.agent.sources.logs.condense import Condenser
from etcdscope.agent.sources.logs.lines import Lines, LinesError
from etcdscope.agent.sources.poll import Poll
from etcdscope.clients.etcd.logs.reader import LineTally, Reader, with_member
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import LOG_EVENT
from etcdscope.model.source import SourceName
from etcdscope.model.values.logs import SERVER_STARTING, SKIPPED, LogEvent
from etcdscope.runtime.budget import CpuBudget

# How long a poll waits for lines, and the pause after a failure.
WAIT_SECONDS: Final = 1.0
PAUSE_SECONDS: Final = 1.0
# Parsing yields to the event loop this often. A concurrent poll needs ten loop iterations.
_TIME_SLICE_SECONDS: Final = 0.001
# The CPU budget for parsing, as a fraction of a core and a burst. The burst covers the tail that is
# read at startup. A log that needs more falls behind, and the skipped lines are reported.
CPU_BUDGET_RATIO: Final = 0.05
CPU_BURST_SECONDS: Final = 1.0


class LogSource:
    """Reads the log of one member.

    ``log_name``: the member name or hex id under which the user configured the log.
    ``identify``: returns the hex id for that name, or an empty string if it is unknown.

    Returns: readings with ``LOG_EVENT`` observations keyed by kind, at most a few per second of
        each kind. Events older than the signal's ``keep`` are only counted, except for a fatal
        error that explains why the member is down. Future timestamps are clamped to now.
    Errors: never raised.
    """

    name = SourceName.LOGS
    schedule = Schedule(interval=0.25, timeout=WAIT_SECONDS + PAUSE_SECONDS + 8.0)

    def __init__(
        self,
        log_name: str,
        lines: Lines,
        identify: Callable[[str], str] = lambda _: "",
        now: Callable[[], float] | None = None,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self.log_name = log_name
        self.endpoint = f"log:{log_name}"
        self._lines = lines
        self._identify = identify
        self._now = now
        self._sleep = sleep
        self._reader = Reader()
        self._condenser = Condenser()
        self._skipped = 0
        self._fatal: LogEvent | None = None
        self._failed = False
        self._budget = CpuBudget(CPU_BUDGET_RATIO, CPU_BURST_SECONDS)

    @property
    def tally(self) -> LineTally:
        return self._reader.tally

    @property
    def member(self) -> str:
        """Return the hex id of the log's member, empty if unknown."""
        return self._reader.member or self._identify(self.log_name)

    async def read(self, endpoint: str, at: float) -> Reading:
        """Wait up to WAIT_SECONDS for new lines, and return their events."""
        poll = Poll(self.name, endpoint, at)
        if backoff_seconds := self._budget.rest(at):
            await self._sleep(min(backoff_seconds, WAIT_SECONDS))
            return poll.result((), self.member)
        if self._failed:
            await self._sleep(PAUSE_SECONDS)
        try:
            lines = await self._lines.batch(WAIT_SECONDS)
        except LinesError as error:
            self._failed = True
            failed = poll.failure(error.failure, error.detail)
            return replace(failed, member=self.member)
        self._failed = False
        now = self._now() if self._now else at + poll.seconds
        events = await self._parse_lines(lines, now)
        self._reader.live = self._lines.at_end
        reported = self._condenser.condense(
            [*self._recent(events, now), *self._skip_events(now)], now
        )
        member = self.member
        return poll.result(
            [Observation(LOG_EVENT, with_member(event, member), event.kind) for event in reported],
            member,
        )

    async def aclose(self) -> None:
        await self._lines.aclose()

    async def _parse_lines(self, lines: list[bytes], now: float) -> list[LogEvent]:
        events: list[LogEvent] = []
        remaining = lines[::-1]
        while remaining:
            deadline = perf_counter() + _TIME_SLICE_SECONDS
            with self._budget.spending(now):
                while remaining and perf_counter() < deadline:
                    if (event := self._reader.read(remaining.pop(), now)) is not None:
                        events.append(event)
            await asyncio.sleep(0)
        return events

    def _recent(self, events: list[LogEvent], now: float) -> Iterator[LogEvent]:
        """Yield recent events, and any older fatal error that no restart has followed."""
        for event in events:
            if event.kind == SERVER_STARTING:
                self._fatal = None
            if event.at >= now - LOG_EVENT.keep:
                yield replace(event, at=now) if event.at > now else event
            elif event.ends:
                self._fatal = self._fatal or event
        at_end = not events or self._lines.at_end
        if at_end and self._fatal is not None:
            yield self._fatal
            self._fatal = None

    def _skip_events(self, now: float) -> Iterator[LogEvent]:
        skipped_bytes, self._skipped = self._lines.skipped - self._skipped, self._lines.skipped
        if skipped_bytes:
            yield LogEvent(now, SKIPPED, text="etcdscope fell behind", bytes=float(skipped_bytes))
