"""Writes the agent's events as the lines below a scenario."""

from tests.simulation.run import Run
from tests.virtual_time import T0

from etcdscope.core.diagnose.step import outline
from etcdscope.model.finding import Subject
from etcdscope.model.incident import Event, EventKind


def lines_of(run: Run) -> list[str]:
    verdicts = "verdicts" in run.scenario.flags
    events = (event for process in run.processes for event in _without_repeats(process.events))
    return [line(e) for e in events if verdicts or e.kind is not EventKind.VERDICT]


def _without_repeats(events):
    """Leave out the verdicts in which only a member's service has changed. No line shows it."""
    last = None
    for event in events:
        if event.verdict is None or outline(event.verdict) != last:
            yield event
        if event.verdict:
            last = outline(event.verdict)


def line(event: Event) -> str:
    at = f"{event.at - T0:.1f}".removesuffix(".0")
    return f"{at + 's':>7} {event.kind.value} {_description(event)}"


def _description(event: Event) -> str:
    if incident := event.incident:
        what = f"{incident.cause} {_name(incident.subject, event)}".strip()
        if event.kind is EventKind.CLOSED:
            return f"{what}: {incident.note}"
        also = f" (explains {', '.join(incident.effects)})" if incident.effects else ""
        return f"{what} {incident.severity}: {incident.summary}{also}"
    if spot := event.blind_spot:
        why = f": {spot.why}" if event.kind is EventKind.BLIND_SPOT else ""
        return f"{spot.detector} {spot.source} of {_name(spot.subject, event)}{why}"
    return f"{event.verdict.level.value}: {event.verdict.sentence}"


def _name(subject: Subject, event: Event) -> str:
    ends = [event.names.get(end, end) for end in (subject.name, subject.to) if end]
    return "→".join(ends) or subject.kind
