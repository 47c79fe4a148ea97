"""Node leases, where the watch that should bring their renewals has gone silent."""

import pytest
from tests.clients.kubernetes import recorded
from tests.clients.kubernetes.recorded import LEASES, RECORDED_AT
from tests.clients.kubernetes.server import TOKEN, FakeKubernetes, serving
from tests.clients.kubernetes.stacked import renewed

from etcdscope.agent.sources.kubernetes.source import KubernetesSource
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.kubeconfig import Credentials
from etcdscope.model.signal_kubernetes import KUBE_ASKED, KUBERNETES


@pytest.mark.parametrize(
    ("stopped", "asked"),
    [
        pytest.param(0, "newer", id="only the watch stopped"),
        pytest.param(1, "newer", id="with the node that renewed last, and served the watch"),
        pytest.param(1000, "same", id="no node renews"),
    ],
)
async def test_leases_are_read_directly(stopped: int, asked: str) -> None:
    api = FakeKubernetes(lists=recorded.healthy(RECORDED_AT))
    api.lists[LEASES] = [renewed(one, RECORDED_AT - n) for n, one in enumerate(api.lists[LEASES])]
    async with serving(api), KubernetesClient(Credentials(server=api.url, token=TOKEN)) as client:
        source = KubernetesSource(client, lambda: RECORDED_AT)
        await source.read(KUBERNETES, RECORDED_AT)
        running = api.lists[LEASES][stopped:]
        api.lists[LEASES][stopped:] = [renewed(one, RECORDED_AT + 20) for one in running]
        reading = await source.read(KUBERNETES, RECORDED_AT + 25 + client.clock_ahead)
        await source.aclose()

    assert [one.value for one in reading.observations if one.signal is KUBE_ASKED] == [asked]
