"""The watch of one of several clusters: what it takes up, and what it does with its own trouble."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import pytest
from tests.agent.sinks.fakes import FakeSink
from tests.deadline import HANG_S
from tests.output.states import LEADER_DOWN
from tests.output.watching import BEGAN, readings

from etcdscope.agent.monitoring.engine import Deliver, Engine
from etcdscope.agent.monitoring.fleet import (
    FIRST_RETRY_SECONDS,
    MAX_RETRY_SECONDS,
    ClusterWatcher,
    SharedParts,
)
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.store.history import History
from etcdscope.agent.store.persisted import PersistedStates
from etcdscope.agent.wiring.settings import Settings
from etcdscope.app.watcher_factory import WatcherFactory
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.settings import Access
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.families.members.member import member_down
from etcdscope.core.diagnose.step import State, step
from etcdscope.core.scheduling.profile import SINGLE
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.persisted import HighWaterMark, PersistedState
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Failure, Observation
from etcdscope.model.records import replace
from etcdscope.model.signal import CLUSTER_ID


class Still:
    """A clock that only moves when somebody sleeps, and then at once."""

    def __init__(self) -> None:
        self.at = BEGAN
        self.slept: list[float] = []

    def now(self) -> float:
        return self.at

    def late(self) -> float:
        return 0.0

    def held_up(self) -> float:
        return 0.0

    async def sleep(self, seconds: float) -> None:
        self.slept.append(seconds)
        self.at += seconds
        await asyncio.sleep(0)


Run = Callable[[Engine, Deliver], None]


def opened(
    clock: Still, *lives: Run | Exception
) -> Callable[[Deliver, PersistedState | None], object]:
    """Return what opens an engine: each run goes as it is given, the last for ever."""
    left = list(lives)

    @asynccontextmanager
    async def open_engine(deliver: Deliver, _: PersistedState | None) -> AsyncIterator[Engine]:
        life = left.pop(0) if len(left) > 1 else left[0]
        if isinstance(life, Exception):
            raise life
        engine = Engine(
            clock=clock,
            state=State(DETECTORS),
            sources=(),
            given=(),
            deliver=deliver,
            profile=lambda: replace(SINGLE, tick=1.0),
        )
        life(engine, deliver)
        yield engine

    return open_engine


def watching(
    clock: Still,
    *lives: Run | Exception,
    name: str = "a",
    alone: bool = False,
    history: History | None = None,
    outbox: Outbox | None = None,
) -> ClusterWatcher:
    async def given() -> tuple[str, ...]:
        return ()

    def publish(_: Sequence[Event], __: State) -> None:
        """Tell nobody."""

    return ClusterWatcher(
        name=name,
        fallback_key=name,
        shared=SharedParts(clock, history, outbox, reader=history.archive if history else None),
        open_engine=opened(clock, *lives),  # type: ignore[arg-type]
        resolve_endpoints=given,
        publish=publish,
        is_only_cluster=alone,
        start=State(DETECTORS, name=name),
    )


def calm(_: Engine, __: Deliver) -> None:
    """Watch, and nothing happens."""


async def until(holds: Callable[[], object]) -> None:
    """Ask at every turn of the loop; the threads of a history take their own time."""
    deadline = time.monotonic() + HANG_S
    while time.monotonic() < deadline:
        if holds():
            return
        await asyncio.sleep(0)
    raise AssertionError("it never came")


async def watch_all(watchers):
    async with asyncio.TaskGroup() as group:
        for watcher in watchers:
            group.create_task(watcher.run())


@asynccontextmanager
async def running(*watches: ClusterWatcher) -> AsyncIterator[None]:
    task = asyncio.create_task(watch_all(watches))
    try:
        yield
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


# --- trouble ---------------------------------------------------------------------------------


async def test_failed_cluster_is_retried_while_others_are_monitored(
    caplog: pytest.LogCaptureFixture,
) -> None:
    clock = Still()
    no_name = EtcdError(Failure.DNS, "no such name")
    bad, good = watching(clock, no_name, no_name, calm), watching(clock, calm, name="b")
    async with running(bad, good):
        await until(lambda: bad.failure)
        trouble = bad.failure
        await until(lambda: bad.state.window.now)
        await until(lambda: good.state.window.now)

    assert trouble == "etcdscope cannot monitor this cluster: no such name."
    assert bad.failure == ""
    assert [record.getMessage() for record in caplog.records] == [f"a: {trouble}"]
    assert FIRST_RETRY_SECONDS in clock.slept
    assert 2 * FIRST_RETRY_SECONDS in clock.slept


async def test_bug_is_logged_with_its_traceback(caplog: pytest.LogCaptureFixture) -> None:
    clock = Still()
    bad, good = watching(clock, ValueError("a bug"), calm), watching(clock, calm, name="b")
    async with running(bad, good):
        await until(lambda: bad.state.window.now)

    (record,) = caplog.records
    assert record.exc_info
    assert good.state.window.now


async def test_bug_does_not_end_the_agent_of_a_single_cluster() -> None:
    clock = Still()
    bad = watching(clock, ValueError("a bug"), calm, alone=True)
    async with running(bad):
        await until(lambda: bad.state.window.now)


async def test_retry_pause_is_at_most_a_minute() -> None:
    clock = Still()
    bad = watching(clock, ValueError("a bug"))
    async with running(bad):
        await until(lambda: len(clock.slept) > 12)

    assert max(clock.slept) == MAX_RETRY_SECONDS


async def test_failure_of_the_only_cluster_ends_the_agent() -> None:
    bad = watching(Still(), EtcdError(Failure.DNS, "no such name"), alone=True)
    with pytest.raises(ExceptionGroup) as failed:
        await watch_all([bad])

    assert failed.value.subgroup(EtcdError)


def test_own_problems_are_reported_with_the_first_cluster_only() -> None:
    a, b = (Settings(access=Access((f"http://{name}:1",)), name=name) for name in "ab")
    whole = replace(a, also=(b,))

    def nobody(_: Sequence[Event], __: State) -> None:
        """Hear nothing."""

    factory = WatcherFactory(whole, SharedParts(Still()), lambda _: nobody, serves=False)
    first, second = (
        {d.id for d in factory.build(one)[0].state.detectors} for one in whole.clusters
    )

    assert first - second == {"monitor-starved", "monitor-paused"}
    assert not second - first


@dataclass
class Request(FakeSink):
    """Says when something has arrived."""

    arrived: asyncio.Event = field(default_factory=asyncio.Event)

    async def deliver(self, effects: Sequence[Event]) -> None:
        await super().deliver(effects)
        self.arrived.set()


@pytest.mark.parametrize(("alone", "called"), [(False, "prod"), (True, "")])
async def test_events_name_their_cluster_if_there_are_several(
    alone: bool, called: str, tmp_path: Path
) -> None:
    clock, sink, judged = Still(), Request(), asyncio.Event()
    outbox = Outbox([ReceiverQueue(sink)], clock)

    def down(engine: Engine, deliver: Deliver) -> None:
        def judge(now: float) -> None:
            Engine.evaluate(engine, now)
            if not judged.is_set():
                deliver(Evaluation(now, ()), [Event(EventKind.OPENED, now, "cdf8", LEADER_DOWN)])
                judged.set()

        engine.evaluate = judge  # type: ignore[method-assign]

    async with History.open(tmp_path) as history:
        told = [Event(EventKind.OPENED, BEGAN, "cdf8", replace(LEADER_DOWN, cluster="cdf8"))]
        history.append("prod", Evaluation(BEGAN, ()), told)
        await history.flush()
        one = watching(clock, down, name="prod", alone=alone, history=history, outbox=outbox)
        await one.restore(("prod",))
        async with running(one):
            sending = asyncio.create_task(outbox.run())
            async with asyncio.timeout(HANG_S):  # the outbox writes in a thread
                await sink.arrived.wait()
            sending.cancel()
            await asyncio.gather(sending, return_exceptions=True)

    (event,) = sink.received[0]
    assert event.incident
    assert (event.cluster_name, event.incident.cluster_name) == (called, called)
    assert [i.cluster_name for i in one.incidents] == [called]


# --- what goes on ----------------------------------------------------------------------------


def failing(engine: Engine, _: Deliver) -> None:
    """Watch for two seconds, then fail."""

    def judge(now: float) -> None:
        if now > BEGAN + 2:
            raise ValueError("a bug")
        Engine.evaluate(engine, now)

    engine.evaluate = judge  # type: ignore[method-assign]


async def test_open_incidents_continue_after_a_restart_of_the_watch() -> None:
    one = watching(Still(), failing, calm)
    one.incidents = (LEADER_DOWN,)
    async with running(one):
        await until(lambda: one.failure)
        between = one.state.incidents
        await until(lambda: not one.failure and one.state.window.now > BEGAN + 5)
        after = one.state.incidents

    # Until its cause is found again, it has only the impact that holds in every state.
    restored = replace(LEADER_DOWN, impact=member_down.impact, risk=member_down.impact)
    assert between == (restored,)
    assert after == (restored,)


def seen(cluster: str) -> State:
    """Return a cluster of that id after a few seconds."""
    state = State(DETECTORS)
    for second in range(8):
        targets = [
            replace(
                look,
                observations=tuple(
                    Observation(CLUSTER_ID, cluster) if o.signal is CLUSTER_ID else o
                    for o in look.observations
                ),
            )
            for look in readings(BEGAN + second, second)
        ]
        state, _ = step(state, targets, BEGAN + second)
    return state


async def test_history_is_found_by_the_configured_name(tmp_path: Path) -> None:
    """Each cluster was once monitored alone, and so stored under its id."""
    clock = Still()
    async with History.open(tmp_path) as history:
        for name, cluster in (("a", "cdf8"), ("b", "beef")):
            down = replace(LEADER_DOWN, id=f"member-down/{cluster}/m2/1", cluster=cluster)
            told = [Event(EventKind.OPENED, BEGAN, cluster, down)]
            one = watching(clock, calm, name=name, alone=True, history=history)
            history.append(cluster, Evaluation(BEGAN, ()), told)
            one._persisted_states.keep(seen(cluster).window, last=True)
        await history.flush()

    async with History.open(tmp_path) as history:
        clusters = await history.archive.clusters()
        found = {}
        for name in ("a", "b", "c"):
            one = watching(clock, calm, name=name, history=history)
            await one.restore(clusters)
            found[name] = ({i.cluster for i in one.incidents}, one.stored_as)

    assert found["a"] == ({"cdf8"}, ("a", "cdf8"))
    assert found["b"] == ({"beef"}, ("b", "beef"))
    assert found["c"] == (set(), ("c",))


@pytest.mark.replay
async def test_clusters_with_the_same_id_have_histories_of_their_own(tmp_path: Path) -> None:
    """Sites that are built alike have the same peer URLs, and so the same cluster id."""
    clock, alike = Still(), seen("cdf8")

    def at_revision(revision: float) -> Run:
        def life(engine: Engine, _: Deliver) -> None:
            known = replace(alike.window.persisted, revision=HighWaterMark(revision, BEGAN))
            window = replace(alike.window, persisted=known)
            engine.state = replace(alike, window=window)

        return life

    clock.at = alike.window.now
    async with History.open(tmp_path) as history:
        for name, revision in (("a", 7_000.0), ("b", 9_000.0)):
            one = watching(clock, at_revision(revision), name=name, history=history)
            async with running(one):
                await until(partial(evaluated, one, clock.at + 0.5))

    async with History.open(tmp_path) as history:
        clusters, endpoints = await history.archive.clusters(), alike.window.persisted.endpoints
        states = [PersistedStates(history, name, name) for name in "abc"]
        found = [await state.recall(endpoints, await state.claim()) for state in states]

    assert sorted(clusters) == ["a", "b"]
    assert [state and state.revision.value for state in found] == [7_000.0, 9_000.0, None]


def evaluated(one: ClusterWatcher, at: float) -> bool:
    return one.state.window.now >= at


async def test_a_cluster_that_cannot_be_opened_for_a_minute_is_a_warning():
    clock, seen = Still(), []
    watcher = watching(clock, EtcdError(Failure.TLS_EXPIRED, "the certificate has expired"))
    watcher.add_publisher(lambda events, _: seen.extend(events))

    running = asyncio.create_task(watcher.run())
    await until(lambda: clock.at > BEGAN + 400)
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)

    (event,) = seen
    assert (event.incident.cause, event.at - BEGAN) == ("cluster-unobserved", 62)
    assert event.incident.evidence[0].value == "a certificate has expired"
