"""The way to etcd is chosen by what can be reached from here."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
from tests.clients.kubernetes.recorded import PODS
from tests.clients.kubernetes.server import FakeKubernetes
from tests.clients.kubernetes.stacked import kubernetes

from etcdscope.agent.wiring.access import EtcdRoute, route_to
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access
from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings
from etcdscope.runtime.clock import SystemClock

pytestmark = pytest.mark.system
Asked = tuple[FakeKubernetes, Settings]


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[Asked]:
    async with kubernetes(tmp_path, None) as (api, kubeconfig):
        yield api, Settings(access=Access(()), kubernetes=KubernetesSettings(kubeconfig=kubeconfig))


async def chosen(cluster: Asked, *urls: str) -> EtcdRoute:
    """Return the way to an etcd whose pods advertise these URLs."""
    api, settings = cluster
    pods = [p for p in api.lists[PODS] if p["metadata"]["name"].startswith("etcd")]
    for pod, url in zip(pods, urls, strict=False):
        pod["spec"]["containers"][0]["command"] = ["etcd", f"--advertise-client-urls={url}"]
    async with AsyncExitStack() as stack:
        return await route_to(settings, SystemClock(), stack)


async def test_a_port_that_accepts_is_asked_itself(cluster: Asked) -> None:
    async with await asyncio.start_server(lambda _, to: to.close(), "127.0.0.1") as server:
        port = server.sockets[0].getsockname()[1]
        route = await chosen(cluster, "http://127.0.0.1:1", f"http://127.0.0.1:{port}")

    assert route.through is None


async def test_members_whose_ports_cannot_be_reached_are_asked_through_their_pods(
    cluster: Asked,
) -> None:
    route = await chosen(cluster, "http://127.0.0.1:1", "http://127.0.0.1:2")

    assert route.through is not None
    assert route.through.calls("http://127.0.0.1:1") is not None


async def test_members_that_do_not_run_will_be_asked_themselves(cluster: Asked) -> None:
    """Their API server says that it cannot use etcd: no firewall refuses the connections."""
    cluster[0].quorum = False
    route = await chosen(cluster, "http://127.0.0.1:1", "http://127.0.0.1:2")

    assert route.through is None


async def test_without_its_certificate_no_port_helps(cluster: Asked) -> None:
    route = await chosen(cluster, "https://127.0.0.1:1")

    assert route.through is not None


async def test_an_etcd_that_runs_in_no_pod_is_judged_by_the_api_servers(cluster: Asked) -> None:
    """Without its certificate, no connection to it can ever succeed."""
    api, _ = cluster
    api.lists[PODS] = [p for p in api.lists[PODS] if p["metadata"]["name"].startswith("kube-api")]
    route = await chosen(cluster)

    assert route.found is not None
    assert "--debug-pod" in route.found.missing
    assert not route.access.endpoints
