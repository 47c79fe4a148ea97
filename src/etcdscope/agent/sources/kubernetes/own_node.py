"""Discovers etcd on the local control-plane node, without using the Kubernetes API."""

import os
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from etcdscope.agent.sources.kubernetes.discovery import (
    KINE_NOTICE,
    DiscoveredEtcd,
    discover_etcd,
    main_etcd_pods,
)
from etcdscope.agent.sources.logs.files import FileLines
from etcdscope.agent.sources.logs.stopped import MemberLog
from etcdscope.clients.kubernetes import objects
from etcdscope.model.knowledge.place import KUBEADM
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import host_of, host_port, is_loopback, split_url
from etcdscope.model.values.kubernetes import APISERVER, CONTROL_PLANE_NAMESPACES, ETCD, StaticPod

# The static pod directory of kubeadm, kind, minikube and OpenShift, and that of RKE2.
_MANIFEST_DIRS: Final = ("etc/kubernetes/manifests", "var/lib/rancher/rke2/agent/pod-manifests")
# k3s embeds etcd and writes this configuration file for it. RKE2's pod reads one of the same kind,
# which remains after rke2-killall.sh has deleted the manifests.
_K3S_CONFIG_FILE: Final = "var/lib/rancher/k3s/server/db/etcd/config"
_RKE2_CONFIG_FILE: Final = "var/lib/rancher/rke2/server/db/etcd/config"
# k3s embeds the API server too, and gives it this file as --etcd-certfile.
_K3S_CLIENT_CERTIFICATE: Final = "var/lib/rancher/k3s/server/tls/etcd/client.crt"
# The CA certificates of the API servers.
_CA_FILES: Final = (
    "etc/kubernetes/pki/ca.crt",
    "var/lib/minikube/certs/ca.crt",
    "var/lib/rancher/k3s/server/tls/server-ca.crt",
    "var/lib/rancher/rke2/server/tls/server-ca.crt",
)
# OpenShift's certificate directory as mounted in the pod, and its path on the host.
_CERT_DIR_IN_POD_AND_HOST: Final = (
    "/kubernetes/static-pod-certs/",
    "/kubernetes/static-pod-resources/etcd-certs/",
)
# The kubelet creates a new log file at each container start.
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
_LOCALHOST: Final = "127.0.0.1"


def discover_local_etcd(root: Path = Path("/")) -> DiscoveredEtcd | None:
    """Return the local etcd and its peers, or None if Kubernetes does not run on this machine.

    The result has no endpoints if Kubernetes runs here without etcd.
    """
    pods = [
        _with_config(p, root)
        for directory in _MANIFEST_DIRS
        for p in _static_pods(root / directory)
    ]
    if not main_etcd_pods(pods):
        configs = (_read_yaml(root / file) for file in (_K3S_CONFIG_FILE, _RKE2_CONFIG_FILE))
        pods += [_pod_from_config(config) for config in configs if config][:1]
    members = main_etcd_pods(pods)
    discovered = discover_etcd(pods, (), local=True)
    if not discovered.endpoints:
        return DiscoveredEtcd(missing=KINE_NOTICE) if os.path.exists(root / _SQLITE) else None  # noqa: PTH110
    local_url = discovered.endpoints[0]
    if is_loopback(host_of(local_url)) and not members:
        missing = _NO_MANIFEST
    else:
        missing = _NOT_ROOT if discovered.locked else ""
    logs = {}
    for file in local_log_files(root)[-1:]:
        pod_directories = f"{file.parents[1].name.rpartition('_')[0]}_*"
        lines = partial(FileLines, file.parents[2] / pod_directories / "etcd" / "*.log")
        logs[local_url] = MemberLog(_member_name(members), lines)
    # Without a manifest, an API server on another address says nothing about how its etcd runs.
    platform = members[0].platform if members else KUBEADM * (missing == _NO_MANIFEST)
    peers = _peers(members, local_url)
    overrides = discovered.overrides and {
        name: replace(other, pods={}) for name, other in discovered.overrides.items()
    }
    return replace(
        discovered,
        overrides=overrides,
        pods={},
        logs=logs,
        peers=peers,
        place=platform,
        missing=missing,
    )


def _member_name(pods: list[StaticPod]) -> str:
    return next((name for pod in pods if (name := pod.flag("name"))), ETCD)


def apiserver_certificate_file(root: Path = Path("/")) -> Path | None:
    """Return the --etcd-certfile of the API server on this machine."""
    for directory in _MANIFEST_DIRS:
        for pod in _static_pods(root / directory):
            if pod.kind == APISERVER and (file := pod.flag("etcd-certfile")):
                return root / file.lstrip("/")
    embeds_etcd = _read_text(root / _K3S_CONFIG_FILE)
    return root / _K3S_CLIENT_CERTIFICATE if embeds_etcd else None


def local_log_files(root: Path = Path("/")) -> list[Path]:
    """Return the logs of the control plane's main etcd on this machine, the oldest first."""
    pods = (pod for directory in _MANIFEST_DIRS for pod in _static_pods(root / directory))
    others = tuple(f"{pod.manifest}-" for pod in pods if pod.kind == ETCD and pod.manifest)
    files = []
    for file in root.glob(LOGS):
        namespace, _, name = file.parents[1].name.partition("_")
        if namespace in CONTROL_PLANE_NAMESPACES and not name.startswith(others):
            files.append(file)
    return sorted(files, key=lambda file: file.stat().st_mtime)


def local_ca_certificates(root: Path = Path("/")) -> str:
    """Return the Kubernetes CA certificates on this machine, in PEM."""
    return "\n".join(_read_text(root / file) for file in _CA_FILES)


def is_local_cluster(authority: str, root: Path = Path("/")) -> bool:
    """Return whether this machine is a control-plane node of the cluster with the given CA."""
    return bool(authority) and any(
        _read_text(root / file).strip() == authority.strip() for file in _CA_FILES
    )


def _static_pods(directory: Path) -> list[StaticPod]:
    """Return the pods of etcd and the API server whose manifests can be read."""
    pods = []
    for file in sorted(directory.glob("*.yaml")):
        try:
            item = msgspec.convert(_read_yaml(file), objects.PodObject)
        except msgspec.ValidationError:
            continue
        if pod := objects.static_pod(item, _LOCALHOST):
            pods.append(pod)
    return pods


def _pod_from_config(config: Mapping[str, Any]) -> StaticPod:
    """Describe the member in an etcd configuration file as a static pod."""
    security = config.get("client-transport-security")
    flags = {**config, **(security if isinstance(security, dict) else {})}
    return StaticPod(ETCD, ETCD, "", _LOCALHOST, flags=tuple((k, str(v)) for k, v in flags.items()))


def _with_config(pod: StaticPod, root: Path) -> StaticPod:
    """Return the pod with the settings of its --config-file, if that can be read."""
    file = pod.flag("config-file").lstrip("/")
    config = _read_yaml(root / file) if file and pod.kind == ETCD else {}
    return replace(pod, flags=_pod_from_config(config).flags) if config else pod


def _read_yaml(file: Path) -> Mapping[str, Any]:
    if not (text := _read_text(file)):
        return {}
    import yaml  # noqa: PLC0415 - needed only on control-plane nodes

    try:
        document = yaml.safe_load(text.replace(*_CERT_DIR_IN_POD_AND_HOST))
    except (yaml.YAMLError, ValueError):
        return {}
    return document if isinstance(document, dict) else {}


def _read_text(file: Path) -> str:
    """Return the file's text, or an empty string if it cannot be read."""
    try:
        return file.read_text()
    except (OSError, ValueError):
        return ""


def _peers(pods: list[StaticPod], local_url: str) -> tuple[str, ...]:
    """Return client URLs for the peers in --initial-cluster, with the local scheme and port."""
    scheme, port = split_url(local_url).scheme, split_url(local_url).port
    initial_clusters = (p.flag("initial-cluster").split(",") for p in pods if p.kind == ETCD)
    hosts = [
        host_of(entry.partition("=")[2])
        for urls in initial_clusters
        for entry in urls
        if "=" in entry
    ]
    urls = [f"{scheme}://{host_port(h, port)}" for h in hosts if not is_loopback(h)]
    return tuple(url for url in dict.fromkeys(urls) if url != local_url)
