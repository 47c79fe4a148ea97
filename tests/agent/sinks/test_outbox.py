import asyncio
import threading
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from pathlib import Path

import pytest
from tests.agent.sinks.fakes import AT, FakeClock, FakeSink, incident, opened
from tests.deadline import HANG_S, until

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.queue import Bounds
from etcdscope.agent.sinks.queue_file import QueueFile, QueueFileError
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.protocols import DeliveryError


@asynccontextmanager
async def running(outbox: Outbox) -> AsyncIterator[None]:
    async with asyncio.TaskGroup() as group:
        task = group.create_task(outbox.run())
        await asyncio.sleep(0)
        yield
        task.cancel()


async def test_each_receiver_gets_only_the_events_it_wants() -> None:
    one, two = FakeSink("one"), FakeSink("two")
    verdicts = frozenset({EventKind.VERDICT})
    outbox = Outbox([ReceiverQueue(one), ReceiverQueue(two, wants=verdicts)], FakeClock())
    verdict = Event(EventKind.VERDICT, AT, "c1")

    async with running(outbox):
        outbox.put([opened(incident()), verdict])
        assert await outbox.flush()

    assert one.ids == [incident().id]
    assert [event.kind for (event,) in two.received] == [EventKind.VERDICT]


async def test_a_receiver_that_hangs_does_not_delay_others() -> None:
    sick, well = FakeSink("sick", hangs=True), FakeSink("well")
    outbox = Outbox([ReceiverQueue(sick), ReceiverQueue(well)], FakeClock())

    async with running(outbox):
        outbox.put([opened(incident())])
        await until(lambda: well.received)

    assert [health.pending for health in outbox.health()] == [1, 0]


async def test_no_event_is_lost_while_the_receiver_is_down_and_the_agent_restarts(
    tmp_path: Path,
) -> None:
    path = tmp_path / "queue.db"
    down = FakeSink(failures=[DeliveryError("down")] * 9)
    before = Outbox([ReceiverQueue(down)], FakeClock(), path)
    async with running(before):
        before.put(opened(incident(n)) for n in range(5))
        await before.flush()
    assert not down.received

    up = FakeSink()
    after = Outbox([ReceiverQueue(up)], FakeClock(), path)
    async with running(after):
        assert await after.flush()

    assert up.ids == [incident(n).id for n in range(5)]
    again = Outbox([ReceiverQueue(FakeSink())], FakeClock(), path)
    assert again.health()[0].pending == 0


async def test_queued_events_are_on_disk_after_an_unclean_stop(tmp_path: Path) -> None:
    path = tmp_path / "queue.db"
    outbox = Outbox([ReceiverQueue(FakeSink(hangs=True))], FakeClock(), path)
    async with running(outbox):
        await asyncio.sleep(0)
        outbox.put([opened(incident())])

    assert Outbox([ReceiverQueue(FakeSink())], FakeClock(), path).health()[0].pending == 1


async def test_flush_times_out_and_logs_lost_messages(caplog: pytest.LogCaptureFixture) -> None:
    outbox = Outbox([ReceiverQueue(FakeSink(hangs=True))], FakeClock())

    async with running(outbox):
        outbox.put([opened(incident())])
        assert not await outbox.flush(seconds=0.05)

    assert "1 messages were not delivered and are lost: there is no data directory" in caplog.text


async def test_flush_does_not_wait_for_a_failing_receiver() -> None:
    outbox = Outbox([ReceiverQueue(FakeSink(failures=[DeliveryError("down")]))], FakeClock())

    async with running(outbox), asyncio.timeout(HANG_S):
        outbox.put([opened(incident())])
        assert not await outbox.flush(seconds=2 * HANG_S)


def test_put_never_blocks_and_the_queue_is_bounded() -> None:
    outbox = Outbox([ReceiverQueue(FakeSink())], FakeClock(), bounds=Bounds(bytes=10_000))

    outbox.put(opened(incident(n)) for n in range(1_000))

    health = outbox.health()[0]
    assert health.pending + health.dropped == 1_000
    assert 0 < health.pending < 100


def test_two_receivers_with_one_name_are_rejected() -> None:
    with pytest.raises(ValueError, match="two receivers are called 'fake'"):
        Outbox([ReceiverQueue(FakeSink()), ReceiverQueue(FakeSink())], FakeClock())


async def test_receivers_resume_open_incidents_and_are_closed_at_the_end() -> None:
    resumed: list[object] = []
    closed: list[bool] = []

    async def close() -> None:
        closed.append(True)

    outbox = Outbox([ReceiverQueue(FakeSink(), resume=resumed.append, close=close)], FakeClock())
    outbox.resume([incident()])
    async with running(outbox):
        pass

    assert ([last.incident for (last,) in resumed], closed) == ([incident()], [True])


def hold_writes(outbox, monkeypatch):
    """Block the writes of the queue's file until the returned event is set."""
    released, write = threading.Event(), outbox.queue.file.write
    monkeypatch.setattr(
        outbox.queue.file, "write", lambda *rows: released.wait(2 * HANG_S) and write(*rows)
    )
    return released


async def test_a_crash_right_after_a_page_does_not_lose_its_end(tmp_path, monkeypatch):
    monkeypatch.setattr("etcdscope.agent.sinks.queue.WRITE_AHEAD_SECONDS", HANG_S)
    sink, path = FakeSink(), tmp_path / "queue.db"
    outbox = Outbox([ReceiverQueue(sink)], FakeClock(), path)
    released = hold_writes(outbox, monkeypatch)

    async with running(outbox):
        outbox.put([opened(incident())])
        await asyncio.sleep(0.02)
        sent_before_the_write = bool(sink.received)
        released.set()
        await until(lambda: sink.received)
        with closing(QueueFile(path)) as file:
            saved = [kind for kind, _ in file.records()]

    assert not sent_before_the_write
    assert "incident" in saved


async def test_a_hung_disk_delays_only_the_first_message(tmp_path, monkeypatch):
    monkeypatch.setattr("etcdscope.agent.sinks.queue.WRITE_AHEAD_SECONDS", 0.01)
    sink = FakeSink()
    outbox = Outbox([ReceiverQueue(sink)], FakeClock(), tmp_path / "queue.db")
    released = hold_writes(outbox, monkeypatch)

    async with running(outbox):
        outbox.put([opened(incident(1))])
        await until(lambda: sink.received)
        monkeypatch.setattr("etcdscope.agent.sinks.queue.WRITE_AHEAD_SECONDS", 2 * HANG_S)
        outbox.put([opened(incident(2))])
        await until(lambda: len(sink.received) == 2)
        released.set()

    assert sink.ids == [incident(1).id, incident(2).id]


async def test_an_outbox_without_incidents_sleeps_until_one_opens(monkeypatch):
    monkeypatch.setattr("etcdscope.agent.sinks.outbox.TICK_SECONDS", 0.001)
    outbox, ticks = Outbox([ReceiverQueue(FakeSink())], FakeClock()), []
    monkeypatch.setattr(outbox.router, "catch_up", lambda: ticks.append(True))

    async with running(outbox):
        outbox.evaluated([])
        await asyncio.sleep(0.02)
        assert not ticks
        outbox.put([opened(incident())])
        await until(lambda: len(ticks) > 2)


async def test_a_full_disk_delays_no_message(tmp_path, monkeypatch):
    def full(*rows):
        raise QueueFileError("the disk is full")

    monkeypatch.setattr("etcdscope.agent.sinks.queue.WRITE_AHEAD_SECONDS", 2 * HANG_S)
    sink = FakeSink()
    outbox = Outbox([ReceiverQueue(sink)], FakeClock(), tmp_path / "queue.db")
    monkeypatch.setattr(outbox.queue.file, "write", full)

    async with running(outbox):
        outbox.put([opened(incident())])
        await until(lambda: sink.received)

    assert sink.ids == [incident().id]
