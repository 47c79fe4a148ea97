"""Runbooks name the commands of the place where etcd runs."""

import re

import pytest
from tests.core.detect.windows import Signals, window

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.core.reference import places
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.model.knowledge.place import KUBEADM, platform_from_node
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.signal import PLACE
from etcdscope.model.signal_kubernetes import KUBE_NODES, KUBE_PODS, KUBERNETES
from etcdscope.model.values.kubernetes import ETCD, Node, Nodes, StaticPod

MANAGED_BY_OTHERS = [name for name in places() if name not in ("systemd", "external")]
RUNBOOKS = {known.id: known.runbook for known in DETECTORS}
CLUSTER = ClusterState(
    members=tuple(
        MemberFacts(
            id=f"a{n}",
            name=f"m{n}",
            node=f"cp-{n}",
            pod=f"etcd-{n}",
            namespace="shop",
            peer_url=f"http://10.0.0.{n}:2380",
            up=n == 1 or None,
            hash_differs=n == 2,
        )
        for n in (1, 2, 3)
    ),
    complete=True,
    alarms=(),
)


def fit_to(name, steps):
    return cause_runbook(name, CLUSTER, steps, {"member_id": "a2", "node": "worker"})


@pytest.mark.parametrize("name", [n for n in MANAGED_BY_OTHERS if n not in ("bitnami", "docker")])
def test_no_runbook_asks_systemd_for_an_etcd_that_it_does_not_run(name: str) -> None:
    runs = [step.run for steps in RUNBOOKS.values() for step in fit_to(name, steps)]

    assert not [run for run in runs if re.search(r"systemctl \w+ etcd\b|-u etcd\b", run)]


@pytest.mark.parametrize("name", places())
def test_no_blank_is_left_in_the_steps_of_a_place(name: str) -> None:
    assert [cause for cause in RUNBOOKS if re.search(r"(?<!%)\{\w+\}", printed(name, cause))] == []


def test_a_static_pod_is_started_by_its_manifest() -> None:
    runs = " ".join(step.run for step in fit_to(KUBEADM, RUNBOOKS["member-down"]))

    assert "/etc/kubernetes/manifests/etcd.yaml" in runs
    assert "kubectl -n kube-system exec etcd-cp-1 -- etcdctl" in runs


def test_talos_offers_no_shell_and_no_etcdctl() -> None:
    runs = [step.run for step in fit_to("talos", RUNBOOKS["member-down"])]

    assert "talosctl -n cp-1 etcd remove-member a2" in runs


REPLACING = [
    *("member-down", "wal-corrupt", "backend-corrupt", "raft-state-rolled-back", "split-brain"),
    *("data-diverged", "alarm-corrupt", "auth-diverged", "data-dir-empty", "cluster-id-mixed"),
]
REJOINS = {
    "k3s": "kubectl delete node cp-2",
    "rke2": "systemctl start rke2-server",
    "k0s": "k0s etcd leave --peer-address 10.0.0.2",
    "talos": "talosctl -n cp-2 reset",
    "openshift": """-p '{"spec":{"forceRedeploymentReason":"replace-member-""",
    "bitnami": "delete pvc data-etcd-2 --wait=false && kubectl -n shop delete pod etcd-2",
}


def printed(name: str, cause: str) -> str:
    steps = fit_to(name, RUNBOOKS[cause])
    return "\n".join(f"{step.say} $ {step.run}" for step in steps)


@pytest.mark.parametrize("cause", REPLACING)
@pytest.mark.parametrize("name", REJOINS)
def test_a_member_is_replaced_as_the_place_does_it_and_never_the_only_one(
    name: str, cause: str
) -> None:
    _, _, after = printed(name, cause).partition("Never replace a cluster's only member")

    assert REJOINS[name] in after
    assert "--initial-cluster-state" not in after


def test_the_condition_of_a_replacement_survives() -> None:
    assert "Only if its disk is lost or its data is gone, replace" in printed("k3s", "member-down")


@pytest.mark.parametrize("name", REJOINS)
def test_a_lost_quorum_is_recovered_as_the_place_does_it(name: str) -> None:
    assert "$ etcdutl snapshot restore" not in printed(name, "quorum-lost")


def test_no_node_is_rebooted_only_because_its_lease_has_ended() -> None:
    assert [step for step in fit_to("talos", RUNBOOKS["quorum-lost"]) if "worker" in step.run] == []


@pytest.mark.parametrize("name", ["", *places()])
def test_a_runbook_that_prints_data_dir_says_what_it_is(name: str) -> None:
    texts = [printed(name, cause) for cause in RUNBOOKS]

    assert [text for text in texts if "DATA_DIR" in text and "DATA_DIR is " not in text] == []


def _kubernetes(*, pod: str = "", distribution: str = "") -> dict[str, Signals]:
    node = Node("n1", ("m1",), ("control-plane", "etcd"), ready="True", place=distribution)
    pods = (StaticPod(ETCD, "etcd-n1", "n1", "m1", flags=(("cert-file", pod),)),) if pod else ()
    return {KUBERNETES: {KUBE_NODES: Nodes(1, 1, (node,)), KUBE_PODS: pods}}


@pytest.mark.parametrize(
    ("told", "expected"),
    [
        pytest.param({}, "", id="nothing shows it"),
        pytest.param({"m1": {PLACE: "k3s"}}, "k3s", id="a command line"),
        pytest.param(_kubernetes(pod="/pki/etcd.crt"), KUBEADM, id="any static pod"),
        pytest.param(
            _kubernetes(pod="/var/lib/rancher/rke2/server/tls/etcd/server-client.crt"),
            "rke2",
            id="a static pod of RKE2",
        ),
        pytest.param(_kubernetes(distribution="talos"), "talos", id="a node's system"),
    ],
)
def test_the_place_is_known_from_kubernetes_or_a_command_line(
    told: dict[str, Signals], expected: str
) -> None:
    assert detect_platform(window(told)) == expected


@pytest.mark.parametrize(
    ("kubelet", "system", "expected"),
    [
        ("v1.34.2+k3s1", "Ubuntu 24.04.3 LTS", "k3s"),
        ("v1.34.2+rke2r1", "SUSE Linux Enterprise Server 15 SP6", "rke2"),
        ("v1.34.1", "Talos (v1.11.2)", "talos"),
        ("v1.32.6", "Red Hat Enterprise Linux CoreOS 9.6.20250925-0", "openshift"),
        ("v1.36.0", "Debian GNU/Linux 13 (trixie)", ""),
    ],
)
def test_distributions_are_known_by_their_nodes(kubelet: str, system: str, expected: str) -> None:
    assert platform_from_node(kubelet, system) == expected


@pytest.mark.parametrize(
    ("name", "useless"),
    [("talos", r"\bnc |etcdctl .*defrag"), ("k0s", r"etcdctl [^;|]*--(?:cluster|endpoints)\b")],
)
def test_no_runbook_has_a_command_that_cannot_work_there(name: str, useless: str) -> None:
    runs = [step.run for steps in RUNBOOKS.values() for step in fit_to(name, steps)]

    assert not [run for run in runs if re.search(useless, run)]
