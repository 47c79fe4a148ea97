"""Detects the platform that runs etcd from characteristic paths and version strings.

The platform names match ``core/reference/places.toml``, which has the commands for each platform.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from etcdscope.model.text.addresses import hosts, split_url

KUBEADM: Final = "kubeadm"
K3S: Final = "k3s"
K0S: Final = "k0s"
RKE2: Final = "rke2"
OPENSHIFT: Final = "openshift"
# Platforms on which a kubelet runs etcd from a manifest on the node.
STATIC_POD_PLATFORMS: Final = frozenset({KUBEADM, OPENSHIFT, RKE2})
BITNAMI: Final = "bitnami"
DOCKER: Final = "docker"
KOPS: Final = "kops"
STATEFULSET: Final = "statefulset"
SYSTEMD: Final = "systemd"
# Their commands act on the main etcd of Kubernetes, whichever cluster they were printed for.
CONTROL_PLANE_PLATFORMS: Final = STATIC_POD_PLATFORMS | {K3S, K0S, "microk8s", "talos"}
CLIENT_PORT: Final = 2379
PEER_PORT: Final = 2380
KOPS_CLIENT_PORTS: Final = (4001, 4002, 4003)  # of its clusters main, events and cilium
# Substrings of etcd's command line. The first match wins.
PLATFORM_BY_PATH: Final[Mapping[str, str]] = {
    "/rancher/k3s/": K3S,
    "/bin/k3s": K3S,  # etcd runs inside this process, and has no command line of its own
    "/rancher/rke2/": RKE2,
    "/var/lib/k0s/": K0S,
    "/system/secrets/etcd": "talos",
    "/etc/kubernetes/static-pod-": OPENSHIFT,
    "/bitnami/": BITNAMI,
    "/rootfs/mnt/": KOPS,  # where etcd-manager finds the volume of a member
    "/microk8s/": "microk8s",
    "/etc/kubernetes/pki/": KUBEADM,
    "/var/lib/minikube/certs/": KUBEADM,
}
# Substrings of a node's kubelet version or operating system name.
_PLATFORM_BY_NODE_MARKER: Final[Mapping[str, str]] = {
    "+k3s": K3S,
    "+rke2": RKE2,
    "Talos": "talos",
    "Red Hat Enterprise Linux CoreOS": OPENSHIFT,
}


def platform_from_flags(arguments: Iterable[str]) -> str:
    """Return the platform that etcd's command line indicates, or "" if there is no match."""
    text = " ".join(arguments)
    return next((name for path, name in PLATFORM_BY_PATH.items() if path in text), "")


def platform_from_command(argv: Sequence[str]) -> str:
    """Also recognize kOps, whose etcd-manager passes everything in variables."""
    is_bare = len(argv) == 1 and argv[0].startswith("/opt/etcd-v")
    return platform_from_flags(argv) or (KOPS if is_bare else "")


def is_service_name(host: str) -> bool:
    """Return whether the host is a name that Kubernetes' DNS gives to a Service or its pods."""
    return ".svc." in f"{host}."


def pod_named_by(peer_url: str) -> tuple[str, str]:
    """Return the pod and the namespace of a URL with the host POD.SERVICE.NAMESPACE.svc."""
    labels = (split_url(peer_url).hostname or "").split(".")
    return (labels[0], labels[2]) if labels[3:4] == ["svc"] else ("", "")


def platform_on_host(host_platform: str, peer_urls: Collection[str]) -> str:
    """Return the platform of members whose data is on a host that may run another etcd too."""
    if any(map(is_service_name, hosts(peer_urls))):
        return STATEFULSET
    is_second = peer_urls and all(split_url(url).port != PEER_PORT for url in peer_urls)
    return "" if is_second and host_platform in CONTROL_PLANE_PLATFORMS else host_platform


def platform_from_node(kubelet: str, system: str) -> str:
    """Return the platform that a node's kubelet version or OS indicates, or "" if none does."""
    text = f"{kubelet} {system}"
    return next((name for marker, name in _PLATFORM_BY_NODE_MARKER.items() if marker in text), "")
