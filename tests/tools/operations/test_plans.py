"""What the commands plan and refuse in a given state."""

import pytest
from tests.tools.operations.simulation import ALARM, MIB, cluster_of

from etcdscope.core.runbooks.fix import plan_fix, plan_member_fix
from etcdscope.core.runbooks.leadership import plan_leader_move
from etcdscope.core.runbooks.preconditions import assess
from etcdscope.core.runbooks.space import plan_defragmentation, plan_reclaim
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.sizes import parse_size
from etcdscope.model.cluster import Alarm
from etcdscope.model.plan import (
    ClusterState,
    Compact,
    Defragment,
    Disarm,
    Precondition,
    SpacePolicy,
)
from etcdscope.model.records import replace
from etcdscope.tools.operations.caveats import unchecked
from etcdscope.tools.operations.member_names import find_member
from etcdscope.tools.operations.member_probe import MaintenanceMetrics, parse_metrics
from etcdscope.tools.operations.ok_to_stop import may_stop
from etcdscope.tools.operations.text import quorum_effect

DOWN, LEARNER, SLOW = {"up": False}, {"is_learner": True}, {"slow_disk": True}


def kinds(plan):
    return list(dict.fromkeys(type(action).__name__ for action in plan.actions))


@pytest.mark.parametrize(
    ("size", "used", "pays"),
    [(600, 420, True), (600, 421, False), (60, 11, False), (800, 750, True), (800, 751, False)],
)
def test_a_member_is_defragmented_only_where_it_pays(size, used, pays):
    assert bool(plan_defragmentation(cluster_of(size=size, used=used)).actions) == pays


@pytest.mark.parametrize(
    ("facts", "reason"),
    [
        (DOWN, "m3 does not answer"),
        ({"caught_up": False}, "m3 has not caught up"),
        ({"version": "3.5.5"}, "#14733"),
        ({"version": "3.4.3"}, "#11613"),
        ({"disk_free_bytes": 120 * MIB}, "120 MiB free"),
        ({"sending_snapshot": True}, "snapshot"),
    ],
)
def test_a_problem_of_a_later_member_refuses_the_whole_defragmentation(facts, reason):
    assert reason in plan_defragmentation(cluster_of(m3=facts)).refusal


def test_an_unsafe_version_can_be_allowed_and_is_still_named():
    policy = SpacePolicy(waived=frozenset([Precondition.SAFE_VERSION]))

    plan = plan_defragmentation(cluster_of(m3={"version": "3.5.5"}), policy)

    assert not plan.refusal
    assert "#14733" in next(one for one in plan.warnings if "etcd 3.5.5" in one)


@pytest.mark.parametrize(("version", "words"), [("3.6.8", "#22998"), ("3.7.99", "are not known")])
def test_a_rare_defect_or_an_unknown_patch_is_only_a_warning(version, words):
    plan = plan_defragmentation(cluster_of(m3={"version": version}))

    assert not plan.refusal
    assert [one for one in plan.warnings if f"etcd {version}" in one and words in one]


@pytest.mark.parametrize("voters", [1, 2])
def test_a_defragmentation_that_blocks_the_cluster_says_so(voters):
    plan = plan_defragmentation(cluster := cluster_of(voters))

    assert "wait" in plan.warnings[0]
    assert quorum_effect(cluster, plan).endswith("is blocked.")


@pytest.mark.parametrize(
    ("size", "used", "expected"),
    [
        (1000, 990, ["Compact", "Defragment", "MoveLeader", "Disarm"]),
        (1000, 300, ["Defragment", "MoveLeader", "Disarm"]),
        (700, 600, ["Disarm"]),
    ],
)
def test_nospace_gets_only_the_steps_that_it_needs(size, used, expected):
    plan = plan_reclaim(cluster_of(size=size, used=used, alarms=ALARM))

    assert (kinds(plan), plan.refusal) == (expected, "")


def test_an_unknown_cluster_gets_the_whole_procedure_but_cannot_be_executed():
    plan = plan_reclaim(ClusterState())

    assert (plan.actions, plan.refusal) == ((Compact(), Defragment(), Disarm()), "")
    assert assess(plan.actions, ClusterState()).holds is None


def test_an_unknown_quota_stops_a_fix_before_the_compaction():
    cluster = cluster_of(size=1000, used=990, alarms=ALARM, m2={"quota_bytes": None})

    assert assess(plan_reclaim(cluster).actions, cluster).reason == "The quota of m2 is unknown."


def test_a_full_learner_stops_a_fix_before_the_compaction():
    cluster = cluster_of(4, size=1000, used=990, alarms=ALARM, m4=LEARNER)

    assert "learner m4" in plan_reclaim(cluster).refusal


def test_live_data_that_fills_the_quota_leaves_only_manual_work():
    plan = plan_reclaim(replace(cluster_of(size=1000, alarms=ALARM), live_bytes=950 * MIB))

    assert (kinds(plan), "950 MiB" in plan.refusal) == (["Manual"], True)


@pytest.mark.parametrize("m2", [DOWN, LEARNER, SLOW, {"fsync_seconds": 0.02}])
def test_the_healthiest_follower_becomes_the_leader(m2):
    cluster = cluster_of(m2={"fsync_seconds": 0.001} | m2, m3={"fsync_seconds": 0.01})

    assert plan_leader_move(cluster).actions[0].member.name == "m3"


def test_leadership_stays_if_all_disks_are_slow():
    assert kinds(plan_fix(cluster_of(m1=SLOW, m2=SLOW), SpacePolicy(), ())) == ["MoveLeader"]
    assert kinds(plan_fix(cluster_of(m1=SLOW, m2=SLOW, m3=SLOW), SpacePolicy(), ())) == []


@pytest.mark.parametrize("m3", [DOWN, LEARNER | {"caught_up": False}])
def test_fix_removes_no_member_with_data_and_promotes_none_that_lags(m3):
    assert plan_member_fix(cluster_of(m3=m3), "a3").refusal


@pytest.mark.parametrize(
    ("cluster", "code"),
    [
        (cluster_of(), 0),
        (cluster_of(5, m2=DOWN), 0),
        (cluster_of(1), 2),
        (cluster_of(2), 2),
        (cluster_of(m2=DOWN), 2),
        (cluster_of(m2=LEARNER), 2),
        (cluster_of(m2={"defragmenting": True}), 2),
        (cluster_of(alarms=(Alarm("CORRUPT"),)), 2),
        (cluster_of(m2={"up": None}), 3),
    ],
)
def test_a_member_may_stop_only_if_the_others_are_known_to_be_a_quorum(cluster, code):
    assert may_stop(cluster, cluster.members[0]).status.exit_code == code


def test_a_member_is_found_by_any_name_that_is_unique():
    own = {"endpoint": "https://10.0.0.2:2379", "node": "cp-2", "peer_url": "https://both:1"}
    cluster = cluster_of(m2=own, m3={"peer_url": "https://both:2"})

    for name in ("m2", "00A2", "cp-2", "10.0.0.2", "10.0.0.2:2379"):
        assert find_member(cluster, name).id == "a2"
    for name in ("", "m9", "both"):
        with pytest.raises(SettingsError, match=r"m2 \(a2\)"):
            find_member(cluster, name)


def test_metrics_show_the_quota_and_an_unfinished_snapshot():
    page = b"""# HELP
etcd_disk_defrag_inflight 0
etcd_server_quota_backend_bytes 2.147483648e+09
grpc_server_handled_total{grpc_code="OK",grpc_method="Snapshot"} 1
grpc_server_handled_total{grpc_code="Canceled",grpc_method="Snapshot"} 1
grpc_server_started_total{grpc_method="Snapshot",grpc_type="server_stream"} %d
"""

    assert parse_metrics(page % 3) == MaintenanceMetrics(2 << 30, None, False, True)
    assert parse_metrics(page % 2).sending_snapshot is False


@pytest.mark.parametrize(("text", "octets"), [("0", 0), ("1.5 kB", 1500), ("8Gi", 8 << 30)])
def test_sizes_take_decimal_and_binary_units(text, octets):
    assert parse_size(text, "--min-free") == octets


def test_a_voter_that_is_down_is_neither_defragmented_nor_a_reason_to_compact():
    gone = DOWN | {"db_bytes": None, "db_in_use_bytes": None}

    plan = plan_reclaim(cluster_of(size=1000, alarms=ALARM, m3=gone))

    assert [one.member.name for one in plan.actions if isinstance(one, Defragment)] == ["m2", "m1"]
    assert "Compact" not in kinds(plan)
    assert "--allow-downtime" in plan.refusal
    *_, skipped, defect = plan.warnings
    assert "m3 is down and is skipped" in skipped
    assert "#22998" in defect


@pytest.mark.parametrize(
    ("cluster", "reason"),
    [
        (cluster_of(5, m5=DOWN), "m5 does not answer"),
        (cluster_of(size=1000, alarms=ALARM, m2=DOWN, m3=DOWN), "m2 does not answer"),
        (cluster_of(size=1000, alarms=ALARM, m3=DOWN | {"defragmenting": True}), "defragmented"),
    ],
    ids=["no outage", "no quorum", "another run"],
)
def test_accepted_downtime_overrides_nothing_else(cluster, reason):
    policy = SpacePolicy(waived=frozenset([Precondition.QUORUM_KEEPS_SERVING]))

    assert reason in plan_fix(cluster, policy, {"db-fragmented"}).refusal


@pytest.mark.parametrize(
    ("version", "runs"), [("3.4.34", None), ("3.4.35", True), ("3.5.16", None), ("3.5.17", True)]
)
def test_unknown_disk_space_is_stated_and_stops_a_version_that_would_crash(version, runs):
    cluster = cluster_of(m1={"disk_free_bytes": 999 * MIB}, m3={"version": version})
    plan = plan_defragmentation(cluster)

    assert assess(plan.actions, cluster).holds is runs
    assert assess(plan.actions, cluster, {Precondition.DISK_SPACE_KNOWN}).holds
    assert "of m2 and m3. A defragmentation needs up to 171 MiB" in next(unchecked(plan, cluster))


def test_one_small_quota_is_raised_and_no_key_is_deleted():
    cluster = cluster_of(size=11, used=11, alarms=ALARM, m3={"quota_bytes": 8 * MIB})

    plan = plan_reclaim(replace(cluster, live_bytes=11 * MIB))

    assert plan.refusal.startswith("Only the quota of m3 is too small: 8 MiB for about 11 MiB")
    assert f"Restart m3 with --quota-backend-bytes={1000 * MIB}" in plan.refusal
    assert "Delete" not in str(plan)
