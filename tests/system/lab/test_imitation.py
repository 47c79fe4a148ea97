"""The imitations of platforms start, and listen where the platforms do."""

import pytest

from etcdscope_lab.children import run
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.hosts import prepare_host

pytestmark = pytest.mark.etcd

LISTENERS = {
    "kubeadm": {"127.0.0.1:2379", "NODE:2379", "127.0.0.1:2381"},
    "k3s": {"127.0.0.1:2379", "NODE:2379", "127.0.0.1:2381", "127.0.0.1:2382"},
    "rke2": {"127.0.0.1:2379", "NODE:2379", "127.0.0.1:2381", "127.0.0.1:2382"},
    "k0s": {"127.0.0.1:2379"},
    "talos": {"*:2379", "*:2383"},
    "openshift": {"*:2379", "*:2381", "*:9978"},
    "bitnami": {"*:2379"},
    "patroni": {"127.0.0.1:2379", "NODE:2379"},
}
FAST_ELECTION = ("--heartbeat-interval=10", "--election-timeout=100")


@pytest.mark.parametrize("platform", LISTENERS)
async def test_etcd_has_the_listeners_of_the_platform(platform):
    spec = LabSpec(members=1, version="3.5", like=platform, extra_flags=FAST_ELECTION)
    async with Lab.start(spec) as lab:
        host = await prepare_host(lab, "m1")
        sockets = await run((*host.prefix, "ss", "-Hltnp", "sport != 2380"))

    lines = sockets.replace(host.address, "NODE").replace("0.0.0.0", "*").splitlines()
    assert {line.split()[3] for line in lines if '"etcd"' in line} == LISTENERS[platform]
