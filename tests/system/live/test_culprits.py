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
from tests.agent.sources.kubernetes.cadvisor import BUILD, page
from tests.clients.kubernetes.stacked import authority
from tests.system.tools.undelete.control_plane import RBAC, control_plane

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access
from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings
from etcdscope.tools.check.command import check
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.network import OBSERVER
from etcdscope_lab.programs import find

pytestmark = [pytest.mark.live, pytest.mark.etcd]

CONFIGMAPS = "/api/v1/namespaces/default/configmaps"
ACCOUNTS = "/api/v1/namespaces/default/serviceaccounts"


async def token_of_reader(plane):
    await plane.until("/api/v1/namespaces/default")
    named = {"metadata": {"name": "reporter"}}
    resources = ["configmaps", "serviceaccounts"]
    rules = [{"apiGroups": [""], "resources": resources, "verbs": ["get", "list"]}]
    binding = {"roleRef": {"kind": "ClusterRole", "name": "reporter"}}
    binding["subjects"] = [{"kind": "ServiceAccount", "name": "reporter", "namespace": "default"}]
    await plane.send("POST", ACCOUNTS, named)
    await plane.send("POST", f"/apis/{RBAC}/v1/clusterroles", named | {"rules": rules})
    await plane.send("POST", f"/apis/{RBAC}/v1/clusterrolebindings", named | binding)
    return (await plane.send("POST", f"{ACCOUNTS}/reporter/token", {"spec": {}}))["status"]["token"]


class Lister:
    """Lists ConfigMaps again and again. Like client-go, it retries when Retry-After says so."""

    def __init__(self, plane, token):
        self.http, self.completed = plane.http, 0
        self.headers = {"Authorization": f"Bearer {token}", "Accept-Encoding": "identity"}

    async def status_of(self, path):
        async with self.http.get(path, headers=self.headers) as response:
            return response.status

    async def keep_listing(self):
        while True:
            async with self.http.get(CONFIGMAPS, headers=self.headers) as response:
                await response.read()
            self.completed += response.status == 200
            await asyncio.sleep(int(response.headers.get("Retry-After", 0)))

    async def lists_per_second(self, seconds):
        before = self.completed
        await asyncio.sleep(seconds)
        return (self.completed - before) / seconds


async def paste(command, plane, home):
    kubectl = shlex.join((await asyncio.to_thread(find, "kubectl")).argv)
    script = f'kubectl() {{ command {kubectl} "$@"; }}; {command}'
    variables = os.environ | {"HOME": str(home), "KUBECONFIG": str(plane.kubeconfig)}
    assert await (await asyncio.create_subprocess_shell(script, env=variables)).wait() == 0


@pytest.mark.timeout(300)
@pytest.mark.parametrize("at_once", [1, 4], ids=["serial", "concurrent"])
async def test_the_step_for_a_storm_lowers_the_rate_of_lists(tmp_path, at_once):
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
        client = Lister(plane, await token_of_reader(plane))
        for number in range(8):
            large = {"metadata": {"name": f"large-{number}"}, "data": {"text": "x" * 400_000}}
            await plane.send("POST", CONFIGMAPS, large)
        storm = asyncio.gather(*(client.keep_listing() for _ in range(at_once)))
        try:
            kubernetes = KubernetesSettings(kubeconfig=plane.kubeconfig)
            settings = Settings(access=Access(tuple(lab.endpoints)), kubernetes=kubernetes)
            checked = await check(settings, observe=20.0)
            (incident,) = [one for one in checked.incidents if one.cause == "list-storm"]
            assert "account default/reporter is reading large lists" in incident.title
            assert "mostly of configmaps" in incident.summary
            step, before = incident.runbook[0], await client.lists_per_second(5)

            await paste(step.run, plane, tmp_path)

            # This spans two of the adjustments in which priority levels borrow seats.
            after = await client.lists_per_second(25)
            assert after < before / 10, (before, after)
            assert await client.status_of(f"{CONFIGMAPS}/large-0") == 200
            assert await client.status_of(ACCOUNTS) == 200
            assert await plane.get(CONFIGMAPS)
            assert not (await check(settings, observe=10.0)).incidents

            await paste(re.search("To undo that, run `(.+)`", step.say)[1], plane, tmp_path)

            async with asyncio.timeout(60):
                while (undone := await client.lists_per_second(2)) < before / 3:
                    continue
            print(f"lists a second: {before} before, {after} after, {undone} when undone")  # noqa: T201
        finally:
            storm.cancel()
            with suppress(asyncio.CancelledError):
                await storm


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
