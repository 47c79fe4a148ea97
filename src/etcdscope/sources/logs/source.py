"""Reads one log as a source, each event at its own time."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from time import perf_counter
from typing import Final

from etcdscope.budget import CpuBudget
from etcdscope.etcd.logs.reader import LineTally, Reader, of_member
from etcdscope.model.logs import SERVER_STARTING, SKIPPED, LogEvent
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import LOG_EVENT
from etcdscope.model.source import SourceName
from etcdscope.sources.logs.condense import Condenser
from etcdscope.sources.logs.lines import Lines, LinesError
from etcdscope.sources.poll import Poll

# How long a poll waits for lines, and the pause after a failure.
WAIT_SECONDS: Final = 1.0
PAUSE_SECONDS: Final = 1.0
# Seconds of parsing until other tasks run again. A poll of a member needs ten such turns.
_TURN: Final = 0.001
# Of a core, and CPU seconds at once, which suffice for the end of a log at the start. A log that
# needs more falls behind, and the lines that are skipped are reported.
SHARE: Final = 0.05
BURST: Final = 1.0


class LogSource:
    """Reads the log of one member.

    ``named``: the user's name for the log, a member's name or hex id; ``identify``: returns the hex
    id of that name, empty if unknown.
    Returns: readings with events (``LOG_EVENT``, by kind), at most a few per second of each kind.
             Events older than the signal's ``keep`` are only counted, except a process's last
             error, which explains why a member is down now. Times in the future count as now.
    Errors:  none leave.
    """

    name = SourceName.LOGS
    schedule = Schedule(interval=0.25, timeout=WAIT_SECONDS + PAUSE_SECONDS + 8.0)

    def __init__(
        self,
        named: str,
        lines: Lines,
        identify: Callable[[str], str] = lambda _: "",
        now: Callable[[], float] | None = None,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self.named = named
        self.endpoint = f"log:{named}"
        self._lines = lines
        self._identify = identify
        self._now = now
        self._sleep = sleep
        self._reader = Reader()
        self._condenser = Condenser()
        self._skipped = 0
        self._fatal: LogEvent | None = None
        self._failed = False
        self._budget = CpuBudget(SHARE, BURST)

    @property
    def tally(self) -> LineTally:
        return self._reader.tally

    @property
    def member(self) -> str:
        """Return the hex id of the log's member, empty if unknown."""
        return self._reader.member or self._identify(self.named)

    async def read(self, endpoint: str, at: float) -> Reading:
        """Wait for lines for a while, and return their events."""
        poll = Poll(self.name, endpoint, at)
        if rest := self._budget.rest(at):
            await self._sleep(min(rest, WAIT_SECONDS))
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
        events = await self._events(lines, now)
        self._reader.live = self._lines.at_end
        seen = self._condenser.condensed([*self._recent(events, now), *self._skips(now)], now)
        member = self.member
        return poll.result(
            [Observation(LOG_EVENT, of_member(event, member), event.kind) for event in seen], member
        )

    async def aclose(self) -> None:
        await self._lines.aclose()

    async def _events(self, lines: list[bytes], now: float) -> list[LogEvent]:
        events: list[LogEvent] = []
        left = lines[::-1]
        while left:
            until = perf_counter() + _TURN
            with self._budget.spending(now):
                while left and perf_counter() < until:
                    if (event := self._reader.read(left.pop(), now)) is not None:
                        events.append(event)
            await asyncio.sleep(0)
        return events

    def _recent(self, events: list[LogEvent], now: float) -> Iterator[LogEvent]:
        """Yield recent events, and the last error of a process that ended earlier."""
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

    def _skips(self, now: float) -> Iterator[LogEvent]:
        lost, self._skipped = self._lines.skipped - self._skipped, self._lines.skipped
        if lost:
            yield LogEvent(now, SKIPPED, text="etcdscope fell behind", bytes=float(lost))
