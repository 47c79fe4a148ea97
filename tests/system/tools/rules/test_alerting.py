"""The rules as promtool evaluates them, on the series of clusters in trouble."""

import json
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest
import rjsonnet
import yaml

from etcdscope.cli import main
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.reference import rules
from etcdscope.tools.explain import explain
from etcdscope.tools.rules.alerting import (
    RuleSettings,
    alert_name,
    alerting_rules,
    inhibitions,
)
from etcdscope.tools.rules.formats import Format, formatted
from etcdscope_lab.programs import find

MEMBERS = ("a", "b", "c")
GONE = "gone"  # a target's series end as soon as a scrape fails
Series = Mapping[str, str]


def member(name: str, *, cluster: str = "prod", job: str = "etcd") -> Series:
    """Return the series of a healthy member, one sample a minute."""
    labels = f'cluster="{cluster}", job="{job}", instance="{name}:2381"'
    leads = int(name == "a")
    plain = {
        "up": "1x2000",
        "etcd_server_has_leader": "1x2000",
        "etcd_server_is_leader": f"{leads}x2000",
        "etcd_server_is_learner": "0x2000",
        "etcd_server_leader_changes_seen_total": "3x2000",
        "etcd_server_proposals_committed_total": "100+600x2000",
        "etcd_server_proposals_applied_total": "99+600x2000",
        "etcd_server_proposals_pending": "1x2000",
        "etcd_mvcc_db_total_size_in_bytes": "5e8x2000",
        "etcd_mvcc_db_total_size_in_use_in_bytes": "4e8x2000",
        "etcd_server_quota_backend_bytes": "2e9x2000",
        "etcd_server_proposals_failed_total": "0x2000",
        "etcd_disk_wal_fsync_duration_seconds_count": "0+600x2000",
        "process_start_time_seconds": "1000x2000",
        "process_open_fds": "200x2000",
        "process_max_fds": "1000x2000",
    }
    series = {f"{metric}{{{labels}}}": values for metric, values in plain.items()}
    for peer in set(MEMBERS) - {name}:
        series[f'etcd_network_active_peers{{{labels}, Remote="{peer}"}}'] = "1x2000"
        series[f'etcd_network_peer_sent_bytes_total{{{labels}, To="{peer}"}}'] = "0+50000x2000"
    series[f'etcd_server_version{{{labels}, server_version="3.5.30"}}'] = "1x2000"
    for method, code in (("Txn", "OK"), ("Txn", "Unavailable"), ("Put", "ResourceExhausted")):
        handled = f'{labels}, grpc_type="unary", grpc_method="{method}", grpc_code="{code}"'
        series[f"grpc_server_handled_total{{{handled}}}"] = f"0+{600 * (code == 'OK')}x2000"
    for histogram in ("disk_wal_fsync", "disk_backend_commit"):
        for bucket in ("0.008", "0.512", "+Inf"):
            name_ = f'etcd_{histogram}_duration_seconds_bucket{{{labels}, le="{bucket}"}}'
            series[name_] = "0+600x2000"
    return series


def cluster(changes: Mapping[str, str], **labels: str) -> dict[str, str]:
    """Return three members; a change names the beginning of a metric, with ``@m`` of one member."""
    series = {key: values for name in MEMBERS for key, values in member(name, **labels).items()}
    for change, values in changes.items():
        metric, _, who = change.partition("@")
        found = [k for k in series if k.startswith(metric) and f'instance="{who}' in k]
        assert found, change
        for key in found:
            series[key] = series[key].replace("x2000", "x9 stale") if values == GONE else values
    return series


def evaluate(series: Series, minutes: int, expected: Sequence[str], folder: Path) -> None:
    """Let promtool compare the alerts that fire."""
    (folder / "rules.yaml").write_text(formatted("prometheus", RuleSettings()))
    test = {
        "interval": "1m",
        "input_series": [{"series": s, "values": v} for s, v in series.items()],
        "promql_expr_test": [
            {
                "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
                "eval_time": f"{minutes}m",
                "exp_samples": [
                    {"labels": f'{{alertname="{alert}"}}', "value": 1} for alert in expected
                ],
            }
        ],
    }
    every = "4m" if minutes >= 400 else "1m"
    (folder / "test.yaml").write_text(
        yaml.safe_dump(
            {"rule_files": ["rules.yaml"], "evaluation_interval": every, "tests": [test]}
        )
    )
    command = [*find("promtool").argv, "test", "rules", str(folder / "test.yaml")]
    done = subprocess.run(command, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout + done.stderr


DOWN = {  # of member c
    "@c": GONE,
    "up@c": "1x9 0x2000",
}
FAILING = {"etcd_server_proposals_failed_total": "0x9 0+30x2000"}
IDLE = {
    "etcd_server_proposals_committed_total": "100x2000",
    "etcd_server_proposals_applied_total": "100x2000",
    "etcd_disk_wal_fsync_duration_seconds_count": "100x2000",
}


def hung(*names: str) -> dict[str, str]:
    """Return what etcd 3.5.30 shows while a disk hangs: no fsync, and keepalives of 36 bytes/s."""
    changes = IDLE | {"etcd_network_peer_sent_bytes_total": "0+2160x2000"}
    return {f"{metric}@{name}": values for metric, values in changes.items() for name in names}


OF_A = 'cluster="prod", job="etcd", instance="a:2381"'
FAST = f'etcd_disk_wal_fsync_duration_seconds_bucket{{{OF_A}, le="0.008"'  # writes of up to 8 ms


@pytest.mark.system
@pytest.mark.sampled(8)
@pytest.mark.parametrize(
    ("changes", "minutes", "expected"),
    [
        pytest.param({}, 1500, [], id="healthy"),
        pytest.param(
            {**DOWN, "etcd_network_active_peers": "1x9 0x2000"}, 20, ["EtcdMemberDown"], id="down"
        ),
        pytest.param(DOWN, 30, ["EtcdMemberUnreachable"], id="only the scrape fails"),
        pytest.param(
            {"@b": GONE, **DOWN, "up@b": "1x9 0x2000", "etcd_server_has_leader@a": "1x9 0x2000"},
            20, ["EtcdQuorumLost"], id="quorum lost",
        ),
        pytest.param(
            {"@": GONE, "up": "1x9 0x2000"}, 20, ["EtcdClusterUnreachable"], id="all down",
        ),
        pytest.param(
            {"etcd_server_has_leader": "1x9 0x2000"}, 20, ["EtcdLeaderMissing"], id="no leader"
        ),
        pytest.param(
            {"etcd_server_has_leader@b": "1x9 0x2000"}, 20, ["EtcdMemberIsolated"], id="isolated"
        ),
        pytest.param(IDLE, 20, [], id="no writes"),
        pytest.param(hung(*MEMBERS), 20, [], id="no writes, and rare heartbeats"),
        pytest.param(hung("b"), 20, ["EtcdDiskHung"], id="a follower's disk hangs"),
        pytest.param(
            {**hung("a"), "etcd_server_is_leader@b": "1x2000"}, 20, ["EtcdDiskHung"],
            id="the disk of the old leader hangs",
        ),
        pytest.param(
            hung(*MEMBERS) | FAILING, 20, ["EtcdStorageStalledTogether"], id="all disks hang"
        ),
        pytest.param(
            {**IDLE, **hung("b", "c"), "etcd_server_has_leader@a": "0x2000"},
            20, ["EtcdStorageStalledTogether"], id="the disks of both followers hang",
        ),
        pytest.param(
            {**DOWN, **hung("b"), "etcd_server_has_leader@a": "1x9 0x2000"},
            20, ["EtcdDiskHung", "EtcdLeaderMissing"], id="one is down, and a disk hangs",
        ),
        pytest.param(
            DOWN | {f"etcd_server_has_leader@{name}": "1x9 0x2000" for name in "ab"},
            20, ["EtcdLeaderMissing"], id="one is down, and the others are cut apart",
        ),
        pytest.param({"etcd_server_is_leader": "1x2000"}, 20, ["EtcdSplitBrain"], id="two leaders"),
        pytest.param(
            {"process_start_time_seconds@b": "1000+100x2000"}, 20, ["EtcdMemberRestarting"],
            id="restarts",
        ),
        pytest.param(
            {"etcd_server_leader_changes_seen_total": "3+1x2000"}, 20, ["EtcdLeaderFlapping"],
            id="elections",
        ),
        pytest.param(
            {FAST: "0+500x2000"},
            20, ["EtcdWalFsyncSlow"], id="slow disk",
        ),
        pytest.param(
            {"etcd_server_proposals_applied_total@b": "90+1x2000"}, 20, ["EtcdApplyLag"], id="lag"
        ),
        pytest.param(
            {"etcd_server_proposals_pending@a": "50x2000"}, 20, ["EtcdProposalsPiling"], id="piling"
        ),
        pytest.param(
            {"etcd_mvcc_db_total": "1.7e9x2000"}, 20, ["EtcdQuotaNear"], id="quota is near"
        ),
        pytest.param(
            {"etcd_mvcc_db_total": "2.1e9x2000"}, 5, ["EtcdQuotaExhausted"], id="quota is full"
        ),
        pytest.param(
            {"etcd_mvcc_db_total": "7e8x2000", "etcd_mvcc_db_total_size_in_use": "4e8+1e6x2000"},
            400, ["EtcdQuotaForecast"], id="quota will be full",
        ),
        pytest.param({"etcd_server_quota_backend_bytes": "0x2000"}, 1500, [], id="without a quota"),
        pytest.param(
            {"process_open_fds@a": "900x2000"}, 20, ["EtcdFileDescriptorsExhausted"], id="files"
        ),
        pytest.param(
            {"etcd_server_is_learner@c": "1x2000"}, 90, ["EtcdLearnerStuck"], id="learner"
        ),
    ],
)  # fmt: skip
def test_one_trouble_fires_its_alert_alone(
    changes: Mapping[str, str], minutes: int, expected: Sequence[str], tmp_path: Path
) -> None:
    evaluate(cluster(changes), minutes, expected, tmp_path)


@pytest.mark.system
def test_the_hung_disk_of_the_only_member_is_critical(tmp_path: Path) -> None:
    series = cluster(hung("a") | FAILING)
    alone = {k: v for k, v in series.items() if OF_A in k and "etcd_network" not in k}

    evaluate(alone, 20, ["EtcdDiskHung", "EtcdLeaderMissing"], tmp_path)


@pytest.mark.system
def test_clusters_are_not_mixed(tmp_path: Path) -> None:
    """One member of each of three clusters is down: none of them has lost its quorum."""
    series: dict[str, str] = {}
    for name in ("eu", "us", "asia"):
        series |= cluster(DOWN, cluster=name)

    evaluate(series, 12, [], tmp_path)


@pytest.mark.system
def test_a_cluster_that_vanishes_is_an_alert(tmp_path):
    edge = cluster({"process_start_time_seconds": "500x2000", "@": GONE}, cluster="edge")

    evaluate(cluster({}) | edge, 25, ["EtcdUnseen"], tmp_path)


@pytest.mark.system
def test_a_cluster_with_new_labels_has_not_vanished(tmp_path):
    renamed = {series: "_x10 " + values for series, values in cluster({}, cluster="new").items()}

    evaluate(cluster({"@": GONE}) | renamed, 25, [], tmp_path)


@pytest.mark.system
def test_the_outage_of_a_program_beside_etcd_is_no_alert(tmp_path):
    jobs = ("etcdscope", "monitoring/etcdscope-prod", "garden-etcd-backup", "etcd-operator")
    stopped = {f'up{{job="{job}", instance="x:80"}}': "1x5 0x30" for job in jobs}

    evaluate(cluster({}, job="etcdscope/clients/etcd") | stopped, 25, [], tmp_path)


@pytest.mark.system
def test_restarts_count_across_the_addresses_of_a_pod(tmp_path):
    series = {}
    for life in range(4):
        labels = f'{{job="etcd", pod="etcd-0", instance="10.0.0.{life}:2379"}}'
        for metric, value in (("up", 1), ("process_start_time_seconds", 180 * life)):
            series[metric + labels] = "_ " * 3 * life + f"{value}x2 stale"

    evaluate(series, 10, ["EtcdMemberRestarting"], tmp_path)


def test_the_object_has_the_labels_that_select_it(capsys):
    assert main(["rules", "--format", "prometheusrule", "--label", "release=2024"]) == 0

    assert yaml.safe_load(capsys.readouterr().out)["metadata"]["labels"] == {"release": "2024"}
    assert main(["rules", "--format", "prometheusrule", "--label", "release"]) == 64
    assert "release=monitoring" in capsys.readouterr().err


@pytest.mark.system
def test_nothing_scraped_is_an_alert(tmp_path: Path) -> None:
    evaluate({'up{job="node"}': "1x2000"}, 20, ["EtcdUnseen"], tmp_path)


@pytest.mark.system
def test_promtool_has_no_complaint(tmp_path: Path) -> None:
    file = tmp_path / "rules.yaml"
    file.write_text(formatted("prometheus", RuleSettings(runbook_url="https://wiki/etcd#")))
    command = [*find("promtool").argv, "check", "rules", "--lint=all", "--lint-fatal"]
    done = subprocess.run([*command, str(file)], capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout + done.stderr


def test_each_rule_is_of_a_cause_and_explained_by_the_name_of_its_alert() -> None:
    assert rules().keys() <= {detector.id for detector in DETECTORS}
    for cause in rules():
        page = explain(alert_name(cause))
        assert page
        assert page.name == cause


def test_a_link_leads_to_the_runbook() -> None:
    found = alerting_rules(RuleSettings(runbook_url="https://wiki/etcd#"))

    assert found[0].annotations["runbook_url"] == "https://wiki/etcd#quorum-lost"


def test_two_leaders_may_be_those_of_two_clusters():
    (rule,) = (one for one in alerting_rules(RuleSettings()) if one.alert == "EtcdSplitBrain")

    assert "or these series come from several clusters" in rule.annotations["description"]


def test_a_warning_mutes_no_critical_alert() -> None:
    severity = {rule.alert: rule.labels["severity"] for rule in alerting_rules(RuleSettings())}
    muted = {(one.source, target) for one in inhibitions(RuleSettings()) for target in one.targets}

    assert ("EtcdQuorumLost", "EtcdMemberDown") in muted
    assert not [
        (source, target)
        for source, target in muted
        if severity[target] == "critical" and severity[source] != "critical"
    ]


@pytest.mark.parametrize(
    ("wanted", "begins"),
    [
        ("prometheus", "groups:\n"),
        ("prometheusrule", "apiVersion: monitoring.coreos.com/v1\nkind: PrometheusRule\n"),
        ("alertmanager", "inhibit_rules:\n"),
    ],
)
def test_formats(wanted: Format, begins: str) -> None:
    assert formatted(wanted, RuleSettings()).startswith(begins)


def test_the_mixin_takes_a_configuration_and_keeps_the_rules_of_others() -> None:
    other = '{ prometheusAlerts+:: { groups+: [{ name: "other" }] } }'
    config = """{ _config+:: { etcd_selector: 'app="db"', etcd_cluster_labels: "site" } }"""
    code = f"({other} + {formatted('mixin', RuleSettings())} + {config}).prometheusAlerts.groups"
    ours = yaml.safe_load(formatted("prometheus", RuleSettings('app="db"', ("site",))))

    assert json.loads(rjsonnet.evaluate_snippet("mixin", code)) == [
        {"name": "other"},
        *ours["groups"],
    ]


@pytest.mark.system
@pytest.mark.parametrize(
    ("version", "bytes_per_minute", "expected"),
    [
        pytest.param("3.6.18", 1440, ["EtcdDiskHung"], id="the keepalives of 3.6"),
        pytest.param("3.7.5", 144, ["EtcdDiskHung"], id="the keepalives of 3.7"),
        pytest.param("3.7.5", 2160, [], id="3.7 sends so much only with heartbeats"),
        pytest.param("3.99.0", 144, [], id="a series that we do not know"),
    ],
)
def test_a_hung_disk_is_judged_by_the_keepalives_of_its_version(
    version, bytes_per_minute, expected, tmp_path
):
    sent = {"etcd_network_peer_sent_bytes_total@b": f"0+{bytes_per_minute}x2000"}
    series = cluster(hung("b") | sent)

    evaluate({k.replace("3.5.30", version): v for k, v in series.items()}, 20, expected, tmp_path)
