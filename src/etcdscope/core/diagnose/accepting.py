"""Marks the incidents that the user has accepted, for as long as they get no worse."""

from collections.abc import Iterator, Sequence
from math import inf

from etcdscope.core.diagnose.causes import ABSENT, ISOLATED, may_take_quorum
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.model.acceptance import Acceptance, AcceptedCauses
from etcdscope.model.finding import Subject
from etcdscope.model.incident import Event, EventKind, Incident, Verdict, needing_attention
from etcdscope.model.incident_labels import built_in_labels, protected_causes
from etcdscope.model.public.reshaping import moment
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and

_MEMBER_LOST = ABSENT | ISOLATED


def mark_accepted(
    tracking: Tracking, events: Sequence[Event], accepted: AcceptedCauses, verdict: Verdict | None
) -> tuple[Tracking, list[Event]]:
    """Mark incidents and their events. The start and the end of an acceptance are events too."""
    quorum_lost = _lacks_quorum(verdict)
    incidents, marked_events = [], list(events)
    for before in tracking.open:
        acceptance = acceptance_of(
            before.incident, _subjects(before), accepted, tracking.at, quorum_lost=quorum_lost
        )
        tracked = replace(before, incident=_marked(before.incident, acceptance))
        incidents.append(tracked)
        if tracked.incident != before.incident:
            marked_events = _announced(marked_events, tracked.shown, acceptance, tracking.at)
    return replace(tracking, open=tuple(incidents)), marked_events


def acceptance_of(
    incident: Incident,
    subjects: Sequence[Subject],
    accepted: AcceptedCauses,
    now: float,
    *,
    quorum_lost: bool,
) -> Acceptance | None:
    """Return the acceptance that covers the incident for the longest time."""
    valid = [
        one for one in accepted.acceptances if incident.severity <= one.severity and now < _end(one)
    ]
    if not valid:
        return None
    covering = []
    for cause in sorted(_causes_to_accept(incident, quorum_lost=quorum_lost)):
        for subject in subjects:
            about = replace(incident, subject=subject)
            matching = [
                one for one in valid if cause in one.causes and _selects(one, about, accepted)
            ]
            if not matching:
                return None
            covering.append(max(matching, key=_end))
    return min(covering, key=_end)


def unapplied_acceptances(
    tracking: Tracking, accepted: AcceptedCauses, verdict: Verdict | None
) -> Iterator[str]:
    """Explain why incidents count although an ``[accept]`` table has their cause and labels."""
    for tracked in tracking.open:
        incident = tracked.incident
        for one in accepted.acceptances if needing_attention([incident]) else ():
            if one.name and incident.cause in one.causes and _selects(one, incident, accepted):
                why = _obstacle(one, incident, tracking.at, quorum_lost=_lacks_quorum(verdict))
                yield f"accept.{one.name} does not apply to {incident.cause}: {why}."


def _obstacle(acceptance: Acceptance, incident: Incident, now: float, *, quorum_lost: bool) -> str:
    if now >= _end(acceptance):
        return f"it ended at {moment(_end(acceptance))}"
    if incident.severity > acceptance.severity:
        return (
            f"the table accepts at most {acceptance.severity}; to accept this incident too, set"
            f' severity = "{incident.severity}"'
        )
    if others := _causes_to_accept(incident, quorum_lost=quorum_lost) - acceptance.causes:
        return f"it has led to {join_with_and(sorted(others))}, which the table does not name"
    return "it also affects a member that the matchers leave out"


def _lacks_quorum(verdict: Verdict | None) -> bool:
    return verdict is not None and (verdict.margin or 0) < 0


def _selects(acceptance: Acceptance, incident: Incident, accepted: AcceptedCauses) -> bool:
    labels = {**accepted.labels, **built_in_labels(incident, accepted.cluster_name)}
    return all(matcher.matches(labels) for matcher in acceptance.matchers)


def _causes_to_accept(incident: Incident, *, quorum_lost: bool) -> set[str]:
    """Return the cause, and the effects that accepting it does not include."""
    is_involved = quorum_lost and may_take_quorum(incident.cause)
    causes = {incident.cause, *protected_causes(incident, quorum_lost=is_involved)}
    # A known weakness that takes a member out has become worse, although both are warnings.
    if incident.cause not in _MEMBER_LOST:
        causes |= _MEMBER_LOST.intersection(incident.effects)
    return causes


def _subjects(tracked: OpenIncident) -> list[Subject]:
    """Return all that have the fault, because one incident can stand for several members."""
    incident = tracked.incident
    joined = (subject for cause, subject in tracked.keys if cause == incident.cause)
    return sorted({incident.subject, *joined, *map(Subject.member, incident.failed_together)})


def _end(acceptance: Acceptance) -> float:
    return inf if acceptance.until is None else acceptance.until


def _marked(incident: Incident, acceptance: Acceptance | None) -> Incident:
    if acceptance is None:
        return replace(incident, accepted="", accepted_until=None)
    return replace(incident, accepted=acceptance.reason, accepted_until=acceptance.until)


def _announced(
    events: Sequence[Event], incident: Incident, acceptance: Acceptance | None, now: float
) -> list[Event]:
    """Mark the events of the incident, or add one if it has none."""
    if not any(event.incident and event.incident.id == incident.id for event in events):
        change = Event(EventKind.CHANGED, now, incident.cluster, incident, names=incident.names)
        return [*events, change]
    return [
        replace(event, incident=_marked(event.incident, acceptance))
        if event.incident and event.incident.id == incident.id
        else event
        for event in events
    ]
