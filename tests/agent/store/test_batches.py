"""When the history is written, and what readers, receivers and a crash see of it."""

import asyncio
import shutil
import threading
from contextlib import AsyncExitStack, closing
from pathlib import Path

import apsw
import pytest
from tests.agent.sinks.fakes import FakeSink, incident
from tests.deadline import HANG_S, until
from tests.simulation.machine import virtual_machine
from tests.virtual_time import T0, VirtualClock, VirtualLoop

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.relay import Relay, StillOpen, read_relayed
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.charts import Wanted
from etcdscope.agent.store.database import FILE
from etcdscope.agent.store.history import History
from etcdscope.agent.store.sampler import SLOT
from etcdscope.agent.store.settings import StoreSettings
from etcdscope.agent.wiring.settings import Settings
from etcdscope.app.live import _open_shared
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import DB_BYTES
from etcdscope.model.source import SourceName
from etcdscope.runtime.clock import SystemClock

# The loss at `kill -9` that docs/contributing/internals.md states.
LOST_SECONDS = 15.0
CLOCK = VirtualClock()


def in_virtual_time(story):
    with asyncio.Runner(loop_factory=VirtualLoop) as runner, virtual_machine(runner.get_loop()):
        return runner.run(story)


def evaluation(now):
    """Return one whose only value is its time."""
    seen = (Observation(DB_BYTES, now),)
    return Evaluation(now, (Reading(SourceName.STATUS, "a:2379", now, 0.001, "m1", seen),))


def opened(one):
    return Event(EventKind.OPENED, one.opened_at, one.cluster, one)


async def recorded(archive):
    return [one.now async for one in archive.evaluations("c", 0, 1e12)]


async def sampled(archive):
    wanted = [Wanted("m1", DB_BYTES.name, how="last")]
    [points] = await archive.charts("c", wanted, T0, CLOCK.now() + SLOT, SLOT)
    return [value for value in points.value.tolist() if value > 0]


async def after_a_kill(directory: Path):
    """Return the evaluations and the samples that a restart from the present files has."""
    copy = shutil.copytree(directory, directory.with_name("copy"))
    async with History.open(copy):
        pass
    async with Archive.open(copy) as archive:
        found = await recorded(archive), await sampled(archive)
    shutil.rmtree(copy)
    return found


def count(directory, table):
    with closing(apsw.Connection(str(directory / FILE))) as file:
        return file.execute(f"SELECT count(*) FROM {table}").get


@pytest.mark.parametrize("interval", [5.0, 10.0, 1_000.0], ids=["5 s", "10 s", "no further one"])
def test_a_kill_loses_no_more_than_the_documented_seconds(tmp_path, interval):
    async def story():
        given = []
        async with History.open(tmp_path / "data") as history:
            for second in range(70):
                if second % interval == 0:
                    given.append(CLOCK.now())
                    history.append("c", evaluation(given[-1]))
                await asyncio.sleep(0.5)
                if second % 5 == 0:
                    due = {at for at in given if at < CLOCK.now() - LOST_SECONDS}
                    for kept in await after_a_kill(tmp_path / "data"):
                        assert due <= {*kept}
                await asyncio.sleep(0.5)

    in_virtual_time(story())


def test_a_calm_cluster_is_written_in_batches(tmp_path):
    async def story():
        async with History.open(tmp_path) as history:
            for _ in range(90):
                history.append("c", evaluation(CLOCK.now()))
                history.persist("c", "revision", CLOCK.now(), promptly=False)
                await asyncio.sleep(1.0)
            return count(tmp_path, "flight_fresh")

    assert 5 <= in_virtual_time(story()) <= 6


def test_an_event_saves_the_samples_that_led_to_it(tmp_path):
    """Also when its write is followed by a merge of the newest rows."""

    async def story():
        given = []
        async with History.open(tmp_path / "data") as history:
            for number in range(40):
                given.append(CLOCK.now())
                history.append("c", evaluation(given[-1]), [opened(incident())] * (number % 2))
                if number % 2:
                    assert await after_a_kill(tmp_path / "data") == (given, given)
                await asyncio.sleep(10.0)
            assert count(tmp_path / "data", "flight")

    in_virtual_time(story())


def test_a_changed_value_does_not_wait_for_the_batch(tmp_path):
    async def story():
        async with History.open(tmp_path) as history, Archive.open(tmp_path) as other:
            history.append("c", evaluation(CLOCK.now()))
            history.persist("c", "name", "prod")
            await asyncio.sleep(1.1)
            return await other.recall("c", "name")

    assert in_virtual_time(story()) == "prod"


def test_the_agents_own_readers_see_what_is_buffered(tmp_path):
    async def story():
        given = []
        async with History.open(tmp_path) as history:
            for _ in range(4):
                given.append(CLOCK.now())
                history.append("c", evaluation(given[-1]))
                assert await recorded(history.archive) == given
                await asyncio.sleep(SLOT)
                assert await sampled(history.archive) == given
                await asyncio.sleep(SLOT)

    in_virtual_time(story())


def test_the_batch_of_a_large_fleet_is_written_before_it_overflows(tmp_path):
    async def story():
        async with History.open(tmp_path, StoreSettings(waiting_values=100)) as history:
            for number in range(200):
                history.append(str(number), evaluation(CLOCK.now()))
                await asyncio.sleep(0.01)
            return history.health().lost_evaluations

    assert in_virtual_time(story()) == 0


def test_a_failed_write_counts_from_its_attempt_and_is_repeated(tmp_path):
    async def story():
        async with History.open(tmp_path) as history:
            history._writer._connection.pragma("query_only", 1)
            history.append("c", evaluation(CLOCK.now()))
            await asyncio.sleep(LOST_SECONDS + 0.5)
            assert history.health().failing_since == pytest.approx(T0 + LOST_SECONDS, abs=0.1)
            history._writer._connection.pragma("query_only", 0)
            await asyncio.sleep(1.0)
            assert history.health().failing_since is None
            assert count(tmp_path, "flight_fresh") == 1

    in_virtual_time(story())


# --- notifications -------------------------------------------------------------------------------


class Pager(FakeSink):
    def queues(self, clock):
        yield ReceiverQueue(self)


class Pipe:
    """The pipe from a worker to its agent."""

    def __init__(self):
        self.reader = asyncio.StreamReader()
        self.write = self.reader.feed_data
        self.received = []

    async def read(self):
        async for one in read_relayed(self.reader):
            self.received.append(one)


@pytest.fixture(params=["agent", "worker"])
async def agent(request, tmp_path):
    """The shared parts of a running process, and the list of what has left it."""
    pager, pipe = Pager(), Pipe()
    relay = Relay(pipe, asyncio.StreamReader()) if request.param == "worker" else None
    settings = Settings(access=Access(()), data_dir=tmp_path, receivers=(pager,))
    async with AsyncExitStack() as stack:
        shared, _ = await _open_shared(settings, SystemClock(), stack, relay, serves=True)
        tasks = [asyncio.create_task(shared.outbox.run()), asyncio.create_task(pipe.read())]
        yield shared, pipe.received if relay else pager.received
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)


def report(shared, number):
    events = [opened(incident(number))]
    shared.outbox.put(events)
    shared.history.append("c", evaluation(T0), events)


def hang(history):
    """Block the writer until the returned event is set."""
    released = threading.Event()
    history._worker.submit(released.wait, 2 * HANG_S)
    return released


async def test_an_incident_is_in_the_history_before_it_is_sent(agent, tmp_path, monkeypatch):
    monkeypatch.setattr("etcdscope.agent.store.schedule.WAIT_SECONDS", HANG_S)
    shared, sent = agent
    released = hang(shared.history)

    report(shared, 1)
    if not isinstance(shared.outbox, Relay):
        await shared.outbox.queue.saved()
    await asyncio.sleep(0.05)
    sent_before_the_write = bool(sent)
    released.set()
    await until(lambda: sent)

    assert not sent_before_the_write
    assert count(tmp_path, "incident") == 1


async def test_a_hung_history_stops_no_page_and_no_reader(agent, monkeypatch):
    monkeypatch.setattr("etcdscope.agent.store.schedule.WAIT_SECONDS", 0.01)
    shared, sent = agent
    released = hang(shared.history)

    for number in (1, 2):
        report(shared, number)
        await until(lambda number=number: len(sent) == number)

    assert await shared.reader.clusters() == []
    released.set()


async def test_a_history_that_cannot_be_written_delays_no_page(agent, monkeypatch):
    monkeypatch.setattr("etcdscope.agent.store.schedule.WAIT_SECONDS", 2 * HANG_S)
    shared, sent = agent
    shared.history._writer._connection.pragma("query_only", 1)

    report(shared, 1)
    await until(lambda: sent)

    assert shared.history.health().failing_since is not None


async def test_nothing_overtakes_an_event_that_waits_for_the_history():
    pipe, written = Pipe(), asyncio.Event()
    relay = Relay(pipe, asyncio.StreamReader())
    relay.events_written = written.wait
    tasks = [asyncio.create_task(relay.run()), asyncio.create_task(pipe.read())]

    relay.put([opened(incident())])
    await asyncio.sleep(0)
    relay.evaluated([incident()])
    written.set()
    await until(lambda: len(pipe.received) == 2)
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)

    assert [isinstance(one, StillOpen) for one in pipe.received] == [False, True]


def test_a_large_fleet_is_written_in_long_batches_although_other_writes_are_frequent(tmp_path):
    async def story():
        async with History.open(tmp_path) as history:
            for _ in range(3):
                for number in range(50):
                    history.append(str(number), evaluation(CLOCK.now()), steady=True)
                    history.persist("another", "key", number)
                    await asyncio.sleep(0.3)
            written_early = count(tmp_path, "flight_fresh")
            await asyncio.sleep(StoreSettings().steady_flush_seconds)
            return written_early, count(tmp_path, "flight_fresh")

    early, in_the_end = in_virtual_time(story())

    assert early <= 10  # until it is known to be a fleet, a write takes every cluster
    assert in_the_end - early == 50


def test_a_value_that_changes_all_the_time_is_not_written_with_each_part_of_a_fleet(tmp_path):
    def stored():
        with closing(apsw.Connection(str(tmp_path / FILE))) as connection:
            return connection.execute("SELECT data FROM memory WHERE key = 'revision'").get

    async def story():
        versions = set()
        async with History.open(tmp_path) as history:
            for number in range(500):
                history.append(str(number % 50), evaluation(CLOCK.now()), steady=True)
                history.persist("0", "revision", number, promptly=False)
                await asyncio.sleep(0.3)
                versions.add(stored())
            await asyncio.sleep(StoreSettings().steady_flush_seconds)
            return versions - {None}, await history.archive.recall("0", "revision")

    versions, last = in_virtual_time(story())

    assert len(versions) <= 150 / StoreSettings().steady_flush_seconds
    assert last == 499
