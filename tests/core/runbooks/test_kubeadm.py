"""kubeadm joins whole nodes. `make test-kubernetes NODES=3` runs these steps on real ones."""

import re

import pytest
from tests.core.runbooks.simulation import Simulation, cluster_of, member

from etcdscope.core.detect.families.kubernetes.kubelets import node_not_ready
from etcdscope.core.detect.families.kubernetes.placement import node_without_member
from etcdscope.core.reference import places
from etcdscope.core.runbooks.catalog import plan_of
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.core.runbooks.render import render
from etcdscope.model.remedy import Procedure

LOST = member(3, up=False)
ONE_LOST = cluster_of(member(1), member(2), LOST)
TWO_LOST = cluster_of(member(1), member(2, up=False, node=""), LOST, leader_id="")


def commands(procedure, cluster):
    plan = plan_of(procedure, cluster, LOST, "kubeadm")
    return "\n".join(step.run for step in render(plan, cluster, "kubeadm"))


def in_order(text, *parts):
    return re.search(".*".join(map(re.escape, parts)), text, re.DOTALL)


def test_a_lost_machine_is_replaced_without_a_command_on_it():
    text = commands(Procedure.REPLACE_MACHINE, ONE_LOST)
    plan = plan_of(Procedure.REPLACE_MACHINE, ONE_LOST, LOST, "kubeadm")

    assert in_order(text, "snapshot save", "member remove a3", "delete node cp-3", "join-command")
    assert "# on m3" not in text
    assert not Simulation(ONE_LOST).follow(plan.actions)


def test_no_machine_is_replaced_without_a_quorum():
    assert "delete node" not in commands(Procedure.REPLACE_MACHINE, TWO_LOST)


@pytest.mark.parametrize("platform", [one for one in places() if one not in ("kubeadm", "systemd")])
def test_other_platforms_replace_the_member(platform):
    where = (ONE_LOST, LOST, platform)

    assert plan_of(Procedure.REPLACE_MACHINE, *where) == plan_of(Procedure.REPLACE_MEMBER, *where)


@pytest.mark.parametrize("platform", ["", "systemd"])
def test_under_systemd_a_new_machine_takes_the_place_of_moving_the_data_away(platform):
    machine = plan_of(Procedure.REPLACE_MACHINE, ONE_LOST, LOST, platform).actions
    disk = plan_of(Procedure.REPLACE_MEMBER, ONE_LOST, LOST, platform).actions

    ((new, old),) = (pair for pair in zip(machine, disk, strict=True) if pair[0] != pair[1])
    assert ("Set up a new one" in new.say, new.run, "mv " in old.run) == (True, "", True)


def test_the_api_server_returns_only_after_the_forced_etcd_was_replaced():
    assert in_order(
        commands(Procedure.RECOVER_QUORUM, TWO_LOST),
        "mv /etc/kubernetes/manifests/kube-apiserver.yaml",
        "--force-new-cluster",
        "/force-new-cluster/d",
        "crictl stop",
        "etcd_server_has_leader",
        "mv /root/kube-apiserver.stopped",
    )


def test_a_recovery_replaces_the_lost_nodes_without_a_placeholder():
    text = commands(Procedure.RECOVER_QUORUM, TWO_LOST)

    assert re.findall(r"delete node (\S+)", text) == ["m2", "cp-3"]
    assert in_order(text, "delete node", "--print-join-command")
    assert not re.findall(r"\b[A-Z_]{4,}\b", text)


@pytest.mark.parametrize(
    ("detector", "expected"),
    [(node_not_ready, "If cp-4 is up"), (node_without_member, "kubectl delete node cp-4")],
)
def test_the_steps_for_a_silent_node_name_it(detector, expected):
    (written,) = detector.runbook_variants.values()

    assert expected in str(cause_runbook("kubeadm", ONE_LOST, written, {"node": "cp-4"}))
