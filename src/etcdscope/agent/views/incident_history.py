"""Past incidents and verdicts of one cluster, from the history and from memory."""

from collections import deque
from collections.abc import Callable, Sequence
from typing import Final

from etcdscope.agent.store.estimates.members import by_verdicts
from etcdscope.agent.store.reader import HistoryReader
from etcdscope.agent.views.chart_data import TimeSpan
from etcdscope.agent.views.course import members_service
from etcdscope.agent.views.service import MemberService
from etcdscope.agent.views.verdicts import stored_verdicts, verdicts_in
from etcdscope.core.detect.service.record import KEEP_SECONDS
from etcdscope.core.diagnose.step import State
from etcdscope.model.disruption import ServiceRecord
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.public.retrospect import at_its_worst
from etcdscope.model.records import replace

# Events in memory without a data directory: some hundred incidents.
IN_MEMORY: Final = 2_000
# Events in memory with a data directory: those that may not be written yet.
UNWRITTEN: Final = 200
MOST: Final = 1_000
_Diagnosis = tuple[Severity, str]


class IncidentHistory:
    """``stored_as``: the cluster's names in the history, the newest first."""

    def __init__(
        self,
        state: Callable[[], State],
        archive: HistoryReader | None,
        stored_as: Callable[[], tuple[str, ...]],
    ) -> None:
        self._state = state
        self._archive = archive
        self._stored_as = stored_as
        self._events: deque[Event] = deque(maxlen=UNWRITTEN if archive else IN_MEMORY)
        self._reports: dict[str, dict[_Diagnosis, Incident]] = {}  # of open incidents

    def publish(self, events: Sequence[Event]) -> list[Event]:
        """Remember the events, and return them with each closed incident at its worst."""
        shown = []
        for event in events:
            shown.append(self._as_shown(event))
            self._events.append(shown[-1])
        return shown

    def _as_shown(self, event: Event) -> Event:
        if (latest := event.incident) is None:
            return event
        if latest.open:
            reports = self._reports.setdefault(latest.id, {})
            # The surest report of each diagnosis, in the order in which each was last reported.
            diagnosis = latest.severity, latest.cause
            alike = reports.pop(diagnosis, latest), latest
            reports[diagnosis] = max(alike, key=lambda one: one.confidence)
            return event
        earlier = self._reports.pop(latest.id, {}).values()
        return replace(event, incident=at_its_worst([*earlier, latest]))

    async def incidents(self, begin: float, end: float) -> list[Incident]:
        """Return up to a thousand incidents that were open within the span, oldest first."""
        found: dict[str, Incident] = {}
        if archive := self._archive:
            for name in await self._names():
                kept = await archive.incidents(name, begin, end, MOST)
                found.update((one.id, one) for one in kept)
        for one in self._in_memory():
            if _within(one, begin, end):
                found[one.id] = _newest(one, found.get(one.id))
        return sorted(found.values(), key=lambda i: (i.opened_at, i.id))[-MOST:]

    async def incident(self, name: str) -> Incident | None:
        recent = next((one for one in self._in_memory() if one.id == name), None)
        if (archive := self._archive) and not (recent and recent.open):
            for cluster in await self._names():
                if kept := await archive.incident(cluster, name):
                    return _newest(recent, kept) if recent else kept
        return recent

    async def events_of(self, incident: Incident) -> list[Event]:
        events = [e for e in self._events if e.incident and e.incident.id == incident.id]
        if archive := self._archive:
            for cluster in await self._names():
                events += await archive.events_of(cluster, incident)
        unique = {(e.kind, e.at): e for e in events}  # the newest are in memory and in the history
        return sorted(unique.values(), key=lambda e: e.at)

    async def verdicts(self, begin: float, end: float) -> list[Event]:
        """Return up to a thousand verdicts within a span, oldest first."""
        kind = EventKind.VERDICT
        if archive := self._archive:
            parts = [await archive.events(n, begin, end, MOST) for n in await self._names()]
            return sorted((e for part in parts for e in part if e.kind is kind), key=lambda e: e.at)
        return [e for e in self._events if e.kind is kind and begin <= e.at < end]

    async def verdicts_since(self, span: TimeSpan) -> list[Event]:
        """Return the verdicts within a span, after the one that held at its beginning."""
        if archive := self._archive:
            return await stored_verdicts(archive, await self._names(), span)
        return verdicts_in(self._events, span)

    async def record(self, span: TimeSpan) -> ServiceRecord:
        """Return the service record of a span. Without a history, only its recent part is known."""
        recent, archive = self._state().window.persisted.record, self._archive
        names = await self._names()
        stored = [await archive.record(name, span.begin, span.end) for name in names if archive]
        if recent.spans:
            begin = max(recent.began, recent.until - KEEP_SECONDS)
            recent = replace(recent, spans=((begin, recent.until),))
        return ServiceRecord.joined((*stored, recent))

    async def service(self, incident: Incident, span: TimeSpan) -> tuple[MemberService, ...]:
        """Return when each member served. Before the record begins, the verdicts tell that."""
        record, verdicts = await self.record(span), await self.verdicts_since(span)
        if archive := self._archive:
            keys = await self._names()
            earlier = await archive.members_before(record, keys, (span.begin, span.end))
        else:
            earlier = by_verdicts(verdicts, (span.begin, min(span.end, record.began)))
        return members_service(incident, record.updated(earlier), verdicts, span)

    def _in_memory(self) -> list[Incident]:
        """Return the latest version of each incident that is open or was reported recently."""
        recent = {e.incident.id: e.incident for e in self._events if e.incident}
        return [*(recent | {i.id: i for i in self._state().incidents}).values()]

    async def _names(self) -> list[str]:
        archive = self._archive
        there = {*await archive.clusters()} if archive else set[str]()
        return [name for name in self._stored_as() if name in there]


def _newest(recent: Incident, kept: Incident | None) -> Incident:
    """Memory is newer, but only the history has the reports from before a restart."""
    return kept if kept and kept.closed_at == recent.closed_at and not kept.open else recent


def _within(incident: Incident, begin: float, end: float) -> bool:
    ended = incident.closed_at is not None and incident.closed_at < begin
    return incident.opened_at < end and not ended
