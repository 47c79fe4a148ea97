"""The one step of judgement: pure, and never at a loss."""

import gc
from collections.abc import Iterator, Sequence
from inspect import isfunction
from types import ModuleType
from unittest.mock import patch

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st
from tests.core.scheduling.stepping import stepped
from tests.simulation.run import readings_of
from tests.simulation.scenario import ScenarioEvent, parse
from tests.virtual_time import T0

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.detector import detector
from etcdscope.core.diagnose.lifecycle.state import RESTORED_HOLD_SECONDS
from etcdscope.core.diagnose.step import (
    BLIND_SPOT_DELAY_SECONDS,
    State,
    step,
)
from etcdscope.core.runbooks.incidents import fit_to
from etcdscope.core.scheduling.profile import SINGLE
from etcdscope.model.cluster import Alarm, Member, MemberList
from etcdscope.model.finding import Finding, Limits, Severity, Subject
from etcdscope.model.incident import Event, EventKind, Step
from etcdscope.model.reading import Failure, Histogram, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import (
    CURRENT_REVISION,
    MEMBER_LIST,
    TABLE,
    Kind,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

Sweeps = Sequence[tuple[float, tuple[Reading, ...]]]


def swept(*events: ScenarioEvent, seconds: float) -> Sweeps:
    """Return the agent's readings of three members with these events, in ticks of equal length."""
    end = seconds + SINGLE.detector_interval  # readings are recorded only with their evaluation
    scenario = replace(parse(f"cluster m1 m2 m3 leader=m1\n{end}s end"), events=events)
    with patch(
        "etcdscope.agent.wiring.watching.HeartbeatSource", lambda _: None
    ):  # as if it were shown
        polled = readings_of(scenario)
    readings = sorted(polled, key=lambda reading: reading.ended)
    ticks = (T0 + SINGLE.tick * (number + 1) for number in range(round(seconds / SINGLE.tick)))
    return [(t, tuple(r for r in readings if t - SINGLE.tick <= r.ended < t)) for t in ticks]


def run(state: State, evaluations: Sweeps, profile=SINGLE) -> tuple[State, list[Event]]:
    results = list(stepped(state, evaluations, profile))
    return results[-1].state, [event for result in results for event in result.events]


def kinds(effects: Sequence[Event], *wanted: EventKind) -> list[tuple[EventKind, float]]:
    return [(e.kind, round(e.at - T0, 2)) for e in effects if e.kind in wanted]


@pytest.mark.exhaustive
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


@pytest.mark.exhaustive
def test_verdict_is_reported_at_the_start_and_when_it_changes() -> None:
    _, effects = run(State(DETECTORS), swept(ScenarioEvent(5.0, "m2", "killed"), seconds=12))
    reported = [e.verdict.level.value for e in effects if e.verdict]

    assert reported[0] == "ok"
    assert reported[1] == "warning"
    assert len(reported) < 5


@pytest.mark.exhaustive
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


@pytest.mark.exhaustive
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

    assert [s.run for i in state.incidents for s in i.runbook if not s.verifies] == [run]


@pytest.mark.exhaustive
def test_incidents_are_worst_first() -> None:
    killed = ScenarioEvent(5.0, "m2", "killed")
    expiring = ScenarioEvent(0.0, "m1", "", settings={"certificate": "1d"})
    state, _ = run(State(DETECTORS), swept(expiring, killed, seconds=8))

    assert [i.cause for i in state.incidents] == ["certificate-expiring", "member-down"]


@pytest.mark.exhaustive
def test_restored_incident_continues() -> None:
    evaluations = swept(ScenarioEvent(5.0, "m2", "killed"), seconds=30)
    state, _ = run(State(DETECTORS), evaluations[:40])
    (before,) = state.incidents

    resumed, effects = run(
        State(DETECTORS).resumed(state.incidents, evaluations[40][0]), evaluations[40:]
    )

    assert [i.id for i in resumed.incidents] == [before.id]
    assert kinds(effects, EventKind.OPENED, EventKind.CLOSED) == []


@pytest.mark.exhaustive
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
        pytest.param(5, " - 1000)))", id="what came since is not known yet"),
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
    *_, compaction, _verification = incident.runbook
    assert compaction.run.endswith(run)


def test_a_state_keeps_no_earlier_state_alive() -> None:
    state = State(())
    for second in range(5):
        state, _ = step(state, (), T0 + second)

    reached, pending = {}, [state]
    while pending:
        if id(one := pending.pop()) not in reached and not isinstance(one, type | ModuleType):
            reached[id(one)] = one
            pending += (one.__closure__ or ()) if isfunction(one) else gc.get_referents(one)

    assert [one for one in reached.values() if isinstance(one, State)] == [state]
