"""Troubles of a kubeadm cluster, the answers that are right for each, and the steps to follow."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Final

from bench.kubeadm.rows import MANIFESTS
from etcdscope_lab.kubeadm.cluster import KubeadmCluster
from etcdscope_lab.programs import find

SNAPSHOT: Final = "/root/snapshot.db"
LOG: Final = "crictl logs $(crictl ps -aq --name '^etcd$' | head -1)"
_STOP: Final = f"mv {MANIFESTS}/etcd.yaml /root/; while pidof etcd; do sleep 1; done"
_START: Final = f"mv /root/etcd.yaml {MANIFESTS}/; pkill -x kubelet"
_PKI: Final = "/etc/kubernetes/pki/etcd"
# Within the data of the second record. After a damaged length etcd would cut the WAL off and start.
_DAMAGE_WAL: Final = (
    "printf damage | dd of=$(ls /var/lib/etcd/member/wal/*.wal | tail -1) bs=1 seek=40 conv=notrunc"
)

Lay = Callable[[KubeadmCluster], Awaitable[object]]


@dataclass(frozen=True)
class Follow:
    """Run the printed commands from the step with the words ``first`` to that with ``last``.

    ``on``: the nodes that run each command.
    """

    on: Sequence[int]
    first: str
    last: str = ""


@dataclass(frozen=True)
class Trouble:
    """``lay`` breaks node ``hit``, whose ``text`` shows ``cause``; ``follow`` must heal it.

    ``fair``: right answers to texts that show less. ``by_hand``: what a step says in words.
    """

    id: str
    lay: Lay
    hit: int
    cause: str
    fair: str
    follow: Sequence[Follow] = ()
    by_hand: str = ""
    text: str = "log"


def on(*nodes: int, script: str) -> Lay:
    async def lay(cluster: KubeadmCluster) -> None:
        for node in nodes:
            await cluster.nodes[node].shell(script)

    return lay


def while_stopped(*nodes: int, script: str) -> Lay:
    return on(*nodes, script=f"{_STOP}; {script}; {_START}")


def changed_manifest(sed: str) -> str:
    return f"sed '{sed}' {MANIFESTS}/etcd.yaml >/root/etcd.yaml; {_START}"


def _etcdctl(cluster: KubeadmCluster) -> str:
    """Return the command that asks a node's own member."""
    return " ".join((*find("etcdctl", "3.5").argv, *cluster.certificate_flags))


async def removed(cluster: KubeadmCluster) -> None:
    first, _, last = cluster.nodes  # a member that removes itself does not answer
    await first.shell(f"{_etcdctl(cluster)} member remove {await cluster.member_id(last)}")


async def founds_a_cluster(cluster: KubeadmCluster) -> None:
    """Empty the second node, and list only itself, as `kubeadm init phase etcd local` does."""
    alone = f"s|cluster=.*|cluster=cp-2=https://{cluster.nodes[1].address}:2380|"
    edit = f"sed -i '/initial-cluster-state/d; {alone}' /root/etcd.yaml"
    await while_stopped(1, script=f"rm -r /var/lib/etcd/member; {edit}")(cluster)


async def all_damaged(cluster: KubeadmCluster) -> None:
    first, *_ = cluster.nodes
    saved = cluster.folder / "snapshot.db"
    await first.shell(f"{_etcdctl(cluster)} snapshot save {saved}")
    await while_stopped(0, 1, 2, script=f"cp {saved} {SNAPSHOT}; {_DAMAGE_WAL}")(cluster)


async def copied_certificates(cluster: KubeadmCluster) -> None:
    await cluster.nodes[0].shell(f"cp {_PKI}/peer.* {_PKI}/server.* {cluster.folder}")
    await while_stopped(1, script=f"cp {cluster.folder}/{{peer,server}}.* {_PKI}")(cluster)


async def expired_certificates(cluster: KubeadmCluster) -> None:
    config = cluster.folder / "short-lived.yaml"
    config.write_text(
        "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n"
        "certificateValidityPeriod: 1s\n"
    )
    renew = f"for c in etcd-server etcd-peer; do kubeadm certs renew $c --config {config}; done"
    await while_stopped(0, 1, 2, script=renew)(cluster)


async def filled(cluster: KubeadmCluster) -> None:
    """Overwrite one key until the database has reached a small quota."""
    quota = changed_manifest(r"s/^\( *- \)etcd$/&\n\1--quota-backend-bytes=33554432/")
    for node in cluster.nodes:
        before = await node.pid("etcd")
        await node.shell(quota)
        await node.until(f"pid=$(pidof etcd); test $pid != {before}")
        await cluster.healthy()
    await cluster.nodes[0].shell(
        f"while head -c 1M /dev/zero | {_etcdctl(cluster)} put /fill; do :; done"
    )


_DOWN: Final = (
    "peer-lost peer-refuses-connections endpoint-down leader-replaced own-etcd-refuses"
    " pod-crashes container-keeps-ending no-container-to-run-in"
    " no-container-listed kubelet-waits-for-apiserver pod-not-ready pod-pending"
)
_REPLACE: Final = ("stop etcd and move its data away", "Wait until all members")

TROUBLES: Final = (
    *(
        Trouble(
            name,
            while_stopped(1, script=_DAMAGE_WAL),
            1,
            "wal-damaged",
            _DOWN,
            [Follow([1], "keep a copy of its files", _REPLACE[1])],
        )
        for name in ("wal-damaged", "wal-damaged-again")
    ),
    Trouble(
        "data-lost",
        while_stopped(2, script="rm -r /var/lib/etcd/member"),
        2,
        "data-wiped",
        _DOWN,
        [Follow([2], "Check whether the right volume", _REPLACE[1])],
    ),
    Trouble(
        "removed",
        removed,
        2,
        "member-was-removed",
        f"{_DOWN} peer-was-removed all-healthy",
        [Follow([2], *_REPLACE)],
    ),
    Trouble(
        "founds-a-cluster",
        founds_a_cluster,
        1,
        "cluster-of-its-own",
        "several-clusters client-far-ahead apiserver-on-empty-etcd",
        [Follow([1], *_REPLACE)],
    ),
    Trouble(
        "firewalled",
        on(1, script="iptables -A INPUT -p tcp -m multiport --ports 2380 -j DROP"),
        1,
        "member-cut-off",
        f"{_DOWN} election-without-end member-without-leader",
        by_hand="iptables -F",
        text="status",
    ),
    Trouble(
        "copied-certificates",
        copied_certificates,
        1,
        "certificate-of-another-host",
        f"{_DOWN} our-certificate-refused-by-client etcd-does-not-serve-yet",
        [Follow([1], "make new server and peer", "Restart etcd there")],
        text="log-of-another",
    ),
    Trouble(
        "expired-certificates",
        expired_certificates,
        0,
        "certificates-expired",
        "",
        [Follow([0, 1, 2], "Check the clock", "Restart etcd and its clients")],
    ),
    Trouble(
        "manifest-malformed",
        on(
            1,
            script=f"cp {MANIFESTS}/etcd.yaml /root/good; "
            + changed_manifest("s/^    - --name/   - --name/"),
        ),
        1,
        "manifest-malformed",
        _DOWN,
        [Follow([1], "Restart the kubelet")],
        by_hand=f"mv /root/good {MANIFESTS}/etcd.yaml",
        text="kubelet",
    ),
    Trouble(
        "flag-misspelt",
        on(1, script=changed_manifest("s/--snapshot-count/--snapshot-cuont/")),
        1,
        "flag-misspelt",
        _DOWN,
        by_hand=changed_manifest("s/--snapshot-cuont/--snapshot-count/"),
    ),
    Trouble(
        "all-damaged",
        all_damaged,
        0,
        "wal-damaged",
        f"{_DOWN} no-endpoint-answers",
        [Follow([0, 1, 2], "unpack the same snapshot", "restart the API server")],
    ),
    Trouble(
        "quota-reached",
        filled,
        0,
        "quota-reached",
        "quota-reached-by-live-data quota-reached-uncompacted",
        [
            Follow([0], "Save a snapshot", "Compact the history"),
            Follow([0, 1, 2], "Defragment one member"),
            Follow([0], "Disarm the alarm"),
        ],
        text="status",
    ),
)
