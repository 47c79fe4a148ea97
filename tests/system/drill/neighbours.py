"""Another etcd cluster near the broken one. No step may touch it, and its client is the judge."""

import asyncio
from contextlib import asynccontextmanager
from itertools import count

import aiohttp
from tests.system.drill.writer import INTERVAL_S, REQUEST_S
from tests.system.tools.undelete.control_plane import control_plane

from etcdscope.model.records import replace
from etcdscope_lab import queries
from etcdscope_lab.cluster import LabError
from etcdscope_lab.gateway import encoded
from etcdscope_lab.network import CLIENT_PORT, PEER_PORT
from etcdscope_lab.running import READY_S

NODE = "cp-1"
_CONFIGMAPS = "/api/v1/namespaces/default/configmaps"


class Neighbour:
    """``write``: sends one request of its client. ``members``: by host, if it shares those."""

    def __init__(self, write, members=(), kubernetes=None):
        self._write = write
        self.members = {member.name: member for member in members}
        self.kubernetes = kubernetes
        self.sent, self.failures = 0, []

    async def run(self):
        for number in count():
            try:
                async with asyncio.timeout(REQUEST_S):
                    await self._write(number)
            except (LabError, TimeoutError, AssertionError, aiohttp.ClientError) as error:
                self.failures.append(repr(error))
            self.sent += 1
            await asyncio.sleep(INTERVAL_S)


@asynccontextmanager
async def on_the_same_hosts(lab):
    """Start a cluster with the usual ports beside each member, as Kubespray's main etcd is."""
    spec = replace(lab.spec, client_port=CLIENT_PORT, peer_port=PEER_PORT)
    directory = lab.directory / "main"
    directory.mkdir()
    members = [replace(m, spec=spec, directory=directory, process=None) for m in lab.members]
    peers = {member.name: member.peer_url for member in members}

    async def write(number):
        url = members[number % len(members)].gateway_url
        await lab.gateway.call(url, "kv/put", key=encoded(b"/main/%d" % number))

    try:
        for member in members:
            member.flags = replace(member.flags, cluster=peers, token="main")
            await member.start()
        await queries.ready(lab.gateway, members, READY_S)
        yield Neighbour(write, members)
    finally:
        await asyncio.gather(*(member.kill() for member in members))


@asynccontextmanager
async def under_an_api_server(folder):
    """Start an API server with an etcd of its own, whose node and pod look like kubeadm's."""
    async with control_plane(folder, {"secrets": "aescbc"}, controllers=False) as plane:
        await plane.until("/api/v1/namespaces/default")
        await _register(plane)

        async def write(number):
            await plane.send("POST", _CONFIGMAPS, {"metadata": {"name": f"written-{number}"}})

        yield Neighbour(write, kubernetes=plane)


async def _register(plane):
    (member,) = plane.lab.members
    role = {"node-role.kubernetes.io/control-plane": ""}
    addresses = [{"type": "InternalIP", "address": member.address}]
    node = {"metadata": {"name": NODE, "labels": role}, "status": {"addresses": addresses}}
    await plane.send("POST", "/api/v1/nodes", node)
    command = [
        "etcd",
        f"--name={NODE}",
        "--data-dir=/var/lib/etcd",
        "--cert-file=/etc/kubernetes/pki/etcd/server.crt",
        f"--advertise-client-urls={member.client_url}",
        f"--initial-advertise-peer-urls={member.peer_url}",
    ]
    pod = {
        "metadata": {
            "name": f"etcd-{NODE}",
            "labels": {"component": "etcd", "tier": "control-plane"},
            "annotations": {"kubernetes.io/config.mirror": "1"},
        },
        "spec": {
            "nodeName": NODE,
            "hostNetwork": True,
            "containers": [{"name": "etcd", "image": "etcd", "command": command}],
        },
    }
    await plane.send("POST", "/api/v1/namespaces/kube-system/pods", pod)
