"""Alerts of Prometheus: found by the name or the text that a pager shows."""

import pytest
from tests.core.reference.inventory import inventory

from etcdscope.core.reference import alerts, errors
from etcdscope.tools.explain import explain
from etcdscope.tools.explain.alerts import alert_page

# All names that etcd-mixin and OpenShift's etcd operator ever used.
NAMES = (
    "etcdMembersDown",
    "etcdInsufficientMembers",
    "etcdNoLeader",
    "etcdHighNumberOfLeaderChanges",
    "etcdHighNumberOfFailedGRPCRequests",
    "etcdGRPCRequestsSlow",
    "etcdMemberCommunicationSlow",
    "etcdHighNumberOfFailedProposals",
    "etcdHighFsyncDurations",
    "etcdHighCommitDurations",
    "etcdDatabaseQuotaLowSpace",
    "etcdExcessiveDatabaseGrowth",
    "etcdDatabaseHighFragmentationRatio",
    "etcdBackendQuotaLowSpace",
    "etcdHTTPRequestsSlow",
    "etcdHighNumberOfFailedHTTPRequests",
    "etcdGRPCReadRequestsSlow",
    "etcdGRPCWriteRequestsSlow",
    "etcdSignerCAExpirationWarning",
    "etcdSignerCAExpirationCritical",
    "FdExhaustionClose",
    "GRPCRequestsSlow",
    "HTTPRequestsSlow",
    "HighCommitDurations",
    "HighFsyncDurations",
    "HighNumberOfFailedGRPCRequests",
    "HighNumberOfFailedHTTPRequests",
    "HighNumberOfFailedProposals",
    "HighNumberOfLeaderChanges",
    "InsufficientMembers",
    "NoLeader",
)


@pytest.mark.parametrize("name", [*alerts(), *NAMES])
def test_an_alert_is_found_by_its_name_in_any_case(name: str) -> None:
    for said in (name, name.lower(), f"[FIRING:1] {name} (kube-etcd monitoring critical)"):
        found = explain(said)

        assert found is not None
        assert found.kind == "alert"
        assert name in (found.name, *alerts()[found.name].also)
        assert found.runbook
        assert found.causes


@pytest.mark.parametrize(
    ("name", "text"),
    [
        pytest.param(name, text, id=text[:60])
        for name, text in (
            (
                "etcdHighNumberOfFailedGRPCRequests",
                'etcd cluster "e": 100% of requests for Watch failed on etcd instance m1',
            ),
            ("etcdNoLeader", 'etcd cluster "etcd": member 10.0.0.2:2381 has no leader.'),
            ("etcdInsufficientMembers", 'etcd cluster "kube-etcd": insufficient members (0).'),
            (
                "etcdDatabaseQuotaLowSpace",
                "database size is 75% of the defined quota on etcd instance 10.0.0.2:9979, please",
            ),
            (
                "etcdDatabaseHighFragmentationRatio",
                "in use on instance m1 is 42.1% of the actual allocated disk\nspace, please run",
            ),
            ("KubeAPIErrorBudgetBurn", "The Kube API server is burning too much error budget."),
            (
                "etcdHighNumberOfFailedHTTPRequests",
                "7% of requests for PUT failed on etcd instance 10.0.0.1:2379",
            ),
        )
    ],
)
def test_an_alert_is_found_by_its_text(name: str, text: str) -> None:
    found = explain(text)

    assert found is not None
    assert (found.kind, found.name) == ("alert", name)


def test_ended_watches_are_called_a_false_alarm() -> None:
    found = explain("etcdHighNumberOfFailedGRPCRequests")

    assert found is not None
    assert "Watch" in found.facts["False alarm"]
    assert 'grpc_type="unary"' in " ".join(step.say for step in found.runbook)


def test_no_text_belongs_to_two_alerts() -> None:
    texts = [text.lower() for one in alerts().values() for text in (*one.texts, *one.also)]

    assert len(texts) == len(set(texts))


def test_what_etcd_itself_writes_is_no_alert() -> None:
    written = {row.message for row in inventory()} | set(errors())

    assert [text for text in written if alert_page(text)] == []


@pytest.mark.parametrize(
    ("lines", "first"),
    [
        (("etcdHighNumberOfLeaderChanges", "etcdHighFsyncDurations"), "etcdHighFsyncDurations"),
        (("[RESOLVED] etcdNoLeader", "[FIRING:1] etcdGRPCRequestsSlow"), "etcdGRPCRequestsSlow"),
        (("etcdGRPCRequestsSlow resolved", "EtcdNoLeaderCritical firing"), "etcdNoLeader"),
        (("high number of proposal failures", "database is running full"), "etcdDatabaseQuota"),
    ],
)
@pytest.mark.parametrize("order", [1, -1])
def test_of_several_alerts_the_cause_comes_first(
    lines: tuple[str, ...], first: str, order: int
) -> None:
    found = alert_page("\n".join(lines[::order]))

    assert found
    assert found.name.startswith(first)
    assert "Alert 2" in found.facts


@pytest.mark.parametrize(
    ("own", "common"),
    [
        ("ProdEtcdExcessiveDatabaseGrowth", "etcdExcessiveDatabaseGrowth"),
        ("KubeEtcd3MainNoLeader", "etcdNoLeader"),
        ("[FIRING:1] KubeEtcdMainDown (production)", "etcdMembersDown"),
        ("alertname=ETCDDbSizeLimitApproaching", "etcdDatabaseQuotaLowSpace"),
        ("EtcdDBSizeGrowing", "etcdExcessiveDatabaseGrowth"),
        ("etcdHighFsyncDuration", "etcdHighFsyncDurations"),
    ],
)
def test_an_alert_of_a_team_is_explained_by_the_rule_that_it_resembles(
    own: str, common: str
) -> None:
    found = explain(own)

    assert found is not None
    assert found.name == common
    assert "is not a well-known rule" in found.says


@pytest.mark.parametrize("name", ["PostgresDown", "EtcdBackupRestoreDown", "EtcdSlowdown"])
def test_an_alert_about_something_else_resembles_none(name: str) -> None:
    assert explain(name) is None
