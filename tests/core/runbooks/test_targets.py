"""A command names a unit, pid, pod or node only if it is the member's, or says what it assumes."""

import pytest
from tests.core.runbooks.simulation import cluster_of, member

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.model.plan import HowMissing
from etcdscope.model.runbook import outline

RUNBOOKS = {detector.id: detector.runbook for detector in DETECTORS}
DOWN = {"up": False, "absence": HowMissing.STOPPED}


def on_port(number, port, **facts):
    return member(number, peer_url=f"https://10.0.0.{number}:{port}", **facts)


def printed(cause, *members, platform="", **facts):
    cluster = cluster_of(*members, **facts)
    return cause_runbook(platform, cluster, RUNBOOKS[cause], {"member_id": "a2"}, folds=True)


@pytest.mark.parametrize(
    ("members", "unit", "remark"),
    [
        pytest.param(
            (member(1), member(2, unit="etcd-events", **DOWN), member(3)),
            "etcd-events",
            None,
            id="its own",
        ),
        pytest.param(
            (member(1), member(2, **DOWN), member(3)),
            "etcd",
            "shows only etcd.service",
            id="unknown, on the usual port",
        ),
        pytest.param(
            (on_port(1, 2382), on_port(2, 2382, **DOWN), on_port(3, 2382)),
            "UNIT",
            "the peer port 2382",
            id="unknown, on the port of a second etcd",
        ),
        pytest.param(
            (on_port(1, 2382, unit="etcd-events"), on_port(2, 2382, **DOWN), on_port(3, 2382)),
            "etcd-events",
            "This assumes the systemd unit etcd-events.service",
            id="that of a member on another host",
        ),
        pytest.param(
            (on_port(1, 2380, unit="etcd1"), on_port(2, 22380, **DOWN), on_port(3, 32380)),
            "UNIT",
            "the peer port 22380",
            id="that of a member on the same host",
        ),
        pytest.param(
            (member(1, unit="etcd@m1"), member(2, **DOWN), member(3)),
            "UNIT",
            "UNIT is the member's systemd unit",
            id="one with the name of another member",
        ),
        pytest.param(
            (member(1), member(2, unit="a;reboot", **DOWN), member(3)),
            "UNIT",
            "UNIT is the member's systemd unit",
            id="one that a shell would interpret",
        ),
    ],
)
def test_a_unit_is_proven_or_explained_once(members, unit, remark):
    log, start = outline(printed("member-down", *members)).steps

    assert log.run.startswith(f"journalctl -u {unit} ")
    assert start.run.startswith(f"systemctl start {unit} ")
    assert remark in log.say if remark else "unit" not in log.say
    assert "unit" not in start.say


def test_no_step_of_a_recovery_touches_the_other_etcd_of_the_hosts():
    members = (on_port(1, 2382), on_port(2, 2382, **DOWN), on_port(3, 2382, **DOWN))

    runbook = printed("quorum-lost", *members, leader_id=None)

    assert [step.run for step in runbook if " etcd " in f"{step.run} "] == []
    recovery, _restore = outline(runbook).alternatives
    assert "UNIT is " in recovery.steps[0].say, "an alternative is read without the other steps"


@pytest.mark.parametrize(
    ("frozen", "expected", "assumes"),
    [
        (member(2, pid=4711, up=False), "kill -CONT 4711 ", False),
        (on_port(2, 2382, up=False), "kill -CONT $(ss -Hltnp sport = :2382 ", False),
        (member(2, up=False), "kill -CONT $(pidof etcd) ", True),
    ],
)
def test_a_signal_goes_to_the_member_s_own_process(frozen, expected, assumes):
    look, resume, _ = printed("member-frozen", member(1), frozen, member(3))

    assert resume.run.startswith(expected)
    assert ("runs no other etcd" in look.say) == assumes


def test_the_steps_for_a_statefulset_name_its_pods_claim_and_namespace():
    def in_pod(number, **facts):
        names = {"pod": f"db-{number}", "claim": f"state-db-{number}", "statefulset": "db"}
        return member(number, namespace="shop", **names, **facts)

    runbook = printed(
        "member-down", in_pod(1), in_pod(2, **DOWN), in_pod(3), platform="statefulset"
    )

    text = "\n".join(step.run for step in runbook)
    assert "kubectl -n shop logs db-2 " in text
    assert "kubectl -n shop exec db-1 -- etcdctl" in text
    assert "kubectl -n shop patch statefulset db " in text
    assert (
        "kubectl -n shop delete pvc state-db-2 --wait=false && kubectl -n shop delete pod db-2"
        in text
    )


def test_without_a_matched_pod_nothing_is_deleted_by_a_guess():
    runbook = printed("member-down", member(1), member(2, **DOWN), member(3), platform="bitnami")

    (deletion,) = (step.run for step in runbook if "delete pvc" in step.run)
    assert deletion.startswith("kubectl -n NAMESPACE delete pvc data-POD ")


@pytest.mark.parametrize("assumed", [True, False])
def test_a_node_that_only_has_the_member_s_name_is_said_to_be_assumed(assumed):
    members = (member(n, node=f"m{n}", node_assumed=assumed, up=n == 1) for n in (1, 2, 3))

    runbook = printed("quorum-lost", *members, platform="kubeadm", leader_id=None)

    first = next(step for step in runbook if "delete node" in step.run)
    assert ("This assumes that the nodes" in first.say) == assumed


@pytest.mark.parametrize(("stores_kubernetes", "expected"), [(None, True), (False, False)])
def test_the_recovery_of_an_application_s_etcd_restarts_no_api_server(stores_kubernetes, expected):
    members = (member(1), member(2, **DOWN), member(3, **DOWN))

    runbook = printed("quorum-lost", *members, leader_id=None, kubernetes=stores_kubernetes)

    assert any("API server" in step.say for step in runbook) == expected


def test_a_wal_outside_the_data_directory_is_moved_away_too():
    runbook = printed("member-down", member(1), member(2, wal_dir="/wal/", **DOWN), member(3))

    assert any("mv /wal /wal.old-" in step.run for step in runbook)


def test_a_total_outage_starts_no_member_without_its_data():
    start = next(step for step in RUNBOOKS["cluster-unreachable"] if step.say.startswith("Start"))

    assert "starts empty" in start.say
    assert "restore a backup instead" in start.say
