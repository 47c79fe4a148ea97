from asyncio import sleep

import pytest
from tests.agent.sinks.fakes import AT, FakeClock, closed, opened
from tests.agent.sinks.simulation import NAMES, Chat, event, notifying, simulated
from tests.agent.sinks.test_routing import silence

from etcdscope.agent.sinks.named import NamedReceiver, queues_of
from etcdscope.agent.sinks.receivers.alertmanager import AlertmanagerOptions
from etcdscope.agent.sinks.receivers.repeat import RepeatOptions
from etcdscope.agent.sinks.receivers.slack import SlackOptions
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.protocols import DeliveryError


@simulated
async def test_open_incidents_are_repeated_together_until_they_end():
    async with notifying(chat := Chat(), repeat_seconds=300) as outbox:
        for kind, name, pause in ((opened, "a", 20), (opened, "b", 300), (closed, "a", 300)):
            outbox.put([event(kind, name)])
            await sleep(pause)
        outbox.put([event(closed, "b")])

    assert [*zip(chat.times, chat.titles, strict=True)][2:] == [
        (300, "[2 clusters] warning: 2 firing, wal-fsync-slow"),
        (320, "[a] Resolved: m1's disk is slow"),
        (600, "[b] warning, still open: m1's disk is slow"),
        (620, "[b] Resolved: m1's disk is slow"),
    ]


@simulated
async def test_silenced_and_recovering_incidents_are_not_repeated():
    async with notifying(chat := Chat(), repeat_seconds=60) as outbox:
        outbox.put([event(opened, "a"), event(opened, "b", recovering=True)])
        silence(outbox, "cluster=a", starts_at=0, ends_at=AT + 3600)

    assert chat.reported == ["opened a", "opened b"]


@simulated
async def test_reminders_do_not_pile_up_while_the_receiver_is_down():
    async with notifying(Chat(lambda _: DeliveryError("down")), repeat_seconds=60) as outbox:
        outbox.put([event(opened, "a")])

    assert outbox.health()[0].pending == 1


@simulated
async def test_many_reminders_take_turns_within_a_rate_limit():
    options = {"summarizes": False, "repeat_seconds": 60, "repeat_spacing_seconds": 2}
    async with notifying(chat := Chat(), **options) as outbox:
        outbox.put(event(opened, name) for name in NAMES)

    assert chat.reported[60:120] == [f"changed {name}" for name in NAMES]
    assert chat.times[60:120] == [*range(60, 180, 2)]


def test_each_table_has_its_own_interval_and_alertmanager_has_none():
    slack = SlackOptions(slack=("http://127.0.0.1:1",))
    named = NamedReceiver("quiet", (), (slack, RepeatOptions(repeat_interval="0")))
    alerts = AlertmanagerOptions(alertmanager=slack.slack)

    queues = queues_of([slack, alerts, RepeatOptions(repeat_interval="4h"), named], FakeClock())

    assert [one.repeat_seconds for one in queues] == [4 * 3600, 0, 0]


def test_an_interval_that_would_flood_a_chat_is_refused():
    with pytest.raises(SettingsError, match="at least 1m"):
        RepeatOptions(repeat_interval="5s").queues(FakeClock())
