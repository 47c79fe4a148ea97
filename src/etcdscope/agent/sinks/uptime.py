"""When the agent has observed its clusters, and for how long nobody did before its start."""

from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from etcdscope.agent.sinks.queue import Queue
from etcdscope.model.source import STEADY_SCRAPE_SECONDS

# Each write syncs a disk that etcd may use. A crash is assumed to happen halfway to the next one.
SAVE_EVERY_SECONDS: Final = 40.0
# The gap is reported for this long, so that even a starved agent evaluates it.
REPORT_SECONDS: Final = 30.0
_RECORD: Final = "uptime"


class ObservedPeriod(Struct, frozen=True):
    """From the first to the last evaluation of one run."""

    since: float
    until: float


class AgentPresence(Struct, frozen=True, kw_only=True):
    """Who has been missing, in seconds. ``partner``: its name, if there is one.

    ``gap``: before this start; 0 once it is old news. ``unasked``: the partner, if it could not
    say whether it has observed that time. ``unexplained``: the part of ``partner_absent`` in which
    no incident reported a lost machine.
    """

    gap: float | None = None
    unasked: str = ""
    partner: str = ""
    partner_absent: float = 0.0
    unexplained: float = 0.0


class Uptime:
    """The present run and the previous one, which is saved with the queue."""

    def __init__(self, queue: Queue) -> None:
        self._queue = queue
        self._previous = queue.load_records(_RECORD, ObservedPeriod).get("")
        self._present: ObservedPeriod | None = None
        self._saved_until = float("-inf")
        self._measured_at: float | None = None
        self._gap = AgentPresence()

    @property
    def periods(self) -> tuple[ObservedPeriod, ...]:
        return tuple(filter(None, (self._previous, self._present)))

    @property
    def observing_since(self) -> float | None:
        return self._present.since if self._present else None

    def evaluated(self) -> None:
        now = self._queue.clock.now()
        self._present = ObservedPeriod(self._present.since if self._present else now, now)
        if now - self._saved_until >= SAVE_EVERY_SECONDS:
            self._save(SAVE_EVERY_SECONDS / 2)

    def stop(self) -> None:
        """Save the end of this run. A steady cluster is also observed between two evaluations."""
        if self._present:
            self._save(min(self._queue.clock.now() - self._present.until, STEADY_SCRAPE_SECONDS))

    def _save(self, further_seconds: float) -> None:
        # A run that ends before it has measured the gap leaves that to the next one.
        if self._present and self._measured_at is not None:
            self._saved_until = self._present.until
            period = ObservedPeriod(self._present.since, self._present.until + further_seconds)
            self._queue.save_record(_RECORD, "", period)

    def measure_gap(self, of_partner: Iterable[ObservedPeriod] = (), unasked: str = "") -> None:
        """Measure the gap that this run has ended. ``of_partner``: its runs that came first."""
        if self._present is None or self._measured_at is not None:
            return
        start, self._measured_at = self._present.since, self._queue.clock.now()
        ends = [one.until for one in self.periods if one.since < start]
        ends += [one.until for one in of_partner]
        if ends and max(ends) < start:
            self._gap = AgentPresence(gap=start - max(ends), unasked=unasked)
        self._save(SAVE_EVERY_SECONDS / 2)

    def presence(self) -> AgentPresence:
        if self._gap.gap and self._queue.clock.now() - (self._measured_at or 0.0) > REPORT_SECONDS:
            return AgentPresence(gap=0.0, unasked=self._gap.unasked)
        return self._gap
