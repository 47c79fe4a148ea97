"""A message that a receiver takes only minutes after it was written says so."""

import asyncio

from tests.agent.sinks.fakes import closed, opened
from tests.agent.sinks.simulation import Chat, event, notifying, simulated

from etcdscope.model.episode import NO_WAITS
from etcdscope.model.protocols import DeliveryError
from etcdscope.model.title import Clause, Title

TITLE = Title(
    Clause("m1 is frozen", "m1 was frozen"),
    Clause("etcd cannot save changes", "etcd could not save changes"),
)


def failing_for(seconds):
    def error(_):
        return DeliveryError("down") if asyncio.get_running_loop().time() < seconds else None

    return Chat(error)


async def send(chat, *kinds):
    async with notifying(chat, notify_after=NO_WAITS) as outbox:
        for kind in kinds:
            outbox.put([event(kind, "prod-00", title_parts=TITLE)])
            await asyncio.sleep(30)


@simulated
async def test_a_short_delay_is_not_mentioned():
    await send(chat := failing_for(10), opened)

    assert chat.titles == ["[prod-00] warning: etcd cannot save changes: m1 is frozen"]


@simulated
async def test_a_late_message_says_so_and_keeps_its_tense_while_the_fault_goes_on():
    await send(chat := failing_for(300), opened)

    (title,), minutes = chat.titles, {chat.times[0] // 60, round(chat.times[0] / 60)}
    assert any(f"warning (delayed by {one} min" in title for one in minutes)
    assert title.endswith("): etcd cannot save changes: m1 is frozen")
    assert chat.lines(0)[0].startswith("This message is late: it was written at ")


@simulated
async def test_a_late_message_is_in_the_past_tense_if_a_later_one_waits():
    await send(chat := failing_for(300), opened, closed)

    start, end = chat.titles
    assert start.endswith("): etcd could not save changes: m1 was frozen")
    assert chat.lines(0)[0].endswith(", and a newer one follows.")
    assert "Resolved (delayed by " in end
