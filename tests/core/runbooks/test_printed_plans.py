"""What the procedures print for a known cluster, and for ``explain``."""

import re

import pytest
from tests.core.runbooks.simulation import cluster_of, member

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.reference import places, steps
from etcdscope.core.runbooks.advice import CLUSTER_OF_ONE, advise
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.core.runbooks.render import render
from etcdscope.core.runbooks.restore import plan_restore
from etcdscope.core.runbooks.space import plan_reclaim
from etcdscope.model.cluster import Alarm
from etcdscope.model.plan import ClusterState
from etcdscope.model.records import replace
from etcdscope.tools.explain.answers import answer_text

RUNBOOKS = {known.id: known.runbook for known in DETECTORS}
THREE = (member(1), member(2), member(3))
NOSPACE, CORRUPT = Alarm("NOSPACE", "a1"), Alarm("CORRUPT")
FULL = "etcdserver: mvcc: database space exceeded"
ENDPOINTS = "--endpoints https://10.0.0.1:2379,https://10.0.0.2:2379,https://10.0.0.3:2379"


def commands(cause, cluster, subject="", platform=""):
    printed = cause_runbook(platform, cluster, RUNBOOKS[cause], {"member_id": subject})
    return "\n".join(step.run for step in printed if step.run)


@pytest.mark.parametrize("platform", ["", "kubeadm", "talos"])
@pytest.mark.parametrize(
    "text", [FULL, f"Error: {FULL}", "quota-exhausted", "memberID:1 alarm:NOSPACE"]
)
def test_every_way_to_ask_about_nospace_gets_the_same_plan(text, platform):
    plan = render(plan_reclaim(ClusterState()), ClusterState(), platform)

    runbook = answer_text(text, platform).runbook

    assert runbook[0].run == "etcdscope fix"
    assert "save a snapshot, discard old revisions" in runbook[0].say
    planned = [step.run for step in plan]
    assert [step.run for step in runbook if step.run in planned] == planned
    assert not any("sleep" in step.run for step in runbook)


@pytest.mark.parametrize(
    ("cause", "cluster", "subject", "flags"),
    [
        ("quota-exhausted", cluster_of(*THREE, alarms=(NOSPACE,)), "", ""),
        ("quota-near", cluster_of(*THREE[:2], member(3, db_in_use_bytes=1)), "a3", ""),
        ("db-fragmented", cluster_of(*THREE[:2], member(3, db_in_use_bytes=1)), "a3", ""),
        ("wal-fsync-slow", cluster_of(*THREE), "a1", ""),
        (
            "learners-at-maximum",
            cluster_of(*THREE, member(4, is_learner=True)),
            "a4",
            "--member m4 ",
        ),
        (
            "member-never-started",
            cluster_of(*THREE, member(4, name="", endpoint="", started=False, up=False)),
            "a4",
            "--member a4 ",
        ),
    ],
)
def test_an_incident_that_fix_resolves_offers_it_first(cause, cluster, subject, flags):
    first, *manual = commands(cause, cluster, subject).splitlines()

    assert first == f"etcdscope fix {flags}{ENDPOINTS}"
    after_backup = next(run for run in manual if not run.startswith("etcdscope backup save "))
    assert re.match(r"(ETCDCTL_\w+=\S+ )+etcdctl ", after_backup)


@pytest.mark.parametrize(
    ("cause", "cluster", "subject"),
    [
        ("quota-exhausted", cluster_of(*THREE, alarms=(NOSPACE, CORRUPT)), ""),
        ("quota-near", cluster_of(*THREE), "a1"),
        ("wal-fsync-slow", cluster_of(*THREE), "a2"),
        ("wal-fsync-slow", cluster_of(member(1)), "a1"),
        ("learner-stuck", cluster_of(*THREE, member(4, is_learner=True, caught_up=False)), "a4"),
    ],
)
def test_fix_is_not_offered_where_it_would_refuse_or_do_nothing(cause, cluster, subject):
    assert "etcdscope fix" not in commands(cause, cluster, subject)


def test_a_stale_alarm_is_only_disarmed():
    cluster = cluster_of(member(1, db_bytes=1 << 20), alarms=(NOSPACE,))

    assert re.findall("snapshot|compact|defrag|disarm", commands("quota-exhausted", cluster)) == [
        "disarm"
    ]


@pytest.mark.parametrize("cause", ["member-down", "wal-corrupt", "data-diverged", "split-brain"])
def test_a_replacement_keeps_the_files_adds_a_learner_and_leaves_no_placeholder(cause):
    cluster = cluster_of(member(1, hash_differs=cause == "data-diverged"), *THREE[1:])

    _, printed = re.split("backup save|snapshot save", commands(cause, cluster, "a1"), maxsplit=1)

    assert "mv /data/etcd/member /data/etcd/member.old-" in printed
    assert (
        "10.0.0.2:2379 etcdctl member add m1 --learner --peer-urls=https://10.0.0.1:2380" in printed
    )
    assert re.findall(r"\b(?!ETCDCTL_)[A-Z_]{3,}|\brm ", printed) == []


@pytest.mark.parametrize("platform", ["", *places()])
@pytest.mark.parametrize(
    "procedure", ["replace-member", "replace-diverged", "remove-node", "remove-member ID"]
)
def test_the_only_member_is_never_removed_whatever_the_sentence_says(procedure, platform):
    printed = advise(steps([f"Retire it. $ @{procedure}"]), platform, CLUSTER_OF_ONE)

    assert "only one voter" in printed[0].say
    only_print = ("etcdscope backup restore", "etcdscope explain")
    assert all(step.run.startswith(only_print) for step in printed if step.run)


def test_a_learner_of_a_single_voter_can_be_removed():
    (step,) = advise(steps(["@remove-learner b2"]), "", CLUSTER_OF_ONE)

    assert step.run == "etcdctl member remove b2"


def test_under_a_corrupt_alarm_the_member_is_removed_without_kubectl_and_before_the_disarm():
    printed = commands("data-diverged", cluster_of(*THREE, alarms=(CORRUPT,)), "a2", "k3s")

    assert re.findall("kubectl|member remove|disarm|start k3s", printed) == [
        "member remove",
        "disarm",
        "start k3s",
    ]


def test_a_quorum_is_recovered_from_the_most_advanced_voter():
    lost = (member(number, up=False) for number in (3, 4, 5))
    learner = member(6, is_learner=True, raft_index=9999)
    cluster = cluster_of(member(1), member(2, raft_index=9001), *lost, learner, leader_id="")

    printed = commands("quorum-lost", cluster)

    assert "systemctl stop etcd   # on m1, m2, m3, m4, m5 and m6" in printed
    assert "etcdscope inspect /data/etcd   # on m1, m2, m3, m4 and m5" in printed
    assert "/data/etcd.kept-$(date +%s)   # on m2" in printed


@pytest.mark.parametrize(
    ("version", "revision", "tool", "bump"),
    [
        ("3.4.23", 5, "etcdctl", []),
        ("3.4.27", 5, "etcdctl", ["1000000000"]),
        ("3.5.9", 5, "etcdutl", []),
        ("3.6.5", 1_000_000_005, "etcdutl", ["2000000000"]),
    ],
)
def test_a_restore_fits_the_version_and_repeats_no_revision(version, revision, tool, bump):
    cluster = cluster_of(member(1, version=version), revision=revision)

    run = render(plan_restore(cluster, snapshot="my backup.db"), cluster)[1].run

    assert run.startswith(f"{tool} snapshot restore 'my backup.db' ")
    assert re.findall(r"--bump-revision (\d+)", run) == bump


@pytest.mark.parametrize("platform", ["", *places()])
def test_what_a_shell_would_interpret_stays_out_of_commands(platform):
    odd = dict.fromkeys(("name", "node", "endpoint", "peer_url", "data_dir"), "/a b;$(odd){x}")
    cluster = cluster_of(member(1, **odd), member(2), member(3), alarms=(NOSPACE,))

    assert [
        cause for cause in RUNBOOKS if "(odd)" in commands(cause, cluster, "a1", platform)
    ] == []


def test_a_defect_of_etcd_is_part_of_the_step_that_meets_it():
    sizes = {"db_bytes": 2**31, "db_in_use_bytes": 2**28, "quota_bytes": 2**31}
    members = tuple(replace(one, version="3.5.16", **sizes) for one in THREE)
    cluster = ClusterState(members=members, alarms=(NOSPACE,), complete=True)

    printed = cause_runbook("", cluster, RUNBOOKS["quota-exhausted"], {})

    (step,) = (one for one in printed if "In etcd 3.5.16" in one.say)
    assert " defrag" in step.run
