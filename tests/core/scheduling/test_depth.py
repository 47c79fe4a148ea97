"""How often detectors run, and for how long a fault gets fast polling."""

from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise

import pytest
from tests.core.diagnose.test_step import kinds, run, swept
from tests.core.scheduling.stepping import stepped
from tests.simulation.scenario import ScenarioEvent
from tests.virtual_time import T0

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.detector import Detector, detector
from etcdscope.core.diagnose.step import (
    State,
)
from etcdscope.core.scheduling.activity import TRIGGER_LIFETIME_SECONDS
from etcdscope.core.scheduling.profile import CHECK, SINGLE
from etcdscope.core.scheduling.readings import state_changed
from etcdscope.model.evaluation import Depth
from etcdscope.model.finding import Finding, Limits, Severity, Subject
from etcdscope.model.incident import EventKind
from etcdscope.model.reading import Failure, Observation, Reading, Value
from etcdscope.model.signal import (
    DB_BYTES,
    LEADER,
    PROC_STATE,
    STATUS_ERRORS,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window


def counted(
    seconds: float, *events: ScenarioEvent, detectors: Sequence[Detector] = ()
) -> list[float]:
    """Return when detectors ran, in seconds from the begin."""
    at: list[float] = []

    @detector("counting")
    def counting(window: Window, limits: Limits) -> Iterator[Finding]:
        """Count."""
        at.append(round(window.now - T0, 2))
        yield from ()

    run(State((counting, *detectors)), swept(*events, seconds=seconds))
    return at


def test_detectors_of_a_steady_cluster_run_when_metrics_have_come() -> None:
    ran = [at for at in counted(40) if at > 20.0]

    assert len(ran) == 8
    assert all(at % 5.0 < 2.0 for at in ran)


def test_verdict_is_renewed_every_second_while_detectors_rest() -> None:
    indexes = {
        schedule.activity.verdict_at: state.verdict.members[0].committed_index
        for schedule, state, evaluation, _ in stepped(State(DETECTORS), swept(seconds=25))
        if evaluation.now > T0 + 15
    }

    assert all(b - a <= 1.0 for a, b in pairwise(indexes))
    assert len(set(indexes.values())) >= 5  # Status is polled every two seconds


@pytest.mark.replay
def test_detectors_run_at_every_tick_after_a_failed_poll_and_then_less_often() -> None:
    ran = [at for at in counted(40, ScenarioEvent(10.1, "m2", "killed")) if at > 10.25]

    assert ran[:8] == [round(10.5 + i * SINGLE.tick, 2) for i in range(8)]
    assert all(b - a <= 1.0 for a, b in pairwise(ran))
    assert len([at for at in ran if at > 30]) <= 12


def test_state_change_is_evaluated_at_once_and_new_numbers_are_not() -> None:
    def brings(signal: Signal, *values: Value) -> list[float]:
        """Return at which ticks a verdict was made, if those after the first bring these values."""
        readings = [
            Reading(SourceName.STATUS, "", T0 + i / 4, 0, "a1", (Observation(signal, value),))
            for i, value in enumerate(values)
        ]
        results = stepped(State(DETECTORS), [(reading.at, [reading]) for reading in readings])
        evaluations = (result.evaluation for result in results)
        return [one.now - T0 for one in evaluations if one.scope.depth is not Depth.READINGS]

    assert brings(DB_BYTES, 1.0, 2.0, 3.0, 4.0, 5.0, 6.0) == [0.0, 1.0]
    assert brings(LEADER, "a1", "a1", "b2", "b2", "b2", "b2") == [0.0, 0.5]
    assert brings(STATUS_ERRORS, (), (), (), ("alarm:NOSPACE",), ()) == [0.0, 0.75, 1.0]


@pytest.mark.replay
@pytest.mark.parametrize(
    "event",
    [
        pytest.param(ScenarioEvent(10.1, "m1", "killed"), id="the leader dies"),
        pytest.param(ScenarioEvent(10.1, "m2", "killed"), id="a follower dies"),
        pytest.param(ScenarioEvent(10.1, "m1", "frozen"), id="the leader freezes"),
        pytest.param(ScenarioEvent(10.1, "m2", "isolated"), id="a follower is cut off"),
    ],
)
def test_idle_interval_does_not_delay_hard_faults(event: ScenarioEvent) -> None:
    evaluations = swept(event, seconds=20)

    resting, always = (
        run(State(DETECTORS), evaluations, profile)[1] for profile in (SINGLE, CHECK)
    )

    opened = kinds(always, EventKind.OPENED)
    assert opened
    assert kinds(resting, EventKind.OPENED) == opened


def fast_interval(
    severity: Callable[[float], Severity], *, seconds: int, every: int = 1
) -> list[int]:
    """Return in which seconds fast polling was asked for, of a finding with that severity then."""

    @detector("standing")
    def standing(window: Window, limits: Limits) -> Iterator[Finding]:
        """Accuse."""
        yield Finding(Subject.member("a1"), severity(window.now - T0), "it is so")

    return triggered(State((standing,)), [(T0 + s, []) for s in range(0, seconds, every)])


def triggered(state, evaluations):
    results = stepped(state, evaluations)
    return [one.evaluation.now - T0 for one in results if one.schedule.activity.triggered]


def test_no_data_is_no_trigger():
    assert triggered(State(DETECTORS), [(T0, [])]) == []


def test_fast_polling_ends_after_ten_minutes() -> None:
    asked = fast_interval(lambda _: Severity.WARNING, seconds=700)

    assert asked == list(range(round(TRIGGER_LIFETIME_SECONDS)))


def test_fast_polling_restarts_if_severity_rises() -> None:
    def worse(at: float) -> Severity:
        return Severity.WARNING if at < 2000 else Severity.CRITICAL

    asked = fast_interval(worse, seconds=4000, every=10)

    assert asked == [
        *range(0, round(TRIGGER_LIFETIME_SECONDS), 10),
        *range(2000, 2000 + round(TRIGGER_LIFETIME_SECONDS), 10),
    ]


def test_info_does_not_trigger_fast_polling() -> None:
    assert fast_interval(lambda _: Severity.INFO, seconds=10) == []


def test_fast_polling_ends_for_a_member_that_stays_down_and_restarts_at_the_next_failure() -> None:
    def looked(at: float, *failing: str) -> list[Reading]:
        return [
            Reading.failed(SourceName.STATUS, e, at, Failure.REFUSED)
            if e in failing
            else Reading(SourceName.STATUS, e, at)
            for e in ("http://m1:2379", "http://m2:2379", "http://m3:2379")
        ]

    evaluations = []
    for second in range(0, 3000, 10):
        gone = ("http://m2:2379", *(("http://m3:2379",) if second >= 2000 else ()))
        evaluations.append((T0 + second, looked(T0 + second, *gone)))

    assert triggered(State(()), evaluations) == [
        *range(0, round(TRIGGER_LIFETIME_SECONDS), 10),
        *range(2000, 2000 + round(TRIGGER_LIFETIME_SECONDS), 10),
    ]


@pytest.mark.parametrize(
    ("before", "after", "changed"),
    [("S", "R", False), ("R", "S", False), ("S", "T", True), ("T", "R", True), ("R", "gone", True)],
)
def test_a_process_that_runs_and_sleeps_in_turn_is_in_one_state(
    before: str, after: str, *, changed: bool
) -> None:
    def of_host(at: float, state: str) -> list[Reading]:
        seen = (Observation(PROC_STATE, state),)
        return [Reading(SourceName.HOST, "http://m1", at, member="a1", observations=seen)]

    window = slide(Window(), of_host(T0, before), T0)

    assert state_changed(window, of_host(T0 + 5, after)) is changed
