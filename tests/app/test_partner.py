"""The address of the partner, and its failures."""

import asyncio
import os
import sys
from contextlib import asynccontextmanager
from datetime import timedelta

import aiohttp
import pytest
from aiohttp import web
from tests.agent.sinks.fakes import AT, incident, opened, receiving
from tests.agent.sinks.pair.network import Network, SimPartner
from tests.agent.sinks.test_routing import make, receiver, silence
from tests.clients.kubernetes.stacked import server_context

from etcdscope.agent.sinks.pair.partner import AWAY_SECONDS, PartnerError
from etcdscope.agent.sinks.pair.status import PairCursor
from etcdscope.app.partner import HttpPartner, without_dns
from etcdscope.cli.commands.serve_settings import Agent, agent_settings
from etcdscope.cli.flags.access import Cluster
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.records import replace
from etcdscope.ui.web.control import AgentControl
from etcdscope.ui.web.server import serving
from etcdscope_lab.certificates import Authority


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("http://a-0-partner:2390", "http://[fd00::1]:2390"),
        ("https://a-0-partner", "https://[fd00::1]:443"),
        ("http://b:2390/etcd", "http://b:2390/etcd"),
    ],
)
def test_a_service_is_reached_at_the_address_from_the_kubelet(url, expected):
    assert without_dns(url, {"A_0_PARTNER_SERVICE_HOST": "fd00::1"}) == expected


@pytest.mark.parametrize("url", ["b:2390", "http://u:secret@b", "http://a,http://b", "http://b:x"])
def test_a_wrong_url_stops_the_start(url):
    with pytest.raises(SettingsError, match="--partner: write the URL"):
        agent_settings(Cluster(endpoints="127.0.0.1:1"), Agent(partner=url), environ={})


@pytest.mark.parametrize(
    ("status", "body", "reason"),
    [
        (401, "", "rejects the token"),
        (200, "{}", "like etcdscope"),
        (502, "<p>", "like etcdscope"),
    ],
)
async def test_an_unusable_response_has_a_reason(status, body, reason):
    async with receiving(answers=[web.Response(status=status, text=body)]) as server:
        partner = HttpPartner(server.url, "old")
        partner.use_token("new")
        with pytest.raises(PartnerError, match=reason):
            await partner.status(PairCursor())
        await partner.close()

    assert server.requests[0].headers["Authorization"] == "Bearer new"


@asynccontextmanager
async def agent_with_a_silence():
    outbox = make()
    silence(outbox)
    outbox.serve(SimPartner(Network(), "b"))
    control = AgentControl("", outbox)
    async with serving("127.0.0.1:0", "", [], lambda: AT, control=control) as server:
        yield server.url


@pytest.mark.parametrize("is_same", [True, False], ids=["same version", "another version"])
async def test_only_a_partner_of_the_same_version_can_hold_back_a_message(
    is_same, monkeypatch, caplog
):
    if not is_same:
        monkeypatch.setattr("etcdscope.ui.federation.agent.USER_AGENT", "etcdscope/99.0.0")
    outbox = make(replace(receiver(), summarizes=True))
    (chat,) = outbox.deliveries
    async with agent_with_a_silence() as url:
        outbox.serve(partner := HttpPartner(url, ""))
        outbox.pairing.attach(chat)
        await outbox.pairing.partner.refresh()
        await partner.close()
    outbox.queue.clock.advance(AWAY_SECONDS)
    outbox.put([opened(incident())])
    released = await chat.gate.release(stopping=False)

    assert released == (0 if is_same else 1)
    assert ("upgrade agents and commands together" in caplog.text) is not is_same


@pytest.mark.parametrize(
    ("caller", "status"),
    [("etcdscope", 412), ("curl/8.14.1", 200)],
    ids=["an agent of 0.7.0 or older", "a person"],
)
async def test_an_agent_that_names_no_version_gets_no_silences(caller, status):
    async with (
        agent_with_a_silence() as url,
        aiohttp.request("GET", f"{url}/api/v1/pair", headers={"User-Agent": caller}) as response,
    ):
        assert (response.status, "silences" in await response.json()) == (status, status == 200)


ASK_PARTNER = """
import asyncio, sys
from etcdscope.app.partner import HttpPartner
from etcdscope.agent.sinks.pair.status import PairCursor
asyncio.run(HttpPartner(sys.argv[1], "token").status(PairCursor()))
"""


@pytest.mark.system
@pytest.mark.parametrize(("name", "requests"), [("a-0-partner", 1), ("another", 0)])
async def test_a_service_with_tls_needs_no_dns_but_its_name(name, requests, tmp_path):
    """In a process of its own, because aiohttp reads SSL_CERT_FILE when it is imported."""
    files = Authority(tmp_path / "ca").issue(name, [], timedelta(days=1))
    environ = {"SSL_CERT_FILE": str(files.ca), "A_0_PARTNER_SERVICE_HOST": "127.0.0.1"}
    async with receiving(tls=server_context(files)) as server:
        url = server.url.replace("127.0.0.1", "a-0-partner")
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-c", ASK_PARTNER, url, env=os.environ | environ
        )
        await process.wait()

    assert len(server.requests) == requests
