"""The search for the listeners of a real member whose client port serves only gRPC."""

import asyncio
from contextlib import aclosing, asynccontextmanager

import pytest
from tests.deadline import HANG_S
from tests.system.live.watched import security_of

from etcdscope.agent.sources import listeners
from etcdscope.agent.sources.metrics import MAX_BYTES
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.http import HttpClient
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd

EXPOSED = "--listen-metrics-urls=http://0.0.0.0:2381"
PAGES = {"/metrics", "/debug/vars"}


@pytest.fixture(autouse=True)
def _patient(monkeypatch):
    monkeypatch.setattr(listeners, "STEP_SECONDS", HANG_S)


@asynccontextmanager
async def searching(platform, *flags, expected_id=""):
    flags = ("--heartbeat-interval=10", "--election-timeout=100", *flags)
    spec = LabSpec(members=1, version="3.5", like=platform, extra_flags=flags)
    async with Lab.start(spec) as lab, HttpClient(security_of(lab)) as http:
        member_id = expected_id or lab.members[0].member_id
        search = listeners.ListenerSearch(http, security_of(lab), lambda _: member_id)
        async with aclosing(search):
            yield lab, search


async def readable(lab, search):
    found = set()
    for path in PAGES:
        try:
            page = await search.get(lab.endpoints[0] + path, max_bytes=MAX_BYTES)
        except EtcdError:
            continue
        assert lab.members[0].member_id.encode() in page.body
        found.add(path)
    return found


@pytest.mark.parametrize(
    ("setup", "pages"),
    [
        pytest.param(("talos",), PAGES, id="Talos"),
        pytest.param(("openshift",), PAGES, id="OpenShift"),
        pytest.param(("k3s",), set(), id="k3s"),
        pytest.param(("k3s", EXPOSED), {"/metrics"}, id="k3s with etcd-expose-metrics"),
    ],
)
async def test_the_pages_are_found_from_another_host(setup, pages):
    async with searching(*setup) as (lab, search):
        assert await readable(lab, search) == pages


async def test_the_listener_of_another_member_is_not_used():
    async with searching("talos", expected_id="abc") as (lab, search):
        with pytest.raises(EtcdError, match="serves only gRPC"):
            await search.get(f"{lab.endpoints[0]}/metrics", max_bytes=MAX_BYTES)


async def test_metrics_that_are_exposed_later_are_found(monkeypatch):
    monkeypatch.setattr(listeners, "RETRY_SECONDS", 0.0)
    async with searching("k3s") as (lab, search):
        assert not await readable(lab, search)
        lab.members[0].with_flags(EXPOSED)
        await lab.restart_member("m1")

        async with asyncio.timeout(HANG_S):
            while not (pages := await readable(lab, search)):  # noqa: ASYNC110
                await asyncio.sleep(0.1)

    assert pages == {"/metrics"}
