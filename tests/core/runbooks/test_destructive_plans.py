"""What every platform's plans must do around a step that can lose data."""

import json
import re
import subprocess

import pytest
from tests.core.runbooks.simulation import cluster_of, member
from tests.deadline import HANG_S

from etcdscope.core.reference import places
from etcdscope.core.runbooks.catalog import plan_of
from etcdscope.core.runbooks.render import render
from etcdscope.model.cluster import Alarm
from etcdscope.model.plan import ClusterState, HostEffect, MemberFacts, member_of
from etcdscope.model.remedy import Procedure
from etcdscope_lab.programs import find

PLATFORMS = ("", *places())
every_platform = pytest.mark.parametrize("platform", PLATFORMS)
HEALTHY = cluster_of(member(1), member(2), member(3))
NO_QUORUM = cluster_of(member(1, up=False), member(2, up=False), member(3), leader_id="")
RESTORES = re.compile(r"snapshot.restore|restore-path|k0s restore|recover-from|restore-backup|helm")


def plans(platform):
    for cluster in (ClusterState(), HEALTHY, NO_QUORUM):
        for procedure in Procedure:
            target = cluster.member("a3") or MemberFacts()
            yield procedure, cluster, plan_of(procedure, cluster, target, platform)


def positions(plan, *effects):
    actions = enumerate(plan.actions)
    return [at for at, one in actions if set(effects) & set(getattr(one, "effects", ()))]


def printed(procedure, cluster, platform, target=None, argument=""):
    plan = plan_of(procedure, cluster, target or MemberFacts(), platform, argument)
    return "\n".join(f"{step.say} $ {step.run}" for step in render(plan, cluster, platform))


@every_platform
def test_a_snapshot_is_verified_before_anything_stops(platform):
    for procedure, cluster, plan in plans(platform):
        restores = any(RESTORES.search(getattr(one, "run", "")) for one in plan.actions)
        if restores or procedure in (Procedure.RESTORE, Procedure.RESTORE_FILE):
            harm = positions(plan, HostEffect.STOPS, HostEffect.EMPTIES, HostEffect.NEW_CLUSTER)

            assert positions(plan, HostEffect.VERIFIES_SNAPSHOT)[0] < harm[0], procedure
            assert any("backup verify " in step.run for step in render(plan, cluster, platform))


@every_platform
def test_whatever_can_lose_revisions_then_restarts_api_servers_and_controllers(platform):
    checked = set()
    for procedure, _, plan in plans(platform):
        if losses := positions(plan, HostEffect.NEW_CLUSTER):
            restart = positions(plan, HostEffect.RESTARTS_CLIENTS)[0]
            starts = {*positions(plan, HostEffect.STARTS)} - {*positions(plan, HostEffect.JOINS)}

            assert restart > max(*losses, *starts), procedure
            assert re.search("API server.*controllers.*kubelet", plan.actions[restart].say)
            checked.add(procedure)

    assert checked == {Procedure.RESTORE, Procedure.RESTORE_FILE, Procedure.RECOVER_QUORUM}


@every_platform
@pytest.mark.parametrize("confirmed", [False, True])
def test_a_diverged_member_is_named_only_if_a_majority_of_hashes_confirms_it(platform, confirmed):
    blamed = member(2, hash_differs=confirmed)
    cluster = cluster_of(member(1), blamed, member(3), alarms=(Alarm("CORRUPT", blamed.id),))

    plan = plan_of(Procedure.REPLACE_DIVERGED, cluster, blamed, platform)
    text = printed(Procedure.REPLACE_DIVERGED, cluster, platform, blamed)

    assert (blamed in map(member_of, plan.actions)) == confirmed
    assert bool(re.search(r"\b(?:a2|m2)\b", text)) == confirmed
    assert ("The leader may be the damaged one" in text) != confirmed


@pytest.mark.parametrize("platform", [one for one in PLATFORMS if one != "kops"])
def test_a_recovery_compares_the_survivors_data(platform):
    """kOps can only restore a backup."""
    assert "etcdscope inspect" in printed(Procedure.RECOVER_QUORUM, NO_QUORUM, platform)


def test_a_survivor_that_was_chosen_is_not_chosen_again():
    text = printed(Procedure.RECOVER_QUORUM, NO_QUORUM, "", argument="a1")

    assert "etcdscope inspect" not in text
    assert "systemctl start etcd   # on m1" in text


def bash(script, folder):
    """Run a script that finds no program but the functions that it defines."""
    argv = ("/bin/bash", "-c", script)
    return subprocess.run(
        argv,
        cwd=folder,
        env={"PATH": str(folder), "HOME": str(folder)},
        capture_output=True,
        text=True,
        check=False,
        timeout=HANG_S,
    )


@pytest.mark.system
@pytest.mark.parametrize(
    ("host", "goes_on"),
    [
        pytest.param("crictl() { ((slept > 1)) || echo id; }", True, id="etcd stops"),
        pytest.param("", False, id="no crictl"),
        pytest.param("crictl() { ((slept < 1)) && echo id; }", False, id="crictl fails later"),
        pytest.param("crictl() { :; }; ls() { :; }", False, id="the manifest has stayed"),
    ],
)
def test_a_wait_that_cannot_tell_whether_etcd_has_stopped_fails(tmp_path, host, goes_on):
    waits = {
        step.run
        for platform in PLATFORMS
        for _, cluster, plan in plans(platform)
        for step in render(plan, cluster, platform)
        if "while " in step.run
    }
    tools = "mv() { echo mv; }; cp() { echo cp; }; ls() { false; }; sleep() { echo $((++slept)); }"

    assert waits
    for command in waits:
        ran = bash(f"{tools}\n{host}\n{command}", tmp_path)
        _manifest_moved, *later = ran.stdout.split()

        assert (ran.returncode == 0) == goes_on, command
        assert later[:2] == ["1", "2"] if goes_on else not {"mv", "cp"} & {*later}, command


@pytest.mark.system
@pytest.mark.parametrize("spec", [{}, {"unsupportedConfigOverrides": {"other": 1}}])
def test_a_replacement_on_openshift_leaves_the_overrides_as_they_were(tmp_path, spec):
    file = tmp_path / "etcd.json"
    head = {"apiVersion": "operator.openshift.io/v1", "kind": "Etcd", "metadata": {"name": "c"}}
    file.write_text(json.dumps(head | {"spec": spec}))
    patch = f"{find('kubectl').path} patch --local -f etcd.json"
    oc = f"""oc() {{
        if test $1 = get; then {patch} --type=merge -p '{{}}' "${{@:4}}"
        else new=$({patch} -o json "${{@:4}}") && echo "$new" >etcd.json; fi
    }}"""
    plan = plan_of(Procedure.REPLACE_MEMBER, HEALTHY, member(3), "openshift")
    off, on = (step.run for step in render(plan, HEALTHY, "openshift") if "Overrides" in step.run)

    ran = bash(f"{oc}\n{off} && {on}", tmp_path)

    assert (ran.returncode, json.loads(file.read_text())["spec"]) == (0, spec), ran.stderr
