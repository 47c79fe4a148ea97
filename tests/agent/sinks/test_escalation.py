"""Who is paged. The person acknowledges every page, so only a new alert reaches them again."""

import json
from contextlib import closing

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from tests.agent.sinks.fakes import FakeClock, changed, closed, incident, opened, receiving
from tests.agent.sinks.receivers.test_on_call import deliver, to_pagerduty
from tests.agent.sinks.receivers.test_pagerduty import send
from tests.agent.sinks.services import PagerDuty, pagerduty
from tests.agent.sinks.test_policy import (
    DOWN,
    FROZEN,
    HUNG,
    NO_QUORUM,
    NOSPACE,
    SLOW,
    Monitor,
    found,
)
from tests.agent.sinks.test_queue import saved
from tests.agent.sinks.test_routing import make, silence

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.receivers.alertmanager import AlertmanagerOptions
from etcdscope.agent.sinks.receivers.apprise import AppriseOptions
from etcdscope.agent.sinks.receivers.webhook import WebhookOptions
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.model.episode import DEFAULT_WAITS, NO_WAITS
from etcdscope.model.finding import Severity
from etcdscope.model.records import replace

NEAR = found("quota-near", "m1")
VERY_SLOW = replace(SLOW, severity=Severity.CRITICAL)
WARNING = incident(1)
CRITICAL = incident(1, severity=Severity.CRITICAL)
DAMAGED = replace(CRITICAL, effects=("data-diverged",))
WORSENING = [opened(WARNING), changed(CRITICAL), changed(DAMAGED), closed(DAMAGED)]


class Agent(Monitor):
    """Hands the requests of the real receiver to the service, without HTTP."""

    def __init__(self, service, waits=DEFAULT_WAITS):
        super().__init__()
        (queue,) = to_pagerduty("http://127.0.0.1:1").queues(self.clock)
        self.service, queue.sink.post = service, self
        self.receiver = replace(queue, notify_after=waits)
        self.outbox = Outbox([self.receiver], self.clock)
        self.outbox.describe(ClusterLabels("prod", alone=True))

    async def send(self, body, *_, **__):
        self.service.take(json.loads(body))

    async def watches(self, *findings):
        self.sees(1, *findings)
        (delivery,) = self.outbox.deliveries
        while not delivery.idle:
            await delivery.deliver_once()


async def watch(agents, seconds, *findings):
    for _ in range(seconds):
        for agent in agents:
            await agent.watches(*findings)


def paged(service):
    return [f"{page['severity']} {page['class']}" for page in service.pages]


STORIES = {
    "the quorum is lost": (
        [(70, DOWN), (100, DOWN, NO_QUORUM)],
        ["warning member-down", "critical quorum-lost"],
    ),
    "the quota is exhausted": (
        [(70, NEAR), (70, NOSPACE)],
        ["warning quota-near", "critical quota-exhausted"],
    ),
    "the same cause gets critical": (
        [(70, SLOW), (70, VERY_SLOW)],
        ["warning wal-fsync-slow", "critical wal-fsync-slow"],
    ),
    "an outage gets another cause": (
        [(30, HUNG), (70, HUNG, DOWN, NO_QUORUM)],
        ["critical disk-hung"],
    ),
    "it improves": ([(30, DOWN, NO_QUORUM), (200, DOWN)], ["critical quorum-lost"]),
    "the quorum is lost again": (
        [(70, DOWN), (30, DOWN, NO_QUORUM), (100, DOWN), (30, DOWN, NO_QUORUM)],
        ["warning member-down", "critical quorum-lost", "critical quorum-lost"],
    ),
}


@pytest.mark.parametrize("count", [1, 2], ids=["alone", "pair"])
@pytest.mark.parametrize("story", STORIES)
async def test_the_person_is_paged_once_each_time_it_gets_worse(story, count):
    phases, expected = STORIES[story]
    service = PagerDuty()
    agents = [Agent(service) for _ in range(count)]

    for seconds, *findings in phases:
        await watch(agents, seconds, *findings)

    assert paged(service) == expected
    assert 0 not in service.open_counts
    await watch(agents, 400)
    assert (paged(service), service.open) == (expected, {})


@pytest.mark.parametrize("critical", [NO_QUORUM, HUNG], ids=["same cause", "another cause"])
async def test_an_agent_that_has_missed_the_warning_joins_the_alert_of_the_outage(critical):
    service = PagerDuty()
    first, late = Agent(service), Agent(service)
    await watch([first], 70, DOWN)

    for _ in range(130):
        await first.watches(DOWN, NO_QUORUM)
        await late.watches(critical)

    assert paged(service) == ["warning member-down", "critical quorum-lost"]
    assert len(service.open) == 1


async def test_the_slower_agent_of_a_pair_does_not_open_the_replaced_alert_again():
    service = PagerDuty()
    quick, slow = agents = [Agent(service), Agent(service)]
    await watch(agents, 107, DOWN)  # its reminder is due between the two escalations

    for _ in range(6):
        await quick.watches(DOWN, NO_QUORUM)
        await slow.watches(DOWN)
    await watch(agents, 70, DOWN, NO_QUORUM)

    assert paged(service) == ["warning member-down", "critical quorum-lost"]


async def test_a_fault_that_got_worse_during_a_silence_pages_when_the_silence_ends():
    service = PagerDuty()
    agent = Agent(service)
    await watch([agent], 70, SLOW)
    silence(agent.outbox, ends_at=agent.clock.now() + 50)

    await watch([agent], 49, VERY_SLOW)
    assert (len(service.pages), len(service.open)) == (1, 1)
    await watch([agent], 3, VERY_SLOW)

    assert [one["severity"] for one in service.pages] == ["warning", "critical"]
    assert len(service.open) == 1


FAULTS = [(), (DOWN,), (DOWN, FROZEN), (DOWN, NO_QUORUM), (HUNG,), (DOWN, HUNG), (SLOW,)]
FAULTS += [(VERY_SLOW,), (NEAR,), (NOSPACE,), (DOWN, NOSPACE)]
PHASES = st.lists(st.tuples(st.sampled_from([5, 20, 70]), st.sampled_from(FAULTS)), max_size=6)


@pytest.mark.exhaustive
@pytest.mark.parametrize("waits", [DEFAULT_WAITS, NO_WAITS], ids=["waits", "at once"])
@settings(max_examples=12, deadline=None)
@given(phases=PHASES)
async def test_no_alert_gets_worse_unnoticed_a_pair_pages_like_one_and_all_end(waits, phases):
    alone, shared = PagerDuty(), PagerDuty()
    agents = [Agent(alone, waits), Agent(shared, waits), Agent(shared, waits)]

    for seconds, findings in phases:
        await watch(agents, seconds, *findings)
    while not all(agent.outbox.router.is_idle for agent in agents):
        await watch(agents, 1)
        for agent in agents:
            agent.clock.advance(20)

    severities = {}
    for event in alone.accepted:
        before = severities.pop(event["dedup_key"], None)
        if event["event_action"] == "trigger":
            severities[event["dedup_key"]] = event["payload"]["severity"]
            assert (before, event["payload"]["severity"]) != ("warning", "critical")
    assert paged(shared) == paged(alone)
    assert alone.open == shared.open == {}


@pytest.mark.parametrize("delivered", [True, False], ids=["delivered", "queued"])
async def test_a_restart_neither_pages_again_nor_leaves_an_alert_open(
    tmp_path, delivered, monkeypatch
):
    monkeypatch.setattr("etcdscope.agent.sinks.queue.WRITE_AHEAD_SECONDS", 0)  # no writer runs
    async with pagerduty() as service:

        def start():
            return make(*to_pagerduty(service.url).queues(FakeClock()), path=tmp_path / "queue.db")

        before = start()
        await send(before, opened(WARNING))
        service.outage = 0 if delivered else 503
        await send(before, changed(CRITICAL))
        await saved(before.queue)

        service.outage, after = 0, start()
        with closing(after.queue.file):
            after.resume([CRITICAL])
            await send(after, after=70)
            assert [one["severity"] for one in service.open.values()] == ["critical"]
            await send(after, closed(CRITICAL))

    assert [one["severity"] for one in service.pages] == ["warning", "critical"]
    assert service.open == {}


async def test_the_old_alert_is_resolved_although_the_message_that_replaced_it_was_dropped():
    async with pagerduty() as service:
        outbox = make(*to_pagerduty(service.url).queues(FakeClock()))
        await send(outbox, opened(WARNING))
        service.outage = 400
        await send(outbox, changed(CRITICAL))
        service.outage = 0
        await send(outbox, closed(CRITICAL))

    assert (outbox.health()[0].dropped, service.open) == (1, {})


async def test_a_second_outage_waits_for_the_queued_end_of_the_first():
    second = replace(CRITICAL, id="again")
    async with pagerduty() as service:
        outbox = make(*to_pagerduty(service.url).queues(FakeClock()))
        await send(outbox, opened(replace(WARNING, cause="cpu-starved")), changed(CRITICAL))
        await send(outbox, closed(CRITICAL), opened(second))

    assert (len(service.pages), len(service.open)) == (3, 1)


async def test_damage_to_the_data_pages_although_no_event_announces_it():
    async with pagerduty() as service:
        outbox = make(*to_pagerduty(service.url).queues(FakeClock()))
        await send(outbox, opened(CRITICAL))
        outbox.refresh([DAMAGED])
        await send(outbox)

    assert (len(service.pages), service.open_counts) == (2, [1, 2, 1])


async def test_alertmanager_gets_other_labels_each_time_it_gets_worse():
    async with receiving() as there:
        outbox = make(*AlertmanagerOptions(alertmanager=(there.url,)).queues(FakeClock()))
        for event in WORSENING[:3]:
            await send(outbox, event)

    old, new = (alert["labels"] for alert in json.loads(there.requests[-1].body))
    assert "damage" not in old
    assert new == old | {"damage": "data-diverged"}


async def test_a_webhook_is_told_which_alert_to_open_and_which_to_resolve():
    async with receiving() as there:
        await deliver(WebhookOptions(webhook=(there.url,)), WORSENING)

    bodies = [json.loads(request.body) for request in there.requests]
    first, second, third, last = (body["alert_key"] for body in bodies)
    assert len({first, second, third}) == 3
    assert last == third
    replaced = [body.get("replaced_alert_keys") for body in bodies]
    assert replaced == [None, [first], [first, second], [first, second]]


@pytest.mark.filterwarnings("ignore:'imghdr' is deprecated")
@pytest.mark.parametrize("query", ["", "?dedup=fixed"])
async def test_a_pager_behind_apprise_gets_a_new_alert_before_the_old_one_is_closed(
    query, monkeypatch
):
    monkeypatch.setattr("apprise.URLBase.throttle", lambda *_, **__: None)  # it sleeps
    async with receiving() as there:
        url = f"{there.url.replace('http', 'goalert')}/{'0' * 8}-0000-0000-0000-{'0' * 12}{query}"
        health = await deliver(AppriseOptions(apprise=(url,)), WORSENING)

    bodies = [json.loads(request.body) for request in there.requests]
    keys = [*dict.fromkeys(body["dedup"] for body in bodies)]
    assert health.last_error == ""
    assert [(body.get("action", "open"), keys.index(body["dedup"])) for body in bodies] == [
        *(("open", 0), ("open", 1), ("close", 0)),
        *(("open", 2), ("close", 1), ("close", 2)),
    ]
