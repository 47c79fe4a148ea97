"""The steps of `upgrade` work when somebody follows them word for word."""

from typing import Any

import pytest
from tests.tools.upgrade.checks.facts import M1, M2, M3, running, started, stored
from tests.tools.upgrade.checks.test_judge import DOWN, LEARNER, MIXED, ON_36, TO_35, judged

from etcdscope.model.incident import Level
from etcdscope.model.records import replace
from etcdscope.model.values.start import StartOptions, V2Data

ON_34 = {"verdict": running("3.4.23"), "release": TO_35}
CORRUPT_CHECK = "experimental-initial-corrupt-check"


def advice(**changes: Any) -> str:
    """Return the reasons, steps and notes of a report as one text."""
    report = judged(**changes)
    steps = (*(step for check in report.checks for step in check.steps), *report.steps)
    reasons = (why for check in report.checks for why in check.why)
    return "\n".join((*reasons, *(f"{step.say} $ {step.run}" for step in steps), *report.notes))


def test_35_is_not_started_with_a_v2_stage_that_refuses_its_old_snapshot() -> None:
    steps = advice(options=started({"v2-deprecation": "not-yet"}))

    assert "remove --v2-deprecation=not-yet." in steps


def test_a_switch_that_becomes_a_value_gets_that_value() -> None:
    assert "--debug by --log-level=debug" in advice(**ON_34, options=started({"debug": "true"}))


def test_a_variable_that_is_off_stays_off_as_a_feature_gate() -> None:
    options = started({}, variables={CORRUPT_CHECK: "false"})

    assert "InitialCorruptCheck=false" in advice(**ON_36, options=options)


def test_feature_gates_that_are_set_already_are_kept() -> None:
    options = started({CORRUPT_CHECK: "true", "feature-gates": "CompactHashCheck=true"})

    assert "=CompactHashCheck=true,InitialCorruptCheck=true" in advice(**ON_36, options=options)


def test_the_flags_to_look_for_are_named_where_they_cannot_be_read() -> None:
    assert "3.6 refuses --enable-v2, --experimental-enable-v2v3 and --proxy*" in advice(options={})


@pytest.mark.parametrize(
    "options", [started({"config-file": "/etc/etcd.yaml"}), started({}, program="/usr/bin/k3s")]
)
def test_a_configuration_file_does_not_pass_as_checked(options: object) -> None:
    checks = judged(**ON_36, options=options).checks

    assert [one.level for one in checks if "file of m1 was not checked" in one.summary] == [
        Level.UNKNOWN
    ]


def test_v2_keys_are_deleted_at_the_cluster_and_without_an_old_etcdctl() -> None:
    assert "DELETE 'http://10.0.0.1:2379/v2/keys/KEY" in advice(v2_keys={M1: ("/old",)})


def test_the_v2_api_is_not_switched_on_for_requests_in_the_wal() -> None:
    steps = advice(v2_data=(V2Data("/data", requests={"QGET": 7}),))

    assert "needs --enable-v2" not in steps
    assert "Set --snapshot-count back" in steps


def test_members_are_stopped_one_at_a_time_for_etcdutl() -> None:
    assert "stop one member at a time" in advice(v2_data=())


@pytest.mark.parametrize(
    ("members", "patch", "blocked"),
    [((M1, M2, M3), 13, False), ((M1, M2, M3), 12, True), ((M1, M2), 13, True)],
)
def test_v2_keys_pass_if_every_member_skips_the_check(
    members: tuple[str, ...], patch: int, *, blocked: bool
) -> None:
    skipping = StartOptions({"v2-deprecation": "write-only-skip-check"})
    options, data = dict.fromkeys(members, skipping), (V2Data("/data", ("/old",)),)

    checks = judged(release=(3, 6, patch), options=options, v2_data=data).checks

    assert bool({check.id for check in checks} - {"target-known-bad"}) == blocked


def test_members_that_run_the_release_are_not_restarted_again() -> None:
    assert "one member at a time: m3, then m2." in advice(verdict=MIXED)
    assert "Upgrade only m3." in advice(verdict=running("3.6.18", "3.6.18", "3.5.37"))


def test_a_version_on_the_way_is_installed_after_a_snapshot() -> None:
    (check,) = judged(release=(3, 7, 5)).checks

    assert check.steps[0].run.startswith("etcdscope backup save . --name before-3.6.18 ")


def test_with_authentication_no_step_rolls_from_34() -> None:
    assert "one member at a time" not in advice(verdict=running("3.4.23"), auth_on=True)


def test_a_learner_is_not_asked_for_its_health() -> None:
    assert "check --endpoints http://10.0.0.1:2379,http://10.0.0.2:2379\n" in advice(
        verdict=LEARNER
    )


def test_hashes_are_compared_at_one_revision() -> None:
    assert "endpoint hashkv --rev " in advice(hashed=frozenset())


@pytest.mark.parametrize(
    ("runs", "release", "wanted"),
    [
        ("3.5.37", (3, 4, 45), "--next-cluster-version-compatible"),
        ("3.7.5", (3, 5, 37), "etcdscope upgrade --to 3.6"),
        ("3.6.18", (3, 5, 30), "binary of etcd 3.5.30"),
    ],
)
def test_a_downgrade_keeps_the_writes(runs: str, release: tuple[int, ...], wanted: str) -> None:
    assert wanted in advice(verdict=running(runs), release=release)


def test_a_cluster_with_a_member_down_is_not_ready_to_go_back() -> None:
    assert judged(verdict=MIXED, release=TO_35, incidents=(DOWN,)).level is Level.CRITICAL


def test_stored_learners_need_a_restart_after_the_last_member_has_the_fix() -> None:
    assert "restart each member once more" in advice(stored=stored(m2=True))


def test_v2_keys_are_deleted_where_they_are_served() -> None:
    for member in running("3.5.37").members:
        assert f"DELETE '{member.endpoint}/v2" in advice(v2_keys={member.id: ("/foo",)})


def test_a_learner_is_not_promoted_by_a_release_that_stores_that_wrongly() -> None:
    old = replace(LEARNER, members=tuple(replace(m, version="3.5.1") for m in LEARNER.members))

    assert "once all members run 3.5.26 or later" in advice(verdict=old)
    assert "once it has caught up" in advice(verdict=LEARNER)


def test_a_user_who_may_not_see_the_status_is_told_who_may() -> None:
    assert "--user root" in advice(verdict=running(""))
