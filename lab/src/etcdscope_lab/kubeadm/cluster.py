"""Stacked control-plane nodes, each in namespaces of its own, behind a load balancer."""

import asyncio
import json
import os
import shutil
from asyncio.subprocess import Process
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from etcdscope_lab.children import end, run, spawn, which
from etcdscope_lab.kubeadm.images import REPOSITORY, write_image
from etcdscope_lab.kubeadm.node import BALANCER, PAUSE, PLACES, KubeadmNode
from etcdscope_lab.network import Network, open_network
from etcdscope_lab.programs import find, version_in
from etcdscope_lab.spec import Distance, LabError

SERVERS: Final = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
NEEDED: Final = (
    *(*SERVERS, "kubeadm", "kubelet", "kube-proxy"),
    *("containerd", "ctr", "runc", "haproxy", "iptables", "curl"),
)
# A kubelet gives its pods the weight of all its cores; here they would have that of one process.
PODS_WEIGHT: Final = Path("/sys/fs/cgroup/cpu/k8s.io/cpu.shares")
CORES: Final = 2  # the fewest that kubeadm accepts


@dataclass(frozen=True)
class KubeadmCluster:
    """`folder` has the administrator's kubeconfig, which names the load balancer, and the CAs."""

    nodes: list[KubeadmNode]
    folder: Path

    @property
    def kubeconfig(self) -> Path:
        return self.folder / "admin.conf"

    @property
    def certificate_flags(self) -> tuple[str, ...]:
        ca, client = self.folder / "pki/etcd/ca", self.folder / "pki/etcd/healthcheck-client"
        return (f"--cacert={ca}.crt", f"--cert={client}.crt", f"--key={client}.key")

    async def kubectl(self, *words: str) -> str:
        return await run((*find("kubectl").argv, f"--kubeconfig={self.kubeconfig}", *words))

    async def etcdctl(self, *words: str) -> str:
        endpoints = ",".join(f"https://{node.address}:2379" for node in self.nodes)
        etcdctl = find("etcdctl", "3.5").argv
        return await run((*etcdctl, f"--endpoints={endpoints}", *self.certificate_flags, *words))

    async def member_id(self, node: KubeadmNode) -> str:
        """Return the ID of the node's member; nothing if it is not listed, or nobody answers."""
        for other in (one for one in self.nodes if one is not node):
            asked = (f"--endpoints=https://{other.address}:2379", *self.certificate_flags)
            with suppress(LabError):
                listed = await run((*find("etcdctl", "3.5").argv, *asked, "member", "list"))
                rows = (one for one in listed.splitlines() if f"//{node.address}:" in one)
                return next(rows, "").partition(",")[0]
        return ""

    async def healthy(self) -> None:
        """Wait until every member and every API server is ready."""
        for node in self.nodes:
            await node.until(
                "curl -fsm 2 http://127.0.0.1:2381/health\n"
                "curl -fskm 2 https://127.0.0.1:6443/readyz"
            )

    async def lead(self, node: KubeadmNode) -> bool:
        """Make the node's member the leader; return whether it was not."""
        answers = json.loads(await self.etcdctl("endpoint", "status", "-w", "json"))
        status = answers[self.nodes.index(node)]["Status"]
        member = status["header"]["member_id"]
        if member != status["leader"]:
            await self.etcdctl("move-leader", f"{member:x}")
        return bool(member != status["leader"])

    async def join(self, node: KubeadmNode) -> None:
        await node.shell(
            f"cd {self.folder}\ncp --parents pki/{{ca,sa,front-proxy-ca,etcd/ca}}.* /etc/kubernetes"
        )
        join = {
            "kind": "JoinConfiguration",
            "controlPlane": {"localAPIEndpoint": {"advertiseAddress": node.address}},
            "discovery": {"file": {"kubeConfigPath": str(self.kubeconfig)}},
            "skipPhases": ["preflight"],
        }
        await _kubeadm(node, "join", join)

    async def install(self, settings: Mapping[str, object], etcd_flags: Mapping[str, str]) -> None:
        """Run `kubeadm init` and `join`. `settings` are added to the ClusterConfiguration."""
        first, *others = self.nodes
        kubernetes, etcd = await write_images(self.folder, "3.5")
        for node in self.nodes:
            await node.import_images(*images_in(self.folder))
        balancer = f"{first.network.address(BALANCER)}:6443"
        endpoint = {"controlPlaneEndpoint": balancer} if others else {}
        flags = [{"name": name, "value": value} for name, value in etcd_flags.items()]
        member = {"local": {"imageTag": f"{etcd}-0", "extraArgs": flags}}
        await _init(
            first, {"kubernetesVersion": kubernetes, "etcd": member, **endpoint, **settings}
        )
        await first.shell(f"cp -r /etc/kubernetes/{{admin.conf,pki}} {self.folder}")
        for node in others:
            await self.join(node)
        await self.healthy()

    async def new_machine(self, instead_of: KubeadmNode) -> KubeadmNode:
        """Start a machine with a new name and address, and destroy the other one."""
        await instead_of.power_off()
        shutil.rmtree(instead_of.folder / "containerd")
        place = max(node.place for node in self.nodes) + 1
        node = KubeadmNode(place, instead_of.network, self.folder / f"cp-{place}")
        self.nodes[self.nodes.index(instead_of)] = node
        await node.power_on()
        await node.import_images(*images_in(self.folder))
        return node

    async def power_off(self) -> None:
        await asyncio.gather(*(node.power_off() for node in self.nodes))


@asynccontextmanager
async def machines(folder: Path, lab_id: str, count: int = 3) -> AsyncIterator[KubeadmCluster]:
    """Start nodes from the disks in `folder`, or from empty ones. `lab_id` selects the addresses.

    Needs root, and `NEEDED` on PATH.
    """
    if missing := [name for name in NEEDED if not which(name)]:
        raise LabError(f"not on PATH: {', '.join(missing)}; see bench/README.md")
    async with AsyncExitStack() as stack:
        network = await open_network("namespaces", lab_id, folder, Distance())
        stack.push_async_callback(network.close)
        stack.push_async_callback(end, await _balancer(network, folder, lab_id))
        if PODS_WEIGHT.parents[1].exists():
            PODS_WEIGHT.parent.mkdir(exist_ok=True)
            stack.callback(PODS_WEIGHT.write_text, PODS_WEIGHT.read_text())
            PODS_WEIGHT.write_text(str(1024 * CORES * count))
        nodes = [KubeadmNode(n, network, folder / f"cp-{n}") for n in PLACES[:count]]
        cluster = KubeadmCluster(nodes, folder)
        stack.push_async_callback(cluster.power_off)
        for node in cluster.nodes:
            await node.power_on()
        yield cluster


@asynccontextmanager
async def kubeadm_cluster(folder: Path) -> AsyncIterator[KubeadmCluster]:
    """Set up three nodes with kubeadm's defaults."""
    async with machines(folder, os.urandom(4).hex()) as cluster:
        await cluster.install(settings={}, etcd_flags={})
        yield cluster


async def _balancer(network: Network, folder: Path, lab_id: str) -> Process:
    """Start HAProxy as kubeadm's guide to high availability configures it."""
    servers = "".join(
        f"  server cp-{n} {network.address(n)}:6443 check verify none\n" for n in PLACES
    )
    config = folder / "haproxy.cfg"
    config.write_text(
        "global\n  maxconn 500\n  nbthread 1\n"
        "defaults\n  mode tcp\n  option redispatch\n  timeout connect 5s\n"
        "  timeout client 1h\n  timeout server 1h\n"
        "listen apiservers\n  bind :6443\n  balance roundrobin\n  option httpchk\n"
        "  http-check connect ssl\n  http-check send meth GET uri /healthz\n"
        f"  http-check expect status 200\n{servers}"
    )
    await network.attach(BALANCER)
    argv = (*network.inside(BALANCER), str(which("haproxy")), "-db", "-f", str(config))
    return await spawn(argv, lab_id=lab_id, log=folder / "haproxy.log")


async def write_images(folder: Path, series: str) -> tuple[str, str]:
    """Write the images; return the versions of Kubernetes and etcd."""
    kubernetes = version_in(await run(("kubeadm", "version", "-o", "short")))
    for name in SERVERS:
        write_image(folder / f"{name}.tar", f"{name}:v{kubernetes}", {name: Path(str(which(name)))})
    sleep = {"sleep": Path(str(which("sleep")))}
    write_image(folder / "pause.tar", PAUSE, sleep, ("sleep", "infinity"))
    etcd = {name: find(name, series) for name in ("etcd", "etcdctl", "etcdutl")}
    version = etcd["etcd"].version
    write_image(folder / "etcd.tar", f"etcd:{version}-0", {n: p.path for n, p in etcd.items()})
    return kubernetes, version


def images_in(folder: Path) -> list[Path]:
    return sorted(folder.glob("*.tar"))


async def _init(node: KubeadmNode, settings: Mapping[str, object]) -> None:
    """Run `kubeadm init`. `settings` are added to its ClusterConfiguration."""
    first = {
        "kind": "InitConfiguration",
        "localAPIEndpoint": {"advertiseAddress": node.address},
        "skipPhases": ["preflight", "addon"],
    }
    cluster = {"kind": "ClusterConfiguration", "imageRepository": REPOSITORY, **settings}
    await _kubeadm(node, "init", first, cluster, _kubelet())


async def _kubeadm(node: KubeadmNode, verb: str, *documents: Mapping[str, object]) -> None:
    config = node.folder / "kubeadm.yaml"
    version = {"apiVersion": "kubeadm.k8s.io/v1beta4"}
    config.write_text("\n---\n".join(json.dumps({**version, **one}) for one in documents))
    await node.shell(f"kubeadm {verb} --config {config} >{node.folder}/kubeadm.log")


def _kubelet() -> dict[str, object]:
    """Return the settings with which several kubelets share a machine."""
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "cgroupDriver": "cgroupfs",
        "cgroupsPerQOS": False,
        "enforceNodeAllocatable": ["none"],
        "failSwapOn": False,
        "oomScoreAdj": 0,
        "imageGCHighThresholdPercent": 100,
        "evictionHard": {"nodefs.available": "0%", "imagefs.available": "0%"},
        "volumePluginDir": "/var/lib/kubelet/volume-plugins",
    }
