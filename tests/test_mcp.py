"""`etcdscope mcp`, asked by the SDK's own client."""

import asyncio
import re
import sys
from contextlib import asynccontextmanager

import pytest
from mcp import Client, StdioServerParameters
from tests.deadline import HANG_S
from tests.system.ui.web.fake_agent import FakeAgent, fleet

from etcdscope.agent.wiring.settings import Settings
from etcdscope.app.live import serve
from etcdscope.cli.commands.mcp import mcp
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.clients.etcd.settings import Access
from etcdscope.mcp.clusters import AgentClusters
from etcdscope.mcp.paging import paged
from etcdscope.mcp.server import build_server
from etcdscope.ui.top.attached import AgentClient
from etcdscope_lab.cluster import Lab, LabSpec


def started(*arguments, **variables):
    command = ["-m", "etcdscope", "mcp", *arguments]
    return Client(StdioServerParameters(command=sys.executable, args=command, env=variables))


@asynccontextmanager
async def in_process(url):
    async with HttpClient() as http:
        server = build_server(AgentClusters(AgentClient(url, http, "", {})))
        async with Client(server) as client:
            yield client


async def call(client, tool, *, fails=False, **arguments):
    result = await client.call_tool(tool, arguments)
    [content] = result.content
    assert bool(result.is_error) == fails, content.text
    return content.text


@pytest.mark.system
async def test_300_clusters_come_in_short_pages_with_the_worst_first():
    clusters, pages, offset = fleet(300), [], ["0"]
    async with FakeAgent(clusters).open() as url, in_process(url.rstrip("/")) as client:
        while offset:
            pages.append(await call(client, "list_clusters", offset=int(offset[0])))
            offset = re.findall(r"offset=(\d+)", pages[-1])
        unnamed = await call(client, "check_cluster", fails=True)
        misspelt = await call(client, "check_cluster", cluster="prodd", fails=True)

    listed = re.findall(r"^(\S+) \[(\w+)", "\n".join(pages), re.MULTILINE)
    assert sorted(name for name, _ in listed) == sorted(clusters)
    assert (listed[0][1], listed[-1][1]) == ("critical", "ok")
    assert max(map(len, pages)) < 10_000
    assert "300 clusters" in unnamed
    assert "list_clusters" in misspelt


@pytest.mark.system
async def test_explain_works_while_the_agent_is_down():
    async with FakeAgent(fleet(1)).open() as url:
        pass
    async with in_process(url.rstrip("/")) as client:
        tools = (await client.list_tools()).tools

        assert "state of etcd is unknown" in await call(client, "list_clusters", fails=True)
        assert "alarm disarm" in await call(client, "explain", text="memberID:7 alarm:NOSPACE\n")
        assert "member-down" in await call(client, "explain", text="membr-dwn")
        assert len(await call(client, "explain", text="x" * 2**21, fails=True)) < 1000
    assert len(tools) <= 8
    assert all(tool.annotations.read_only_hint for tool in tools)


@pytest.mark.parametrize(
    "line", ["7" * 50_000, "集群" * 40, "a1" * 300], ids=["long", "cjk", "hex"]
)
def test_text_with_a_token_for_each_byte_stays_within_the_budget(line):
    assert len(paged(line, [line] * 300).encode()) < 4000


def test_a_name_with_a_line_break_stays_in_its_line():
    assert paged("Members", ["m1\nSteps:"]) == "Members\nm1 Steps:"


def test_a_missing_extra_says_how_to_install_it(monkeypatch):
    monkeypatch.setitem(sys.modules, "mcp", None)

    with pytest.raises(SettingsError, match=r"-m pip install 'mcp>="):
        mcp()


@asynccontextmanager
async def agent_of(lab, data_dir):
    settings = Settings(
        access=Access(tuple(lab.endpoints)), listen="127.0.0.1:0", token="t0ken", data_dir=data_dir
    )
    address, events = asyncio.Future(), asyncio.Queue()

    def publish(new, _state):
        for event in new:
            events.put_nowait(event)

    async def until(holds):
        async with asyncio.timeout(HANG_S):
            while not holds(await events.get()):
                pass

    async with asyncio.TaskGroup() as group:
        serving = group.create_task(serve(settings, lambda _: publish, address.set_result))
        yield (await address).url.rstrip("/"), until
        serving.cancel()


@pytest.mark.etcd
async def test_two_calls_give_the_cause_evidence_and_steps_of_a_real_fault(tmp_path):
    async with Lab.start(LabSpec(version="3.5")) as lab, agent_of(lab, tmp_path) as (url, until):
        await until(lambda event: event.verdict and event.verdict.level.value == "ok")
        await lab.fault("kill", "m2")
        await until(lambda event: event.incident and event.incident.cause == "member-down")
        async with started("--agent", url, ETCDSCOPE_TOKEN="t0ken") as client:
            name = (await call(client, "list_clusters")).splitlines()[1].split()[0]
            checked = await call(client, "check_cluster", cluster=name)
            [incident] = re.findall(r"member-down/\S+", await call(client, "list_incidents"))
            story = await call(client, "get_incident", incident=incident)
            for word in ("last", "member-down"):
                assert incident in await call(client, "get_incident", incident=word)
            for word in ("quorum-lost", "no/such/id"):
                refusal = await call(client, "get_incident", incident=word, fails=True)
                assert "list_incidents" in refusal
        async with started("--endpoints", lab.endpoints[0]) as client:
            direct = await call(client, "check_cluster")
        async with in_process(url) as client:
            assert "token" in await call(client, "list_clusters", fails=True)

    for answer in (checked, story, direct):
        assert re.search(r"Cause: member-down.*\nEvidence: .*m2.*\nSteps:\n1\. ", answer, re.DOTALL)
    assert "Timeline:\n2" in story
