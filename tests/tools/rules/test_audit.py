"""Rules that people have, most of them shipped by somebody, and what is wrong with them."""

import json
from pathlib import Path

import pytest

from etcdscope.cli import main
from etcdscope.tools.rules.alerting import RuleSettings
from etcdscope.tools.rules.audit import audit
from etcdscope.tools.rules.foreign import ForeignRule, read
from etcdscope.tools.rules.formats import formatted

ETCD = 'job=~".*etcd.*"'


@pytest.mark.parametrize(
    ("expr", "problems"),
    [
        pytest.param(f"etcd_server_has_leader{{{ETCD}}} == 0", [], id="right"),
        pytest.param(
            f"sum(up{{{ETCD}}} == bool 1) without (instance)"
            f" < ((count(up{{{ETCD}}}) without (instance) + 1) / 2)",
            ["members-apart"], id="etcd-mixin: pods counted as clusters",
        ),
        pytest.param("count(etcd_server_id) % 2 == 0", ["clusters-mixed"], id="all clusters"),
        pytest.param('count(etcd_server_id{cluster="eu"}) % 2 == 0', [], id="one cluster"),
        pytest.param("absent(sum(up{job='etcd'}))", [], id="absence has no groups"),
        pytest.param(
            "rate(etcd_server_leader_changes_seen_total[15m]) > 3", ["never-reached"],
            id="old etcd-mixin: three elections a second",
        ),
        pytest.param(
            "histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 10",
            ["never-reached"], id="above the last bucket",
        ),
        pytest.param("max by (job) (etcd_server_leader_changes_seen_total) > 3", ["needs-rate"]),
        pytest.param("rate(etcd_server_proposals_pending[5m]) > 1", ["no-counter"]),
        pytest.param("rate(etcd_server_proposals_committed_total[5m]) < 1", [], id="it only grows"),
        pytest.param(
            "histogram_quantile(0.99, rate(grpc_server_handling_seconds_bucket[5m])) > 0.15",
            ["metric-off"], id="etcd-mixin: off by default",
        ),
        pytest.param("etcd_debugging_mvcc_db_total_size_in_bytes > 1e9", ["metric-gone"]),
        pytest.param("etcd_server_happiness < 1", ["metric-unknown"]),
        pytest.param("etcdscope:etcd_members:count < 3", [], id="a recorded series"),
        pytest.param(
            'sum by (job) (rate(grpc_server_handled_total{grpc_code!="OK"}[5m])) > 1',
            ["watches-counted"],
        ),
        pytest.param(
            'rate(grpc_server_handled_total{grpc_code!="OK", grpc_type="unary"}[5m]) > 1', []
        ),
        pytest.param("sum(etcd_server_id", ["invalid"]),
    ],
)  # fmt: skip
def test_remarks(expr: str, problems: list[str]) -> None:
    (found,) = audit([ForeignRule("x", expr)]).rules

    assert [remark.problem for remark in found.remarks] == problems


def test_our_own_rules_have_no_remarks_and_miss_nothing(tmp_path: Path) -> None:
    file = tmp_path / "rules.yaml"
    file.write_text(formatted("prometheus", RuleSettings()))
    found = audit(read(file))

    assert [(one.rule.name, one.remarks) for one in found.rules if one.remarks] == []
    assert found.missing == ()


def test_a_member_that_is_down_for_long_is_reported_late() -> None:
    found = audit([ForeignRule("x", 'up{job="etcd"} == 0', hold="20m")])

    assert [remark.problem for remark in found.rules[0].remarks] == ["late"]


MEMBERS = "count by (cluster, namespace, job) (etcd_server_id)"


@pytest.mark.parametrize(
    ("expr", "always"),
    [
        (f"{MEMBERS} > {MEMBERS} / 2", True),
        (f"{MEMBERS} % 2 == 1", True),
        ("etcd_server_has_leader >= 0", True),
        ("etcd_server_has_leader", True),
        ("etcd_server_has_leader == bool 0", True),
        ('etcd_server_has_leader == 0 or up{job="etcd"} == 1', True),
        ("increase(etcd_server_leader_changes_seen_total[1h]) >= 0", True),
        (f"{MEMBERS} < 5", False),
        ("etcd_server_has_leader == 0", False),
        ("etcd_server_has_leader == 1 unless etcd_server_is_leader", False),
        ("etcd_server_has_leader == 1 and etcd_server_proposals_pending > 5", False),
        (
            'sum by (job) (up{job="etcd"} == bool 1) < (count by (job) (up{job="etcd"}) + 1) / 2',
            False,
        ),
        ("count by (instance) (etcd_server_id) > 1", False),
        ("increase(etcd_server_leader_changes_seen_total[1h]) > 0", False),
    ],
)
def test_an_alert_that_fires_on_a_healthy_cluster_reports_no_fault(expr, always) -> None:
    found = audit([ForeignRule("x", expr)])

    assert ("always-fires" in [remark.problem for remark in found.rules[0].remarks]) == always
    assert not always or found.missing == audit([]).missing


def test_what_no_rule_reports_is_named() -> None:
    found = audit([ForeignRule("x", "etcd_server_has_leader == 0")])

    missing = {rule.alert for rule in found.missing}
    assert "EtcdQuotaNear" in missing
    assert "EtcdLeaderMissing" not in missing


@pytest.mark.parametrize(
    ("expr", "covered"),
    [
        ("avg(changes(etcd_server_is_leader[10m])) > 5", True),
        ("sum(etcd_server_is_leader) > 1", False),
    ],
)
def test_changes_of_the_leader_gauge_count_as_leader_changes(expr, covered) -> None:
    missing = audit([ForeignRule("x", expr)]).missing

    assert any("leader_changes" in rule.expr for rule in missing) != covered


def test_rules_of_the_operator_are_read_and_those_of_others_left_out(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "rules.yaml"
    others = "---\ngroups: [{rules: [{alert: NodeDown, expr: 'up{job=\"node\"} == 0'}]}]\n"
    file.write_text(formatted("prometheusrule", RuleSettings()) + others)

    assert main(["rules", "audit", str(file), "--json"]) == 0
    printed = json.loads(capsys.readouterr().out)
    names = {rule["name"] for rule in printed["rules"]}
    assert "EtcdQuorumLost" in names
    assert "NodeDown" not in names


@pytest.mark.parametrize(
    ("argv", "says"),
    [
        (["rules", "--selector", "job=etcd"], "no PromQL"),
        (["rules", "--cluster-labels", ""], "no PromQL"),
        (["rules", "audit"], "audit FILE"),
        (["rules", "audit", "/nowhere.yaml"], "no such file"),
    ],
)
def test_misuse(argv: list[str], says: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(argv) != 0
    assert says in capsys.readouterr().err


def test_a_template_is_no_rule_file(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "etcd.yaml"
    file.write_text("{{- if .Values.etcd }}\ngroups:\n")

    assert main(["rules", "audit", str(file)]) != 0
    assert "Render a Helm template" in capsys.readouterr().err
