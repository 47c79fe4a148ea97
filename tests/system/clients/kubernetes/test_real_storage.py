"""A real kube-apiserver that cannot use a healthy etcd, and what `check` says about it."""

import asyncio
from contextlib import asynccontextmanager, closing
from datetime import timedelta
from urllib.parse import urlsplit

import pytest
import pytest_asyncio
from tests.clients.etcd.servers import serving
from tests.system.e2e.commands import run
from tests.system.tools.undelete.control_plane import ETCD, control_plane

from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab
from etcdscope_lab.gateway import encoded
from etcdscope_lab.relay_process import copy

pytestmark = [
    pytest.mark.etcd,
    pytest.mark.live,
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.xdist_group("apiserver-storage"),
]


class Proxy:
    """The path from the API server to etcd."""

    def __init__(self):
        self.connections, self.open = [], asyncio.Event()
        self.open.set()

    async def forward(self, url, requests, client):
        await self.open.wait()
        self.connections.append(client)
        answers, etcd = await asyncio.open_connection(url.hostname, url.port)
        with closing(etcd):
            await asyncio.gather(
                copy(requests, etcd), copy(answers, client), return_exceptions=True
            )

    def disconnect(self):
        while self.connections:
            self.connections.pop().transport.abort()


def issue_certificate(lab, days):
    return lab._authority.issue("apiserver", (), timedelta(days=days))


@pytest.fixture(scope="module")
def proxy():
    return Proxy()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def plane(tmp_path_factory, proxy):
    folder = tmp_path_factory.mktemp("kubernetes")
    async with (
        Lab.start(ETCD) as lab,
        serving(lambda *ends: proxy.forward(urlsplit(lab.endpoints[0]), *ends)) as port,
    ):
        storage = lab, f"https://127.0.0.1:{port}", issue_certificate(lab, days=365)
        async with control_plane(folder, storage=storage, controllers=False) as plane:
            await asyncio.sleep(20)  # until then, an API server may be waiting for a new member
            yield plane


@asynccontextmanager
async def without_etcd(plane, proxy):
    """End the connections. Afterwards repair all, without a restart of the API server."""
    proxy.disconnect()
    try:
        await plane.until("/readyz/etcd", lambda page: page is None)
        yield
    finally:
        proxy.open.set()
        issue_certificate(plane.lab, days=365)
        await plane.until("/readyz")


async def reported(plane, *flags):
    connection = f"--endpoints={plane.lab.endpoints[0]}", *flags_of(plane.lab)
    ran = await run("check", "--json", f"--kubeconfig={plane.kubeconfig}", *connection, *flags)
    critical = [one for one in ran.json["incidents"] if one["severity"] == "critical"]
    assert (ran.code, len(critical)) == (2, 1), ran.json
    return critical[0]


async def test_a_secret_without_its_key_is_named(plane):
    key, value = b"/registry/secrets/default/b", b"k8s:enc:aescbc:v1:key2:" + bytes(48)
    await plane.lab.call("kv/put", key=encoded(key), value=encoded(value))
    try:
        await plane.until("/api/v1/secrets?limit=500", lambda found: found is None)
        incident = await reported(plane)
    finally:
        await plane.lab.call("kv/deleterange", key=encoded(key))
        await plane.until("/api/v1/secrets")

    assert incident["cause"] == "apiserver-decryption-failing"
    assert incident["summary"].endswith("cannot decrypt secrets")
    assert incident["runbook"][0]["run"].endswith(" get secrets -A -o name")


async def test_a_stalled_proxy_is_not_blamed_on_etcd(plane, proxy):
    proxy.open.clear()
    async with without_etcd(plane, proxy):
        incident = await reported(plane)

    assert incident["summary"].endswith("cannot reach etcd, which is healthy")
    kubectl = f"kubectl --kubeconfig {plane.kubeconfig} --context lab"
    asks_directly = f"{kubectl} --server https://127.0.0.1:"
    assert incident["runbook"][0]["run"].startswith(asks_directly)


async def test_an_expired_client_certificate_is_named_from_the_log_of_etcd(plane, proxy):
    issue_certificate(plane.lab, days=-1)
    async with without_etcd(plane, proxy):
        incident = await reported(plane, f"--log=m1={plane.lab.member('m1').log_path}")

    assert incident["cause"] == "apiserver-certificate-invalid"
    assert "m1 rejects its client certificate as expired" in incident["summary"]
