"""The one step of judgement: pure, and never at a loss."""

from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise
from unittest.mock import patch

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st
from tests.simulation.run import readings_of
from tests.simulation.scenario import ScenarioEvent, parse
from tests.virtual_time import T0

from etcdscope.detect.catalog import DETECTORS
from etcdscope.detect.detector import Detector, detector
from etcdscope.diagnose.lifecycle.state import RESTORED_HOLD_SECONDS
from etcdscope.diagnose.polling import TRIGGER_LIFETIME_SECONDS
from etcdscope.diagnose.step import (
    BLIND_SPOT_DELAY_SECONDS,
    IDLE_INTERVAL_SECONDS,
    STABLE_INTERVAL_SECONDS,
    State,
    step,
)
from etcdscope.model.cluster import Alarm, Member, MemberList
from etcdscope.model.finding import Finding, Limits, Severity, Subject
from etcdscope.model.incident import Event, EventKind, Step
from etcdscope.model.reading import Failure, Histogram, Observation, Reading, Value
from etcdscope.model.records import replace
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import (
    CURRENT_REVISION,
    DB_BYTES,
    LEADER,
    MEMBER_LIST,
    STATUS_ERRORS,
    TABLE,
    Kind,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.monitoring.engine import TICK_SECONDS
from etcdscope.runbooks.incidents import fit_to

Sweeps = Sequence[tuple[float, tuple[Reading, ...]]]


def swept(*events: ScenarioEvent, seconds: float) -> Sweeps:
    """Return the agent's readings of three members with these events, in ticks of equal length."""
    end = seconds + STABLE_INTERVAL_SECONDS  # readings are recorded only with their evaluation
    scenario = replace(parse(f"cluster m1 m2 m3 leader=m1\n{end}s end"), events=events)
    with patch("etcdscope.app.watching.HeartbeatSource", lambda _: None):  # as if it were shown
        polled = readings_of(scenario)
    readings = sorted(polled, key=lambda reading: reading.ended)
    ticks = (T0 + TICK_SECONDS * (number + 1) for number in range(round(seconds / TICK_SECONDS)))
    return [(t, tuple(r for r in readings if t - TICK_SECONDS <= r.ended < t)) for t in ticks]


def run(state: State, evaluations: Sweeps) -> tuple[State, list[Event]]:
    effects: list[Event] = []
    for now, readings in evaluations:
        state, seen = step(state, readings, now)
        effects += seen
    return state, effects


def kinds(effects: Sequence[Event], *wanted: EventKind) -> list[tuple[EventKind, float]]:
    return [(e.kind, round(e.at - T0, 2)) for e in effects if e.kind in wanted]


def test_same_evaluations_give_the_same_events() -> None:
    evaluations = swept(ScenarioEvent(5.0, "m2", "killed"), seconds=10)

    one, other = (run(State(DETECTORS), evaluations) for _ in range(2))

    assert one[1] == other[1]
    assert one[0] == other[0]


def test_step_leaves_its_inputs_as_they_were() -> None:
    evaluations = swept(ScenarioEvent(2.0, "m2", "killed"), seconds=4)
    before, _ = run(State(DETECTORS), evaluations[:10])
    now, readings = evaluations[10]

    first = step(before, readings, now)
    again = step(before, readings, now)

    assert first == again


def test_no_data_is_no_finding() -> None:
    state, effects = step(State(DETECTORS), [], T0)

    assert effects == []
    assert state.verdict is not None
    assert state.verdict.level == "unknown"
    assert not state.fast_polling


# --- how often detectors run ---------------------------------------------------------------------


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


def test_detectors_of_a_calm_cluster_run_when_metrics_have_come() -> None:
    ran = [at for at in counted(40) if at > 20.0]

    assert len(ran) == 8
    assert all(at % 5.0 < 2.0 for at in ran)


def test_verdict_is_renewed_every_second_while_detectors_rest() -> None:
    state, indexes = State(DETECTORS), {}
    for now, readings in swept(seconds=25):
        state, _ = step(state, readings, now)
        if state.verdict and now > T0 + 15:
            indexes[state.verdict_at] = state.verdict.members[0].committed_index

    assert all(b - a <= 1.0 for a, b in pairwise(indexes))
    assert len(set(indexes.values())) >= 5  # Status is polled every two seconds


def test_detectors_run_at_every_tick_after_a_failed_poll_and_then_less_often() -> None:
    ran = [at for at in counted(40, ScenarioEvent(10.1, "m2", "killed")) if at > 10.25]

    assert ran[:8] == [round(10.5 + i * TICK_SECONDS, 2) for i in range(8)]
    assert all(b - a <= 1.0 for a, b in pairwise(ran))
    assert len([at for at in ran if at > 30]) <= 12


def test_state_change_is_evaluated_at_once_and_new_numbers_are_not() -> None:
    def brings(signal: Signal, *values: Value) -> list[float]:
        """Return at which ticks a verdict was made, if those after the first bring these values."""
        state, ran = State(DETECTORS), []
        for i, value in enumerate(values):
            seen = (Observation(signal, value),)
            state, _ = step(
                state, [Reading(SourceName.STATUS, "", T0 + i / 4, 0, "a1", seen)], T0 + i / 4
            )
            ran += [i / 4] if state.verdict_at == T0 + i / 4 else []
        return ran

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
        run(State(DETECTORS, idle_interval=rest), evaluations)[1]
        for rest in (IDLE_INTERVAL_SECONDS, 0.0)
    )

    opened = kinds(always, EventKind.OPENED)
    assert opened
    assert kinds(resting, EventKind.OPENED) == opened


# --- zoom ----------------------------------------------------------------------------------------


def fast_interval(
    severity: Callable[[float], Severity], *, seconds: int, every: int = 1
) -> list[int]:
    """Return in which seconds zoom was asked for, of a finding with that severity then."""

    @detector("standing")
    def standing(window: Window, limits: Limits) -> Iterator[Finding]:
        """Accuse."""
        yield Finding(Subject.member("a1"), severity(window.now - T0), "it is so")

    state, asked = State((standing,)), []
    for second in range(0, seconds, every):
        state, _ = step(state, [], T0 + second)
        asked += [second] if state.fast_polling else []
    return asked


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

    state, asked = State(()), []
    for second in range(0, 3000, 10):
        gone = ("http://m2:2379", *(("http://m3:2379",) if second >= 2000 else ()))
        state, _ = step(state, looked(T0 + second, *gone), T0 + second)
        asked += [second] if state.fast_polling else []

    assert asked == [
        *range(0, round(TRIGGER_LIFETIME_SECONDS), 10),
        *range(2000, 2000 + round(TRIGGER_LIFETIME_SECONDS), 10),
    ]


def test_verdict_is_reported_at_the_start_and_when_it_changes() -> None:
    _, effects = run(State(DETECTORS), swept(ScenarioEvent(5.0, "m2", "killed"), seconds=12))
    reported = [e.verdict.level.value for e in effects if e.verdict]

    assert reported[0] == "ok"
    assert reported[1] == "warning"
    assert len(reported) < 5


def test_blind_spot_is_reported_after_a_delay_and_at_its_end() -> None:
    """The second failure, at once after the first, shows it; it is reported two seconds later."""
    blind = ScenarioEvent(5.0, "m2", "blind", settings={"metrics": "refused"})
    _, effects = run(
        State(DETECTORS), swept(blind, ScenarioEvent(12.0, "m2", "readable"), seconds=15)
    )
    reported = kinds(effects, EventKind.BLIND_SPOT, EventKind.SIGHTED)

    assert reported == [
        (EventKind.BLIND_SPOT, 5.25 + BLIND_SPOT_DELAY_SECONDS),
        (EventKind.SIGHTED, 12.25),
    ]


def test_short_blind_spot_is_not_reported() -> None:
    blind = ScenarioEvent(5.0, "m2", "blind", settings={"metrics": "refused"})
    _, effects = run(
        State(DETECTORS), swept(blind, ScenarioEvent(7.0, "m2", "readable"), seconds=12)
    )

    assert kinds(effects, EventKind.BLIND_SPOT, EventKind.SIGHTED) == []


@pytest.mark.parametrize(
    ("url", "run"),
    [
        pytest.param("http://m1:2380", "nc -vz m1 2380 # http://m1:2380", id="as usual"),
        pytest.param("https://[fd00::1]:2380", "nc -vz fd00::1 2380 # https://[fd00::1]:2380",
                     id="IPv6"),
        pytest.param("http://m1:99999", "nc -vz PEER_HOST PEER_PORT # http://m1:99999",
                     id="a port that is none"),
        pytest.param("http://[m1:2380", "nc -vz PEER_HOST PEER_PORT # http://[m1:2380",
                     id="no URL"),
    ],
)  # fmt: skip
def test_commands_are_filled_whatever_members_advertise(url: str, run: str) -> None:
    """What a member advertises must not end the judgement."""

    @detector("trouble", runbook=(Step("Try.", "nc -vz {peer_host} {peer_port} # {peer_url}"),))
    def trouble(window: Window, limits: Limits) -> Iterator[Finding]:
        for member in window.members:
            yield Finding(Subject.member(member.id), Severity.WARNING, "trouble")

    listed = MemberList((Member("a1", "m1", (url,), ("http://m1:2379",)),))
    reading = Reading(
        SourceName.MEMBERS, "http://m1:2379", T0, 0.0, "a1", (Observation(MEMBER_LIST, listed),)
    )

    state, _ = step(State((trouble,)), [reading], T0)

    assert [s.run for i in state.incidents for s in i.runbook] == [run]


def test_incidents_are_worst_first() -> None:
    killed = ScenarioEvent(5.0, "m2", "killed")
    expiring = ScenarioEvent(0.0, "m1", "", settings={"certificate": "1d"})
    state, _ = run(State(DETECTORS), swept(expiring, killed, seconds=8))

    assert [i.cause for i in state.incidents] == ["certificate-expiring", "member-down"]


def test_restored_incident_continues() -> None:
    evaluations = swept(ScenarioEvent(5.0, "m2", "killed"), seconds=30)
    state, _ = run(State(DETECTORS), evaluations[:40])
    (before,) = state.incidents

    resumed, effects = run(
        State(DETECTORS).resumed(state.incidents, evaluations[40][0]), evaluations[40:]
    )

    assert [i.id for i in resumed.incidents] == [before.id]
    assert kinds(effects, EventKind.OPENED, EventKind.CLOSED) == []


def test_restored_incident_closes_after_the_first_polls() -> None:
    killed, started = ScenarioEvent(2.0, "m2", "killed"), ScenarioEvent(8.0, "m2", "started")
    evaluations = swept(killed, started, seconds=30)
    state, _ = run(State(DETECTORS), evaluations[:20])
    restart = evaluations[40][0]

    _, effects = run(State(DETECTORS).resumed(state.incidents, restart), evaluations[40:])

    ((_, at),) = kinds(effects, EventKind.CLOSED)
    assert at >= restart - T0 + RESTORED_HOLD_SECONDS


# --- anything at all -----------------------------------------------------------------------------

IDS = ["a1", "a2", "a3", ""]
numbers = st.one_of(st.floats(-1e18, 1e18), st.integers(-5, 2**63), st.just(float("inf")))
words = st.sampled_from(["", "a1", "a2", "leader", "open", "refused", "gone", "present", "?"])
members = st.lists(
    st.builds(
        Member,
        st.sampled_from(["a1", "a2", "a3"]),
        st.sampled_from(["", "m1", "m2"]),
        st.sampled_from([(), ("http://m1:2380",), ("not a url",)]),
        st.sampled_from([(), ("http://m1:2379",), ("unix:///x",)]),
        st.booleans(),
    ),
    max_size=4,
    unique_by=lambda m: m.id,
).map(tuple)
histograms = st.lists(st.integers(0, 50), min_size=4, max_size=4).map(
    lambda c: Histogram((0.1, 0.2, 0.4, float("inf")), tuple(float(n) for n in sorted(c)), 1.0)
)


def values(signal: Signal) -> st.SearchStrategy[object]:
    """Return values of the kind that the signal has."""
    if signal is MEMBER_LIST:
        return st.builds(MemberList, members, st.booleans())
    if signal.kind is Kind.FACT:
        texts = st.sampled_from(["alarm:NOSPACE", "memberID:161 alarm:NOSPACE ", "no leader", ""])
        alarms = st.builds(Alarm, st.sampled_from(["NOSPACE", "CORRUPT"]), st.sampled_from(IDS))
        return st.lists(st.one_of(texts, alarms), max_size=2).map(tuple)
    return {Kind.STATE: words, Kind.HISTOGRAM: histograms}.get(signal.kind, numbers)


keys = st.sampled_from(["", "a1", "client"])
# Built once: Hypothesis validates every new strategy, which takes longer than a step.
OF_SIGNAL = {s: st.builds(Observation, st.just(s), values(s), keys) for s in TABLE.values()}
observations = st.sampled_from(list(OF_SIGNAL)).flatmap(OF_SIGNAL.__getitem__)
readings = st.builds(
    Reading,
    st.sampled_from(SourceName),
    st.sampled_from(["http://m1:2379", "http://m2:2379", ""]),
    st.floats(0, 60).map(lambda s: T0 + s),
    st.floats(0, 5),
    st.sampled_from(IDS),
    st.lists(observations, max_size=8).map(tuple),
    st.sampled_from([None, None, *Failure]),
)


# Shrinking what is this large takes minutes; a failing example is large, but is reported.
@pytest.mark.exhaustive
@settings(max_examples=60, deadline=None, phases=[Phase.explicit, Phase.reuse, Phase.generate])
@given(st.lists(st.tuples(st.floats(0, 30), st.lists(readings, max_size=6)), max_size=8))
def test_step_accepts_any_reading(evaluations: list[tuple[float, list[Reading]]]) -> None:
    """A bug would come back as a finding with its traceback, or raise."""
    state, now = State(DETECTORS), T0
    for passed, seen in evaluations:
        now += passed
        state, _ = step(state, seen, now)

        assert [f.traceback for f in state.judged.findings if f.traceback] == []


@pytest.mark.parametrize(
    ("minutes", "run"),
    [
        pytest.param(5, " - 1000))", id="what came since is not known yet"),
        pytest.param(30, "compact --physical 2000", id="the revision of ten minutes ago"),
    ],
)
def test_compaction_keeps_revisions_that_clients_need(minutes: int, run: str) -> None:
    @detector("tidy", runbook=(remedy(Procedure.COMPACT),))
    def tidy(window: Window, limits: Limits) -> Iterator[Finding]:
        """Accuse."""
        yield Finding(Subject.member("a1"), Severity.WARNING, "it is so")

    state = State((tidy,), fit_to=fit_to)
    members = MemberList((Member("a1", "m1", (), ("http://m1:2379",)),), linearizable=True)
    for minute in range(minutes + 1):
        now = T0 + 60 * minute
        reported = (
            Observation(MEMBER_LIST, members),
            Observation(CURRENT_REVISION, 100.0 * minute),
        )
        state, _ = step(
            state, [Reading(SourceName.MEMBERS, "http://m1:2379", now, 0, "a1", reported)], now
        )

    (incident,) = state.incidents
    assert incident.runbook[-1].run.endswith(run)
