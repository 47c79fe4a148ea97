"""Which API servers `backup confirm` examines, beside a real etcd."""

import time

import pytest
from tests.clients.kubernetes import recorded
from tests.clients.kubernetes.stacked import API_ADDRESSES, kubernetes

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access
from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings
from etcdscope.tools.backup.restoring.command import confirm_restore
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd


async def test_each_api_server_is_checked_although_none_is_a_pod(tmp_path):
    async with Lab.start(LabSpec()) as lab, kubernetes(tmp_path, lab) as (api, kubeconfig):
        port = int(api.url.rpartition(":")[2])
        api.lists[recorded.PODS] = []
        api.lists[recorded.SLICES] = [
            {
                "metadata": {"name": "kubernetes"},
                "ports": [{"port": port}],
                "endpoints": [{"addresses": [address]} for address in API_ADDRESSES],
            }
        ]
        kept = (one for one in api.metrics.splitlines() if b"process_start_time" not in one)
        api.metrics = b"\n".join((*kept, b"process_start_time_seconds %f\n" % time.time()))
        settings = Settings(
            access=Access(tuple(member.client_url for member in lab.members)),
            kubernetes=KubernetesSettings(kubeconfig=kubeconfig),
        )

        _, _, *servers = await confirm_restore(settings, 1, {}, 0.0, print)

    assert [one.say for one in servers] == [
        f"API server {address}:{port} has been restarted, and is ready."
        for address in API_ADDRESSES
    ]
