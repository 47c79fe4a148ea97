"""An evaluation skips the detectors and runbooks that would give the same result again."""

import pytest
from tests.core.detect.windows import window

from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.families.members.security import (
    certificate_expired,
    certificate_expiring,
)
from etcdscope.core.detect.traits import Trait
from etcdscope.core.diagnose.kept_runbooks import RENEW_AFTER_SECONDS
from etcdscope.core.diagnose.step import State, step
from etcdscope.model.evaluation import Depth, EvaluationScope
from etcdscope.model.finding import CLUSTER, BlindSpot, Finding, Limits, Severity
from etcdscope.model.incident import Step
from etcdscope.model.reading import Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import CERTIFICATE_END, WAL_FSYNC
from etcdscope.model.source import SourceName

START = 1_800_000_000.0
DAY = 86_400.0


def recording(name="counting", results=lambda _second: (), **options):
    """Return a detector, and the list of the seconds at which it has run."""
    ran = []

    @detector(name, **options)
    def counting(window, limits):
        ran.append(window.now - START)
        yield from results(ran[-1])

    return counting, ran


def evaluated(state, seconds, polls=None, depth=Depth.AFFECTED):
    """Evaluate at these seconds. ``polls``: the source that has a reading, by second."""
    for second in seconds:
        source, now = (polls or {}).get(second), START + second
        readings = [Reading(source, "http://m1:2379", now)] if source else []
        state, _ = step(state, readings, now, EvaluationScope(depth))
    return state


@pytest.mark.parametrize(
    ("options", "polls", "expected"),
    [
        pytest.param({}, {}, [0, 5, 10], id="without input, every five seconds"),
        pytest.param({}, {2: SourceName.METRICS}, [0, 2, 7], id="a scrape"),
        pytest.param({}, {2: SourceName.STATUS}, [0, 5, 10], id="a frequent poll"),
        pytest.param(
            {"depends_on": (SourceName.STATUS,)},
            {2: SourceName.STATUS, 3: SourceName.LOGS, 4: SourceName.METRICS},
            [0, 2, 4, 9],
            id="the sources that it declares, and scrapes",
        ),
        pytest.param(
            {"needs": (WAL_FSYNC,), "period": 8.0},
            {2: SourceName.METRICS},
            [0, 8],
            id="with a period, new numbers are no input",
        ),
        pytest.param(
            {"depends_on": (SourceName.BACKUP,), "period": 8.0},
            {2: SourceName.BACKUP},
            [0, 2, 10],
            id="with a period, a rare reading is",
        ),
        pytest.param(
            {"period": 30.0, "deadlines": lambda *_: (START - 1, START + 6.5)},
            {},
            [0, 7],
            id="a deadline",
        ),
        pytest.param({"traits": Trait.ABSENT}, {}, [*range(11)], id="availability"),
        pytest.param({"planned": True}, {}, [*range(11)], id="planned work"),
    ],
)
def test_a_detector_runs_when_it_is_due(options, polls, expected):
    counting, ran = recording(**options)

    evaluated(State((counting,)), range(11), polls)

    assert ran == expected


def test_a_full_evaluation_skips_nothing():
    counting, ran = recording(period=30.0)

    evaluated(State((counting,)), range(3), depth=Depth.ALL)

    assert ran == [0, 1, 2]


def test_an_input_that_arrives_in_a_triage_is_evaluated_after_it():
    counting, ran = recording()
    state = evaluated(State((counting,)), [0])

    state = evaluated(state, [1, 2], {1: SourceName.METRICS}, Depth.AVAILABILITY)
    evaluated(state, [3, 4])

    assert ran == [0, 3]


def test_other_thresholds_and_a_clock_that_is_set_back_make_every_detector_due():
    counting, ran = recording(period=30.0)
    state = evaluated(State((counting,)), [10, 11])

    evaluated(replace(state, limits={"counting": Limits({"warning": 1.0})}), [12, 13, 5, 6])

    assert ran == [10, 12, 5]


def test_a_detector_runs_for_as_long_as_it_finds_something():
    found = Finding(CLUSTER, Severity.INFO, "it is so")
    counting, ran = recording(results=lambda at: [found] * (at < 2), period=30.0, opens_after=9.0)

    evaluated(State((counting,)), range(6))

    assert ran == [0, 1, 2]


def test_a_skipped_detector_keeps_its_blind_spot_once_that_is_reported():
    counting, ran = recording(results=lambda _: [BlindSpot("host", CLUSTER, "no")], period=30.0)

    state = evaluated(State((counting,)), range(6))

    assert ran == [0, 1, 2]
    assert [spot.source for spot in state.judged.blind_spots] == ["host"]


def test_a_new_symptom_runs_its_possible_causes_at_once():
    down = Finding(CLUSTER, Severity.WARNING, "it is down")
    symptom, _ = recording("member-down", lambda at: [down] * (at == 3), traits=Trait.ABSENT)
    cause, cause_ran = recording("disk-full", period=30.0)
    other, other_ran = recording("tls-off", period=30.0)

    evaluated(State((cause, other, symptom)), range(4))

    assert (cause_ran, other_ran) == ([0, 3], [0])


@pytest.mark.parametrize(
    ("certificates", "left"), [(certificate_expiring, 30 * DAY + 2), (certificate_expired, 2)]
)
def test_a_certificate_is_a_deadline(certificates, left):
    now = window().now
    seen = window({"m1": {CERTIFICATE_END: {"client": now + left}}})

    due_at = certificates.due_at(seen)

    assert due_at == now + 2 < now + SLOW_PERIOD_SECONDS
    assert not certificates(seen)
    assert certificates(replace(seen, now=due_at))


def rendered_at(polls=None, other_fault_from=99, depth=Depth.AFFECTED):
    """Return the seconds at which the runbook of a lasting fault was rendered."""
    found, seconds = Finding(CLUSTER, Severity.WARNING, "it is so"), []
    lasting, _ = recording("lasting", lambda _: [found], runbook=(Step("Mend it."),))
    other, _ = recording("other", lambda at: [found] * (at >= other_fault_from), opens_after=99.0)

    def fit_to(window, steps, _values, _faults):
        seconds.append(window.now - START)
        return steps

    state = evaluated(State((lasting, other), fit_to=fit_to), range(64), polls, depth)
    assert state.incidents[0].runbook[0].say == "Mend it."
    return seconds


def test_a_runbook_is_rendered_again_only_when_what_it_is_made_of_may_have_changed():
    assert rendered_at({9: SourceName.METRICS}) == [0, RENEW_AFTER_SECONDS]
    assert rendered_at({9: SourceName.BACKUP}) == [0, 9]
    assert rendered_at(other_fault_from=10) == [0, 10]
    assert rendered_at(depth=Depth.ALL) == [*range(64)]
