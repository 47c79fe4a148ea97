"""The loops, in virtual time: nothing sleeps, a day passes in a moment."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import pairwise

import pytest
from tests.virtual_time import T0, VirtualClock, VirtualLoop

from etcdscope.agent.monitoring.endpoints import RECHECK_DUPLICATES_SECONDS
from etcdscope.agent.monitoring.engine import Engine
from etcdscope.agent.monitoring.guarded_poll import TIMEOUT_GRACE_SECONDS
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.facts.liveness import SILENCE_THRESHOLD_SECONDS
from etcdscope.core.diagnose.step import State, step
from etcdscope.core.scheduling.evaluations import REPOLL_SECONDS
from etcdscope.core.scheduling.polls import APPLY_SECONDS
from etcdscope.core.scheduling.profile import CHECK, SINGLE, Profile
from etcdscope.core.scheduling.state import OVERDUE_SECONDS
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.incident import Event
from etcdscope.model.persisted import KnownMember, PersistedState
from etcdscope.model.protocols import Evaluation, Schedule, Source
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import (
    LEADER,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    LOOP_LAG,
    MEMBER_LIST,
    PERSISTED,
    PROCESS_START,
    PROGRESS_MATCH,
    RAFT_APPLIED,
    RAFT_COMMIT,
    RAFT_LEAD,
    RAFT_STATUS_SECONDS,
    RAFT_TERM,
    SINK_FAILING,
)
from etcdscope.model.source import SourceName

HALF_A_SECOND = Schedule(interval=0.5, timeout=1.0)
M1, M2 = "http://m1:2379", "http://m2:2379"


@dataclass
class Fake:
    """A source whose looks take ``takes`` seconds; keeps when it looked where."""

    name: SourceName = SourceName.STATUS
    schedule: Schedule = HALF_A_SECOND
    takes: float = 0.01
    gives: tuple[Observation, ...] = ()
    fails: Failure | None = None
    raises: Exception | None = None
    members: Mapping[str, str] = field(default_factory=lambda: {M1: "a1", M2: "a2"})
    looked: list[tuple[float, str]] = field(default_factory=list)

    async def read(self, endpoint: str, at: float) -> Reading:
        self.looked.append((round(at - T0, 2), endpoint))
        await asyncio.sleep(self.takes)
        if self.raises:
            raise self.raises
        if self.fails:
            return Reading.failed(self.name, endpoint, at, self.fails, took=self.takes)
        return Reading(self.name, endpoint, at, self.takes, self.members[endpoint], self.gives)

    def times(self, endpoint: str = M1) -> list[float]:
        return [at for at, where in self.looked if where == endpoint]


class Watch:
    """An engine that runs for so many seconds, and what it delivered."""

    def __init__(
        self,
        *sources: Source,
        given: Sequence[str] = (M1,),
        left: Callable[[str], Awaitable[None]] | None = None,
        shown: bool = True,
        profile: Profile = SINGLE,
    ) -> None:
        self.clock = VirtualClock()
        self.evaluations: list[Evaluation] = []
        self.effects: list[Event] = []
        self.own: tuple[Observation, ...] = ()
        self.auxiliary: dict[str, Source] = {}
        self.engine = Engine(
            clock=self.clock,
            state=State(DETECTORS),
            profile=lambda: profile,
            sources=sources,
            given=given,
            deliver=self.deliver,
            agent_observations=lambda: self.own,
            auxiliary=lambda: self.auxiliary,
            close_endpoint=left,
            shown=lambda: shown,
        )

    def deliver(self, evaluation: Evaluation, effects: Sequence[Event]) -> None:
        self.evaluations.append(evaluation)
        self.effects += effects

    async def run(self, *parts: tuple[float, object]) -> None:
        """Run; at each of these times call what stands beside it, at the last one end."""
        async with asyncio.TaskGroup() as group:
            running = group.create_task(self.engine.run())
            for at, then in parts:
                await asyncio.sleep(at - asyncio.get_running_loop().time())
                if callable(then):
                    then()
            running.cancel()

    def readings(self, source: SourceName, endpoint: str = M1) -> list[Reading]:
        return [
            r
            for evaluation in self.evaluations
            for r in evaluation.readings
            if (r.source, r.endpoint) == (source, endpoint)
        ]


def watch(seconds: float, *sources: Source, given: Sequence[str] = (M1,)) -> Watch:
    """Return what was delivered in so many seconds."""
    watching = Watch(*sources, given=given)
    _run(watching, (seconds, None))
    return watching


def _run(watching: Watch, *parts: tuple[float, object]) -> None:
    with asyncio.Runner(loop_factory=VirtualLoop) as runner, suppress(asyncio.CancelledError):
        runner.run(watching.run(*parts))


def test_slow_sources_do_not_delay_the_evaluation() -> None:
    seen = watch(3.1, Fake(takes=60.0))

    assert all(b.now - a.now < 1.0 for a, b in pairwise(seen.evaluations))
    assert seen.evaluations[-1].now > T0 + 2.1


def test_slow_source_does_not_delay_others() -> None:
    slow, quick = Fake(SourceName.METRICS, takes=60.0), Fake(SourceName.STATUS)
    watch(3.1, slow, quick)

    assert quick.times() == [0.0, 0.5, 1.0, 1.5, 2.0, 2.5, 3.0]


def test_frozen_member_does_not_delay_others() -> None:
    class Half(Fake):
        async def read(self, endpoint: str, at: float) -> Reading:
            self.takes = 60.0 if endpoint == M1 else 0.01
            return await super().read(endpoint, at)

    source = Half()
    watch(3.1, source, given=(M1, M2))

    assert len(source.times(M2)) == 7
    assert len(source.times(M1)) == 3


def test_duplicate_endpoint_of_a_member_is_polled_once() -> None:
    both = {M1: "a1", M2: "a1"}
    status, slow = (
        Fake(SourceName.STATUS, members=both),
        Fake(SourceName.METRICS, takes=0.8, members=both),
    )
    patient = Fake(SourceName.HASHES, schedule=Schedule(0.0, 60.0), takes=30.0, members=both)
    seen = watch(70.0, status, slow, patient, given=(M1, M2))

    assert len(seen.readings(SourceName.METRICS, M2)) == 2
    first, second, *_ = status.times(M2)
    assert first == 0.0
    assert (
        RECHECK_DUPLICATES_SECONDS <= second < RECHECK_DUPLICATES_SECONDS + 3
    )  # asked once a minute whether it still does
    assert len(slow.times(M1)) > 3


def test_poll_beyond_its_timeout_fails() -> None:
    seen = watch(2.0, Fake(takes=60.0, schedule=Schedule(interval=0.5, timeout=1.0)))
    (reading,) = seen.readings(SourceName.STATUS)

    assert reading.failure is Failure.TIMEOUT
    assert reading.took == pytest.approx(1.0 + TIMEOUT_GRACE_SECONDS)
    assert reading.at == T0


def test_polls_keep_their_interval_and_never_overlap() -> None:
    source = Fake(takes=0.7, schedule=Schedule(interval=0.5, timeout=1.0))
    watch(2.2, source)

    assert source.times() == [0.0, 0.7, 1.4, 2.1]


def test_members_take_turns_where_a_poll_costs_them_time() -> None:
    metrics = Fake(SourceName.METRICS, schedule=Schedule(interval=5.0, timeout=4.0, stagger=0.04))
    watch(11.0, Fake(), metrics, given=(M1, M2))

    assert metrics.times(M1) == [0.0, 5.0, 10.0]
    assert metrics.times(M2) == [0.0, 5.04, 10.04]


def test_exception_in_one_source_does_not_stop_others(
    caplog: pytest.LogCaptureFixture,
) -> None:
    broken, fine = Fake(SourceName.METRICS, raises=ZeroDivisionError("oh")), Fake(SourceName.STATUS)
    seen = watch(2.1, broken, fine)

    assert {r.failure for r in seen.readings(SourceName.METRICS)} == {Failure.BUG}
    assert len(fine.times()) == 5
    assert "metrics failed on http://m1:2379" in caplog.text


def test_event_driven_source_that_raises_does_not_loop_tightly(
    caplog: pytest.LogCaptureFixture,
) -> None:
    broken = Fake(
        SourceName.LIVENESS, schedule=Schedule(0.0, 5.0), takes=0.0, raises=ZeroDivisionError("oh")
    )
    watch(3.1, broken)

    assert len(broken.times()) <= 4


def test_metrics_are_polled_faster_while_the_state_is_suspect() -> None:
    status = Fake(SourceName.STATUS)
    every = Schedule(interval=5.0, timeout=4.0, fast_interval=1.0)
    metrics = Fake(SourceName.METRICS, schedule=every)
    watching = Watch(status, metrics)

    def fail() -> None:
        status.fails = Failure.REFUSED

    def heal() -> None:
        status.fails = None

    _run(watching, (2.1, fail), (6.0, heal), (16.0, None))
    woken = metrics.times()

    assert woken[0] == 0.0
    assert woken[1] == pytest.approx(2.5 + APPLY_SECONDS, abs=0.05)  # with the failure
    assert [round(b - a) for a, b in pairwise(woken[2:6])] == [1, 1, 1]
    assert woken[-1] - woken[-2] == pytest.approx(5.0)


@pytest.mark.parametrize("fails_at", [20.6, 21.6, 22.6, 23.1])
def test_a_scrape_out_of_turn_does_not_put_off_the_next(fails_at: float) -> None:
    status = Fake()
    metrics = Fake(SourceName.METRICS, Schedule(interval=5.0, timeout=4.0, fast_interval=1.0))
    watching = Watch(status, metrics)

    def hang() -> None:
        status.takes = 0.4

    def go_on() -> None:
        status.takes = 0.01

    _run(watching, (fails_at, hang), (fails_at + 0.5, go_on), (40.0, None))
    times = metrics.times()

    assert any(at % 5 for at in times)
    assert max(b - a for a, b in pairwise(times)) <= 6.0


def test_what_a_member_does_not_offer_is_no_reason_to_poll_the_others() -> None:
    plain = Fake(SourceName.CERTIFICATE, Schedule(300.0, 4.0), fails=Failure.UNSUPPORTED)
    metrics = Fake(SourceName.METRICS, Schedule(interval=5.0, timeout=4.0, fast_interval=1.0))
    watch(6.0, Fake(), plain, metrics)

    assert metrics.times() == [0.0, 5.0]


def test_failure_is_evaluated_at_once() -> None:
    status = Fake()
    watching = Watch(status)

    def fail() -> None:
        status.fails = Failure.REFUSED

    _run(watching, (20.2, fail), (21.0, None))
    (failed, *_) = [r for r in watching.readings(SourceName.STATUS) if r.failure]
    (evaluated, *_) = [e.now for e in watching.evaluations if failed in e.readings]

    assert evaluated - failed.ended == pytest.approx(REPOLL_SECONDS)


def test_overdue_response_polls_all_others_at_once() -> None:
    status = Fake()
    ports = Fake(SourceName.PORTS, Schedule(interval=100.0, timeout=1.0, fast_interval=0.5))
    watching = Watch(status, ports)

    def hang() -> None:
        status.takes = 60.0

    _run(watching, (20.2, hang), (20.9, None))

    assert ports.times() == [0.0, pytest.approx(20.5 + OVERDUE_SECONDS + APPLY_SECONDS, abs=0.05)]


@pytest.mark.parametrize("takes", [0.01, 0.07, 0.13, 0.19])
@pytest.mark.parametrize("at", [20.2, 21.2])
def test_member_is_judged_as_soon_as_its_silence_counts(at: float, takes: float) -> None:
    status = Fake(gives=listed("a1"))
    raft = Fake(SourceName.RAFTVARS, gives=raft_status(), takes=takes)
    watching = Watch(status, raft)

    def freeze() -> None:
        status.takes = raft.takes = 60.0

    _run(watching, (at, freeze), (at + 3.0, None))
    silent = (
        watching.engine.state.window.last_response_at("a1") or 0.0
    ) + SILENCE_THRESHOLD_SECONDS

    assert any(silent < e.now < silent + 0.05 for e in watching.evaluations)


# --- a calm cluster ------------------------------------------------------------------------------


def calm(*, shown: bool) -> tuple[Watch, Fake, Fake]:
    """Return the engine of a healthy member, its raft's status, and its reads."""
    raft = Fake(SourceName.RAFTVARS, gives=raft_status())
    reads = Fake(SourceName.PROBE, Schedule(1.0, 2.0), gives=read(0.001))
    metrics = Fake(SourceName.METRICS, Schedule(5.0, 4.0, 1.0))
    return Watch(Fake(gives=listed("a1")), raft, reads, metrics, shown=shown), raft, reads


def raft_status(applied: int = 9, match: int = 9, took: float = 0.001) -> tuple[Observation, ...]:
    return (
        Observation(RAFT_LEAD, "a1"),
        Observation(RAFT_COMMIT, 9),
        Observation(RAFT_APPLIED, applied),
        Observation(PROGRESS_MATCH, 9, "a1"),
        Observation(PROGRESS_MATCH, match, "a2"),
        Observation(RAFT_STATUS_SECONDS, took),
    )


def read(took: float, ok: float = 1.0) -> tuple[Observation, ...]:
    return Observation(LINEARIZABLE_SECONDS, took), Observation(LINEARIZABLE_OK, ok)


@pytest.mark.parametrize(("shown", "evaluations"), [(False, 4), (True, 22)])
def test_calm_cluster_is_evaluated_once_a_scrape_unless_somebody_looks(
    shown: bool, evaluations: int
) -> None:
    watching, raft, _ = calm(shown=shown)

    _run(watching, (52.0, None))

    assert sum(e.now > T0 + 32.0 for e in watching.evaluations) == pytest.approx(evaluations, 0.1)
    assert len(watching.readings(SourceName.RAFTVARS)) >= len(raft.times()) - 4  # none is lost


@pytest.mark.parametrize(
    ("status", "probe"),
    [
        pytest.param(raft_status(applied=8), read(0.001), id="an entry is not applied"),
        pytest.param(raft_status(match=8), read(0.001), id="a follower lacks an entry"),
        pytest.param(raft_status(took=0.05), read(0.001), id="answers from memory are late"),
        pytest.param(raft_status(), read(0.2), id="a read is slow"),
        pytest.param(raft_status(), read(0.001, ok=0.0), id="a read fails"),
    ],
)
def test_unusual_number_does_not_wait_for_the_next_scrape(
    status: tuple[Observation, ...], probe: tuple[Observation, ...]
) -> None:
    watching, raft, reads = calm(shown=False)

    def change() -> None:
        raft.gives, reads.gives = status, probe

    _run(watching, (31.9, change), (33.6, None))

    assert watching.evaluations[-1].now > T0 + 32.0


# --- an agent that is late -----------------------------------------------------------------------


def test_late_agent_blames_nobody() -> None:
    """Its answers wait in the sockets while it stands still, and their deadlines pass."""
    status = Fake(takes=0.5, members={M1: "a1"})
    watching = Watch(status)
    stalled = [0.0]
    watching.clock.late = lambda: stalled[0]

    def stall() -> None:
        asyncio.get_running_loop().passed += 30.0
        stalled[0] += 30.0

    _run(watching, (20.2, stall), (60.0, None))

    assert {r.failure for r in watching.readings(SourceName.STATUS)} == {None}
    assert not [e for e in watching.effects if e.incident and e.incident.subject.kind != "self"]


def test_late_agent_polls_leader_and_quorum_as_often_as_ever_and_all_else_less() -> None:
    raft = Fake(SourceName.RAFTVARS)
    metrics = Fake(SourceName.METRICS, Schedule(interval=5.0, timeout=4.0, fast_interval=1.0))
    watching = Watch(raft, metrics)

    def lag() -> None:
        watching.clock.jump += 0.5

    _run(watching, *((1.0 + i, lag) for i in range(60)), (120.0, None))
    lacking, after = ([t for t in metrics.times() if low < t < low + 30] for low in (45, 105))

    assert len(raft.times()) > 200
    assert len(lacking) <= 1
    assert len(after) == 5


def test_agent_that_is_late_for_a_moment_polls_as_ever() -> None:
    metrics = Fake(SourceName.METRICS, Schedule(interval=5.0, timeout=4.0, fast_interval=1.0))
    watching = Watch(metrics)

    def lag() -> None:
        watching.clock.jump += 0.5

    _run(watching, (3.0, lag), (3.5, lag), (4.0, lag), (30.0, None))

    assert max(b - a for a, b in pairwise(metrics.times())) < 7


def test_late_agent_still_polls_the_others_when_one_fails() -> None:
    """A member that was removed is down; only the others' member lists tell that from a fault."""
    status = Fake()
    lists = Fake(SourceName.MEMBERS, Schedule(interval=5.0, timeout=2.5, fast_interval=1.0))
    watching = Watch(status, lists)

    def lag() -> None:
        watching.clock.jump += 0.5

    def fail() -> None:
        status.fails = Failure.REFUSED

    lags = [(1.0 + i, lag) for i in range(30)]
    _run(watching, *lags, (30.2, fail), (32.0, None))
    failed = next(r.ended for r in watching.readings(SourceName.STATUS) if r.failure) - T0

    assert any(failed < at < failed + 0.3 for at in lists.times())


def test_late_agent_goes_on_reading_certificates_while_a_member_fails() -> None:
    """The member may be back with a new one, which its peers refuse."""
    status = Fake(fails=Failure.REFUSED)
    seldom = Fake(SourceName.CERTIFICATE, Schedule(interval=300.0, timeout=4.0, fast_interval=5.0))
    watching = Watch(status, seldom)

    def lag() -> None:
        watching.clock.jump += 0.5

    _run(watching, *((1.0 + i, lag) for i in range(70)), (71.0, None))

    assert len([at for at in seldom.times() if at > 20]) >= 2


def listed(*ids: str) -> tuple[Observation, ...]:
    urls = {"a1": M1, "a2": M2}
    return (Observation(MEMBER_LIST, MemberList(tuple(Member(i, i, (), (urls[i],)) for i in ids))),)


def test_polls_follow_the_member_list() -> None:
    source = Fake(gives=listed("a1", "a2"))
    watching = Watch(source)

    def remove() -> None:
        source.gives = listed("a1")

    _run(watching, (3.0, remove), (8.1, None))
    there = source.times(M2)

    assert there[0] == pytest.approx(SINGLE.tick + REPOLL_SECONDS)
    assert there[-1] < 4.0
    assert ("status", M2) not in watching.engine.state.window.targets
    assert source.times(M1)[-1] == 8.0


def test_connections_close_after_the_last_poll_of_an_endpoint() -> None:
    events: list[tuple[str, str]] = []

    class Keeping(Fake):
        async def read(self, endpoint: str, at: float) -> Reading:
            try:
                return await super().read(endpoint, at)
            except asyncio.CancelledError:
                await asyncio.sleep(0.1)
                events.append(("ended", endpoint))
                raise

        def leave(self, endpoint: str) -> None:
            events.append(("source", endpoint))

    async def close(endpoint: str) -> None:
        events.append(("clients", endpoint))

    status = Fake(gives=listed("a1", "a2"))
    watching = Watch(
        status, Keeping(SourceName.LIVENESS, Schedule(0.0, 9.0), takes=8.0), left=close
    )

    def remove() -> None:
        status.gives = listed("a1")

    _run(watching, (3.0, remove), (8.0, None))

    assert events[:3] == [("ended", M2), ("source", M2), ("clients", M2)]
    assert ("clients", M1) not in events


def test_saved_members_are_polled_if_the_configured_endpoint_is_down() -> None:
    known = PersistedState(
        home="c1",
        endpoints=(M1,),
        members=(KnownMember("a1", "m1", (), (M1,)), KnownMember("a2", "m2", (), (M2,))),
    )

    class HalfDown(Fake):
        async def read(self, endpoint: str, at: float) -> Reading:
            if endpoint == M1:
                return Reading.failed(self.name, endpoint, at, Failure.REFUSED)
            return await super().read(endpoint, at)

    status, members = HalfDown(), HalfDown(SourceName.MEMBERS, gives=listed("a2"))
    watching = Watch(status, members)

    def recall() -> None:
        watching.engine.receive(Observation(PERSISTED, known))

    _run(watching, (1.0, recall), (3.0, lambda: None))

    assert status.times(M2)
    # Once somebody answers, his list counts and not what is remembered.
    assert [m.id for m in watching.engine.state.window.members] == ["a2"]


def test_engine_is_complete_once_every_target_was_polled() -> None:
    watching = Watch(Fake(gives=listed("a1", "a2")), Fake(SourceName.METRICS, takes=0.6))
    complete: list[bool] = []

    def note() -> None:
        complete.append(watching.engine.complete)

    _run(watching, (0.01, note), (0.4, note), (1.2, note))

    assert complete == [False, False, True]


@pytest.mark.parametrize(
    ("takes", "evaluations"),
    [
        pytest.param(0.1, 0, id="none until the last answer"),
        pytest.param(0.4, 1, id="a slow source does not hold them up for long"),
    ],
)
def test_check_does_not_evaluate_while_first_polls_are_running(
    takes: float, evaluations: int
) -> None:
    status = Fake(gives=listed("a1"), takes=0.005)
    watching = Watch(status, Fake(SourceName.METRICS, takes=takes), profile=CHECK)
    complete: list[bool] = []

    _run(watching, (takes + 0.06, lambda: complete.append(watching.engine.complete)))

    assert sum(0.02 < e.now - T0 < takes for e in watching.evaluations) == evaluations
    assert complete == [True]


def test_auxiliary_sources_are_polled_while_they_exist() -> None:
    log = Fake(SourceName.LOGS, Schedule(interval=0.25, timeout=2.0), members={"log:m1": "a1"})
    watching = Watch(Fake(gives=listed("a1", "a2")))

    def begin() -> None:
        watching.auxiliary["log:m1"] = log

    _run(watching, (1.0, begin), (3.0, watching.auxiliary.clear), (5.0, None))

    assert {where for _, where in log.looked} == {"log:m1"}
    assert log.looked[0][0] == pytest.approx(1.0, abs=SINGLE.tick)
    assert log.looked[-1][0] == pytest.approx(3.0, abs=SINGLE.tick)
    assert ("logs", "log:m1") not in watching.engine.state.window.targets
    assert "log:m1" not in watching.engine.state.window.endpoints


def test_event_loop_lag_is_observed() -> None:
    watching = Watch(Fake())

    def stall() -> None:
        watching.clock.jump = 3.0

    _run(watching, (2.1, stall), (4.0, None))
    lags = [o.value for r in watching.readings(SourceName.SELF, "") for o in r.observations]

    assert max(lags) == pytest.approx(3.0)  # type: ignore[type-var]
    assert lags[0] == pytest.approx(0.0)


def test_after_a_stall_it_polls_before_it_judges() -> None:
    watching = Watch(Fake())
    ages: list[float] = []

    def stall() -> None:
        watching.clock.jump = 30.0

    def oldest() -> None:
        window = watching.engine.state.window
        ages.append(max(window.now - t.at for t in window.targets.values()))

    _run(watching, (2.1, stall), *((2.1 + 0.05 * i, oldest) for i in range(1, 40)))

    assert max(ages) < 3.0


def test_own_observations_are_read_once_a_second() -> None:
    watching = Watch(Fake())
    watching.own = (Observation(SINK_FAILING, 40.0, "pager"),)
    _run(watching, (2.9, None))
    own = watching.readings(SourceName.SELF, "")

    assert [o.signal for o in own[0].observations] == [LOOP_LAG, SINK_FAILING]
    assert len(own) == 3


def test_replay_emits_the_same_events() -> None:
    source = Fake(gives=listed("a1", "a2"))
    watching = Watch(source)

    def fail() -> None:
        source.fails = Failure.REFUSED

    _run(watching, (3.0, fail), (8.0, None))
    state, effects = State(DETECTORS), list[Event]()
    for evaluation in watching.evaluations:
        state, told = step(state, evaluation.readings, evaluation.now, evaluation.scope)
        effects += told

    assert watching.effects
    assert effects == watching.effects


# --- bugs, and answers that nobody expects ---------------------------------------------------


@pytest.mark.parametrize("number", [10**400, -(10**400), float("inf"), float("nan"), 1e300])
def test_numbers_beyond_all_bounds_are_ignored(
    number: float, caplog: pytest.LogCaptureFixture
) -> None:
    seen = watch(3.1, Fake(gives=(Observation(RAFT_TERM, number), Observation(LEADER, "a1"))))

    (reading, *_) = seen.readings(SourceName.STATUS)
    assert [one.signal for one in reading.observations] == [LEADER]
    assert "ignoring raft_term" in caplog.text
    assert len(seen.evaluations) == 3


def test_dates_after_the_last_year_are_ignored() -> None:
    seen = watch(1.1, Fake(gives=(Observation(PROCESS_START, 1e15), Observation(RAFT_TERM, 1e15))))

    (reading, *_) = seen.readings(SourceName.STATUS)
    assert [one.signal for one in reading.observations] == [RAFT_TERM]


def test_reading_that_breaks_the_evaluation_fails_alone(caplog: pytest.LogCaptureFixture) -> None:
    members = MemberList(("no member",))  # type: ignore[arg-type]
    broken = Fake(SourceName.MEMBERS, gives=(Observation(MEMBER_LIST, members),))
    seen = watch(3.1, broken, Fake(SourceName.STATUS))

    assert {r.failure for r in seen.readings(SourceName.MEMBERS)} == {Failure.BUG}
    assert {r.failure for r in seen.readings(SourceName.STATUS)} == {None}
    assert caplog.records[0].exc_info
