"""The Kubernetes node of each member.

A member's node is found by address, else by the flags of its pod, else by name. If none fits, etcd
runs outside of Kubernetes' nodes, or the member or the node is a leftover.

An etcd that does not serve Kubernetes has no nodes and no API servers, only its own pods.
"""

from collections.abc import Iterable
from typing import TypeVar

from msgspec import Struct

from etcdscope.core.detect.facts.kubernetes_use import kubernetes_use, may_serve_kubernetes
from etcdscope.core.detect.facts.member_pods import cluster_pods
from etcdscope.model.cluster import Member
from etcdscope.model.finding import Evidence
from etcdscope.model.knowledge.place import K3S
from etcdscope.model.signal import Signal
from etcdscope.model.signal_kubernetes import (
    APISERVER_NODE,
    APISERVER_PREFIX,
    KUBE_BACKUP_JOBS,
    KUBE_NODES,
    KUBE_PODS,
    KUBERNETES,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.addresses import hosts, is_loopback
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.values.kubernetes import (
    APISERVER,
    ETCD,
    BackupJob,
    KubernetesUse,
    Node,
    Nodes,
    StaticPod,
)

T = TypeVar("T")
BY_ADDRESS, BY_POD, BY_NAME = "address", "pod", "name"
# A joining node may get its role before or after its member; the whole join takes minutes.
NODE_JOIN_SECONDS = 300.0


class NodeBinding(Struct, frozen=True):
    """A member and its node. ``by`` is how they were matched, and is empty without a node."""

    member: Member
    node: Node | None = None
    by: str = ""


def kubernetes_fact(window: Window, signal: Signal, kind: type[T]) -> T | None:
    """Return the last value from Kubernetes, None if it is too old or of another type."""
    value = window.typed_value(KUBERNETES, signal, kind)
    return value if value is not None and may_serve_kubernetes(window) else None


def backup_jobs(window: Window) -> tuple[BackupJob, ...]:
    """Return the CronJobs that may save this etcd: for an application's, those beside its pods."""
    listed = window.typed_value(KUBERNETES, KUBE_BACKUP_JOBS, tuple) or ()
    jobs = tuple(job for job in listed if isinstance(job, BackupJob))
    if may_serve_kubernetes(window):
        return jobs
    namespaces = {pod.namespace for pod in cluster_pods(window) if not pod.is_in_control_plane}
    return tuple(job for job in jobs if job.namespace in namespaces)


def nodes(window: Window) -> Nodes | None:
    return kubernetes_fact(window, KUBE_NODES, Nodes)


def pods(window: Window, kind: str) -> tuple[StaticPod, ...]:
    """Return the current pods of this etcd cluster, or of the API servers."""
    if kind == ETCD:
        return cluster_pods(window) if pods_visible(window) else ()
    all_pods = kubernetes_fact(window, KUBE_PODS, tuple)
    return tuple(p for p in all_pods or () if isinstance(p, StaticPod) and p.kind == kind)


def is_joining(window: Window, node: Node) -> bool:
    """Return whether the node is so new that its member, its pods or its network may be missing."""
    return window.now - node.created < NODE_JOIN_SECONDS


def uses_kine(window: Window) -> bool:
    """Return whether k3s stores its objects in another database: then no node has the role etcd."""
    all_nodes = nodes(window)
    servers = all_nodes.servers if all_nodes else ()
    return any(n.place == K3S for n in servers) and not any("etcd" in n.roles for n in servers)


def pods_visible(window: Window) -> bool:
    """Return whether etcdscope can read static pods."""
    return window.last(KUBERNETES, KUBE_PODS) is not None


@cached_per_window
def bindings(window: Window) -> tuple[NodeBinding, ...]:
    """Return the node of every member; nothing if nodes are not known."""
    all_nodes = nodes(window)
    if all_nodes is None:
        return ()
    etcd_pods = pods(window, ETCD)
    return tuple(
        binding(member, all_nodes, etcd_pods) for member in window.members if member.started
    )


def binding(member: Member, all_nodes: Nodes, etcd_pods: Iterable[StaticPod]) -> NodeBinding:
    member_hosts = hosts((*member.peer_urls, *member.client_urls))
    servers = (*all_nodes.servers, *all_nodes.unready)
    for node in servers:
        if member_hosts & {address.lower() for address in node.addresses}:
            return NodeBinding(member, node, BY_ADDRESS)
    for pod in etcd_pods:
        peer_urls = set(pod.flag("initial-advertise-peer-urls").split(","))
        matches = pod.flag("name") == member.name or not peer_urls.isdisjoint(member.peer_urls)
        if matches and (host := all_nodes.node(pod.node)):
            return NodeBinding(member, host, BY_POD)
    named = (n for n in servers if member.name in (n.name, n.etcd_name))
    by_name = next(named, None)
    return NodeBinding(member, by_name, BY_NAME if by_name else "")


def binding_of(window: Window, node: str) -> NodeBinding | None:
    """Return the member on the node of that name."""
    return next(
        (match for match in bindings(window) if match.node and match.node.name == node), None
    )


@cached_per_window
def is_stacked(window: Window) -> bool:
    """Return whether etcd runs on the nodes of this Kubernetes cluster."""
    all_nodes = nodes(window)
    if all_nodes is None or not window.members or kubernetes_use(window) == KubernetesUse.UNPROVEN:
        return False
    bound = sum(1 for match in bindings(window) if match.by == BY_ADDRESS)
    by_role = any(match.node and "etcd" in match.node.roles for match in bindings(window))
    return bool(pods(window, ETCD)) or by_role or 2 * bound > len(window.members)


@cached_per_window
def members_used_by(window: Window, pod: StaticPod) -> tuple[str, ...] | None:
    """Return the members in an API server's --etcd-servers; None if one address is unknown.

    An unknown address may be a load balancer in front of all members.
    """
    members: dict[str, None] = {}
    local = binding_of(window, pod.node)
    for host in hosts(pod.flag("etcd-servers").split(",")):
        by_host = (m.id for m in window.members if host in hosts((*m.client_urls, *m.peer_urls)))
        member = next(by_host, local.member.id if local and is_loopback(host) else "")
        if not member:
            return None
        members[member] = None
    return tuple(members)


def apiservers(window: Window) -> tuple[str, ...]:
    """Return the endpoints of all API servers."""
    polled = _polled_apiservers(window)
    return polled if polled and may_serve_kubernetes(window) else ()


@cached_per_window
def _polled_apiservers(window: Window) -> tuple[str, ...]:
    return tuple(sorted(url for source, url in window.targets if source is SourceName.APISERVER))


def apiserver_name(window: Window, endpoint: str) -> str:
    """Return an API server's node, else its address."""
    node = window.string(endpoint, APISERVER_NODE, within=900.0)
    return node or endpoint.removeprefix(APISERVER_PREFIX)


def pinned_to(window: Window, member: str) -> tuple[str, ...]:
    """Return the nodes whose API servers use only this member."""
    pinned = [p for p in pods(window, APISERVER) if members_used_by(window, p) == (member,)]
    return tuple(p.node for p in pinned) if len(window.members) > 1 else ()


def kubernetes_evidence(
    signal: Signal, value: float | str, description: str = "", member: str = ""
) -> Evidence:
    """Return a value from Kubernetes as evidence."""
    return Evidence(
        signal.name, value, signal.unit.value, None, signal.source, member, says=description
    )
