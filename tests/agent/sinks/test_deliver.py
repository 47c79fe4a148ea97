import asyncio
from typing import Any

import pytest
from tests.agent.sinks.fakes import AT, FakeClock, FakeSink, incident, opened
from tests.deadline import until

from etcdscope.agent.sinks.deliver import Delivery, ReceiverQueue, SinkHealth, encode_event
from etcdscope.agent.sinks.http import BusyError, RefusedError
from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.queue import Queue
from etcdscope.model.incident import EventKind
from etcdscope.model.protocols import DeliveryError


def make(sink: FakeSink, waiting: int = 0, **options: Any) -> Delivery:
    clock = FakeClock()
    queue = Queue(clock)
    for number in range(waiting):
        queue.put(sink.name, encode_event(opened(incident(number))))
    return Delivery(ReceiverQueue(sink, **options), queue, clock, jitter=lambda _, longest: longest)


def test_events_round_trip_through_the_queue() -> None:
    sink = FakeSink()
    asyncio.run(make(sink, 1).deliver_once())

    assert sink.received == [(opened(incident()),)]


async def test_messages_are_delivered_in_order_and_in_batches() -> None:
    sink = FakeSink()
    delivery = make(sink, 5, batch=2)

    for _ in range(3):
        await delivery.deliver_once()

    assert [len(batch) for batch in sink.received] == [2, 2, 1]
    assert sink.ids == [incident(n).id for n in range(5)]
    assert delivery.health() == SinkHealth("fake", delivered=5)


async def test_failed_messages_stay_first_in_the_queue() -> None:
    sink = FakeSink(failures=[DeliveryError("down"), DeliveryError("still down")])
    delivery = make(sink, 2)

    await delivery.deliver_once()
    await delivery.deliver_once()

    assert delivery.health() == SinkHealth("fake", 0, 2, AT, "still down")
    assert not sink.received
    await delivery.deliver_once()
    assert delivery.health() == SinkHealth("fake", 1, 1, None, "still down")


async def test_a_rejected_message_does_not_block_the_others() -> None:
    sink = FakeSink(failures=[RefusedError("400: no")])
    delivery = make(sink, 2)

    await delivery.deliver_once()
    assert (delivery.failures, delivery.health().dropped, delivery.health().failing_since) == (
        0,
        1,
        AT,
    )

    await delivery.deliver_once()
    assert sink.ids == [incident(1).id]
    assert delivery.health() == SinkHealth("fake", 1, 0, None, "400: no", dropped=1)


async def test_a_bug_in_a_sink_is_logged_and_drops_one_message(
    caplog: pytest.LogCaptureFixture,
) -> None:
    delivery = make(FakeSink(failures=[KeyError("oops")]), 2)

    await delivery.deliver_once()

    assert delivery.health().dropped == 1
    assert delivery.health().last_error == "a bug in fake: KeyError; dropped"
    assert "Traceback" in caplog.text


async def test_a_deliverytimes_out() -> None:
    delivery = make(FakeSink(hangs=True), 1, timeout=0.01)

    await delivery.deliver_once()

    assert delivery.last_error == "fake timed out after 0.01 seconds"
    assert delivery.health().pending == 1


async def test_a_message_of_another_version_is_dropped_and_reported() -> None:
    delivery = make(FakeSink())
    delivery.queue.put("fake", b"\x01")

    await delivery.deliver_once()

    assert delivery.health().dropped == 1
    assert "another version of etcdscope" in delivery.last_error


@pytest.mark.parametrize(
    ("failures", "asked", "seconds"),
    [(1, 0, 0.5), (2, 0, 1), (5, 0, 8), (8, 0, 60), (900, 0, 60), (1, 7, 7), (1, 3600, 60)],
)
def test_the_pause_doubles_up_to_a_minute(failures: int, asked: float, seconds: float) -> None:
    delivery = make(FakeSink())
    delivery.failures, delivery.retry_after = failures, asked

    assert delivery.retry_delay() == seconds


def test_the_pause_has_jitter() -> None:
    delivery = Delivery(ReceiverQueue(FakeSink()), Queue(FakeClock()), FakeClock())
    delivery.failures = 4

    pauses = {delivery.retry_delay() for _ in range(50)}

    assert len(pauses) > 10
    assert 2 <= min(pauses) <= max(pauses) <= 4


async def test_deliveryis_retried_after_a_failure() -> None:
    sink = FakeSink(failures=[DeliveryError("down"), BusyError("busy", 5), DeliveryError("down")])
    delivery = make(sink, 1)
    clock = delivery.clock
    assert isinstance(clock, FakeClock)
    running = asyncio.create_task(delivery.run())

    for pause in (0.5, 5, 2):
        await until(lambda: clock.sleepers)
        assert clock.slept.pop() == pause
        clock.advance(pause)
    await until(lambda: sink.received)

    running.cancel()
    assert delivery.health() == SinkHealth("fake", 1, 0, None, "down")


async def test_a_sink_may_be_called_without_new_messages() -> None:
    sink = FakeSink()
    delivery = make(sink, 1, resend_seconds=60)
    clock = delivery.clock
    assert isinstance(clock, FakeClock)
    running = asyncio.create_task(delivery.run())

    await until(lambda: clock.sleepers)
    clock.advance(60)
    await until(lambda: clock.sleepers)
    delivery.queue.put("fake", encode_event(opened(incident(2))))
    await until(lambda: len(sink.received) == 3)

    running.cancel()
    assert [len(batch) for batch in sink.received] == [1, 0, 1]
    assert delivery.health().delivered == 2


def test_every_kind_of_event_can_be_queued() -> None:
    delivery = make(FakeSink(), batch=9)
    events = [Notification(kind, AT, "c1") for kind in EventKind]
    for event in events:
        delivery.queue.put("fake", encode_event(event))

    asyncio.run(delivery.deliver_once())

    assert isinstance(delivery.receiver.sink, FakeSink)
    assert delivery.receiver.sink.received == [tuple(events)]
