"""Incidents as people hear of them: for as long as they are at least a warning."""

from collections.abc import Iterable

from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, EventKind, Incident, serious
from etcdscope.model.records import replace


class PagingFilter:
    """Opens an incident when it becomes a warning, and closes it when it is none any more.

    The page ends when only a note is left, as in Alertmanager: a note may stay for days.
    """

    def __init__(self) -> None:
        self._open: dict[str, Incident] = {}

    def resume(self, incidents: Iterable[Incident]) -> None:
        self._open |= {incident.id: incident for incident in serious(incidents)}

    def follow(self, event: Event) -> Event | None:
        """Return the event as people get it, None if they do not. Call it once for each event."""
        if (incident := event.incident) is None:
            return None
        paged = self._open.pop(incident.id, None)
        if incident.severity is Severity.INFO:
            return _over(event, paged, incident) if paged else None
        if event.kind is EventKind.CLOSED:
            return event
        self._open[incident.id] = incident
        return event if paged else replace(event, kind=EventKind.OPENED)


def _over(event: Event, paged: Incident, left: Incident) -> Event:
    note = left.note or f"Only a note is left: {left.summary}."
    ended = replace(paged, closed_at=event.at, note=note)
    return replace(event, kind=EventKind.CLOSED, incident=ended)
