"""What holds for any sequence of findings. The sequences are drawn from the real catalogue."""

import re
from collections import defaultdict
from dataclasses import dataclass
from random import Random

import pytest
from tests.core.diagnose.detectors import CONTEXT, NAMES, T

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.causes import DISTURBING, EPISODIC, SYMPTOMS, explanations_for
from etcdscope.core.diagnose.lifecycle.flapping import MAX_HOLD_SECONDS
from etcdscope.core.diagnose.lifecycle.follow import follow
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.model.finding import CLUSTER, Finding, Severity, Subject
from etcdscope.model.records import replace

CATALOG = {one.id: replace(one, runbook=()) for one in DETECTORS}
PLANNED = sorted(one.id for one in DETECTORS if one.planned)
DISTURBANCES = sorted(DISTURBING - SYMPTOMS - {*PLANNED})
FAULTS = sorted(
    one.id
    for one in DETECTORS
    if one.opens_after <= 5 and not (one.planned or one.momentary or one.id in SYMPTOMS)
)
MEMBERS = [Subject.member(member) for member in NAMES]
RECOVERY_SECONDS = 10


@dataclass(frozen=True)
class Span:
    """A finding, and the seconds in which it is found."""

    cause: str
    subject: Subject
    severity: Severity
    begin: int
    end: int

    def finding(self):
        return Finding(self.subject, self.severity, self.cause, detector=self.cause)


def events_of(spans, restarts=()):
    """Evaluate once a second until all is closed. A restart keeps only what events have stored."""
    tracking, events, end = Tracking(), [], max(span.end for span in spans)
    for second in range(end + 2 * int(MAX_HOLD_SECONDS)):
        if second in restarts:
            stored = {event.incident.id: event.incident for event in events}.values()
            restored = (OpenIncident.restored(one, T + second) for one in stored if one.open)
            tracking = Tracking(open=tuple(restored))
        found = {(s.cause, s.subject): s.finding() for s in spans if s.begin <= second < s.end}
        recovering = {
            (one.cause, one.subject): "it catches up"
            for span in spans
            if span.cause in DISTURBING and 0 <= second - span.end < RECOVERY_SECONDS
            for one in (tracked.incident for tracked in tracking.open)
            if one.cause in DISTURBING | SYMPTOMS
            and (one.subject == CLUSTER or one.subject.touches(span.subject.name))
        }
        findings = [*found.values()]
        tracking, new = follow(tracking, findings, T + second, CATALOG, CONTEXT, (), recovering)
        events += new
        if second > end and not tracking.open:
            break
    return events


def pages(events):
    return len({e.incident.id for e in events if e.incident.severity > Severity.INFO})


def problem(dice, cause, subject):
    """Return a fault or planned work, perhaps in episodes, with some of its symptoms."""
    paging = dice.choice([Severity.WARNING, Severity.CRITICAL])
    severity = Severity.INFO if cause in PLANNED else paging
    symptoms = sorted(symptom for symptom in SYMPTOMS if explanations_for(cause, symptom))
    episodes = dice.randint(1, 3) if cause in EPISODIC else 1
    spans, begin = [], 0
    for _ in range(episodes):
        end = begin + dice.randint(6, 12 if episodes > 1 else 30)
        spans.append(Span(cause, subject, severity, begin, end))
        for symptom in dice.sample(symptoms, min(dice.randint(1, 4), len(symptoms))):
            seconds = dice.randrange(begin, end), end + dice.randint(0, RECOVERY_SECONDS)
            spans.append(Span(symptom, subject, Severity.WARNING, *seconds))
        begin = end + dice.randint(6, 15)
    return spans


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("seed", range(40))
def test_every_incident_opens_once_and_closes_once(seed):
    dice = Random(seed)
    causes = dice.sample(sorted(DISTURBING | SYMPTOMS), 5) + dice.sample(FAULTS, 2)
    subjects = [*MEMBERS, CLUSTER, Subject.link("a1", "a2")]
    spans = [
        Span(
            dice.choice(causes),
            dice.choice(subjects),
            dice.choice([*Severity]),
            begin,
            begin + dice.randint(1, 25),
        )
        for begin in dice.choices(range(120), k=16)
    ]

    kinds = defaultdict(list)
    for event in events_of(spans, restarts=dice.sample(range(150), dice.randint(0, 2))):
        kinds[event.incident.id].append(event.kind)

    assert kinds
    for ident, history in kinds.items():
        assert re.fullmatch("opened( changed)* closed", " ".join(history)), ident


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("cause", DISTURBANCES)
def test_a_symptom_opens_no_second_incident(cause):
    dice = Random(cause)
    for _ in range(4):
        spans = problem(dice, cause, dice.choice(MEMBERS))

        assert len({event.incident.id for event in events_of(spans)}) == 1, spans


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("cause", [*PLANNED, *DISTURBANCES])
def test_an_independent_critical_fault_pages_during_any_problem_and_its_recovery(cause):
    dice = Random(cause)
    for _ in range(5):
        first, second = dice.sample(MEMBERS, 2)
        spans = problem(dice, cause, first)
        others = [
            f for f in FAULTS if f != cause and not any(explanations_for(s.cause, f) for s in spans)
        ]
        begin = dice.randrange(max(span.end for span in spans) + RECOVERY_SECONDS)
        fault = Span(dice.choice(others), second, Severity.CRITICAL, begin, begin + 12)

        reported = [event.incident for event in events_of([*spans, fault]) if event.incident.open]

        named = {(one.cause, one.subject, one.severity) for one in reported}
        assert (fault.cause, second, Severity.CRITICAL) in named, (fault, spans)


@pytest.mark.replay
@pytest.mark.sampled(12)
@pytest.mark.parametrize("cause", [*PLANNED, *DISTURBANCES])
def test_a_restart_at_any_step_neither_adds_nor_loses_a_page(cause):
    dice = Random(cause)
    spans = problem(dice, cause, dice.choice(MEMBERS))
    begin = dice.randrange(spans[0].end)
    spans.append(Span("auth-diverged", CLUSTER, Severity.CRITICAL, begin, begin + 3))
    expected = 1 if cause in PLANNED else 2
    assert pages(events_of(spans)) == expected, spans

    for second in range(max(span.end for span in spans) + 2):
        assert pages(events_of(spans, restarts=[second])) == expected, (second, spans)
