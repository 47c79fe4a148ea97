"""Several agents behind one page: each request about a cluster reaches the agent that has it."""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from tests.deadline import HANG_S
from tests.output.states import AT, LEADER_DOWN, event, healthy

from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.core.diagnose.step import State
from etcdscope.model.incident import EventKind
from etcdscope.model.timeseries.window import Window
from etcdscope.ui.federation.agent import RemoteAgent
from etcdscope.ui.federation.server import serving_agents
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.server import Publish, serving

CALM = State((), verdict=healthy(), window=Window(now=AT))
OPENED = event(EventKind.OPENED, AT, incident=LEADER_DOWN)


@dataclass
class Front:
    """The page over all agents. ``agents``: how each publishes, and what ends it, by name."""

    url: str
    agents: dict[str, tuple[Publish, AsyncExitStack]] = field(default_factory=dict)

    async def get(self, path: str) -> tuple[int, dict[str, Any]]:
        async with aiohttp.ClientSession() as session, session.get(self.url + path) as answer:
            return answer.status, json.loads(await answer.text())

    async def until(self, holds: Callable[[dict[str, str]], bool]) -> dict[str, str]:
        """Wait for the headlines of all clusters, by key."""
        async with asyncio.timeout(HANG_S):
            while True:
                _, found = await self.get("/api/v1/clusters")
                headlines = {row["key"]: row["headline"] for row in found["clusters"]}
                if holds(headlines):
                    return headlines
                await asyncio.sleep(0.01)


@pytest.fixture
async def front(tmp_path: Path) -> AsyncIterator[Front]:
    """Show two agents, one of which has a cluster without a name, and one that is not there."""
    shown = {"a:1": ("north", "south"), "b:1": ("default",), "gone:1": ()}
    agents = [RemoteAgent(AgentAddress(name, socket=str(tmp_path / name))) for name in shown]
    async with AsyncExitStack() as stack:
        served = await stack.enter_async_context(
            serving_agents("127.0.0.1:0", "", agents, lambda: AT)
        )
        found = Front(served.url)
        for name, keys in list(shown.items())[:2]:
            handles = [ClusterHandle(key, lambda: CALM) for key in keys]
            one = await stack.enter_async_context(AsyncExitStack())
            _, publish, *_ = await one.enter_async_context(
                serving(f"unix:{tmp_path / name}", "", handles, lambda: AT)
            )
            found.agents[name] = publish, one
        yield found


def shows_all(headlines: dict[str, str]) -> bool:
    return all(
        headlines.get(key, "").startswith("etcd is fine") for key in ("north", "south", "b:1")
    )


@asynccontextmanager
async def streamed(url: str) -> AsyncIterator[Callable[[str], Any]]:
    """Listen to a stream; the function returns the data of the next event of a name."""
    async with aiohttp.ClientSession() as session, session.get(url) as answer:

        async def following(name: str) -> dict[str, Any]:
            async with asyncio.timeout(HANG_S):
                while (await answer.content.readline()) != f"event: {name}\n".encode():
                    pass
                while not (line := await answer.content.readline()).startswith(b"data: "):
                    pass
            found: dict[str, Any] = json.loads(line[6:])
            return found

        yield following


async def test_clusters_of_all_agents_are_shown_and_an_absent_agent_itself(front: Front) -> None:
    headlines = await front.until(shows_all)

    assert set(headlines) == {"north", "south", "b:1", "gone:1"}
    assert headlines["gone:1"].startswith("The agent does not respond: gone:1 ")


async def test_request_about_a_cluster_reaches_its_agent(front: Front) -> None:
    await front.until(shows_all)

    named = await front.get("/api/v1/clusters/north")
    unnamed = await front.get("/api/v1/clusters/b%3A1")
    refused = await front.get("/api/v1/clusters/south/charts/no-such?from=1&to=2")
    unknown = await front.get("/api/v1/clusters/west")
    absent = await front.get("/api/v1/clusters/gone%3A1")

    assert (named[0], named[1]["key"], len(named[1]["members"])) == (200, "north", 3)
    assert (unnamed[0], unnamed[1]["key"], unnamed[1]["name"]) == (200, "b:1", "b:1")
    assert (refused[0], refused[1]["error"][:14]) == (404, "Unknown chart.")
    assert unknown[0] == 404
    assert absent[0] == 503


@pytest.mark.parametrize("query", ["", "?cluster=b%3A1"])
async def test_incident_of_an_agent_is_streamed_with_the_clusters_key(
    front: Front, query: str
) -> None:
    await front.until(shows_all)
    async with streamed(f"{front.url}/api/v1/events{query}") as following:
        await following("cluster")
        front.agents["b:1"][0]("default", [OPENED])
        incident = await following("incident")

    assert (incident["key"], incident["incident"]) == ("b:1", LEADER_DOWN.id)


async def test_clusters_of_an_agent_that_ends_are_reported_as_not_observed(front: Front) -> None:
    await front.until(shows_all)
    await front.agents["a:1"][1].aclose()

    headlines = await front.until(lambda now: not now["north"].startswith("etcd is fine"))

    assert headlines["north"] == headlines["south"]
    assert headlines["north"].startswith("The agent does not respond: a:1 ")
    assert headlines["b:1"].startswith("etcd is fine")
    assert (await front.get("/api/v1/clusters/north"))[0] == 503
