"""An alert is open for as long as its fault lasts, with two agents and with changing keys."""

import pytest
from tests.agent.sinks.fakes import AT, FakeClock, closed, incident, opened
from tests.agent.sinks.receivers.test_on_call import to_pagerduty
from tests.agent.sinks.services import ROUTING_KEY, pagerduty
from tests.agent.sinks.test_paging import emptied
from tests.agent.sinks.test_routing import make

from etcdscope.agent.sinks.notification import closing_event
from etcdscope.agent.sinks.receivers.pagerduty import PagerDutyOptions

NEW_KEY = "n" * 32


async def send(outbox, *events, after=0):
    outbox.queue.clock.advance(after)
    outbox.put(events)
    outbox.router.catch_up()
    await emptied(outbox)


def actions(service, key=ROUTING_KEY):
    return [one["event_action"] for one in service.accepted if one["routing_key"] == key]


async def test_an_alert_that_one_agent_of_a_pair_resolves_is_open_again_within_a_minute():
    async with pagerduty() as service:
        leaves, stays = (make(*to_pagerduty(service.url).queues(FakeClock())) for _ in range(2))
        await send(stays, opened(incident()))
        await send(leaves, opened(incident()), closing_event(incident(), AT))

        await send(stays, after=60)

    assert actions(service) == ["trigger", "trigger", "resolve", "trigger"]
    assert len({one["dedup_key"] for one in service.accepted}) == 1


@pytest.mark.parametrize("revoked", [False, True])
@pytest.mark.parametrize("reloads", [True, False])
async def test_after_a_change_of_the_key_no_alert_stays_open(tmp_path, reloads, revoked):
    file = tmp_path / "key"
    file.write_text(ROUTING_KEY)
    async with pagerduty() as service:
        options = PagerDutyOptions(pagerduty_url=service.url, pagerduty_key_file=file)
        outbox = make(*options.queues(FakeClock()))
        await send(outbox, opened(incident()))

        file.write_text(NEW_KEY)
        service.keys = (NEW_KEY,) if revoked else (NEW_KEY, ROUTING_KEY)
        if reloads:
            outbox.reconfigure(options.queues(FakeClock()))
        await send(outbox, after=0 if reloads else 60)
        assert actions(service, NEW_KEY) == ["trigger"]
        await send(outbox, closed(incident()))

    assert actions(service) == (["trigger"] if revoked else ["trigger", "resolve"])
    assert actions(service, NEW_KEY)[-1] == "resolve"
    assert not any(one.pending for one in outbox.health())
