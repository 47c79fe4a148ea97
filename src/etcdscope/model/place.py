"""The ways to run etcd, by the paths and versions that only one of them has.

Their names are those of ``reference/places.toml``, which has the commands for each.
"""

from collections.abc import Iterable, Mapping
from typing import Final

KUBEADM: Final = "kubeadm"
K3S: Final = "k3s"
RKE2: Final = "rke2"
OPENSHIFT: Final = "openshift"
# Where a kubelet runs etcd from a manifest on the node.
STATIC_PODS: Final = frozenset({KUBEADM, OPENSHIFT, RKE2})
BITNAMI: Final = "bitnami"
DOCKER: Final = "docker"
KOPS: Final = "kops"
# In an etcd's command line. The first that fits counts.
_PATHS: Final[Mapping[str, str]] = {
    "/rancher/k3s/": K3S,
    "/bin/k3s": K3S,  # etcd runs inside this process, and has no command line of its own
    "/rancher/rke2/": RKE2,
    "/var/lib/k0s/": "k0s",
    "/system/secrets/etcd": "talos",
    "/etc/kubernetes/static-pod-": OPENSHIFT,
    "/bitnami/": BITNAMI,
    "/rootfs/mnt/": KOPS,  # where etcd-manager finds the volume of a member
    "/microk8s/": "microk8s",
    "/etc/kubernetes/pki/": KUBEADM,
    "/var/lib/minikube/certs/": KUBEADM,
}
# In a node's kubelet version, or in the name of its operating system.
_NODES: Final[Mapping[str, str]] = {
    "+k3s": K3S,
    "+rke2": RKE2,
    "Talos": "talos",
    "Red Hat Enterprise Linux CoreOS": OPENSHIFT,
}


def place_by_flags(words: Iterable[str]) -> str:
    """Return how etcd runs by its command line, empty if that does not show it."""
    text = " ".join(words)
    return next((name for path, name in _PATHS.items() if path in text), "")


def place_by_node(kubelet: str, system: str) -> str:
    """Return the distribution that a node's versions show, empty for others."""
    text = f"{kubelet} {system}"
    return next((name for word, name in _NODES.items() if word in text), "")
