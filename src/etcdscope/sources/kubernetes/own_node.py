"""Finds etcd on the control-plane node where etcdscope runs, without asking Kubernetes."""

import os
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from etcdscope.kubernetes import objects
from etcdscope.model.addresses import host_of, host_port, is_loopback, split_url
from etcdscope.model.kubernetes import ETCD, StaticPod
from etcdscope.model.place import KUBEADM, place_by_flags
from etcdscope.model.records import replace
from etcdscope.sources.kubernetes.discovery import KINE, Found, find
from etcdscope.sources.logs.files import FileLines, newest
from etcdscope.sources.logs.stopped import MemberLog

# Where a kubelet's static pods are: of kubeadm, kind, minikube and OpenShift; of RKE2.
_MANIFESTS: Final = ("etc/kubernetes/manifests", "var/lib/rancher/rke2/agent/pod-manifests")
# k3s runs etcd in its own process, and writes this file for it. RKE2's pod reads the same.
_FILES: Final = ("var/lib/rancher/k3s/server/db/etcd/config",)
# The authority of the API servers' certificates.
_AUTHORITIES: Final = (
    "etc/kubernetes/pki/ca.crt",
    "var/lib/minikube/certs/ca.crt",
    "var/lib/rancher/k3s/server/tls/server-ca.crt",
    "var/lib/rancher/rke2/server/tls/server-ca.crt",
)
# OpenShift mounts the folder of the certificates elsewhere in the pod.
_MOUNTED: Final = ("/kubernetes/static-pod-certs/", "/kubernetes/static-pod-resources/etcd-certs/")
# The kubelet begins a file there at each start of a container.
LOGS: Final = "var/log/pods/*_etcd-*/etcd/*.log"
# Where k3s keeps its objects without etcd.
_SQLITE: Final = "var/lib/rancher/k3s/server/db/state.db"
_NOT_ROOT: Final = (
    "etcd runs on this node, but its client certificates cannot be read: run etcdscope as root."
)
_NO_MANIFEST: Final = (
    "The API server of this node uses an etcd on this node, but the kubelet has no manifest of it:"
    " move etcd.yaml back to /etc/kubernetes/manifests."
)
_HERE: Final = "127.0.0.1"


def find_here(root: Path = Path("/")) -> Found | None:
    """Return the etcd of this machine and its peers; None if no Kubernetes runs here.

    Without endpoints, if it runs here without etcd.
    """
    pods = [p for folder in _MANIFESTS for p in _static_pods(root / folder)]
    pods += [_member(filed) for file in _FILES if (filed := _read(root / file))]
    found = find(pods, ())
    if not found.endpoints:
        return Found(missing=KINE) if os.path.exists(root / _SQLITE) else None  # noqa: PTH110
    own = found.endpoints[0]
    if is_loopback(host_of(own)) and not any(pod.kind == ETCD for pod in pods):
        missing = _NO_MANIFEST
    else:
        missing = _NOT_ROOT if found.locked else ""
    log = MemberLog(_name(pods), partial(FileLines, root / LOGS))
    logs = {own: log} if newest(root / LOGS) else {}
    place = place_by_flags(value for pod in pods for _, value in pod.flags) or KUBEADM
    peers = _peers(pods, own)
    return replace(found, pods={}, logs=logs, peers=peers, place=place, missing=missing)


def _name(pods: list[StaticPod]) -> str:
    return next((name for pod in pods if (name := pod.flag("name"))), ETCD)


def kept_logs(root: Path = Path("/")) -> list[Path]:
    """Return the logs of etcd's containers on this machine, the oldest first."""
    return sorted(root.glob(LOGS), key=lambda file: file.stat().st_mtime)


def authorities_here(root: Path = Path("/")) -> str:
    """Return the Kubernetes CA certificates on this machine, in PEM."""
    return "\n".join(_text(root / file) for file in _AUTHORITIES)


def is_of_this_node(authority: str, root: Path = Path("/")) -> bool:
    """Return whether this machine is a control-plane node of the Kubernetes with that authority."""
    return bool(authority) and any(
        _text(root / file).strip() == authority.strip() for file in _AUTHORITIES
    )


def _static_pods(folder: Path) -> list[StaticPod]:
    """Return the pods of etcd and the API server whose manifests can be read."""
    found = []
    for file in sorted(folder.glob("*.yaml")):
        try:
            item = msgspec.convert(_read(file), objects.PodObject)
        except msgspec.ValidationError:
            continue
        if pod := objects.static_pod(item, _HERE):
            found.append(pod)
    return found


def _member(filed: Mapping[str, Any]) -> StaticPod:
    """Return the member that a configuration file of etcd describes."""
    security = filed.get("client-transport-security")
    flags = {**filed, **(security if isinstance(security, dict) else {})}
    return StaticPod(ETCD, ETCD, "", _HERE, flags=tuple((k, str(v)) for k, v in flags.items()))


def _read(file: Path) -> Mapping[str, Any]:
    if not (text := _text(file)):
        return {}
    import yaml  # noqa: PLC0415 - other machines need none

    try:
        read = yaml.safe_load(text.replace(*_MOUNTED))
    except (yaml.YAMLError, ValueError):
        return {}
    return read if isinstance(read, dict) else {}


def _text(file: Path) -> str:
    """Return what a file has; nothing if it cannot be read."""
    try:
        return file.read_text()
    except (OSError, ValueError):
        return ""


def _peers(pods: list[StaticPod], own: str) -> tuple[str, ...]:
    """Return the client URLs of the members with which this one started, by its own URL."""
    scheme, port = split_url(own).scheme, split_url(own).port
    listed = (p.flag("initial-cluster").split(",") for p in pods if p.kind == ETCD)
    hosts = [host_of(one.partition("=")[2]) for urls in listed for one in urls if "=" in one]
    urls = [f"{scheme}://{host_port(h, port)}" for h in hosts if not is_loopback(h)]
    return tuple(url for url in dict.fromkeys(urls) if url != own)
