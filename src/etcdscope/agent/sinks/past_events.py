"""Reduces the events of the minutes that a starting agent reads from Prometheus to their outcome.

Receivers have been notified of those minutes by the previous run, or no longer need to be.
"""

from collections.abc import Iterable, Iterator, Sequence

from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.records import replace


class PastEvents:
    """The last event of each incident from before ``until``. ``known``: open at the start."""

    def __init__(self, until: float, known: Iterable[Incident]) -> None:
        self.until = until
        self._known = {incident.id: incident for incident in known}
        self._last: dict[str, Event] = {}

    def hold(self, events: Sequence[Event]) -> list[Event]:
        """Keep the events of incidents, and return the others."""
        self._last |= {event.incident.id: event for event in events if event.incident}
        return [event for event in events if not event.incident]

    def outcome(self) -> Iterator[Event]:
        """Yield one event for each incident that differs from what receivers know."""
        for incident_id, event in self._last.items():
            known, is_closed = self._known.get(incident_id), event.kind is EventKind.CLOSED
            if known is None:
                if not is_closed:
                    yield replace(event, kind=EventKind.OPENED)
            elif is_closed or (event.incident and _headline(event.incident) != _headline(known)):
                yield event


def _headline(incident: Incident) -> tuple[object, ...]:
    return incident.cause, incident.subject, incident.severity
