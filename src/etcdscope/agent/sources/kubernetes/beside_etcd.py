"""Reaches etcd through debug pods on its nodes, when there is no etcd pod to exec into."""

from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import asynccontextmanager

from msgspec import Struct

from etcdscope.agent.sources.kubernetes.through_pods import PodAccess
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.debug_pods import debug_pods
from etcdscope.clients.kubernetes.distributions import k3s_flags
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.pods import DEBUG
from etcdscope.model.knowledge.place import K3S
from etcdscope.model.reading import Failure
from etcdscope.model.text.addresses import host_of
from etcdscope.model.values.kubernetes import APISERVER, ETCD, KUBE_SYSTEM, Node, StaticPod

_ETCD_TLS_FLAGS = ("trusted-ca-file", "cert-file", "key-file")
_APISERVER_TLS_FLAGS = ("etcd-cafile", "etcd-certfile", "etcd-keyfile")


class DebugPodPlacement(Struct, frozen=True):
    """Where to run debug pods.

    ``nodes``: the node of each member, by endpoint.
    ``fallback_node``: a control-plane node to use if no member's node is known.
    ``flags``: etcd's flags, which include the paths of a client certificate.
    """

    nodes: Mapping[str, str]
    fallback_node: str
    flags: Mapping[str, str]


def place_debug_pods(
    endpoints: Sequence[str], pods: Sequence[StaticPod], servers: Sequence[Node]
) -> DebugPodPlacement:
    """Choose the nodes and certificate files for debug pods."""
    ready = [node for node in servers if node.ready == "True"]
    nodes = {
        url: node.name for url in endpoints for node in ready if host_of(url) in node.addresses
    }
    return DebugPodPlacement(nodes, ready[0].name if ready else "", _flags(pods, servers))


def _flags(pods: Sequence[StaticPod], servers: Sequence[Node]) -> dict[str, str]:
    for pod in sorted(pods, key=lambda pod: pod.kind != ETCD):
        if pod.kind == ETCD and pod.is_main_etcd:
            return dict(pod.flags)
        if pod.kind == APISERVER and pod.flag("etcd-certfile"):
            return {
                name: pod.flag(flag)
                for name, flag in zip(_ETCD_TLS_FLAGS, _APISERVER_TLS_FLAGS, strict=True)
            }
    return k3s_flags() if any(node.place == K3S for node in servers) else {}


@asynccontextmanager
async def through_debug_pods(
    client: KubernetesClient, placement: DebugPodPlacement, image: str, namespace: str
) -> AsyncGenerator[PodAccess, None]:
    """Create debug pods, and yield access to the members through them. Errors: KubernetesError."""
    files = [placement.flags[name] for name in _ETCD_TLS_FLAGS if placement.flags.get(name)]
    nodes = tuple(dict.fromkeys(placement.nodes.values())) or (placement.fallback_node,)
    if not all(nodes) or not files:
        raise KubernetesError(
            Failure.UNSUPPORTED,
            "--debug-pod: Kubernetes shows no control-plane node with a certificate for etcd; use"
            " --endpoints, --cacert, --cert and --key.",
        )
    namespace = namespace or KUBE_SYSTEM
    async with debug_pods(client, nodes, files, image, namespace) as running:
        flags = tuple(placement.flags.items())
        pods = {
            node: StaticPod(DEBUG, pod.name, node, flags=flags, namespace=namespace)
            for node, pod in running.items()
        }
        by_endpoint = {url: pods[node] for url, node in placement.nodes.items() if node in pods}
        async with PodAccess(client, by_endpoint, pods.values()) as access:
            yield access
