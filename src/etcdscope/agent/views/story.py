"""What accompanies an incident: similar incidents, and the members' log lines."""

from collections.abc import Iterable, Iterator, Mapping

from etcdscope.agent.views.shapes import LogObject, SimilarObject
from etcdscope.model.incident import Incident
from etcdscope.model.protocols import Evaluation
from etcdscope.model.public.contract import subject_object
from etcdscope.model.public.reshaping import reshape
from etcdscope.model.signal import LOG_EVENT
from etcdscope.model.values.logs import LogEvent

MOST_LINES = 200
MOST_SIMILAR = 10
# Seconds of log before the first symptom and after the end.
LOGS_BEFORE, LOGS_AFTER = 15.0, 15.0
# Maximum seconds of log: the reason of a long incident is at its beginning.
LOGS_SPAN = 120.0


def similar(incident: Incident, others: Iterable[Incident]) -> tuple[SimilarObject, ...]:
    """Return earlier incidents with the same cause, the newest first."""
    before = [
        one
        for one in others
        if one.cause == incident.cause
        and one.id != incident.id
        and one.opened_at < incident.opened_at
    ]
    before.sort(key=lambda one: -one.opened_at)
    return tuple(
        reshape(
            SimilarObject,
            one,
            severity=str(one.severity),
            subject=subject_object(one.subject, one.names),
        )
        for one in before[:MOST_SIMILAR]
    )


def logs_span(incident: Incident) -> tuple[float, float]:
    """Return begin and end of the log lines to show with an incident."""
    begin = incident.since - LOGS_BEFORE
    end = (incident.closed_at or float("inf")) + LOGS_AFTER
    return begin, min(end, begin + LOGS_SPAN)


def log_lines(
    evaluations: Iterable[Evaluation], span: tuple[float, float], names: Mapping[str, str]
) -> Iterator[LogObject]:
    """Yield the log events of these evaluations that members wrote within the span."""
    for evaluation in evaluations:
        for reading in evaluation.readings:
            for seen in reading.observations:
                event = seen.value
                if seen.signal is not LOG_EVENT or not isinstance(event, LogEvent):
                    continue
                if span[0] <= event.at <= span[1]:
                    member = event.member or reading.member
                    name = names.get(member) or reading.endpoint.removeprefix("log:")
                    message = " ".join(filter(None, (event.text, event.error)))
                    yield reshape(LogObject, event, member=member, name=name, message=message)
