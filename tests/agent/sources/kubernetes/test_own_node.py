"""etcd on the control-plane node itself, by the files of each distribution."""

from pathlib import Path

import pytest

from etcdscope.agent.sources.kubernetes.own_node import discover_local_etcd, is_local_cluster

KUBEADM = """
apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system, labels: {component: etcd, tier: control-plane}}
spec:
  containers:
  - name: etcd
    image: registry.k8s.io/etcd:3.6.5-0
    command:
    - etcd
    - --advertise-client-urls=https://10.0.0.1:2379
    - --initial-cluster=cp-1=https://10.0.0.1:2380,cp-2=https://10.0.0.2:2380
    - --cert-file=PKI/server.crt
    - --key-file=PKI/server.key
    - --trusted-ca-file=PKI/ca.crt
"""
APISERVER = """
apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, labels: {component: kube-apiserver, tier: control-plane}}
spec:
  containers:
  - name: kube-apiserver
    command: [kube-apiserver, "--etcd-servers=https://127.0.0.1:2379"]
"""
RKE2 = """
apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system, labels: {component: etcd, tier: control-plane}}
spec:
  containers:
  - name: etcd
    image: index.docker.io/rancher/hardened-etcd:v3.5.21-k3s1
    command: [etcd]
    args: [--config-file=/var/lib/rancher/rke2/server/db/etcd/config]
"""
# As k3s' pkg/daemons/executor writes it.
K3S = """
advertise-client-urls: https://10.0.0.1:2379
client-transport-security:
  cert-file: PKI/server-client.crt
  client-cert-auth: true
  key-file: PKI/server-client.key
  trusted-ca-file: PKI/server-ca.crt
initial-cluster: cp-1-0f3c=https://10.0.0.1:2380
listen-client-http-urls: https://127.0.0.1:2382
listen-client-urls: https://127.0.0.1:2379,https://10.0.0.1:2379
listen-metrics-urls: http://127.0.0.1:2381
name: cp-1-0f3c
"""
# As the template of its cluster-etcd-operator.
OPENSHIFT = r"""
apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: openshift-etcd, labels: {app: etcd}}
spec:
  containers:
  - {name: etcdctl, command: [/bin/bash, -c, "trap TERM INT; sleep infinity & wait"]}
  - name: etcd
    command:
    - /bin/sh
    - -c
    - |
      set -euo pipefail
      exec nice -n -19 ionice -c2 -n0 etcd \
        --cert-file=/etc/kubernetes/static-pod-certs/secrets/etcd-all-certs/etcd-serving-cp-1.crt \
        --key-file=/etc/kubernetes/static-pod-certs/secrets/etcd-all-certs/etcd-serving-cp-1.key \
        --trusted-ca-file=/etc/kubernetes/static-pod-certs/configmaps/etcd-serving-ca/ca.crt \
        --advertise-client-urls=https://${NODE_cp_1_IP}:2379 \
        --listen-client-http-urls=https://0.0.0.0:2381 \
        --listen-metrics-urls=https://0.0.0.0:9978 \
        --listen-client-urls=https://${LISTEN_ON_ALL_IPS}:2379 || exit 1
"""
MANIFESTS = "etc/kubernetes/manifests"
RANCHER = "var/lib/rancher"


@pytest.mark.parametrize(
    ("file", "text", "endpoint", "certificate"),
    [
        pytest.param(
            f"{MANIFESTS}/etcd.yaml", KUBEADM, "https://10.0.0.1:2379",
            "PKI/healthcheck-client.crt",
            id="kubeadm",
        ),
        pytest.param(
            f"{RANCHER}/rke2/agent/pod-manifests/etcd.yaml", RKE2, "https://127.0.0.1:2379",
            "/var/lib/rancher/rke2/server/tls/etcd/server-client.crt", id="RKE2",
        ),
        pytest.param(
            f"{RANCHER}/k3s/server/db/etcd/config", K3S, "https://10.0.0.1:2379",
            "PKI/server-client.crt", id="k3s",
        ),
        pytest.param(
            f"{MANIFESTS}/etcd-pod.yaml", OPENSHIFT, "https://127.0.0.1:2379",
            "/etc/kubernetes/static-pod-resources/etcd-certs/secrets/etcd-all-certs"
            "/etcd-serving-cp-1.crt", id="OpenShift",
        ),
    ],
)  # fmt: skip
def test_etcd_and_its_certificates_are_found_where_each_distribution_has_them(
    tmp_path: Path, file: str, text: str, endpoint: str, certificate: str
) -> None:
    there = tmp_path / file
    there.parent.mkdir(parents=True)
    pki = tmp_path / "pki"
    pki.mkdir()
    for name in ("ca", "server-ca", Path(certificate).stem):
        (pki / f"{name}.crt").touch()
        (pki / f"{name}.key").touch()
    there.write_text(text.replace("PKI", str(pki)))

    found = discover_local_etcd(tmp_path)

    assert found is not None
    assert found.endpoints == (endpoint,)
    used = str(found.security.cert) if found.security else found.locked
    assert certificate.replace("PKI", str(pki)) in used


@pytest.mark.parametrize(
    ("files", "http", "metrics"),
    [
        pytest.param(
            {f"{RANCHER}/k3s/server/db/etcd/config": K3S},
            "https://127.0.0.1:2382",
            "http://127.0.0.1:2381",
            id="k3s",
        ),
        pytest.param(
            {
                f"{RANCHER}/rke2/agent/pod-manifests/etcd.yaml": RKE2,
                f"{RANCHER}/rke2/server/db/etcd/config": K3S,
            },
            "https://127.0.0.1:2382",
            "http://127.0.0.1:2381",
            id="RKE2",
        ),
        pytest.param(
            {f"{MANIFESTS}/etcd-pod.yaml": OPENSHIFT},
            "https://127.0.0.1:2381",
            "https://127.0.0.1:2381",
            id="OpenShift",
        ),
    ],
)
def test_the_listeners_of_the_local_member_are_used(tmp_path, files, http, metrics):
    for file, text in files.items():
        (tmp_path / file).parent.mkdir(parents=True)
        (tmp_path / file).write_text(text)

    found = discover_local_etcd(tmp_path)

    (endpoint,) = found.endpoints
    assert (found.pages, found.metrics) == ({endpoint: http}, {endpoint: metrics})


def test_the_peers_are_known_where_this_member_is_down(tmp_path: Path) -> None:
    there = tmp_path / MANIFESTS / "etcd.yaml"
    there.parent.mkdir(parents=True)
    there.write_text(KUBEADM)

    found = discover_local_etcd(tmp_path)

    assert found is not None
    assert found.peers == ("https://10.0.0.2:2379",)
    assert "as root" in found.missing  # there are no certificates


def test_the_log_of_its_container_is_known(tmp_path: Path) -> None:
    there = tmp_path / MANIFESTS / "etcd.yaml"
    there.parent.mkdir(parents=True)
    there.write_text(KUBEADM)
    log = tmp_path / "var/log/pods/kube-system_etcd-cp-1_0f3c/etcd/3.log"
    log.parent.mkdir(parents=True)
    log.touch()

    found = discover_local_etcd(tmp_path)

    assert found is not None
    assert list(found.logs) == ["https://10.0.0.1:2379"]


def test_a_manifest_that_was_moved_away_is_missed(tmp_path: Path) -> None:
    there = tmp_path / MANIFESTS / "kube-apiserver.yaml"
    there.parent.mkdir(parents=True)
    there.write_text(APISERVER)

    found = discover_local_etcd(tmp_path)

    assert found is not None
    assert "move etcd.yaml back" in found.missing


def test_a_kubeconfig_of_another_cluster_is_not_of_this_node(tmp_path: Path) -> None:
    authority = tmp_path / "etc/kubernetes/pki/ca.crt"
    authority.parent.mkdir(parents=True)
    authority.write_text("own\n")

    assert is_local_cluster("own", tmp_path)
    assert not is_local_cluster("another", tmp_path)
    assert not is_local_cluster("", tmp_path)


def test_k3s_without_etcd_says_so(tmp_path: Path) -> None:
    file = tmp_path / RANCHER / "k3s/server/db/state.db"
    file.parent.mkdir(parents=True)
    file.touch()

    found = discover_local_etcd(tmp_path)

    assert found is not None
    assert found.endpoints == ()
    assert "There is no etcd here: k3s" in found.missing


def test_elsewhere_there_is_no_etcd(tmp_path: Path) -> None:
    assert discover_local_etcd(tmp_path) is None


def write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def test_rke2_is_recognized_after_its_manifests_were_deleted(tmp_path: Path) -> None:
    config = K3S.replace("PKI", f"/{RANCHER}/rke2/server/tls/etcd")
    write(tmp_path, {f"{RANCHER}/rke2/server/db/etcd/config": config})

    found = discover_local_etcd(tmp_path)

    assert (found.endpoints, found.place) == (("https://10.0.0.1:2379",), "rke2")


def test_an_etcd_without_a_manifest_is_not_kubeadms(tmp_path: Path) -> None:
    write(tmp_path, {f"{MANIFESTS}/api.yaml": APISERVER.replace("127.0.0.1", "10.0.0.1")})

    found = discover_local_etcd(tmp_path)

    assert (found.endpoints, found.place) == (("https://10.0.0.1:2379",), "")


def test_other_etcd_pods_of_the_node_are_not_taken_for_the_main_one(tmp_path: Path) -> None:
    events = KUBEADM.replace("{name: etcd,", "{name: etcd-events,").replace("2379", "2383")
    logs = (
        f"var/log/pods/{pod}_1/etcd/0.log"
        for pod in ("kube-system_etcd-events-cp-1", "shop_etcd-0")
    )
    manifests = {f"{MANIFESTS}/etcd.yaml": KUBEADM, f"{MANIFESTS}/etcd-events.yaml": events}
    write(tmp_path, manifests | dict.fromkeys(logs, ""))

    found = discover_local_etcd(tmp_path)

    assert (found.endpoints, found.logs) == (("https://10.0.0.1:2379",), {})
