"""The timeline of an incident: first symptom, changes, effects, end."""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from itertools import pairwise

from etcdscope.model.finding import Evidence
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.protocols import Evaluation
from etcdscope.model.public.contract import evidence_object, subject_object
from etcdscope.model.public.reshaping import reshape
from etcdscope.model.records import replace
from etcdscope.model.signal import LOG_EVENT
from etcdscope.model.text.accepted import acceptance_note
from etcdscope.model.text.formatting import certainty, elapsed, subject_label
from etcdscope.model.values.logs import LogEvent
from etcdscope.surfaces.view.shapes import LogObject, MomentObject, SimilarObject

MOST_LINES = 200
MOST_SIMILAR = 10
# Seconds of log before the first symptom and after the end.
LOGS_BEFORE, LOGS_AFTER = 15.0, 15.0
# Maximum seconds of log: the reason of a long incident is at its beginning.
LOGS_SPAN = 120.0
_UPDATES = (EventKind.OPENED, EventKind.CHANGED)


def moments(
    incident: Incident, events: Sequence[Event], verdicts: Sequence[Event]
) -> tuple[MomentObject, ...]:
    """Return the timeline. ``events``: those of this incident."""
    versions = [(e.at, e.kind, e.incident) for e in events if e.incident]
    symptom = incident.id.partition("/")[0]
    first = f"First symptom: {symptom} on {subject_label(incident.subject, incident.names)}."
    found = [_moment(incident.since, "first-sign", first, incident.names)]
    found += [
        _moment(at, "opened", _opened(one), one.names, one.evidence)
        for at, kind, one in versions or [(incident.opened_at, EventKind.OPENED, incident)]
        if kind is EventKind.OPENED
    ]
    for (_, _, before), (at, kind, after) in pairwise(versions):
        found += _changes(at, kind, before, after)
    found += _effects(events)
    if incident.closed_at is not None:
        lasted = max(incident.closed_at - incident.since, 0.0)
        end = incident.note or f"Over after {elapsed(lasted)}."
        found.append(_moment(incident.closed_at, "closed", end, incident.names))
    found += _verdicts(incident, verdicts, {at for at, kind, _ in versions if kind in _UPDATES})
    return tuple(sorted(found, key=lambda moment: moment.at))


def _moment(
    at: float,
    event: str,
    say: str,
    names: Mapping[str, str],
    evidence: Iterable[Evidence] = (),
) -> MomentObject:
    facts = tuple(evidence_object(e, names) for e in evidence)
    return MomentObject(at=at, event=event, say=say, evidence=facts)  # type: ignore[arg-type]


def _verdicts(
    incident: Incident, verdicts: Sequence[Event], updated_at: Container[float]
) -> Iterator[MomentObject]:
    """Yield the verdicts during the incident, without repetitions.

    The verdict of an evaluation that opened or changed the incident only restates that.
    """
    last = ""
    for event in verdicts:
        within = incident.since - 1 <= event.at <= (incident.closed_at or float("inf")) + 5
        if event.verdict and within and event.verdict.sentence != last:
            last = event.verdict.sentence
            moment = _moment(event.at, "verdict", last, incident.names)
            yield replace(moment, restates=event.at in updated_at)


def _opened(incident: Incident) -> str:
    sure = certainty(incident.confidence)
    return f"{incident.cause} ({incident.severity}, {sure}): {incident.summary}."


def _changes(
    at: float, kind: EventKind, before: Incident, after: Incident
) -> Iterator[MomentObject]:
    changes = []
    if after.cause != before.cause:
        changes.append(f"the cause is now {after.cause}, {certainty(after.confidence)}")
    if after.severity != before.severity:
        changes.append(f"the severity is now {after.severity}")
    if after.accepted != before.accepted:
        changes.append(acceptance_note(after) if after.accepted else "it is no longer accepted")
    if after.subject != before.subject:
        changes.append(f"the incident now affects {subject_label(after.subject, after.names)}")
    if kind is EventKind.CHANGED and (changes or after.summary != before.summary):
        text = "; ".join(changes)
        say = f"{text[:1].upper()}{text[1:]}. {after.summary}." if text else f"{after.summary}."
        yield _moment(at, "changed", say, after.names, after.evidence)


def _effects(events: Sequence[Event]) -> Iterator[MomentObject]:
    """Yield each effect when it first appeared."""
    listed = set[str]()
    for event in events:
        effects = event.incident.effects if event.incident else ()
        # A new effect is no event by itself, so the time of the last ones is unknown.
        label = "Effect during the incident" if event.kind is EventKind.CLOSED else "Effect"
        for effect in effects:
            if effect not in listed:
                yield _moment(event.at, "effect", f"{label}: {effect}.", event.names)
        listed.update(effects)


# --- similar incidents, log lines ----------------------------------------------------------------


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
