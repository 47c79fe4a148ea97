"""What the sections say about a window, and how they enter the report of earlier releases."""

from pathlib import Path
from types import SimpleNamespace

import jsonschema
import msgspec
import pytest
from tests.core.detect.windows import NOW, ago, counted, refused, window

from etcdscope.cli import main
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State
from etcdscope.model import signal as s
from etcdscope.model.incident import DetectionResult
from etcdscope.model.knowledge.releases import releases
from etcdscope.model.records import replace
from etcdscope.model.restart import NEXT_START_ENDPOINT, RestartOutlook, RestartProblem
from etcdscope.model.signal_kubernetes import BACKUP, BACKUPS, KUBE_NODES, KUBERNETES
from etcdscope.model.values.baseline import BASELINE_ENDPOINT, Baseline, SlowGrowth
from etcdscope.model.values.kubernetes import BackupSnapshot, Node, Nodes
from etcdscope.tools.audit.fleet_text import audit_line
from etcdscope.tools.audit.glance import AuditGlance
from etcdscope.tools.audit.report import Assessment, check_of, report_of, without
from etcdscope.tools.audit.review.restart import restart_lines
from etcdscope.tools.audit.review.rules import REVIEW_RULES
from etcdscope.tools.audit.review.sections import ReviewFacts, review
from etcdscope.tools.audit.text import sarif, schema, text
from etcdscope.ui.web.exposition import exposition

GIB, DAY = 2.0**30, 86_400.0
MEMBERS = ("m1", "m2", "m3")
SOUND = {
    s.VERSION: "3.5.37",
    s.FLAGS: (),
    s.DB_BYTES: GIB / 4,
    s.DB_IN_USE_BYTES: GIB / 4,
    s.QUOTA_BYTES: 2 * GIB,
    s.COMPACT_REVISION: 500.0,
    s.WAL_FSYNC: counted(ms2=10_000, ms700=3),
    s.PROCESS_START: NOW - DAY,
}
LARGE_WRITES = {s.PUTS: 50_000.0, s.PUT_BYTES: 50_000 * 40e3}
GROWING = {
    BASELINE_ENDPOINT: {
        s.BASELINE: Baseline(SlowGrowth(NOW, 7, *[GIB / 8 / DAY] * 3, GIB / 4, GIB / 4))
    }
}


def state_of(signals=None, others=None, members=MEMBERS):
    seen = {name: SOUND | (signals or {}) for name in members} | (others or {})
    shown = replace(window(seen, members=" ".join(members)), has_backup_files=BACKUPS in seen)
    findings = (f for one in DETECTORS if one.id in REVIEW_RULES for f in one(shown))
    return State((), window=shown, judged=DetectionResult(findings=tuple(findings)))


def to_act_on(state, section, **facts):
    (found,) = (one for one in review(state, ReviewFacts(**facts)) if one.id == section)
    return {
        line.id: f"{line.level}: {line.value} {line.basis} {line.change}"
        for line in found.lines
        if line.level in ("danger", "advice")
    }


@pytest.mark.parametrize(
    ("settings", "signals", "rule", "words"),
    [
        ({"unsafe-no-fsync": "True"}, {}, "fsync-off", "danger: m3 runs with"),
        ({"force-new-cluster": "1"}, {}, "force-new-cluster", "danger"),
        ({"election-timeout": "600"}, {}, "election-timeout", "slowest fsync took 512 ms"),
        ({"election-timeout": "150"}, {s.WAL_FSYNC: counted(ms2=9)}, "election-timeout", "=1000"),
        ({}, {s.WAL_FSYNC: counted(ms2=900, ms700=50)}, "election-timeout", "=1500"),
        ({}, {s.PEER_RTT: {"m2": counted(ms200=40)}}, "election-timeout", "=2000"),
        ({"election-timeout": "20000"}, {}, "failover-slow", "--election-timeout=1000 "),
        ({}, {s.QUOTA_BYTES: 16 * GIB}, "quota-size", "The quota is 16 GiB"),
        ({}, {s.QUOTA_BYTES: -1.0}, "quota-size", "turned off"),
        ({}, {s.COMPACT_REVISION: 0.0}, "compaction", "retention=60m"),
        (
            {"auto-compaction-mode": "revision", "auto-compaction-retention": "1h"},
            {s.COMPACT_REVISION: 0.0},
            "compaction",
            "mode=periodic",
        ),
        ({"snapshot-count": "10"}, {}, "snapshot-count", "every 10 entries"),
        ({}, LARGE_WRITES, "snapshot-count", "3.7 GiB of memory"),
        ({"max-request-bytes": "33554432"}, {}, "max-request-bytes", "32 MiB"),
        ({}, {s.VERSION: "3.5.20"}, "version-known-bad", "fixed in 3.5.26"),
        ({}, {s.VERSION: "3.6.8"}, "version-known-bad", "#21417, fixed in 3.6.9"),
        ({}, {s.VERSION: "3.7.4"}, "version-known-bad", "Upgrade to 3.7.5 or later."),
    ],
)
def test_a_bad_setting_gets_one_line(settings, signals, rule, words):
    found = to_act_on(state_of(signals), "settings", settings=dict.fromkeys(MEMBERS, settings))

    assert [*found] == [rule]
    assert words in found[rule]


@pytest.mark.parametrize(
    ("settings", "signals", "kubernetes"),
    [
        ({"snapshot-count": "10000"}, LARGE_WRITES | {s.COMPACT_REVISION: 0.0}, True),
        ({"election-timeout": "5000", "auto-compaction-retention": "8"}, {}, True),
        ({"auto-compaction-retention": "1h"}, {s.COMPACT_REVISION: 0.0}, False),
        ({"election-timeout": "8000"}, {s.PEER_RTT: {"m2": counted(ms700=40)}}, False),
        ({}, LARGE_WRITES | {s.VERSION: "3.6.18"}, False),
    ],
    ids=["kubeadm", "kubespray", "first hour", "far apart", "no entries in memory"],
)
def test_sound_settings_get_no_advice(settings, signals, kubernetes):
    of_all = dict.fromkeys(MEMBERS, settings)

    assert to_act_on(state_of(signals), "settings", settings=of_all, kubernetes=kubernetes) == {}


def test_a_series_without_patches_has_the_date_of_its_end_and_defects_that_stay():
    settings = {member: {"pre-vote": "true"} for member in MEMBERS}

    found = to_act_on(state_of({s.VERSION: "3.4.45"}), "settings", settings=settings)

    assert [*found] == ["version-known-bad", "end-of-life"]
    assert f"ended on 2026-06-01 ({releases().name})" in found["end-of-life"]
    assert found["end-of-life"].endswith("etcdscope upgrade --to 3.5.")
    assert found["version-known-bad"].endswith("Upgrade to 3.5.37 or later.")


@pytest.mark.parametrize(
    ("others", "m1", "levels"),
    [
        ("3.6.18", "3.6.18", ["fine"]),
        ("3.6.5", "3.6.5", ["advice"]),
        ("3.6.19", "3.6.19", ["unknown"]),
        ("3.8.0", "3.8.0", ["unknown"]),
        ("3.6.18", "3.7.0", ["advice", "fine"]),
        ("3.5.20", "3.5.38", ["advice", "unknown"]),
    ],
)
def test_each_version_is_compared_with_the_dated_list_of_defects(others, m1, levels):
    state = state_of({s.VERSION: others}, {"m1": SOUND | {s.VERSION: m1}})

    lines = [line for one in review(state, ReviewFacts()) for line in one.lines]
    found = [line for line in lines if line.id == "version-known-bad"]

    assert [line.level for line in found] == levels
    assert all(releases().name in line.value for line in found)


def test_etcd_must_not_compact_before_the_api_servers():
    short = {"auto-compaction-mode": "revision", "auto-compaction-retention": "10"}

    found = to_act_on(state_of(), "settings", settings={"m2": short}, kubernetes=True)

    assert "only the last 10 revisions" in found["compaction"]


def test_a_missing_flag_differs_only_where_no_variable_can_set_it():
    state = state_of(others={"m1": SOUND | {s.FLAGS: (("max-txn-ops", "512"),)}})

    assert to_act_on(state, "settings") == {}
    assert "m1 512, m2 not set" in to_act_on(state, "settings", settings={"m2": {}})["flags-drift"]


def test_restart_has_each_problem_once_and_says_whose_files_were_read():
    wrong_key = RestartProblem("m2", "certificate", "m2 has a wrong key.", "Replace it.")

    def restart(**outlooks):
        state = state_of(others={NEXT_START_ENDPOINT: {s.NEXT_START: outlooks}})
        return [(line.level, line.value) for line in review(state, ReviewFacts())[0].lines]

    assert restart(m1=RestartOutlook(read=("/etc/etcd.env",))) == [
        ("unknown", "the files of m2 and m3 (that needs root on its host)"),
        ("fine", "Nothing was found that prevents a restart of m1."),
    ]
    broken = dict.fromkeys(MEMBERS, RestartOutlook((wrong_key,)))
    assert restart(**broken) == [("danger", "m2 has a wrong key.")]


def backup(days):
    return {BACKUPS: {BACKUP: BackupSnapshot("/b/a.db", NOW - days * DAY, int(GIB), whole=True)}}


def zones(names):
    nodes = (Node(m, (m,), zone=zone) for m, zone in zip(MEMBERS, names, strict=True))
    return {KUBERNETES: {KUBE_NODES: Nodes(3, 3, tuple(nodes))}}


NO_FILES = {BACKUPS: {BACKUP: BackupSnapshot("", 0.0, 0, whole=False, why="no snapshots in /b")}}


@pytest.mark.parametrize(
    ("state", "restored_at", "expected"),
    [
        (state_of(others=backup(0.5) | zones("abc")), NOW - DAY, {}),
        (state_of(), None, {"backup-stale": "advice: No backup is known"}),
        (state_of(others=NO_FILES), 0.0, {"backup-stale": "danger: There is no backup"}),
        (
            state_of(others=backup(9)),
            0.0,
            {"backup-stale": "9 days old", "restore-test": "No test"},
        ),
        (
            state_of(others=backup(0) | zones("aab")),
            NOW,
            {"shared-zone": "m1 and m2 are in zone a"},
        ),
        (state_of(others=backup(0), members=("m1",)), NOW, {"voters": "only voter"}),
        (state_of(others=backup(0), members=(*MEMBERS, "m4")), NOW, {"voters-even": "advice"}),
    ],
)
def test_recovery(state, restored_at, expected):
    found = to_act_on(state, "recovery", restored_at=restored_at)

    assert found.keys() == expected.keys()
    assert [rule for rule, words in expected.items() if words not in found[rule]] == []


def test_capacity_and_the_metrics_have_the_forecast_of_the_detector():
    state = state_of({s.CERTIFICATE_END: {"peer": ago((0, NOW + 3 * DAY))}}, GROWING)

    assert "quota in about 14 days" in to_act_on(state, "capacity")["quota-forecast"]
    series = dict(line.rsplit(" ", 1) for line in exposition({"c": state})[0].decode().splitlines())
    labels = 'cluster="c",member="m1",member_id="m1",port="peer"'
    assert float(series['etcdscope_quota_full_in_seconds{cluster="c"}']) == pytest.approx(14 * DAY)
    assert float(series[f"etcdscope_certificate_expires_in_seconds{{{labels}}}"]) == 3 * DAY
    assert b"quota_full_in_seconds{" not in exposition({"c": state_of()})[0]


def report_with(settings):
    sections = review(state_of(), ReviewFacts(settings={"m2": settings}))
    passed = check_of("peer-tls", "m1", Assessment("pass", "it uses TLS"))
    return report_of("c1", [passed], NOW, complete=True, sections=sections)


def test_advice_and_what_was_not_seen_change_nothing_that_programs_read():
    report = report_with({"snapshot-count": "10"})
    alone = report_of("c1", report.checks, NOW, complete=True)

    assert {"advice", "unknown"} <= {line.level for one in report.sections for line in one.lines}
    assert (report.exit_code(), report.exit_code(strict=True)) == (0, 0)
    assert replace(report, sections=(), headline="") == alone


def test_a_danger_is_a_failed_check_that_can_be_skipped():
    report = report_with({"unsafe-no-fsync": "true"})
    printed = msgspec.json.decode(msgspec.json.encode(report))
    jsonschema.validate(printed, schema())

    failed = [(one["id"], one["member"]) for one in printed["checks"] if one["status"] == "fail"]
    assert (report.exit_code(), printed["status"], failed) == (2, "fail", [("fsync-off", "m2")])
    assert [one["ruleId"] for one in sarif(report)["runs"][0]["results"]] == ["fsync-off"]
    assert without(report, {"fsync-off"}).exit_code() == 0


def test_a_section_that_is_fine_takes_one_line():
    lines = [line.plain for line in text(report_with({"unsafe-no-fsync": "true"}))]

    assert lines[0].startswith("✖ Not ready for its next bad day. m2 runs with --unsafe-no-fsync")
    at = lines.index("  Capacity   ✓ The database takes 256 MiB of its quota of 2.0 GiB (12 %).")
    assert lines[at + 1].startswith("  Settings   ✖ m2 runs with")
    assert "  Security   ✓ 1 check passed." in lines


@pytest.mark.parametrize(
    "flag", ["--min-tls=1.3", "--skip=CVE-2026-73500", "--endpoints=a:1", "--snapshot=a.db"]
)
def test_an_option_that_the_agent_would_ignore_is_refused(flag, capsys):
    assert main(["audit", "--agent=127.0.0.1:1", flag]) == 3
    assert "the agent's own audit" in capsys.readouterr().err


def test_a_changed_configuration_file_does_not_make_the_settings_fine():
    state = state_of({s.FLAGS: (("config-file", "given"),)})

    found = to_act_on(state, "settings", changed=("m2",))

    assert [*found] == ["config-file-changed"]
    assert "on m2 without a restart" in found["config-file-changed"]


def test_the_fleet_keeps_what_only_a_whole_audit_finds():
    state, glance = state_of({s.QUOTA_BYTES: 16 * GIB}), AuditGlance()
    facts = ReviewFacts(settings={"m2": {"force-new-cluster": "true"}})
    glance.remember(SimpleNamespace(sections=review(state, facts)), state)

    def settings_after(seconds):
        repaired = state_of()
        glance.take(replace(repaired, window=replace(repaired.window, now=NOW + seconds)))
        return next(one for one in glance.sections if one.id == "settings")

    assert settings_after(61).summary == "--force-new-cluster is set on m2."
    assert settings_after(DAY + 61).level not in ("danger", "advice")


def test_the_manual_lists_every_rule():
    page = (Path(__file__).parents[3] / "docs/audit.md").read_text()

    assert [rule for rule in REVIEW_RULES if f"`{rule}`" not in page] == []


def test_no_restart_is_called_safe_while_a_voter_is_missing():
    outlooks = dict.fromkeys(MEMBERS, RestartOutlook(read=("/etc/etcd.env",)))
    seen = window({NEXT_START_ENDPOINT: {s.NEXT_START: outlooks}}, away={"m2": refused()})

    assert [(line.level, line.value) for line in restart_lines(seen)] == [
        (
            "advice",
            "The cluster lacks the vote of m2, so a restart of another member can lose the quorum.",
        )
    ]


def test_the_snapshot_count_names_every_member_that_has_it():
    state = state_of({s.FLAGS: (("snapshot-count", "10"),)})

    assert "m1, m2 and m3 write a Raft snapshot" in to_act_on(state, "settings")["snapshot-count"]


def test_root_is_not_advised_for_a_member_that_is_down():
    state = State((), window=window({"m1": SOUND, "m2": SOUND}, away={"m3": refused()}))

    lines = [line for section in review(state, ReviewFacts()) for line in section.lines]
    unseen = [f"{one.value} {one.change}" for one in lines if one.level == "unknown"]

    assert sum("m1 and m2" in text and "root" in text for text in unseen) == 3
    assert sum("m3" in text and "etcdscope check" in text for text in unseen) == 3
    assert not any("m3" in text and "root" in text for text in unseen)


def test_the_line_of_a_cluster_that_does_not_respond_begins_with_that():
    failed = check_of("client-tls", "m1", Assessment("fail", "plain HTTP"))
    report = report_of("c1", [failed], NOW, complete=False, notes=["No member responds."])

    assert audit_line(report).summary.startswith("The audit is incomplete. No member responds.")
