"""The names by which parts of the control plane, and of the node below it, are known."""

from functools import lru_cache
from typing import Final

from etcdscope.model.text.regex import regex

# These units run etcd among other things, and nothing else starts or stops it. RKE2 and OpenShift
# run it in a pod instead, and Talos in a cgroup of its own.
_DISTRIBUTION_UNIT: Final = regex(r"k3s(?!-agent)|k0scontroller|snap\.microk8s\.daemon-etcd")
# Linux cuts the name of a process after 15 characters.
_SYSTEM_NAMES: Final = (
    # etcd, etcdscope and Kubernetes
    r"etcd\w*|kube|kubelet|kubelite|kubeadm|hyperkube|apiserver|cloud-control\w*|konnectivity",
    r"coredns|kine",
    # distributions, and their agents on a node
    r"k3s|k0s\w*|rke2?|microk8s|microshift|openshift|rancher|kops|protokube|nodeup",
    r"cluster-version|machine-config|talos|machined|apid|trustd",
    # container runtimes
    r"containerd|docker\.service|dockerd|docker-proxy|crio|cri-o|cri-dockerd",
    # the node's network, and the load balancers in front of API servers
    r"calico|tigera|felix|bird6?|cilium|flanneld?|canal|weaver?|antrea|multus|ovn\w*|ovs\w*",
    r"openvswitch|aws-k8s-agent|networkmanager|networking|wickedd?|dhclient|dhcpcd|dnsmasq",
    r"firewalld|tailscaled|wg-quick|openvpn|frr|keepalived|haproxy",
    # the operating system
    r"init$|systemd|dbus|udevd|sshd|ssh\.service|journald|r?syslogd?|auditd|chronyd?|ntpd",
    r"iscsid|multipathd",
)
# A name begins with one of them as a whole word. A field manager of k3s is CONTROLLER@NODE.
_SYSTEM_NAME: Final = regex(rf"(?i)(?:snap\.)?(?:{'|'.join(_SYSTEM_NAMES)})(?![a-z0-9])|deploy@")
_SYSTEM_NAMESPACE: Final = regex(r"openshift(?:-.*)?|.*-system")


def is_distribution_unit(unit: str) -> bool:
    """Return whether a unit of this name contains etcd, if etcd runs on its host."""
    return _DISTRIBUTION_UNIT.match(unit) is not None


@lru_cache(maxsize=1024)
def is_system_name(name: str) -> bool:
    """``name``: of a program, a unit, a container, a pod, an account or a field manager."""
    return _SYSTEM_NAME.match(name) is not None


def is_system_namespace(namespace: str) -> bool:
    """Kubernetes reserves kube-*, OpenShift openshift-*, and add-ons use *-system."""
    return _SYSTEM_NAMESPACE.fullmatch(namespace) is not None or is_system_name(namespace)
