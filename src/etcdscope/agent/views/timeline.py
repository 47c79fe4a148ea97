"""The timeline of an incident: one short line for each real change.

Verdicts, effects and new wordings of the summary are entries too, because the API has always
listed them. They are marked as restating, and people are not shown them.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final

from etcdscope.agent.views.actions import BASELINE_SECONDS, Intervention
from etcdscope.agent.views.service import MemberService, Period
from etcdscope.agent.views.shapes import MomentObject, MomentWord, ServesWord
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.public.contract import evidence_object
from etcdscope.model.public.retrospect import began_at, end_label, over_after
from etcdscope.model.records import replace
from etcdscope.model.text.accepted import acceptance_note
from etcdscope.model.text.formatting import join_with_and, member_name, subject_label

# Changes within this time are one line.
TOGETHER_SECONDS: Final = 3.0
# The verdict may change a moment after the incident has closed.
AFTER_SECONDS: Final = 5.0
# A line is shown so often. Further repetitions are counted in the last one.
MOST_REPETITIONS: Final = 2
_SEVERITIES: Final = {
    Severity.INFO: "a note",
    Severity.WARNING: "a warning",
    Severity.CRITICAL: "critical",
}
_SERVICE_CHANGES: Final[Mapping[ServesWord, str]] = {
    "not at all": "stopped serving clients",
    "reads only": "began to refuse writes",
    "badly": "began to serve clients slowly or with errors",
    "well": "served clients normally again",
}
# The first clause with a remark, such as "m1 is down: connection refused".
_END_OF_GIST: Final = re.compile(r"[.;] (?=\S)")
# An entry, and a key that is equal for its repetitions.
_Keyed = tuple[str, MomentObject]


def moments(
    incident: Incident,
    events: Sequence[Event],
    verdicts: Sequence[Event],
    service: Sequence[MemberService] = (),
    actions: Sequence[Intervention] = (),
) -> tuple[MomentObject, ...]:
    """Return the timeline. ``events``: those of this incident."""
    versions = [(e.at, e.kind, e.incident) for e in events if e.incident]
    begin = incident.since - BASELINE_SECONDS
    end = (incident.closed_at or float("inf")) + AFTER_SECONDS
    during = [event for event in verdicts if incident.since - 1 <= event.at <= end]
    of_members = [*_elections(verdicts), *_service_changes(service)]
    found = [
        *_beginning(incident, versions),
        *_without_repetitions(_changes(versions)),
        *_without_repetitions((key, one) for key, one in of_members if begin <= one.at <= end),
        *_without_repetitions((one.kind, _moment(one.at, "action", one.say)) for one in actions),
        *_effects(events),
        *_verdicts(during),
    ]
    if incident.closed_at is not None:
        say = incident.note or f"{end_label(incident)} {over_after(incident, incident.closed_at)}."
        found.append(_moment(incident.closed_at, "closed", say))
    return tuple(sorted(found, key=lambda moment: moment.at))


def _moment(
    at: float,
    event: MomentWord,
    say: str,
    report: Incident | None = None,
    *,
    restates: bool = False,
) -> MomentObject:
    facts = tuple(evidence_object(e, report.names) for e in report.evidence) if report else ()
    return MomentObject(at=at, event=event, say=say, evidence=facts, restates=restates)


def _without_repetitions(entries: Iterable[_Keyed]) -> Iterator[MomentObject]:
    """Of a change that keeps happening, show the first and the last time."""
    ordered = sorted(entries, key=lambda entry: entry[1].at)
    totals, seen = Counter(key for key, one in ordered if not one.restates), Counter[str]()
    for key, one in ordered:
        seen[key] += not one.restates
        if one.restates or seen[key] == 1 or totals[key] <= MOST_REPETITIONS:
            yield one
        elif seen[key] == totals[key]:
            yield replace(one, say=f"{one.say} This was the last of {totals[key]} times.")
        elif one.event == "changed":
            yield replace(one, restates=True)


# --- the incident's own reports ------------------------------------------------------------------

_Version = tuple[float, EventKind, Incident]


def _beginning(incident: Incident, versions: Sequence[_Version]) -> Iterator[MomentObject]:
    subject = subject_label(incident.subject, incident.names)
    began = began_at(incident)
    is_prompt = incident.opened_at - began < TOGETHER_SECONDS
    yield _moment(began, "first-sign", f"First symptom on {subject}.", restates=is_prompt)
    for at, kind, one in versions or [(incident.opened_at, EventKind.OPENED, incident)]:
        if kind is EventKind.OPENED:
            say = f"Reported as {_SEVERITIES[one.severity]}. {_gist(one)}"
            yield _moment(at, "opened", say, one)


def _gist(incident: Incident) -> str:
    return f"{_END_OF_GIST.split(incident.summary)[0]}."


def _changes(versions: Sequence[_Version]) -> Iterator[_Keyed]:
    for (_, _, before), (at, kind, after) in pairwise(versions):
        if kind is not EventKind.CHANGED:
            continue
        if say := _change(before, after):
            key = f"{after.fault} {after.severity} {after.accepted}"
            yield key, _moment(at, "changed", say, after)
        elif after.summary != before.summary:
            yield "", _moment(at, "changed", f"{after.summary}.", after, restates=True)


def _change(before: Incident, after: Incident) -> str:
    """Say what has changed; nothing if only the wording or the numbers have."""
    if after.accepted != before.accepted:
        note = acceptance_note(after) if after.accepted else "it is no longer accepted"
        return f"{note[0].upper()}{note[1:]}."
    if after.severity != before.severity:
        return f"Now {_SEVERITIES[after.severity]}. {_gist(after)}"
    return _gist(after) if after.fault != before.fault else ""


# --- the members ---------------------------------------------------------------------------------


def _elections(verdicts: Sequence[Event]) -> Iterator[_Keyed]:
    led = [(e.at, e.verdict) for e in verdicts if e.verdict and e.verdict.leader]
    for (_, before), (at, after) in pairwise(led):
        if after.leader != before.leader:
            name = member_name(after.leader, after.names)
            yield "election", _moment(at, "election", f"{name} became the leader.")


def _service_changes(service: Sequence[MemberService]) -> Iterator[_Keyed]:
    changes = [(period, one.name) for one in service for period in _lasting_changes(one)]
    changes.sort(key=lambda change: change[0].begin)
    while changes:
        first = changes[0][0]
        together = [
            (period, name)
            for period, name in changes
            if period.serves == first.serves and period.begin - first.begin < TOGETHER_SECONDS
        ]
        changes = [change for change in changes if change not in together]
        names = join_with_and(sorted({name for _, name in together}))
        say = f"{names} {_SERVICE_CHANGES[first.serves]}."
        yield say, _moment(first.begin, "service", say)


def _lasting_changes(member: MemberService) -> Iterator[Period]:
    """Yield the periods that begin another kind of service, without those of a moment."""
    serves: ServesWord = "well"
    for one in member.periods:
        seconds = member.seconds(one.serves, (one.begin, one.begin + TOGETHER_SECONDS))
        lasts = seconds > TOGETHER_SECONDS / 2 or one is member.periods[-1]
        if lasts and one.serves not in (serves, "unknown"):
            serves = one.serves
            if one is not member.periods[0]:  # that one began at an unknown time
                yield one


# --- entries that restate ------------------------------------------------------------------------


def _verdicts(verdicts: Sequence[Event]) -> Iterator[MomentObject]:
    last = ""
    for event in verdicts:
        if event.verdict and event.verdict.sentence != last:
            last = event.verdict.sentence
            yield _moment(event.at, "verdict", last, restates=True)


def _effects(events: Sequence[Event]) -> Iterator[MomentObject]:
    """Yield each effect when it was first reported."""
    listed = set[str]()
    for event in events:
        effects = event.incident.effects if event.incident else ()
        for effect in effects:
            if effect not in listed:
                yield _moment(event.at, "effect", f"Effect: {effect}.", restates=True)
        listed.update(effects)
