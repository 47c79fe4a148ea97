"""How each platform configures etcd, according to its source. The platform itself is not run."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, Literal


@dataclass(frozen=True, slots=True)
class Platform:
    """The settings of a member. Values can have the placeholders `{address}` and `{name}`.

    `flags` replace those of an ordinary lab, and `passed_in` says how etcd gets them. `tls` has the
    paths of the CA, the certificate and the key on a node. `config_file` and `manifest` are the
    files that describe etcd there. `service` is a DNS name of all members.
    """

    title: str
    flags: Mapping[str, str]
    tls: tuple[str, str, str] | None
    passed_in: Literal["arguments", "script", "file", "environment"] = "arguments"
    config_file: str = ""
    manifest: str = ""
    service: str = ""


def _tls(directory: str, ca: str = "ca", own: str = "server") -> tuple[str, str, str]:
    return f"{directory}/{ca}.crt", f"{directory}/{own}.crt", f"{directory}/{own}.key"


def _rancher(title: str, manifest: str = "") -> Platform:
    server = f"/var/lib/rancher/{title.lower()}/server"
    return Platform(
        title,
        {
            "listen-client-urls": "https://127.0.0.1:2379,https://{address}:2379",
            "listen-client-http-urls": "https://127.0.0.1:2382",
            "listen-metrics-urls": "http://127.0.0.1:2381",
            "listen-peer-urls": "https://127.0.0.1:2380,https://{address}:2380",
            "heartbeat-interval": "500",
            "election-timeout": "5000",
            "snapshot-count": "10000",
        },
        _tls(f"{server}/tls/etcd", "server-ca", "server-client"),
        passed_in="file",
        config_file=f"{server}/db/etcd/config",
        manifest=manifest,
    )


PLATFORMS: Final = {
    # kubernetes/kubernetes: cmd/kubeadm/app/phases/etcd/local.go
    "kubeadm": Platform(
        "kubeadm",
        {
            "listen-client-urls": "https://127.0.0.1:2379,https://{address}:2379",
            "listen-metrics-urls": "http://127.0.0.1:2381",
            "snapshot-count": "10000",
        },
        _tls("/etc/kubernetes/pki/etcd"),
        manifest="/etc/kubernetes/manifests/etcd.yaml",
    ),
    # k3s-io/k3s: pkg/etcd/etcd.go, which RKE2 uses too
    "k3s": _rancher("k3s"),
    "rke2": _rancher("RKE2", "/var/lib/rancher/rke2/agent/pod-manifests/etcd.yaml"),
    # k0sproject/k0s: pkg/component/controller/etcd.go
    "k0s": Platform(
        "k0s",
        {
            "listen-client-urls": "https://127.0.0.1:2379",
            "advertise-client-urls": "https://127.0.0.1:2379",
        },
        _tls("/var/lib/k0s/pki/etcd"),
    ),
    # siderolabs/talos 1.14: internal/app/machined/pkg/system/services/etcd.go
    "talos": Platform(
        "Talos",
        {
            "listen-client-urls": "https://0.0.0.0:2379",
            "listen-client-http-urls": "https://0.0.0.0:2383",
            "listen-peer-urls": "https://0.0.0.0:2380",
        },
        _tls("/system/secrets/etcd"),
    ),
    # openshift/cluster-etcd-operator: bindata/etcd/pod.gotpl.yaml
    "openshift": Platform(
        "OpenShift",
        {
            "listen-client-urls": "https://0.0.0.0:2379",
            "listen-client-http-urls": "https://0.0.0.0:2381",
            "listen-metrics-urls": "https://0.0.0.0:9978",
            "listen-peer-urls": "https://0.0.0.0:2380",
            "metrics": "extensive",
            "snapshot-count": "10000",
        },
        _tls(
            "/etc/kubernetes/static-pod-resources/etcd-certs",
            "configmaps/etcd-all-bundles/server-ca-bundle",
            "secrets/etcd-all-certs/etcd-serving-{name}",
        ),
        passed_in="script",
        manifest="/etc/kubernetes/manifests/etcd-pod.yaml",
    ),
    # bitnami/charts: bitnami/etcd/templates/statefulset.yaml
    "bitnami": Platform(
        "the Bitnami chart",
        {
            "listen-client-urls": "http://0.0.0.0:2379",
            "listen-peer-urls": "http://0.0.0.0:2380",
            "advertise-client-urls": "http://{name}.etcd-headless.default.svc.cluster.local:2379,"
            "http://etcd.default.svc.cluster.local:2379",
        },
        tls=None,
        passed_in="environment",
        service="etcd.default.svc.cluster.local",
    ),
    # vitabaks/autobase, which installs Patroni: automation/roles/etcd/templates/etcd.conf.j2
    "patroni": Platform(
        "Patroni",
        {
            "listen-client-urls": "http://{address}:2379,http://127.0.0.1:2379",
            "heartbeat-interval": "1000",
            "election-timeout": "5000",
            "initial-election-tick-advance": "false",
            "auto-compaction-retention": "1",
        },
        tls=None,
        passed_in="environment",
        config_file="/etc/etcd/etcd.conf",
    ),
}
