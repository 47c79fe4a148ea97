"""What the watched Kubernetes stores in this etcd: everything, some resources, or nothing."""

from collections.abc import Iterator
from math import inf

from etcdscope.core.detect.facts.keyspace import keyspace_digest
from etcdscope.core.detect.facts.member_pods import cluster_pods, cluster_sockets, last_seen_pods
from etcdscope.model.knowledge.place import CLIENT_PORT, is_service_name
from etcdscope.model.signal_kubernetes import KUBE_KEYS, KUBE_NODES, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.text.addresses import hosts, sockets
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.values.kubernetes import APISERVER, ETCD, KubernetesUse, Nodes, StaticPod


def kubernetes_use(window: Window) -> str:
    """Return a ``KubernetesUse``, or "" if nothing has raised the question."""
    return current_use(window, window.persisted.kubernetes)


def current_use(window: Window, last_known: str) -> str:
    """The configuration counts most. An etcd that has lost its keys is still that of Kubernetes."""
    configured, by_keys, suspected = _evidence(window)
    if configured:
        return configured
    if last_known in (KubernetesUse.ALL, KubernetesUse.SOME) and by_keys != KubernetesUse.ALL:
        return last_known
    if by_keys not in ("", KubernetesUse.UNPROVEN):
        return by_keys
    return suspected or (last_known if last_known == KubernetesUse.NONE else by_keys)


def may_serve_kubernetes(window: Window) -> bool:
    """Return False if the state of Kubernetes says nothing about this etcd."""
    return kubernetes_use(window) not in (KubernetesUse.SOME, KubernetesUse.NONE)


def serves_kubernetes(window: Window) -> bool:
    """Return whether Kubernetes is watched, and this counts as its main etcd."""
    return _is_watched(window) and kubernetes_use(window) in ("", KubernetesUse.ALL)


def holds_kubernetes(window: Window) -> bool:
    """Like ``serves_kubernetes``, but a count of the keys decides what nothing else has proven.

    The keys alone do not suffice: they may be a copy that no API server uses.
    """
    if not _is_watched(window) or not may_serve_kubernetes(window):
        return False
    if kubernetes_use(window) != KubernetesUse.ALL and (digest := keyspace_digest(window)):
        return digest.kubernetes
    return serves_kubernetes(window)


def _is_watched(window: Window) -> bool:
    return (SourceName.KUBERNETES, KUBERNETES) in window.targets


@cached_per_window
def _evidence(window: Window) -> tuple[str, str, str]:
    """Return what the configuration proves, what the keys show, and what the addresses suggest."""
    by_keys = window.string(KUBERNETES, KUBE_KEYS, within=inf) or ""
    if not _is_watched(window) and not by_keys:
        return "", "", ""
    return _configured_use(window), by_keys, KubernetesUse.NONE.value * _is_elsewhere(window)


def _configured_use(window: Window) -> str:
    own, apiservers = cluster_sockets(window), [*_apiservers(window)]
    if any(own & sockets(pod.etcd_servers, pod.address) for pod in apiservers):
        return KubernetesUse.ALL.value
    for pod in apiservers:
        if any(own & sockets(urls, pod.address) for urls in pod.etcd_overrides.values()):
            return KubernetesUse.SOME.value
    pods = cluster_pods(window)
    if any(pod.is_main_etcd for pod in pods) or _runs_on_etcd_nodes(window):
        return KubernetesUse.ALL.value
    return KubernetesUse.NONE.value if any(pod.statefulset for pod in pods) else ""


def _apiservers(window: Window) -> Iterator[StaticPod]:
    """An API server in another namespace belongs to a Kubernetes that this one only hosts."""
    return (pod for pod in last_seen_pods(window, APISERVER) if pod.is_in_control_plane)


def _runs_on_etcd_nodes(window: Window) -> bool:
    """k3s and RKE2 mark the nodes of their etcd with a role."""
    point = window.last(KUBERNETES, KUBE_NODES, within=inf)
    servers = point.value.servers if point and isinstance(point.value, Nodes) else ()
    addresses = (address for node in servers if "etcd" in node.roles for address in node.addresses)
    return any((address.lower(), CLIENT_PORT) in cluster_sockets(window) for address in addresses)


def _is_elsewhere(window: Window) -> bool:
    """Return whether the members run in other pods, or the control plane has its own etcd."""
    own_pods = cluster_pods(window)
    peer_hosts = hosts(url for member in window.members for url in member.peer_urls)
    if any(map(is_service_name, peer_hosts)) or any(not p.is_in_control_plane for p in own_pods):
        return True
    others = (pod for pod in last_seen_pods(window, ETCD) if pod not in own_pods)
    return bool(window.members) and any(pod.is_main_etcd for pod in others)
