"""prepare.sh and `helm upgrade` under a real API server and controllers, without kubelets."""

import asyncio
import json
import os
import subprocess
from base64 import b64decode
from datetime import UTC, datetime

import pytest
from tests.system.deploy.objects import CHART, DEPLOY, KUSTOMIZE
from tests.system.deploy.test_pair import ROLE
from tests.system.deploy.test_released_values import RELEASED
from tests.system.tools.undelete.control_plane import control_plane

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


MARKER = "s3cr3t"
SECRET_VALUES = {
    "image": {"repository": "x"},
    "config": {
        "clusters": {"prod": {"in-cluster": True, "kubelet-insecure-tls": True}},
        "agent": {"slack": [f"https://hooks.slack.com/services/{MARKER}"]},
    },
    "env": [{"name": "HTTPS_PROXY", "value": f"http://user:{MARKER}@proxy:3128"}],
    "extraArgs": [f"--heartbeat=https://ping.example/{MARKER}"],
    "defrag": {"enabled": True},
}
KUBECTL = "kubectl -n etcdscope"
VIEWER = f"{KUBECTL} create rolebinding viewer --clusterrole view --user viewer"
VIEW = f"{KUBECTL} --as viewer get all,configmaps,controllerrevisions -o json"
# The step of the changelog: earlier revisions have the old variables and flags.
FORGET = f"{KUBECTL} delete controllerrevisions -l app.kubernetes.io/name=etcdscope"


async def allowed(plane, account):
    """Return which of three rights the API server grants to the token of a Secret or an account."""
    if account.endswith("-kubelet"):
        path = f"/api/v1/namespaces/etcdscope/secrets/{account}"
        secret = await plane.until(path, lambda one: one and one.get("data"))
        token = b64decode(secret["data"]["token"]).decode()
    else:
        token = await shell(plane, f"{KUBECTL} create token {account}")
    rights = ("get nodes --subresource metrics", "list cronjobs -A", "list pods -n kube-system")
    asks = (f"kubectl --token {token.strip()} auth can-i {right} || true" for right in rights)
    return (await shell(plane, "\n".join(asks))).split()


async def until_viewer_exists(plane):
    await shell(plane, VIEWER)
    view = "/apis/rbac.authorization.k8s.io/v1/clusterroles/view"
    await plane.until(view, lambda role: role and role.get("rules"))
    await plane.until("/api/v1/namespaces/etcdscope/pods/etcdscope-0")


async def until_the_pod_has_a_secret(plane):
    def is_replaced(pod):
        return pod and not any("configMap" in volume for volume in pod["spec"]["volumes"])

    await plane.until("/api/v1/namespaces/etcdscope/pods/etcdscope-0", is_replaced)


@pytest.mark.parametrize(
    ("install", "upgrade"),
    [("", "--reuse-values"), ("", "-f values.json"), ("--server-side=false", "--reuse-values")],
    ids=["reused values", "the same file", "patches as in Helm 3"],
)
async def test_an_upgrade_from_0_7_0_moves_the_secrets_and_splits_the_rights(
    install, upgrade, tmp_path
):
    (tmp_path / "values.json").write_text(json.dumps(SECRET_VALUES))
    old, helm = RELEASED[0].with_name("etcdscope-0.7.0.tgz"), "helm -n etcdscope"
    claim = "/api/v1/namespaces/etcdscope/persistentvolumeclaims/data-etcdscope-0"
    async with control_plane(tmp_path) as plane:
        await shell(plane, f"kubectl apply -f {KUSTOMIZE}/base/namespace.yaml")
        await shell(
            plane, f"{KUBECTL} create secret generic etcdscope-token --from-literal token=a"
        )
        await shell(plane, f"{helm} install etcdscope {old} -f values.json {install}")
        await until_viewer_exists(plane)
        assert MARKER in await shell(plane, VIEW)
        before = (await plane.get(claim))["metadata"]["uid"]

        await shell(plane, f"{helm} upgrade etcdscope {CHART} {upgrade}")
        await until_the_pod_has_a_secret(plane)
        await shell(plane, FORGET)

        assert MARKER not in await shell(plane, VIEW)
        assert (await plane.get(claim))["metadata"]["uid"] == before
        assert await allowed(plane, "etcdscope") == ["no", "yes", "yes"]
        assert await allowed(plane, "etcdscope-jobs") == ["no", "no", "yes"]
        assert await allowed(plane, "etcdscope-kubelet") == ["yes", "no", "no"]

        state = f"{KUBECTL} get statefulset/etcdscope secret/etcdscope-kubelet -o"
        state += " jsonpath='{..annotations.checksum/config} {..data.token}'"
        unchanged = await shell(plane, state)
        await shell(plane, f"{helm} upgrade etcdscope {CHART} {upgrade}")
        assert await shell(plane, state) == unchanged
        # Without the agent's token, nobody can compute the checksum of a guess.
        guess = await shell(plane, f"{helm} template etcdscope {CHART} -f values.json")
        assert unchanged.split()[0] not in guess


async def test_kustomize_replaces_the_configmap_of_0_7_0(tmp_path):
    overlay = "deploy/kustomize/overlays/kubeadm"
    slack = f"""echo 'slack = "https://hooks.slack.com/{MARKER}"' >>{overlay}/etcdscope.toml"""
    async with control_plane(tmp_path) as plane:
        await shell(plane, f"tar -xf {RELEASED[0].with_name('kustomize-0.7.0.tar.gz')}\n{slack}")
        await shell(plane, f"kubectl apply -k {overlay}")
        await until_viewer_exists(plane)
        assert MARKER in await shell(plane, VIEW)

        await shell(plane, f"rm -r deploy; cp -r {DEPLOY} .\n{slack}\nkubectl apply -k {overlay}")
        await shell(plane, f"{KUBECTL} delete configmaps -l app.kubernetes.io/part-of=etcdscope")
        await until_the_pod_has_a_secret(plane)

        assert MARKER not in await shell(plane, VIEW)
        assert await allowed(plane, "etcdscope") == ["no", "yes", "yes"]
        assert await allowed(plane, "etcdscope-kubelet") == ["yes", "no", "no"]
