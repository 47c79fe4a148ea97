"""Live events: built once for all, resumed by id, and nobody who is slow holds anybody up."""

import asyncio
import json
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

import pytest
from tests.output.states import AT, LEADER_DOWN, event, healthy, leader_killed

from etcdscope.core.diagnose.step import State
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import Window
from etcdscope.ui.web.events import (
    MAX_QUEUED_EVENTS,
    MAX_RING_EVENTS,
    Hub,
    Subscriber,
    stream,
)
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.presenter import ClusterPresenter

OPENED = event(EventKind.OPENED, AT, incident=LEADER_DOWN)
CALM = State((), verdict=healthy(), window=Window(now=AT))


@dataclass
class World:
    """Two clusters, a clock that stands still, and how often a state was looked at."""

    now: float = AT
    state: State = CALM
    looked: int = 0
    hub: Hub = field(init=False)

    def __post_init__(self) -> None:
        presenters = {key: ClusterPresenter(ClusterHandle(key, self._look)) for key in ("a", "b")}
        self.hub = Hub(presenters, lambda: self.now, tick_seconds=0.0)

    def _look(self) -> State:
        self.looked += 1
        return self.state

    def later(self, seconds: float, state: State | None = None) -> None:
        """Let time pass; something was judged at its end."""
        self.now += seconds
        self.state = replace(state or self.state, window=Window(now=self.now))


def parsed(told: bytes) -> Iterator[tuple[str, int | None, dict[str, object]]]:
    """Yield name, id and data of every event."""
    for block in filter(None, told.decode().split("\n\n")):
        fields = dict(line.split(": ", 1) for line in block.split("\n"))
        number = int(fields["id"]) if "id" in fields else None
        yield fields["event"], number, json.loads(fields["data"])


def names(listener: Subscriber) -> list[str]:
    """Return what has come for a listener, by name; it is taken then."""
    return [name for name, _, _ in parsed(listener.take())]


@asynccontextmanager
async def shown(world: World) -> AsyncIterator[None]:
    running = asyncio.create_task(world.hub.run())
    try:
        yield
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


# --- what a listener hears -------------------------------------------------------------------


def test_stream_starts_with_the_current_states() -> None:
    world = World()
    with world.hub.subscribe("", None) as everybody, world.hub.subscribe("b", None) as one:
        first = list(parsed(everybody.take()))
        second = list(parsed(one.take()))

    assert [name for name, _, _ in first] == ["hello", "cluster", "cluster"]
    assert [data["key"] for _, _, data in first[1:]] == ["a", "b"]
    assert first[0][1] is None  # hello has no id: what was missed is still to come
    assert [data["key"] for _, _, data in second[1:]] == ["b"]
    assert "links" in second[1][2]
    assert "links" not in first[1][2]


def test_incident_is_sent_immediately_to_clients_of_its_cluster() -> None:
    world = World()
    with (
        world.hub.subscribe("", None) as everybody,
        world.hub.subscribe("a", None) as its_own,
        world.hub.subscribe("b", None) as another,
    ):
        for listener in (everybody, its_own, another):
            listener.take()
        world.hub.publish("a", [OPENED])
        ((name, _, data),) = parsed(everybody.take())

        assert names(its_own) == ["incident"]
        assert not another.has_data.is_set()

    assert name == "incident"
    assert next(iter(data)) == "key"
    assert (data["key"], data["event"], data["incident"]) == ("a", "opened", LEADER_DOWN.id)


@pytest.mark.parametrize(
    ("told", "name"),
    [
        (OPENED, "incident"),
        (event(EventKind.VERDICT, AT, verdict=healthy()), "verdict"),
    ],
)
def test_event_names(told: Event, name: str) -> None:
    world = World()
    with world.hub.subscribe("", None) as listener:
        listener.take()
        world.hub.publish("a", [told])

        assert names(listener) == [name]


# --- coming back -----------------------------------------------------------------------------


def test_reconnecting_client_gets_missed_events_once() -> None:
    world = World()
    with world.hub.subscribe("a", None) as listener:
        listener.take()
        world.hub.publish("a", [OPENED])
        ((_, seen, _),) = parsed(listener.take())
    world.hub.publish("a", [event(EventKind.CLOSED, AT + 1, incident=LEADER_DOWN)])
    world.hub.publish("b", [OPENED])

    with world.hub.subscribe("a", seen) as again:
        reported = list(parsed(again.take()))

    assert [name for name, _, _ in reported] == ["hello", "incident", "cluster"]
    assert reported[1][2]["event"] == "closed"


@pytest.mark.parametrize("last", [0, 5, int(AT * 1000) - 1, int(AT * 1000) + 10**6])
def test_event_id_of_the_previous_run_causes_a_reset(last: int) -> None:
    with World().hub.subscribe("", last) as listener:
        assert names(listener) == ["hello", "reset", "cluster", "cluster"]


def test_events_no_longer_in_the_ring_cause_a_reset() -> None:
    world = World()
    world.hub.publish("a", [OPENED])
    first = int(AT * 1000) + 1
    world.hub.publish("a", [OPENED] * MAX_RING_EVENTS)  # the first one falls out
    with world.hub.subscribe("a", first) as just:
        assert names(just)[:2] == ["hello", "incident"]
    with world.hub.subscribe("a", first - 1) as late:
        assert names(late)[:2] == ["hello", "reset"]


# --- what it costs ---------------------------------------------------------------------------


async def test_no_states_are_built_without_clients() -> None:
    world = World()
    async with shown(world):
        world.hub.publish("a", [OPENED])
        for _ in range(3):
            world.later(1.0)
            await asyncio.sleep(0)

    assert world.looked == 0


async def test_state_is_sent_once_a_second_or_after_an_event() -> None:
    world = World()

    async def until_shown() -> list[str]:
        for _ in range(10):
            await asyncio.sleep(0)
        return names(listener)

    async with shown(world):
        with world.hub.subscribe("a", None) as listener:
            listener.take()
            world.later(5.0)
            first = await until_shown()
            world.later(0.25)
            too_soon = await until_shown()
            world.hub.publish("a", [OPENED])
            news = await until_shown()
            world.later(0.75)
            not_yet = await until_shown()
            world.later(0.5)
            in_time = await until_shown()

    assert first == ["cluster"]
    assert too_soon == []
    assert news == ["incident", "cluster"]
    assert not_yet == []
    assert in_time == ["cluster"]


async def test_summary_with_only_new_numbers_is_sent_less_often() -> None:
    world = World()
    heard: list[int] = []
    async with shown(world):
        with world.hub.subscribe("", None) as listener:
            for seconds, state in ((5.0, None), (1.0, None), (1.0, None), (1.0, "worse")):
                listener.take()
                worse = State((), verdict=leader_killed()) if state else None
                world.later(seconds, worse)
                for _ in range(10):
                    await asyncio.sleep(0)
                heard.append(len(listener.states))

    assert heard == [2, 0, 0, 2]


# --- who is slow -----------------------------------------------------------------------------


async def test_slow_client_is_disconnected() -> None:
    world = World()
    with world.hub.subscribe("a", None) as slow, world.hub.subscribe("a", None) as quick:
        for _ in range(MAX_QUEUED_EVENTS):
            world.hub.publish("a", [OPENED])
            quick.take()
        reported = [some async for some in stream(slow)]

        assert slow.closed
        assert reported == []  # what came after a gap must not look as if there was none
        assert not quick.closed
        assert len(slow.queue) == MAX_QUEUED_EVENTS


async def test_heartbeat_without_events() -> None:
    with World().hub.subscribe("", None) as listener:
        reported = stream(listener, heartbeat=0.01)
        first = await anext(reported)
        second = await anext(reported)

    assert first.startswith(b"event: hello\n")
    assert second == b": heartbeat\n\n"


async def test_shutdown_ends_the_stream() -> None:
    world = World()
    with world.hub.subscribe("", None) as listener:
        listener.take()
        waiting = asyncio.create_task(anext(stream(listener), b"the end"))
        await asyncio.sleep(0)
        world.hub.close()

        assert await waiting == b"the end"


def test_cluster_is_shown_while_somebody_listens_to_its_details() -> None:
    hub = World().hub

    with hub.subscribe("", None), hub.subscribe("a", None):
        assert (hub.shows("a"), hub.shows("b")) == (True, False)
    assert not hub.shows("a")
