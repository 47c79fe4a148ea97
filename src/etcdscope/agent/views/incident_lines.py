"""Incidents as the API gives them: the lines of `watch --json`, and what the web UI must know."""

from etcdscope.core.diagnose.causes import PAST_EVENTS
from etcdscope.core.diagnose.urgency import urgency
from etcdscope.model.incident import Event, Incident
from etcdscope.model.incident_labels import AGENT_CAUSES
from etcdscope.model.public.contract import IncidentLine, Line, latest_line, line_of
from etcdscope.model.records import replace


def incident_line(incident: Incident) -> IncidentLine:
    return _completed(latest_line(incident), incident)


def event_line(event: Event) -> Line:
    line = line_of(event)
    if event.incident and isinstance(line, IncidentLine):
        return _completed(line, event.incident)
    return line


def _completed(line: IncidentLine, incident: Incident) -> IncidentLine:
    line = replace(line, of_agent=incident.cause in AGENT_CAUSES)
    if not incident.open:
        return line
    return replace(line, urgency=int(urgency(incident)), closable=incident.cause in PAST_EVENTS)
