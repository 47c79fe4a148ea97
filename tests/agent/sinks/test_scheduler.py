"""A message that a receiver rejects blocks no other, and an outage loses none."""

from asyncio import sleep

import pytest
from tests.agent.sinks.fakes import changed, closed, opened
from tests.agent.sinks.simulation import NAMES, Chat, event, notifying, parts, simulated
from tests.agent.sinks.test_bursts import LOST

from etcdscope.agent.sinks.http import RefusedError, RejectedError
from etcdscope.agent.sinks.notification import Summary
from etcdscope.model.protocols import DeliveryError

pytestmark = pytest.mark.parametrize("summarizes", [True, False], ids=["chat", "pager"])


def rejecting(error):
    return Chat(lambda sent: any(one.about.summary == "bad" for one in parts(sent)) and error("no"))


@pytest.mark.parametrize("error", [RefusedError, RejectedError])
@pytest.mark.parametrize(("kind", "cluster"), [(changed, "a"), (opened, "b")])
@simulated
@pytest.mark.exhaustive_sampled
async def test_a_lost_quorum_passes_a_rejected_message(summarizes, error, kind, cluster):
    async with notifying(chat := rejecting(error), summarizes=summarizes) as outbox:
        outbox.put([event(opened, "a", summary="bad")])
        await sleep(200)
        outbox.put([event(kind, cluster, **LOST)])

    assert chat.times == [200]
    assert chat.titles[0].endswith(" critical: Quorum lost")


@pytest.mark.parametrize("error", [RefusedError, RejectedError])
@simulated
@pytest.mark.exhaustive_sampled
async def test_only_the_rejected_messages_of_a_burst_are_dropped(summarizes, error):
    bad = (NAMES[1], NAMES[2], NAMES[30])
    async with notifying(chat := rejecting(error), summarizes=summarizes) as outbox:
        outbox.put(event(opened, one, summary="bad" if one in bad else "good") for one in NAMES)
        await sleep(60)
        assert sorted(chat.reported) == [f"opened {one}" for one in NAMES if one not in bad]
        await sleep(1500)

    (health,) = outbox.health()
    assert (health.pending, health.dropped) == (0, 3)


@pytest.mark.parametrize("error", [RefusedError, RejectedError])
@simulated
async def test_a_receiver_that_rejects_summaries_gets_each_incident(summarizes, error):
    chat = Chat(lambda sent: isinstance(sent, Summary) and error("too long"))
    async with notifying(chat, summarizes=summarizes) as outbox:
        outbox.put(event(opened, name) for name in NAMES)

    assert chat.reported == [f"opened {name}" for name in NAMES]


@pytest.mark.parametrize("error", [DeliveryError, RejectedError])
@simulated
async def test_an_outage_of_the_receiver_loses_nothing_and_keeps_the_order(summarizes, error):
    async with notifying(chat := Chat(lambda _: error("500")), summarizes=summarizes) as outbox:
        outbox.put(event(kind, name) for kind in (opened, closed) for name in NAMES)
        await sleep(600)
        assert chat.requests < 60
        chat.error = lambda _: None

    assert chat.reported == [f"{kind} {name}" for kind in ("opened", "closed") for name in NAMES]
    assert len(chat.messages) == (2 if summarizes else 120)
