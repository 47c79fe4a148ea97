"""The address of the partner, and its failures."""

import pytest
from aiohttp import web
from tests.sinks.fakes import receiving

from etcdscope.app.partner import HttpPartner, without_dns
from etcdscope.cli.flags.access import Cluster
from etcdscope.cli.monitor.agent_settings import Agent, agent_settings
from etcdscope.inputs.errors import SettingsError
from etcdscope.sinks.pair.partner import PartnerError
from etcdscope.sinks.pair.status import PairCursor


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("http://a-0-partner:2390", "http://[fd00::1]:2390"),
        ("https://a-0-partner", "https://a-0-partner"),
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
    [(401, "", "rejects the token"), (200, "{}", "like etcdscope"), (502, "<p>", "like etcdscope")],
)
async def test_an_unusable_response_has_a_reason(status, body, reason):
    async with receiving(answers=[web.Response(status=status, text=body)]) as server:
        partner = HttpPartner(server.url, "old")
        partner.use_token("new")
        with pytest.raises(PartnerError, match=reason):
            await partner.status(PairCursor())
        await partner.close()

    assert server.requests[0].headers["Authorization"] == "Bearer new"
