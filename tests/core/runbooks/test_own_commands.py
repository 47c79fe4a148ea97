"""The steps of common situations use only the commands of the platform that runs etcd."""

import re

import pytest
from tests.core.runbooks.simulation import cluster_of, member
from tests.tools.explain.paste.advice import PLACES, commands

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.reference import places
from etcdscope.core.runbooks.connection import UsedConnection
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.model.cluster import Alarm
from etcdscope.model.plan import HowMissing

RUNBOOKS = {detector.id: detector.runbook for detector in DETECTORS}
STOPPED = {"up": False, "absence": HowMissing.STOPPED}
FROZEN = {"up": False, "absence": HowMissing.FROZEN}
SITUATIONS = {
    "member-down": cluster_of(member(1), member(2, **STOPPED), member(3)),
    "quorum-lost": cluster_of(member(1), member(2, **STOPPED), member(3, **FROZEN), leader_id=None),
    "quota-exhausted": cluster_of(
        member(1), member(2), member(3, **STOPPED), alarms=(Alarm("NOSPACE", "a2"),)
    ),
    "certificate-expiring": cluster_of(member(1), member(2), member(3)),
    "data-diverged": cluster_of(member(1), member(2, hash_differs=True), member(3)),
}
WITH_UNIT = {"", "systemd", "external"}
# What only some platforms have, and which ones.
OWNERS = {
    r"systemctl [a-z]+ (?:--now )?etcd\b|journalctl -u etcd\b|daemon-reload": WITH_UNIT,
    r"\bkubeadm |/etc/kubernetes/(?:pki|manifests/(?:etcd|kube-apiserver)\.yaml)": {"kubeadm"},
    r"\bcrictl ": {"kubeadm", "openshift", "rke2", "kops"},
    r"\bk3s\b": {"k3s"},
    r"\brke2": {"rke2"},
    r"\brke ": {"rke"},
    r"\bk0s": {"k0s"},
    r"\btalosctl ": {"talos"},
    r"\boc |openshift": {"openshift"},
    r"\bkops |etcd-manager": {"kops"},
    r"microk8s|\bsnap (?:start|stop|restart)": {"microk8s"},
    r"\bdocker ": {"docker", "rke"},
    r"\bhelm |/bitnami/": {"bitnami"},
    r"\bpvc\b|statefulset STATEFULSET": {"bitnami", "statefulset"},
    r"\bkubectl ": {"kubeadm", "k3s", "rke2", "bitnami", "statefulset"},
    r"\b(?:systemctl|journalctl) ": {
        *WITH_UNIT,
        "kubeadm",
        "openshift",
        "k3s",
        "rke2",
        "k0s",
        "microk8s",
    },
}


def runs(platform, cause, **how):
    steps = cause_runbook(platform, SITUATIONS[cause], RUNBOOKS[cause], {"member_id": "a2"}, **how)
    return [re.sub(r" --runs-in \w+", "", step.run) for step in steps if step.run]


@pytest.mark.parametrize("platform", PLACES)
def test_no_situation_has_a_command_of_another_platform(platform):
    foreign = [
        (cause, run)
        for cause in SITUATIONS
        for run in runs(platform, cause)
        for pattern, owners in OWNERS.items()
        if platform not in owners and re.search(pattern, run)
    ]

    assert foreign == []
    assert all(runs(platform, cause) for cause in SITUATIONS)


@pytest.mark.parametrize(
    ("platform", "expected"),
    [
        ("kubeadm", "kubeadm certs renew all"),
        ("k3s", "k3s certificate rotate"),
        ("rke2", "rke2 certificate rotate"),
        ("k0s", "systemctl restart k0scontroller"),
        ("talos", "reboot"),
        ("openshift", "oc get csr"),
        ("kops", "kops rolling-update"),
        ("systemd", "systemctl restart etcd"),
    ],
)
def test_certificates_are_renewed_as_the_platform_does_it(platform, expected):
    assert expected in "\n".join(runs(platform, "certificate-expiring"))


def test_the_operator_of_openshift_restarts_etcd_by_itself():
    assert "crictl" not in "\n".join(runs("openshift", "certificate-expiring"))


CALL = re.compile(r"(?<![\w/-])(?:kubectl|oc|helm) (?!etcdscope )(?=((?:(?! -- )[^;|&(])*))")
NAMES_NAMESPACE = re.compile(r"(?:^| )(?:-n |-A\b|--all-namespaces)")
NEEDS_NONE = re.compile(
    r"--raw|…|-f (?:-|FILE)|^(?:adm|config|debug|version|auth) "
    r"|\b(?:nodes?|pv|namespace|crd|csr|co|clusteroperators?|clusterversion|etcd|apiservices"
    r"|storageclass|componentstatuses|etcdsnapshotfiles?|etcdmembers?|\w+webhookconfigurations)\b"
)


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("platform", PLACES)
def test_every_command_for_kubernetes_names_its_namespace(platform):
    calls = {call for command in commands(platform) for call in CALL.findall(command)}

    assert [c for c in calls if not (NAMES_NAMESPACE.search(c) or NEEDS_NONE.search(c))] == []


@pytest.mark.parametrize("platform", ["bitnami", "statefulset", "openshift", "k3s"])
def test_every_command_for_kubernetes_names_its_context(platform):
    connection = UsedConnection(kubectl=("--context", "prod"))
    printed = (run for cause in SITUATIONS for run in runs(platform, cause, connection=connection))
    calls = [call for run in printed if "kubeadm " not in run for call in CALL.findall(run)]

    assert calls
    assert [call for call in calls if not re.match(r"--(?:kube-)?context prod ", call)] == []


@pytest.mark.parametrize("platform", [n for n, p in places().items() if p.static_pod_namespace])
def test_crictl_stops_no_container_of_an_application(platform):
    listings = re.findall(
        r"crictl ps -a?q --name '\^\(?etcd\b[^']*'(.{8})?", "\n".join(commands(platform))
    )

    assert set(listings) == {" --label"}
