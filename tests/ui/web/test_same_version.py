"""Agents and commands of different versions refuse each other, and say why."""

import json

import aiohttp
import msgspec
import pytest
from aiohttp import web
from tests.agent.sinks.fakes import receiving
from tests.deadline import until
from tests.output.states import AT
from tests.ui.federation.test_server import CALM

from etcdscope import __version__
from etcdscope.agent.views.shapes import ClustersObject
from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.ui.federation import agent as federation_agent
from etcdscope.ui.federation.agent import RemoteAgent
from etcdscope.ui.federation.server import serving_agents
from etcdscope.ui.top import attached
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.presenter import ClusterPresenter
from etcdscope.ui.web.server import serving

PROD = ClusterHandle("prod", lambda: CALM, name="prod")
ADVICE = "pgrade agents and commands together"


@pytest.fixture
async def url():
    async with serving("127.0.0.1:0", "", [PROD], lambda: AT) as served:
        yield served.url


@pytest.mark.parametrize(
    ("caller", "status"),
    [
        (f"etcdscope/{__version__}", 200),
        ("curl/8.5.0", 200),
        ("etcdscope-exporter/1.0", 200),
        ("etcdscope/99.0.0", 412),
        ("etcdscope", 412),
    ],
)
async def test_the_api_refuses_only_another_etcdscope(url, caller, status):
    async with aiohttp.ClientSession(headers={"User-Agent": caller}) as session:
        async with session.get(f"{url}/api/v1/clusters") as answer:
            assert answer.status == status
            assert (ADVICE in await answer.text()) == (status == 412)
        async with session.get(f"{url}/healthz") as answer:
            assert answer.status == 200


async def test_an_agent_of_another_version_is_shown_with_the_reason(url, monkeypatch):
    monkeypatch.setattr(federation_agent, "USER_AGENT", "etcdscope/99.0.0")
    agent = RemoteAgent(AgentAddress("a:1", url))

    async with serving_agents("127.0.0.1:0", "", [agent], lambda: AT):
        await until(lambda: ADVICE in agent.trouble)


async def test_top_attaches_only_to_its_own_version(url, monkeypatch):
    async with attached.agent(url) as client:
        assert [*client.clusters] == ["prod"]

    monkeypatch.setattr(attached, "USER_AGENT", "etcdscope/99.0.0")
    with pytest.raises(attached.AgentError, match=ADVICE):
        async with attached.agent(url):
            pass


async def test_an_answer_of_another_shape_is_refused_with_the_same_advice():
    summary = msgspec.to_builtins(ClusterPresenter(PROD).summary())
    del summary["audit"]
    listed = json.dumps({"at": AT, "clusters": [summary]})

    async with receiving(answers=[web.Response(text=listed) for _ in range(2)]) as server:
        agent = RemoteAgent(AgentAddress("a:1", server.url))
        with pytest.raises(Refusal, match=ADVICE):
            await agent.call("GET", "/clusters", None, ClustersObject)
        await agent.close()
        with pytest.raises(attached.AgentError, match=ADVICE):
            async with attached.agent(server.url):
                pass
