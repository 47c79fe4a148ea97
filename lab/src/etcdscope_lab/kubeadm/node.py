"""A machine in namespaces of its own, with containerd, a kubelet, a pod network and Services."""

import asyncio
import json
from asyncio.subprocess import Process
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from etcdscope_lab.children import end, run, spawn, which
from etcdscope_lab.kubeadm.images import REPOSITORY
from etcdscope_lab.network import Network
from etcdscope_lab.programs import cache_folder, unpacked_packages
from etcdscope_lab.spec import LabError

# Places in the network: three nodes, four that replace them, and the load balancer.
PLACES: Final = range(1, 8)
BALANCER: Final = 10
PAUSE: Final = "pause:3.10.1"  # the preflight checks of kubeadm 1.34 ask for this tag
RUNTIME_PACKAGES: Final = ("containerd", "runc", "libseccomp2", "containernetworking-plugins")
CONTAINERD: Final = f"""version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{REPOSITORY}/{PAUSE}"
restrict_oom_score_adj = true
"""


@dataclass
class KubeadmNode:
    """A node, whose disk is `folder`. `process` is the parent of its process 1."""

    place: int
    network: Network
    folder: Path
    process: Process | None = None

    @property
    def name(self) -> str:
        return f"cp-{self.place}"

    @property
    def is_on(self) -> bool:
        return self.process is not None and self.process.returncode is None

    @property
    def address(self) -> str:
        return self.network.address(self.place)

    async def power_on(self) -> None:
        self.folder.mkdir(exist_ok=True)
        plugins = await asyncio.to_thread(runtime) / "usr/lib/cni"
        (self.folder / "containerd.toml").write_text(f'{CONTAINERD}cni.bin_dir = "{plugins}"\n')
        (self.folder / "pods.conflist").write_text(_pod_network(self.place))
        await self._connect()
        unshare = ("unshare", "--mount", "--uts", "--ipc", "--pid", "--mount-proc", "--kill-child")
        script = ("bash", str(Path(__file__).with_name("node.sh")), self.name, str(self.folder))
        argv = (*self.network.inside(self.place), *unshare, *script)
        self.process = await spawn(argv, lab_id=self.name, log=self.folder / "node.log")
        await self.until("ctr version")

    async def _connect(self) -> None:
        await self.network.attach(self.place)
        routes = {_pod_subnet(place): place for place in PLACES if place != self.place}
        routes["default"] = BALANCER  # kubeadm wants a default route
        await self._ip(
            "link set eth0 up",
            *(f"route replace {to} via {self.network.address(via)}" for to, via in routes.items()),
        )

    async def _ip(self, *commands: str) -> None:
        ip = (*self.network.inside(self.place), str(which("ip")), "-batch", "-")
        await run(ip, text="\n".join(commands))

    async def power_off(self) -> None:
        """Kill all of the node's processes, and remove the cgroups that containerd leaves."""
        if not self.is_on:
            return
        await self._ip("link set eth0 down")  # a machine without power closes no connection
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


def runtime() -> Path:
    """Return the folder with containerd, runc and the CNI plugins; download them if missing."""
    return unpacked_packages(cache_folder(), "containerd", RUNTIME_PACKAGES)


def _pod_subnet(place: int) -> str:
    return f"10.244.{place}.0/24"


def _pod_network(place: int) -> str:
    ipam = {"type": "host-local", "subnet": _pod_subnet(place), "routes": [{"dst": "0.0.0.0/0"}]}
    bridge = {"type": "bridge", "isGateway": True, "ipMasq": True, "ipam": ipam}
    return json.dumps({"cniVersion": "0.3.1", "name": "pods", "plugins": [bridge]})
