"""Incidents, receivers and notifications of a pair of agents, and of one that is down."""

from contextlib import AsyncExitStack

import pytest
from tests.agent.sinks.fakes import closed, incident, opened
from tests.agent.sinks.test_paging import emptied
from tests.agent.sinks.test_routing import make, receiver
from tests.deadline import until
from tests.output.states import AT
from tests.ui.federation.test_server import Front
from tests.ui.web.test_web import state

from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.model.finding import Severity
from etcdscope.model.protocols import DeliveryError
from etcdscope.ui.federation.agent import RemoteAgent
from etcdscope.ui.federation.server import serving_agents
from etcdscope.ui.web.control import AgentControl
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.server import serving

SLOW, LOST = incident(1, opened_at=AT), incident(2, opened_at=AT, severity=Severity.CRITICAL)
PAST = closed(incident(3, opened_at=AT - 600), AT - 300)


@pytest.fixture
async def front(tmp_path):
    agents = [RemoteAgent(AgentAddress(name, socket=str(tmp_path / name))) for name in "abc"]
    async with AsyncExitStack() as stack:
        for name in "ab":
            outbox = make(receiver(), receiver("team=db", "pager", failures=[DeliveryError("404")]))
            outbox.put([opened(SLOW)])
            await emptied(outbox)
            handles = [ClusterHandle("prod", lambda: state(SLOW, LOST))]
            control = AgentControl(outbox=outbox)
            _, publish, *_ = await stack.enter_async_context(
                serving(f"unix:{tmp_path / name}", "", handles, lambda: AT, control=control)
            )
            publish("prod", [PAST])
        served = await stack.enter_async_context(
            serving_agents("127.0.0.1:0", "", agents, lambda: AT)
        )
        await until(lambda: not (agents[0].trouble or agents[1].trouble))
        yield Front(f"{served.url}/api/v1")


@pytest.mark.parametrize(
    ("query", "ids"),
    [("", "i2 i1 i3"), ("state=open", "i2 i1"), ("state=closed", "i3"), (f"from={AT}", "i2 i1")],
)
async def test_each_incident_is_listed_once_and_the_missing_agent_is_named(front, query, ids):
    _, body = await front.get(f"/incidents?{query}")

    assert [one["incident"] for one in body["incidents"]] == ids.split()
    assert [failure.partition(":")[0] for failure in body["failures"]] == ["c"]


async def test_the_receivers_of_each_agent_are_listed_with_their_health(front):
    _, body = await front.get("/receivers")

    assert [(r["agent"], r["name"], r["pending"], r["last_error"]) for r in body["receivers"]] == [
        (agent, *health) for agent in "ab" for health in (("chat", 0, None), ("pager", 1, "404"))
    ]


async def test_only_a_receiver_that_accepted_a_message_counts_as_notified(front):
    _, body = await front.get("/notifications?cluster=prod&incident=i1")

    rows = [(n["receiver"], bool(n["notified_at"]), n["error"]) for n in body["notifications"]]
    assert rows == [("chat", True, None), ("pager", False, "404")]
