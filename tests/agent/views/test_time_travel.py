"""The cluster as it was, and its charts: from a history that was really written."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass
from functools import cache
from math import isnan
from pathlib import Path

import pytest
from tests.output.states import LEADER_DOWN
from tests.output.watching import BEGAN, LEADS, readings

from etcdscope.agent.monitoring.own_lag import with_ranges
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.history import History
from etcdscope.agent.views import chart_data, roles, story, time_travel
from etcdscope.agent.views.charts import BY_ID
from etcdscope.agent.views.traffic import traffic
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State, step
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import LOG_EVENT, MEMBER_LIST
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.logs import LogEvent
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.presenter import ClusterPresenter

CLUSTER = "cdf8"
SECONDS = 130
DOWN = replace(LEADER_DOWN, cluster=CLUSTER, since=BEGAN + 58, opened_at=BEGAN + 60, closed_at=None)
SURE = replace(DOWN, summary="m2 is down, that is certain", confidence=1.0)
OVER = replace(SURE, closed_at=BEGAN + 90)
TOLD = {
    60: Event(EventKind.OPENED, BEGAN + 60, CLUSTER, DOWN),
    70: Event(EventKind.CHANGED, BEGAN + 70, CLUSTER, SURE),
    90: Event(EventKind.CLOSED, BEGAN + 90, CLUSTER, OVER),
}
LINE = LogEvent(at=BEGAN + 59, kind="raft-lost", level="warn", member=LEADS, text="lost leader")


@dataclass(repr=False)  # pytest would print all of it, at every test
class Kept:
    """A history, and what the states were while it was made."""

    archive: Archive
    states: list[State]
    watched: ClusterHandle


@cache
def lived() -> tuple[tuple[State, Evaluation, tuple[Event, ...]], ...]:
    """Return each second: the state after it, what it was judged from, and what was reported."""
    state, found = State(DETECTORS), []
    for second in range(SECONDS + 1):
        now = BEGAN + second
        seen = readings(now, second)
        if second == 61:
            facts = (Observation(LOG_EVENT, LINE, LINE.kind),)
            seen.append(Reading(SourceName.LOGS, "log:m2", now, member=LEADS, observations=facts))
        state, effects = step(state, seen, now)
        reported = (*effects, *((TOLD[second],) if second in TOLD else ()))
        found.append((state, Evaluation(now, tuple(seen)), reported))
    return tuple(found)


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Write the history, once for all tests: they only read it."""
    path = tmp_path_factory.mktemp("kept")

    async def write() -> None:
        async with History.open(path) as history:
            for _, evaluation, reported in lived():
                history.append(CLUSTER, evaluation, reported)

    asyncio.run(write())
    return path


@pytest.fixture
async def kept(directory: Path) -> AsyncIterator[Kept]:
    states = [state for state, _, _ in lived()]
    async with Archive.open(directory) as archive:
        watched = ClusterHandle(
            "prod", lambda: states[-1], archive=archive, stored_as=lambda: (CLUSTER, "prod")
        )
        yield Kept(archive, states, watched)


async def rebuilt(kept: Kept, at: float) -> State:
    incidents = await time_travel.incidents_at(kept.watched.new_incident_history(), at)
    recorded = await time_travel.recorded_before(kept.archive, (CLUSTER, "prod"), at)
    return time_travel.rebuilt(kept.states[-1], recorded, incidents)


# --- a moment --------------------------------------------------------------------------------


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("after_the_evaluation", [0.0, 0.5, 0.9])
async def test_rebuilt_state_equals_the_original(kept: Kept, after_the_evaluation) -> None:
    at = BEGAN + 100 + after_the_evaluation
    then, now = kept.states[100], await rebuilt(kept, at)

    live = ClusterPresenter(replace(kept.watched, state=lambda: then)).whole()
    shown = ClusterPresenter(kept.watched).whole(now, as_of=at, rebuilt_from="sweeps")
    assert shown.members == live.members
    assert shown.links == live.links
    assert shown.latency == live.latency
    assert (shown.level, shown.margin, shown.leader) == (live.level, live.margin, live.leader)
    assert (shown.as_of, shown.rebuilt_from) == (at, "sweeps")


@pytest.mark.parametrize("names", [(CLUSTER, "unnamed"), ("unnamed", CLUSTER)])
async def test_a_run_is_read_under_all_its_names(tmp_path: Path, names) -> None:
    async with History.open(tmp_path) as history:
        for second, (_, evaluation, reported) in enumerate(lived()[:4]):
            history.append("unnamed" if second < 2 else CLUSTER, evaluation, reported)

    async with Archive.open(tmp_path) as archive:
        recorded = await time_travel.recorded_before(archive, names, BEGAN + 3)

    assert [one.now - BEGAN for one in recorded.evaluations] == [0, 1, 2, 3]


@pytest.mark.parametrize(
    ("second", "summary"),
    [(59, None), (60.5, DOWN.summary), (75, SURE.summary), (89.5, SURE.summary), (95, None)],
)
async def test_incidents_are_as_reported_at_that_time(
    kept: Kept, second: float, summary: str | None
) -> None:
    found = (await rebuilt(kept, BEGAN + second)).incidents

    assert [one.summary for one in found if one.cause == "member-down"] == (
        [summary] if summary else []
    )
    assert all(one.open for one in found)


def test_reads_that_a_late_agent_could_not_time_have_no_latency() -> None:
    state, now = lived()[-1][0], BEGAN + SECONDS + 1
    late = [with_ranges(reading, lag=0.9) for reading in readings(now, SECONDS + 1)]

    assert traffic(state).read_seconds > 0
    assert traffic(step(state, late, now)[0]).read_seconds is None


async def test_no_past_state_without_data(kept: Kept) -> None:
    for at in (BEGAN - 60, BEGAN + SECONDS + 60):
        assert await time_travel.recorded_before(kept.archive, (CLUSTER,), at) is None


async def test_samples_contain_roles_and_numbers(kept: Kept) -> None:
    """The members are those of that time, whichever the cluster has today."""
    at, start = BEGAN + 100, State(DETECTORS)

    seen = await time_travel.sampled(kept.archive, (CLUSTER,), at, start.window)
    shown = ClusterPresenter(kept.watched).whole(
        time_travel.from_samples(start, seen, (), at), as_of=at, rebuilt_from="samples"
    )

    assert (shown.leader, shown.term, shown.margin) == (LEADS, 14, 1)
    assert [member.role for member in shown.members] == ["follower", "leader", "follower"]
    assert {member.db_size for member in shown.members} == {10_000_000}
    assert shown.members[0].wal_fsync_p99 is None
    assert not shown.blind_spots


async def test_no_past_state_before_the_first_sample(kept: Kept) -> None:
    assert await time_travel.sampled(kept.archive, (CLUSTER,), BEGAN - 900, Window()) is None


# --- around an incident ----------------------------------------------------------------------


async def test_incident_history_includes_the_previous_run(kept: Kept) -> None:
    count_history = kept.watched.new_incident_history()

    assert await count_history.incident(OVER.id) == OVER
    assert [e.kind for e in await count_history.events_of(OVER)] == ["opened", "changed", "closed"]
    found = await count_history.incidents(BEGAN, BEGAN + 100)
    assert OVER in found


async def test_event_in_memory_and_history_is_returned_once(kept: Kept) -> None:
    count_history = kept.watched.new_incident_history()
    count_history.publish([TOLD[90]])

    assert [e.kind for e in await count_history.events_of(OVER)] == ["opened", "changed", "closed"]
    found = await count_history.incidents(BEGAN, BEGAN + 100)
    assert [one.id for one in found].count(OVER.id) == 1


async def test_log_lines_around_an_incident_are_found(kept: Kept) -> None:
    span = story.logs_span(OVER)
    evaluations = [s async for s in kept.archive.evaluations(CLUSTER, span[0], span[1] + 5)]

    (line,) = story.log_lines(evaluations, span, {LEADS: "m2"})

    assert (line.name, line.level, line.message) == ("m2", "warn", "lost leader")


# --- charts and lanes ------------------------------------------------------------------------


async def drawn(kept: Kept, name: str, span: chart_data.TimeSpan) -> chart_data.Drawn:
    state = kept.states[-1]
    (found,) = await chart_data.draw([BY_ID[name]], span, state, kept.archive, (CLUSTER, "prod"))
    return found


async def test_a_chart_is_read_from_the_history(kept: Kept) -> None:
    shown = chart_data.shown(
        await drawn(kept, "wal-fsync-p99", chart_data.TimeSpan(BEGAN, BEGAN + SECONDS, 10.0)),
        kept.states[-1],
    )

    assert shown.source == "history"
    assert [line.name for line in shown.lines] == ["m1", "m2", "m3"]
    seen = [value for value in shown.lines[0].values if value is not None]
    assert len(seen) > 8
    assert all(value == pytest.approx(0.00199) for value in seen)


@pytest.mark.parametrize("name", ["wal-fsyncs", "apply-lag", "db-size"])
async def test_a_chart_of_more_than_a_day_has_no_seam(kept: Kept, name: str) -> None:
    """Long spans are read a day at a time; here the border lies in the midst of what was seen."""
    step = 100.0
    begin = BEGAN - BEGAN % step
    end = begin + 2 * step
    whole = await drawn(kept, name, chart_data.TimeSpan(begin, end, step))
    for before in (86_400.0, 86_300.0):
        long = await drawn(kept, name, chart_data.TimeSpan(begin - before, end, step))
        tail = {at: v for at, v in zip(long.at, long.lines[0][2], strict=True) if not isnan(v)}
        head = dict(zip(whole.at, whole.lines[0][2], strict=True)) if whole.lines else {}

        assert tail == {at: v for at, v in head.items() if not isnan(v)}
        assert all(at % step == 0 for at in tail)


async def test_lanes_are_read_from_the_history(kept: Kept) -> None:
    span = (BEGAN, BEGAN + SECONDS)
    found = await roles.lanes(kept.states[-1], kept.archive, (CLUSTER,), [OVER], [], span)

    assert [[run.role for run in lane.runs] for lane in found.lanes] == [
        ["follower"], ["leader"], ["follower"],
    ]  # fmt: skip
    assert all(
        span[0] <= run.begin < run.end <= span[1] for lane in found.lanes for run in lane.runs
    )
    assert [(mark.kind, mark.id) for mark in found.marks] == [("incident", OVER.id)]


def test_a_past_state_lists_the_members_although_all_were_down():
    url = "http://127.0.0.1:2379"
    members = (Member("a1", "m1", (), (url,)),)
    listed = (Observation(MEMBER_LIST, MemberList(members, linearizable=True)),)
    up = Reading(SourceName.MEMBERS, url, 100.0, member="a1", observations=listed)
    down = Reading(SourceName.MEMBERS, url, 104.0, failure=Failure.REFUSED)

    recorded = time_travel.Recorded([Evaluation(100.0, (up,)), Evaluation(104.0, (down,))])

    state = time_travel.rebuilt(State(()), recorded, ())

    assert [(member.name, member.reachable) for member in state.verdict.members] == [("m1", False)]


def test_a_past_state_gives_each_failure_to_the_member_that_had_the_endpoint():
    url = "http://127.0.0.1:2379"

    def evaluation(now, member):
        listed = Observation(MEMBER_LIST, MemberList((Member(member, "m1", (), (url,)),)))
        return Evaluation(
            now, (Reading(SourceName.MEMBERS, url, now, member=member, observations=(listed,)),)
        )

    refused = Reading(SourceName.PORTS, url, 102.0, failure=Failure.REFUSED)
    evaluations = [
        evaluation(100.0, "a1"),
        Evaluation(102.0, (refused,)),
        *(evaluation(now, "a1") for now in (103.0, 104.0)),
        *(evaluation(now, "b2") for now in (105.0, 106.0, 107.0)),
    ]

    window = time_travel.rebuilt(State(()), time_travel.Recorded(evaluations), ()).window

    assert [member.id for member in window.members] == ["b2"]
    assert window.targets[SourceName.PORTS, url].member == "a1"
