"""Culprits that a real API server shows: the client of a storm, and a pod through its kubelet."""

import asyncio
import json
import os
import re
import shlex
import ssl
import sys
import time
from contextlib import asynccontextmanager, suppress

import pytest
from aiohttp import web
from bench.faults.overlap.clients import keep_writing
from bench.faults.overlap.trial import OWN_PROCESSES, background
from tests.kubernetes.stacked import authority
from tests.sources.kubernetes.cadvisor import BUILD, page
from tests.undelete.control_plane import RBAC, control_plane

from etcdscope.app.checking import check
from etcdscope.app.settings import Settings
from etcdscope.etcd.settings import Access
from etcdscope.kubernetes.kubeconfig import KubernetesSettings
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.network import OBSERVER
from etcdscope_lab.programs import find

pytestmark = [pytest.mark.live, pytest.mark.etcd]

CONFIGMAPS = "/api/v1/namespaces/default/configmaps"
ACCOUNTS = "/api/v1/namespaces/default/serviceaccounts"


async def token_of_reader(plane):
    await plane.until("/api/v1/namespaces/default")
    named = {"metadata": {"name": "reporter"}}
    rules = [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]}]
    binding = {"roleRef": {"kind": "ClusterRole", "name": "reporter"}}
    binding["subjects"] = [{"kind": "ServiceAccount", "name": "reporter", "namespace": "default"}]
    await plane.send("POST", ACCOUNTS, named)
    await plane.send("POST", f"/apis/{RBAC}/v1/clusterroles", named | {"rules": rules})
    await plane.send("POST", f"/apis/{RBAC}/v1/clusterrolebindings", named | binding)
    return (await plane.send("POST", f"{ACCOUNTS}/reporter/token", {"spec": {}}))["status"]["token"]


async def keep_listing(plane, token):
    headers = {"Authorization": f"Bearer {token}", "Accept-Encoding": "identity"}
    while True:
        async with plane.http.get(CONFIGMAPS, headers=headers) as response:
            await response.read()


@pytest.mark.timeout(300)
async def test_the_client_of_a_storm_is_named_and_throttled(tmp_path):
    spec, flags = LabSpec(members=1, version="3.5", network="loopback"), ["--watch-cache=false"]
    async with (
        Lab.start(spec) as lab,
        control_plane(
            tmp_path,
            {"secrets": "aescbc"},
            storage=(lab, lab.endpoints[0], None),
            controllers=False,
            flags=flags,
        ) as plane,
    ):
        token = await token_of_reader(plane)
        for number in range(8):
            large = {"metadata": {"name": f"large-{number}"}, "data": {"text": "x" * 400_000}}
            await plane.send("POST", CONFIGMAPS, large)
        storm = asyncio.gather(*(keep_listing(plane, token) for _ in range(4)))
        try:
            kubernetes = KubernetesSettings(kubeconfig=plane.kubeconfig)
            settings = Settings(access=Access(tuple(lab.endpoints)), kubernetes=kubernetes)
            checked = await check(settings, observe=20.0)
        finally:
            storm.cancel()
            with suppress(asyncio.CancelledError):
                await storm

        (incident,) = [one for one in checked.incidents if one.cause == "list-storm"]
        assert "account default/reporter is reading large lists" in incident.title
        assert "mostly of configmaps" in incident.summary

        kubectl = shlex.join((await asyncio.to_thread(find, "kubectl")).argv)
        script = f'kubectl() {{ command {kubectl} "$@"; }}; {incident.runbook[0].run}'
        home = os.environ | {"HOME": str(tmp_path)}
        assert await (await asyncio.create_subprocess_shell(script, env=home)).wait() == 0
        level = await plane.get(
            "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations/catch-all"
        )
        async with asyncio.timeout(30):
            while await level_of_lists(plane, token) != level["metadata"]["uid"]:  # noqa: ASYNC110
                await asyncio.sleep(0.2)


async def level_of_lists(plane, token):
    headers = {"Authorization": f"Bearer {token}"}
    async with plane.http.get(f"{CONFIGMAPS}?limit=1", headers=headers) as response:
        return response.headers["X-Kubernetes-PF-PriorityLevel-UID"]


@asynccontextmanager
async def kubelet(folder, address):
    """Play a kubelet whose cAdvisor samples every ten seconds; yield its port."""
    began = time.monotonic()

    async def answer(_):
        seconds = 100 + (time.monotonic() - began) // 10 * 10
        return web.Response(text=page(seconds, build_cores=0.5, build_writes=5e7))

    folder.mkdir()
    files, tls = authority(folder), ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(files.cert, files.key)
    runner = web.ServerRunner(web.Server(answer))
    await runner.setup()
    try:
        await web.TCPSite(runner, address, 0, ssl_context=tls).start()
        yield runner.addresses[0][1]
    finally:
        await runner.cleanup()


async def register_node(plane, member, address, port):
    await plane.until("/api/v1/namespaces/kube-system")
    status = {
        "addresses": [{"type": "InternalIP", "address": ip} for ip in (address, member.address)],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": port}},
        "conditions": [{"type": "Ready", "status": "True"}],
    }
    metadata = {"name": "cp-1", "labels": {"node-role.kubernetes.io/control-plane": ""}}
    await plane.send("POST", "/api/v1/nodes", {"metadata": metadata, "status": status})


@pytest.mark.timeout(300)
async def test_check_waits_for_the_kubelet_and_names_a_pod(tmp_path):
    spec = LabSpec(members=1, version="3.5", network="namespaces")
    async with Lab.start(spec) as lab:
        (member,) = lab.members
        # An API server does not proxy to loopback. This is the lab's own end of its network.
        address = f"{member.address.rpartition('.')[0]}.{OBSERVER}"
        storage = lab, member.client_url, None
        async with (
            control_plane(
                tmp_path, {"secrets": "aescbc"}, storage=storage, controllers=False
            ) as plane,
            kubelet(tmp_path / "kubelet", address) as port,
            background(keep_writing(lab, [])),
        ):
            await register_node(plane, member, address, port)
            await lab.fault("slow-disk", "m1", delay_s=0.2)
            checking = await asyncio.create_subprocess_exec(
                *(*OWN_PROCESSES, sys.executable, "-m", "etcdscope", "check", "--json"),
                *("--endpoints", member.client_url, "--kubeconfig", plane.kubeconfig),
                stdout=asyncio.subprocess.PIPE,
            )
            output, _ = await checking.communicate()

    checked = json.loads(output)
    (slow,) = [one for one in checked["incidents"] if one["cause"] == "wal-fsync-slow"]
    assert f"pod shop/{BUILD} is keeping the disk" in slow["title"], checked["blind_spots"]
    assert "(Deployment build) writes 48 MiB/s" in slow["summary"]
    first = slow["runbook"][0]["run"]
    assert re.fullmatch(rf"kubectl .* cordon cp-1 && kubectl .* -n shop delete pod {BUILD}", first)
