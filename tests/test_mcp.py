"""`etcdscope mcp`, asked by the SDK's own client."""

import re
import sys
from contextlib import asynccontextmanager

import pytest
from mcp import Client
from tests.system.ui.web.fake_agent import FakeAgent, fleet

from etcdscope.cli.commands.mcp import mcp
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.mcp.clusters import AgentClusters
from etcdscope.mcp.paging import paged
from etcdscope.mcp.server import build_server
from etcdscope.ui.top.attached import AgentClient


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
