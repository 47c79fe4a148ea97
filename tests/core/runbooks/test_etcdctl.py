"""Each etcdctl command of an incident runs on its own, in whichever shell it is pasted."""

import re

import pytest
from tests.core.runbooks.simulation import cluster_of, member

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.reference import places
from etcdscope.core.runbooks.connection import ClientIdentity, UsedConnection
from etcdscope.core.runbooks.etcdctl import self_contained
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.core.runbooks.render import render
from etcdscope.model.cluster import Alarm
from etcdscope.model.incident import Step
from etcdscope.model.plan import Compact, Plan

TLS = ClientIdentity(cacert="/my ca")
CLUSTER = cluster_of(
    *(member(number, node=f"n{number}") for number in (1, 2, 3)), alarms=(Alarm("NOSPACE", "a1"),)
)


def printed(command, credentials, endpoints="a,b"):
    (step,) = self_contained([Step("Run it.", command)], "", endpoints, credentials)
    return step.run


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        (
            "etcdctl alarm list",
            "ETCDCTL_ENDPOINTS=a,b ETCDCTL_CACERT='/my ca' etcdctl alarm list",
        ),
        (
            "etcdctl --endpoints a --command-timeout=5m defrag",
            "ETCDCTL_ENDPOINTS=a ETCDCTL_CACERT='/my ca' ETCDCTL_COMMAND_TIMEOUT=5m etcdctl defrag",
        ),
        (
            "etcdctl --endpoints a get x; etcdctl --endpoints a get y",
            "(export ETCDCTL_ENDPOINTS=a ETCDCTL_CACERT='/my ca'; etcdctl get x; etcdctl get y)",
        ),
        (
            "for e in a b; do etcdctl --endpoints $e role list; done",
            "for e in a b; do ETCDCTL_ENDPOINTS=$e ETCDCTL_CACERT='/my ca' etcdctl role list; done",
        ),
        ("etcdctl snapshot restore a.db", "etcdctl snapshot restore a.db"),
    ],
)
def test_a_command_sets_the_variables_itself(written, expected):
    assert printed(written, TLS) == expected


@pytest.mark.parametrize("platform", ["", *places()])
def test_no_step_only_sets_up_the_shell_and_no_flag_can_meet_its_variable(platform):
    flag = re.compile(r"(?<!-- )(?<!exec etcd )(?<!CONTAINER )(?<!ENDPOINTS )etcdctl --[ec]")
    connection = UsedConnection(credentials=TLS, endpoints="a")
    runs = [
        step.run
        for cause in DETECTORS
        for written in (cause.runbook, *cause.runbook_variants.values())
        for step in cause_runbook(
            platform, CLUSTER, written, {"member_id": "a1"}, connection=connection
        )
    ]

    assert [run for run in runs if run.startswith(("alias ", "export ETCDCTL_"))] == []
    assert [run for run in runs if flag.search(run)] == []


@pytest.mark.parametrize(
    ("platform", "begins"),
    [
        ("kubeadm", "kubectl -n kube-system exec etcd-n1 -- etcdctl --cacert /etc/kubernetes/pki/"),
        ("k3s", "ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 ETCDCTL_API=3 ETCDCTL_CACERT=/var/lib/"),
    ],
)
def test_a_command_includes_the_set_up_of_its_platform(platform, begins):
    (step,) = render(Plan((Compact(5),)), CLUSTER, platform)

    assert step.run.startswith(begins)
    assert step.run.endswith(" compact --physical 5")
