"""Commands and connections in pods, through the API server's real protocol."""

import asyncio
from collections.abc import AsyncIterator

import pytest
from aiohttp import web
from tests.clients.kubernetes.kubelet import NO_KUBELET, UNAUTHORIZED, Kubelet
from tests.clients.kubernetes.server import TOKEN, FakeKubernetes, Trouble, serving

from etcdscope.clients.etcd.http import HttpClient
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.kubeconfig import Credentials
from etcdscope.clients.kubernetes.pods import Forwarder, Pod, execute, port_refuses
from etcdscope.model.reading import Failure

pytestmark = pytest.mark.system
POD = Pod("etcd-cp-1")


@pytest.fixture
async def api() -> AsyncIterator[FakeKubernetes]:
    kubelet = Kubelet({"sh": "/bin/sh"})
    async with serving(FakeKubernetes(kubelet=kubelet)) as served:
        yield served


@pytest.fixture
async def client(api: FakeKubernetes) -> AsyncIterator[KubernetesClient]:
    async with KubernetesClient(Credentials(server=api.url, token=TOKEN)) as opened:
        yield opened


async def test_a_command_prints_and_returns_its_code(client: KubernetesClient) -> None:
    ran = await execute(client, POD, ("sh", "-c", "echo out; echo err >&2; exit 3"))

    assert (ran.out, ran.err, ran.code) == (b"out\n", "err", 3)


async def test_a_container_that_does_not_run_refuses(
    api: FakeKubernetes, client: KubernetesClient
) -> None:
    api.kubelet.stopped.add(POD.name)

    with pytest.raises(KubernetesError) as caught:
        await execute(client, POD, ("sh",))
    assert caught.value.failure is Failure.REFUSED
    assert "does not run" in caught.value.detail


@pytest.mark.parametrize(
    ("why", "said"),
    [
        pytest.param(UNAUTHORIZED, "the API server of its own node", id="no API server there"),
        pytest.param(NO_KUBELET, "its kubelet does not answer", id="the kubelet is down"),
    ],
)
async def test_a_kubelet_that_cannot_answer_says_nothing_of_the_pod(
    api: FakeKubernetes, client: KubernetesClient, why: str, said: str
) -> None:
    api.kubelet.refusing[POD.name] = why

    for asked in (execute(client, POD, ("sh",)), port_refuses(client, POD, 2379, within=5.0)):
        with pytest.raises(KubernetesError) as caught:
            await asked
        assert caught.value.failure is Failure.UNREACHABLE
        assert said in caught.value.detail


async def test_an_api_server_that_refuses_says_nothing_of_the_pod() -> None:
    async with KubernetesClient(Credentials(server="http://127.0.0.1:1", token=TOKEN)) as client:
        with pytest.raises(KubernetesError) as caught:
            await execute(client, POD, ("sh",))
    assert caught.value.failure is Failure.UNREACHABLE


async def test_a_missing_right_is_reported(api: FakeKubernetes, client: KubernetesClient) -> None:
    api.troubles["*"] = Trouble(status=403)

    with pytest.raises(KubernetesError) as caught:
        await execute(client, POD, ("sh",))
    assert caught.value.failure is Failure.PERMISSION_DENIED


async def test_pages_of_a_pod_are_read_through_a_forwarded_port(
    api: FakeKubernetes, client: KubernetesClient
) -> None:
    async def page(_: web.BaseRequest) -> web.Response:
        return web.Response(text="etcd_server_has_leader 1\n" * 50_000)

    runner = web.ServerRunner(web.Server(page))
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0)
    await site.start()
    api.kubelet.place = lambda _, __: ("127.0.0.1", runner.addresses[0][1])
    async with Forwarder(client, POD, 2381) as port, HttpClient() as http:
        answers = [await http.get(f"{port.url}/metrics", max_bytes=2 << 20) for _ in range(3)]
    await runner.cleanup()

    assert [len(answer.body) for answer in answers] == [1_250_000] * 3
    assert sum("portforward" in path for path in api.asked) == 1  # one connection is used again


async def test_a_port_without_a_listener_refuses(client: KubernetesClient) -> None:
    listening = await asyncio.start_server(lambda _, to: to.close(), "127.0.0.1", 0)
    port = listening.sockets[0].getsockname()[1]

    assert not await port_refuses(client, POD, port, within=0.3)
    listening.close()
    await listening.wait_closed()
    assert await port_refuses(client, POD, port, within=5.0)
