"""One control-plane node on which ordinary pods run: it has a pod network and Services."""

import asyncio
import json
import os
import shlex
import sysconfig
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Final

from bench.kubeadm.cluster import CONTAINERD, Node, images_in, init, write_images
from etcdscope_lab import firewall
from etcdscope_lab.children import end, spawn
from etcdscope_lab.network import open_network
from etcdscope_lab.programs import cache_folder, find, unpacked_packages
from etcdscope_lab.spec import Distance

POD_SUBNET: Final = "10.244.0.0/24"
RUNTIME_PACKAGES: Final = ("containerd", "runc", "libseccomp2", "containernetworking-plugins")
# The only controllers need no election, and would exit whenever etcd is slow or down.
_NO_ELECTION: Final = {"extraArgs": [{"name": "leader-elect", "value": "false"}]}


def link_programs(folder: Path) -> None:
    """Put the programs of a node and its administrator into a folder; download missing ones."""
    runtime = _runtime()
    iptables = unpacked_packages(cache_folder(), "iptables", firewall.PACKAGES)
    servers = find("kube-apiserver", "1.34").path.parent
    programs = [*servers.glob("kube*"), find("kubectl", "1.36").path, find("helm", "4").path]
    programs += [find(name, "3.5").path for name in ("etcd", "etcdctl", "etcdutl")]
    programs += runtime.glob("usr/bin/c*")
    folder.mkdir()
    for program in programs:
        (folder / program.name).symlink_to(program)
    _wrap(folder / "runc", runtime, "usr/sbin/runc")
    for name in ("iptables", "iptables-save", "iptables-restore"):
        _wrap(folder / name, iptables, "usr/sbin/xtables-nft-multi", name)


def _runtime() -> Path:
    return unpacked_packages(cache_folder(), "containerd", RUNTIME_PACKAGES)


def _wrap(script: Path, root: Path, program: str, *arguments: str) -> None:
    """Write a script that runs an unpacked program with the libraries beside it."""
    libraries = f"lib/{sysconfig.get_config_var('MULTIARCH')}"
    variables = (
        f"LD_LIBRARY_PATH={root}/usr/{libraries}:{root}/{libraries}",
        f"XTABLES_LIBDIR={root}/usr/{libraries}/xtables",
    )
    command = shlex.join(("env", *variables, str(root / program), *arguments))
    script.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    script.chmod(0o755)


@asynccontextmanager
async def single_node(folder: Path) -> AsyncIterator[Node]:
    """Run `kubeadm init`, without DNS. Needs root, and the folder of `link_programs` on PATH."""
    lab_id = os.urandom(4).hex()
    plugins = await asyncio.to_thread(_runtime) / "usr/lib/cni"
    containerd = f'{CONTAINERD}cni.bin_dir = "{plugins}"\ncni.conf_dir = "{folder}/cni"\n'
    _write_pod_network(folder / "cni")
    async with AsyncExitStack() as stack:
        network = await open_network("namespaces", lab_id, folder, Distance())
        stack.push_async_callback(network.close)
        node = Node("cp-1", 1, network, folder / "cp-1", containerd=containerd)
        versions = await write_images(folder, "3.5")
        await network.attach(node.place)
        stack.push_async_callback(node.power_off)
        await node.power_on()
        await node.import_images(*images_in(folder))
        await init(node, *versions, {"controllerManager": _NO_ELECTION, "scheduler": _NO_ELECTION})
        await node.shell("install -D /etc/kubernetes/admin.conf /root/.kube/config")
        proxy = (
            "kube-proxy",
            "--kubeconfig=/etc/kubernetes/admin.conf",
            f"--cluster-cidr={POD_SUBNET}",
            "--conntrack-max-per-core=0",  # that limit is one of the whole machine
            "--oom-score-adj=0",
        )
        log = node.folder / "kube-proxy.log"
        stack.push_async_callback(end, await spawn((*node.enter, *proxy), lab_id=lab_id, log=log))
        await node.until("iptables-save -t nat | grep default/kubernetes:https")
        yield node


def _write_pod_network(folder: Path) -> None:
    addresses = {"type": "host-local", "subnet": POD_SUBNET, "routes": [{"dst": "0.0.0.0/0"}]}
    bridge = {"type": "bridge", "isGateway": True, "ipMasq": True, "ipam": addresses}
    folder.mkdir()
    network = {"cniVersion": "0.3.1", "name": "pods", "plugins": [bridge]}
    (folder / "pods.conflist").write_text(json.dumps(network))
