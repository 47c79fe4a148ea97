"""prepare.sh and `helm upgrade` under a real API server and controllers, without kubelets."""

import asyncio
import os
import subprocess
from datetime import UTC, datetime

import pytest
from tests.deploy.objects import CHART, DEPLOY
from tests.deploy.test_pair import ROLE
from tests.deploy.test_released_values import RELEASED
from tests.undelete.control_plane import control_plane

from etcdscope_lab.programs import find

pytestmark = [pytest.mark.etcd, pytest.mark.live]

NODES, SYSTEM_PODS = "/api/v1/nodes", "/api/v1/namespaces/kube-system/pods"
VALUES = "--set image.repository=x,controlPlane=true,config.clusters.prod.in-cluster=true"
# The files that the script reads on cp-1, and a copy of it that finds them in this directory.
NODE_FILES = f"""
mkdir -p etc/kubernetes/pki/etcd var/lib/kubelet/pki run
cp kubeconfig etc/kubernetes/admin.conf
ca=etc/kubernetes/pki/etcd/ca
openssl req -x509 -newkey ed25519 -nodes -subj /CN=system:node:cp-1 -keyout $ca.key -out $ca.crt
cp $ca.crt var/lib/kubelet/pki/kubelet-client-current.pem
sed -E "s#/(etc/kubernetes|var/lib|run)#$PWD&#g" {DEPLOY}/kubeadm/prepare.sh > prepare.sh
"""


async def shell(plane, script):
    programs = find("kubectl").path.parent, find("helm").path.parent
    folder, path = plane.kubeconfig.parent, ":".join(map(str, (*programs, os.environ["PATH"])))
    done = await asyncio.to_thread(
        subprocess.run,
        ["bash", "-ec", script],
        env={"PATH": path, "HOME": folder, "KUBECONFIG": plane.kubeconfig},
        cwd=folder,
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


async def join(plane, name):
    labels = {ROLE: "", "kubernetes.io/hostname": f"host-{name}"}
    await plane.send("POST", NODES, {"metadata": {"name": name, "labels": labels}})
    spec = {"nodeName": name, "containers": [{"name": "etcd", "image": "etcd"}]}
    await plane.until("/api/v1/namespaces/kube-system/serviceaccounts/default")
    await plane.send("POST", SYSTEM_PODS, {"metadata": {"name": f"etcd-{name}"}, "spec": spec})


async def prepare(plane):
    """Run the script, and report to the API server what the kubelets would."""
    script = None
    while not (script and script.done()):
        now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
        ready = {"conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": now}]}
        for node in (await plane.get(NODES))["items"]:
            path = f"{NODES}/{node['metadata']['name']}/status"
            await plane.send("PATCH", path, {"status": ready})
        pod = await plane.get(path := f"{SYSTEM_PODS}/etcdscope-prepare/status")
        if pod and pod["status"]["phase"] == "Pending":
            await plane.send("PATCH", path, {"status": {"phase": "Succeeded"}})
        script = script or asyncio.create_task(shell(plane, "bash prepare.sh --yes"))
        await asyncio.wait([script], timeout=2)
    return script.result()


async def volume_of(plane, agent):
    """Return the node of an agent's volume, and the id of its claim."""
    path = f"/api/v1/namespaces/etcdscope/persistentvolumeclaims/data-etcdscope-{agent}"
    claim = await plane.until(path, lambda one: one and one["status"]["phase"] == "Bound")
    volume = await plane.get(f"/api/v1/persistentvolumes/{claim['spec']['volumeName']}")
    (term,) = volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"]
    return term["matchExpressions"][0]["values"][0], claim["metadata"]["uid"]


async def test_a_release_becomes_a_pair_and_loses_a_node(tmp_path):
    upgrade = f"helm -n etcdscope upgrade etcdscope {CHART} --reuse-values --set replicas=auto"
    async with control_plane(tmp_path) as plane:
        await shell(plane, NODE_FILES)
        await join(plane, "cp-1")
        assert "no other control-plane node" in await prepare(plane)
        await shell(plane, f"helm -n etcdscope install etcdscope {RELEASED[-1]} {VALUES}")
        first = await volume_of(plane, 0)
        assert "only one agent" in await shell(plane, upgrade)

        await join(plane, "cp-2")
        await join(plane, "cp-3")
        await prepare(plane)
        assert "Two agents" in await shell(plane, upgrade)
        assert (await volume_of(plane, 1))[0] == "host-cp-2"

        await plane.delete(f"{NODES}/cp-2")
        await prepare(plane)
        assert (await volume_of(plane, 1))[0] == "host-cp-3"
        assert await volume_of(plane, 0) == first
