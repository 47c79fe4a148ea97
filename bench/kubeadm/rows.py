"""What is done to the cluster, and what etcdscope may page for it."""

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from typing import Final

from etcdscope_lab.kubeadm.cluster import KubeadmCluster

MANIFESTS: Final = "/etc/kubernetes/manifests"
PEERS: Final = (
    ("INPUT", "-p", "tcp", "-m", "multiport", "--ports", "2380", "-j", "DROP"),
    ("OUTPUT", "-p", "tcp", "-m", "multiport", "--ports", "2380", "-j", "DROP"),
)

Doing = Callable[[KubeadmCluster], AbstractAsyncContextManager[None]]


@dataclass(frozen=True)
class Row:
    """`doing` lasts for `lasts_s`, and begins with the leader on the first node.

    `causes` are the right names of its one page. `blind`: the observer that may stay silent.
    """

    id: str
    doing: Doing
    causes: Sequence[str]
    lasts_s: float
    blind: str = ""


def frozen(count: int) -> Doing:
    @asynccontextmanager
    async def doing(cluster: KubeadmCluster) -> AsyncIterator[None]:
        async with AsyncExitStack() as undo:
            for node in cluster.nodes[:count]:
                await node.shell("kill -STOP $(pidof etcd)")
                undo.push_async_callback(node.shell, "kill -CONT $(pidof etcd)")
            yield

    return doing


def without(pod: str, count: int = 1) -> Doing:
    @asynccontextmanager
    async def doing(cluster: KubeadmCluster) -> AsyncIterator[None]:
        async with AsyncExitStack() as undo:
            for node in cluster.nodes[:count]:
                await node.shell(f"mv {MANIFESTS}/{pod}.yaml /root")
                undo.push_async_callback(node.shell, f"mv /root/{pod}.yaml {MANIFESTS}")
            yield

    return doing


@asynccontextmanager
async def killed(cluster: KubeadmCluster) -> AsyncIterator[None]:
    await cluster.nodes[0].shell("kill -KILL $(pidof etcd)")
    yield


@asynccontextmanager
async def isolated(cluster: KubeadmCluster) -> AsyncIterator[None]:
    node = cluster.nodes[0]
    await node.network.arm()
    await node.network.block(node.place, PEERS)
    try:
        yield
    finally:
        await node.network.unblock(node.place, PEERS)


@asynccontextmanager
async def slow_disk(cluster: KubeadmCluster) -> AsyncIterator[None]:
    node = cluster.nodes[0]
    calls = "fsync,fdatasync"
    inject = f"-e trace={calls} -e inject={calls}:delay_enter=300000"
    await node.shell(f"strace -f -p $(pidof etcd) {inject} -o /dev/null &>/dev/null &")
    try:
        yield
    finally:
        await node.shell("kill $(pidof strace)")


@asynccontextmanager
async def data_lost(cluster: KubeadmCluster) -> AsyncIterator[None]:
    node = cluster.nodes[1]
    await node.shell("kill -KILL $(pidof etcd); mv /var/lib/etcd/member /var/lib/member")
    try:
        yield
    finally:
        await node.shell(
            "rm -rf /var/lib/etcd/member; mv /var/lib/member /var/lib/etcd\n"
            "kill $(pidof kubelet)"  # it forgets its back-off
        )


ROWS: Final = (
    Row("leader-killed", killed, ("member-down",), 20, blind="kubeconfig"),  # back in 2 s
    Row("leader-frozen", frozen(1), ("member-frozen",), 45),
    Row("leader-isolated", isolated, ("member-isolated",), 60),
    Row("leader-disk-slow", slow_disk, ("wal-fsync-slow",), 45),
    Row("two-frozen", frozen(2), ("quorum-lost", "apiserver-unready"), 45),
    Row(
        "data-lost",
        data_lost,
        ("start-failed", "raft-state-rolled-back", "member-restarting", "member-down"),
        70,
    ),
    Row("apiserver-stopped", without("kube-apiserver"), ("apiserver-unready",), 150, blind="node"),
)
