"""Three stacked control-plane nodes, each in namespaces of its own, behind a load balancer."""

import asyncio
import json
import os
from asyncio.subprocess import Process
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from bench.kubeadm.images import REPOSITORY, write_image
from etcdscope_lab.children import end, run, spawn, which
from etcdscope_lab.network import Network, open_network
from etcdscope_lab.programs import find, version_in
from etcdscope_lab.spec import Distance, LabError

SERVERS: Final = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
NEEDED: Final = (*SERVERS, "kubeadm", "kubelet", "containerd", "ctr", "runc", "haproxy", "curl")
BALANCER: Final = 10  # its place in the network
# A kubelet gives its pods the weight of all its cores; here they would have that of one process.
PODS_WEIGHT: Final = Path("/sys/fs/cgroup/cpu/k8s.io/cpu.shares")
CORES: Final = 2  # the fewest that kubeadm accepts
CONTAINERD: Final = f"""version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{REPOSITORY}/pause:1"
restrict_oom_score_adj = true
"""


@dataclass
class Node:
    """A node, whose disk is `folder`. `process` is the parent of its process 1."""

    name: str
    place: int
    network: Network
    folder: Path
    process: Process | None = None
    containerd: str = CONTAINERD

    @property
    def address(self) -> str:
        return self.network.address(self.place)

    async def power_on(self) -> None:
        self.folder.mkdir(exist_ok=True)
        (self.folder / "containerd.toml").write_text(self.containerd)
        unshare = ("unshare", "--mount", "--uts", "--ipc", "--pid", "--mount-proc", "--kill-child")
        script = ("bash", str(Path(__file__).with_name("node.sh")), self.name, str(self.folder))
        argv = (*self.network.inside(self.place), *unshare, *script)
        self.process = await spawn(argv, lab_id=self.name, log=self.folder / "node.log")
        await self.until("ctr version")
        gateway = self.network.address(BALANCER)  # kubeadm wants a default route
        await self.shell(f"ip link set eth0 up; ip route replace default via {gateway}")

    async def power_off(self) -> None:
        """Kill all of the node's processes, and remove the cgroups that containerd leaves."""
        await end(self.process)
        await asyncio.sleep(1)  # the kernel kills them after process 1
        self._remove_cgroups()

    def _remove_cgroups(self) -> None:
        for container in self.folder.glob("containerd/io.containerd.grpc.v1.cri/*/*"):
            for cgroup in Path("/sys/fs/cgroup").glob(f"**/k8s.io/{container.name}"):
                with suppress(OSError):
                    cgroup.rmdir()

    @property
    def enter(self) -> tuple[str, ...]:
        """Return the command prefix that runs a program on the node."""
        assert self.process is not None
        pid = self.process.pid
        first = Path(f"/proc/{pid}/task/{pid}/children").read_text().strip()
        return ("nsenter", "--target", first, "--net", "--mount", "--uts", "--ipc", "--pid", "--")

    async def shell(self, script: str) -> str:
        """Run a script on the node as root; raise LabError if it fails."""
        return await run((*self.enter, "bash", "-ec", script))

    async def import_images(self, *archives: Path) -> None:
        for archive in archives:
            await run((*self.enter, "ctr", "-n", "k8s.io", "images", "import", str(archive)))

    async def pid(self, program: str) -> int:
        """Return the process id that a program has on the node."""
        return int(await self.shell(f"pidof -s {program}"))

    async def until(self, script: str) -> None:
        """Repeat a script until it succeeds, for five minutes."""
        async with asyncio.timeout(300):
            while True:
                with suppress(LabError):
                    await self.shell(script)
                    return
                await asyncio.sleep(0.5)


@dataclass(frozen=True)
class Cluster:
    """`folder` has the administrator's kubeconfig, which names the load balancer, and the CAs."""

    nodes: Sequence[Node]
    folder: Path

    @property
    def kubeconfig(self) -> Path:
        return self.folder / "admin.conf"

    @property
    def certificate_flags(self) -> tuple[str, ...]:
        ca, client = self.folder / "pki/etcd/ca", self.folder / "pki/etcd/healthcheck-client"
        return (f"--cacert={ca}.crt", f"--cert={client}.crt", f"--key={client}.key")

    async def kubectl(self, *words: str) -> str:
        return await run((*find("kubectl", "1.36").argv, f"--kubeconfig={self.kubeconfig}", *words))

    async def etcdctl(self, *words: str) -> str:
        endpoints = ",".join(f"https://{node.address}:2379" for node in self.nodes)
        etcdctl = find("etcdctl", "3.5").argv
        return await run((*etcdctl, f"--endpoints={endpoints}", *self.certificate_flags, *words))

    async def member_id(self, node: Node) -> str:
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

    async def lead(self, node: Node) -> bool:
        """Make the node's member the leader; return whether it was not."""
        answers = json.loads(await self.etcdctl("endpoint", "status", "-w", "json"))
        status = answers[self.nodes.index(node)]["Status"]
        member = status["header"]["member_id"]
        if member != status["leader"]:
            await self.etcdctl("move-leader", f"{member:x}")
        return bool(member != status["leader"])

    async def join(self, node: Node) -> None:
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


@asynccontextmanager
async def kubeadm_cluster(folder: Path, etcd: str = "3.5") -> AsyncIterator[Cluster]:
    """Run `kubeadm init` and `join` with that series of etcd; needs root and `NEEDED` on PATH."""
    if missing := [name for name in NEEDED if not which(name)]:
        raise LabError(f"not on PATH: {', '.join(missing)}; see docs/benchmarks.md")
    lab_id = os.urandom(4).hex()
    async with AsyncExitStack() as stack:
        network = await open_network("namespaces", lab_id, folder, Distance())
        stack.push_async_callback(network.close)
        nodes = [Node(f"cp-{n}", n, network, folder / f"cp-{n}") for n in (1, 2, 3)]
        stack.push_async_callback(end, await _balancer(network, nodes, folder, lab_id))
        versions = await write_images(folder, etcd)
        for node in nodes:
            await network.attach(node.place)
            stack.push_async_callback(node.power_off)
            await node.power_on()
            await node.import_images(*images_in(folder))
        balancer = f"{network.address(BALANCER)}:6443"
        await init(nodes[0], *versions, {"controlPlaneEndpoint": balancer})
        if PODS_WEIGHT.exists():
            stack.callback(PODS_WEIGHT.write_text, PODS_WEIGHT.read_text())
            PODS_WEIGHT.write_text(str(1024 * CORES * len(nodes)))
        await nodes[0].shell(f"cp -r /etc/kubernetes/{{admin.conf,pki}} {folder}")
        cluster = Cluster(nodes, folder)
        for node in nodes[1:]:
            await cluster.join(node)
        await cluster.healthy()
        yield cluster


async def _balancer(network: Network, nodes: Sequence[Node], folder: Path, lab_id: str) -> Process:
    """Start HAProxy as kubeadm's guide to high availability configures it."""
    servers = "".join(f"  server {n.name} {n.address}:6443 check verify none\n" for n in nodes)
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
    write_image(folder / "pause.tar", "pause:1", sleep, ("sleep", "infinity"))
    etcd = {name: find(name, series) for name in ("etcd", "etcdctl", "etcdutl")}
    version = etcd["etcd"].version
    write_image(folder / "etcd.tar", f"etcd:{version}-0", {n: p.path for n, p in etcd.items()})
    return kubernetes, version


def images_in(folder: Path) -> list[Path]:
    return sorted(folder.glob("*.tar"))


async def init(node: Node, kubernetes: str, etcd: str, settings: Mapping[str, object]) -> None:
    """Run `kubeadm init`. `settings` are added to its ClusterConfiguration."""
    first = {
        "kind": "InitConfiguration",
        "localAPIEndpoint": {"advertiseAddress": node.address},
        "skipPhases": ["preflight", "addon"],
    }
    cluster = {
        "kind": "ClusterConfiguration",
        "kubernetesVersion": kubernetes,
        "imageRepository": REPOSITORY,
        "etcd": {"local": {"imageTag": f"{etcd}-0"}},
        **settings,
    }
    await _kubeadm(node, "init", first, cluster, _kubelet())


async def _kubeadm(node: Node, verb: str, *documents: Mapping[str, object]) -> None:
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
