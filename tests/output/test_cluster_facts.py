"""Every overview has the members' versions, and the age of the last good backup."""

from datetime import UTC

import pytest
from tests.agent.views.test_view import WELL, presenter
from tests.output.states import LEADER_DOWN
from tests.output.watching import BEGAN, readings

from etcdscope.agent.store.history import History
from etcdscope.agent.store.stored_clusters import StoredCluster
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State, step
from etcdscope.mcp.text import check_lines
from etcdscope.model.backup_status import BackupStatus
from etcdscope.model.incident import Event, EventKind, Step
from etcdscope.model.protocols import Evaluation
from etcdscope.model.public import contract, received
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal_kubernetes import BACKUP, BACKUPS
from etcdscope.model.source import SourceName
from etcdscope.model.values.kubernetes import BackupSnapshot
from etcdscope.output.document.markdown import markdown
from etcdscope.output.terminal import text
from etcdscope.output.terminal.fleet_lines import check_line, fleet_text
from etcdscope.tools.check import text as brief
from etcdscope.tools.report.history import read_history, with_trends
from etcdscope.tools.report.objects import report_object
from etcdscope.tools.report.period import period_report
from etcdscope.ui.top import cluster, fleet
from etcdscope.ui.top.timeline import ClusterSnapshot, Timeline
from etcdscope.ui.web.exposition import exposition

NOW = WELL.window.now
SAVED_AT = NOW - 3 * 3600
TIMESTAMP = 'etcdscope_backup_last_good_timestamp_seconds{cluster="prod"}'


def upgrading(backup):
    first, *others = WELL.verdict.members
    members = replace(first, version="3.5.9"), *(replace(m, version="3.5.10") for m in others)
    return replace(WELL.verdict, members=members, version="3.5.10", backup=backup)


def plain(lines):
    return "\n".join(line.plain for line in lines)


def cursor_of(verdict):
    timeline = Timeline("prod")
    timeline.add(ClusterSnapshot(NOW, verdict, (), (), None))
    return cluster.Cursor(timeline, None, NOW, UTC)


@pytest.mark.parametrize(
    ("backup", "words", "cell"),
    [
        (BackupStatus("found", SAVED_AT), "last good backup 3 h ago", "3 h ago"),
        (BackupStatus("none"), "no good backup", "none"),
        (BackupStatus("unknown"), "last good backup unknown", "unknown"),
        (BackupStatus("not-monitored"), "backups not monitored", "not monitored"),
    ],
)
def test_check_top_and_mcp_say_the_same(backup, words, cell):
    verdict = upgrading(backup)
    as_json = contract.parse_check(contract.check_object(verdict, (), (), NOW))
    one_fault = brief.check(verdict, [LEADER_DOWN], (), at=NOW, width=80)
    top = plain(cluster.head(cursor_of(received.verdict(as_json)), 80))
    _, row = fleet.rows([cursor_of(verdict)], "", 100)

    facts = f"etcd 3.5.9 and 3.5.10 · {words}"
    assert facts in plain(text.check(verdict, (), (), at=NOW))
    assert facts in plain(one_fault)
    assert text.screen_lines(one_fault, 80) <= brief.ROWS
    assert facts in plain(fleet_text({"prod": check_line(verdict, NOW)}))
    assert facts in check_lines(as_json)
    assert "3.5.9, 3.5.10" in top
    assert words in top
    assert row.text.plain.split("3.5.9+")[1].strip() == cell


@pytest.mark.parametrize("steps", range(10, 22))
def test_a_full_screen_of_steps_does_not_displace_them(steps):
    runbook = tuple(Step(f"Do thing {number}.") for number in range(steps))
    verdict = upgrading(BackupStatus("not-monitored"))

    lines = brief.check(verdict, [replace(LEADER_DOWN, runbook=runbook)], (), at=NOW, width=80)

    assert "etcd 3.5.9 and 3.5.10 · backups not monitored" in plain(lines)
    assert text.screen_lines(lines, 80) <= brief.ROWS


@pytest.mark.parametrize(
    ("backup", "monitored", "timestamps"),
    [
        (BackupStatus("found", SAVED_AT), 1, [SAVED_AT]),
        (BackupStatus("none"), 1, [0]),
        (BackupStatus("unknown"), 1, []),
        (BackupStatus("not-monitored"), 0, []),
    ],
)
def test_the_api_and_the_metrics_have_them(backup, monitored, timestamps):
    state = replace(WELL, verdict=upgrading(backup))
    summary = presenter(state).summary()
    lines = exposition({"prod": state})[0].decode().splitlines()

    assert summary.versions == ("3.5.9", "3.5.10")
    assert received.backup_status(summary.backup) == backup
    assert f'etcdscope_backup_monitored{{cluster="prod"}} {monitored}.0' in lines
    assert [float(one.split()[1]) for one in lines if one.startswith(TIMESTAMP)] == timestamps
    assert sum(one.startswith("etcdscope_member_info") and "3.5.10" in one for one in lines) == 2


def test_each_new_backup_is_reported_once_so_that_the_history_has_it():
    state, reported = State(DETECTORS), []
    for second in range(30):
        at = BEGAN + second
        file = BackupSnapshot("/b/1.db", BEGAN + (20 if second >= 20 else -60), 2**20, whole=True)
        backup = Reading(SourceName.BACKUP, BACKUPS, at, observations=(Observation(BACKUP, file),))
        state, events = step(state, [*readings(at, second), backup], at)
        reported += [event.verdict.backup.last_good_at for event in events if event.verdict]

    assert reported == [BEGAN - 60, BEGAN + 20]


@pytest.mark.parametrize(("until", "age"), [(100, "2 h"), (300, "2 min")])
async def test_a_report_has_those_of_the_end_of_its_period(tmp_path, until, age):
    saved = {0: BEGAN - 7100, 200: BEGAN + 180}
    async with History.open(tmp_path) as store:
        for second in range(0, 300, 5):
            at, events = BEGAN + second, []
            if second in saved:
                verdict = upgrading(BackupStatus("found", saved[second]))
                events = [Event(EventKind.VERDICT, at, "c1", verdict=verdict)]
            store.append("c1", Evaluation(at, tuple(readings(at, second))), events)
        await store.flush()
        stored, span = StoredCluster("prod", ("c1",), {}), (BEGAN, BEGAN + until)
        history = await read_history(store.archive, stored, span, ())
        history = await with_trends(store.archive, stored, history)

    (as_json,) = report_object([history]).clusters
    report = markdown([*period_report([history], UTC)])
    assert f"etcd 3.5.9 and 3.5.10 · last good backup {age} ago." in " ".join(report.split())
    assert (as_json.versions, as_json.backup.state) == (("3.5.9", "3.5.10"), "found")
