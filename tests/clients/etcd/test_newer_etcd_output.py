"""What etcd 3.6 and 3.7 really print, read by the sources, `explain`, `logs` and `backup`."""

import gzip
import json
import re
from pathlib import Path

import pytest
from google.protobuf.json_format import ParseDict
from tests.agent.sources.fakes import ENDPOINT, FakePages, value, values
from tests.core.detect.windows import ago, found, window

from etcdscope.agent.sources import status
from etcdscope.agent.sources.metrics import MetricsSource
from etcdscope.agent.sources.raft_status import RaftStatusSource
from etcdscope.cli import main
from etcdscope.clients.etcd import answers
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.mvcc import revision
from etcdscope.clients.etcd.proto import method
from etcdscope.core.detect.families.database.data import alarm_corrupt
from etcdscope.model import signal
from etcdscope.model.cluster import Hashed
from etcdscope.tools.explain.answers import answer_text


@pytest.fixture(params=["3.6.14", "3.7.1"])
def folder(request):
    return Path(__file__).parents[2] / "recorded" / "newer-etcd" / request.param


def read(folder, name):
    return gzip.decompress((folder / f"{name}.gz").read_bytes()).decode()


def signals_of(printed):
    message = ParseDict(printed, method("Maintenance", "Status").answer())
    return {one.signal: one.value for one in status.parse(answers.status(message))}


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize(
    ("name", "answer"),
    [
        ("corrupt-hashkv.json", "data-differs"),
        ("corrupt-status.json", "members-differ"),
        ("election.log", "peer-lost"),
        ("endpoint-status.json", "status-healthy"),
        ("graceful-stop.log", "asked-to-stop"),
        ("metrics-follower.txt", "metrics-well"),
        ("metrics-leader.txt", "metrics-well"),
        ("start.log", "nothing-wrong"),
        ("version.json", "answers-its-version"),
    ],
)
def test_explain_understands_each_output(folder, name, answer):
    assert answer_text(read(folder, name)).name == answer


@pytest.mark.parametrize("name", ["start", "election", "graceful-stop", "nospace-fixed"])
@pytest.mark.exhaustive_sampled
def test_every_log_line_is_known(folder, name, capsys):
    main(["logs", "--json", str(folder / f"{name}.log.gz")])

    assert [log["unknown"] for log in json.loads(capsys.readouterr().out)["logs"]] == [0]


async def test_the_raft_state_is_read(folder):
    pages = FakePages(read(folder, "debug-vars.json").encode())

    assert value(await RaftStatusSource(pages).read(ENDPOINT, 0), signal.RAFT_STATE) == "leader"


async def test_streamed_ranges_are_requests_and_other_streams_are_not(folder):
    page = re.sub(
        r"(?m)^(grpc_server_started_total\S+) .*", r"\1 7", read(folder, "metrics-leader.txt")
    )

    reading = await MetricsSource(FakePages(page.encode())).read(ENDPOINT, 0)

    methods = {key.partition("/")[2] for key in values(reading, signal.GRPC_STARTED)}
    assert "Range" in methods
    assert ("RangeStream" in methods) == (folder.name == "3.7.1")
    assert methods.isdisjoint({"Watch", "Snapshot", "LeaseKeepAlive"})


def test_a_downgrade_is_observed_only_while_it_is_enabled(folder):
    healthy = json.loads(read(folder, "endpoint-status.json"))[0]["Status"]
    enabled = healthy | {"downgradeInfo": {"enabled": True, "targetVersion": "3.5.0"}}

    assert signal.DOWNGRADE_TARGET not in signals_of(healthy)
    assert signals_of(enabled)[signal.DOWNGRADE_TARGET] == "3.5.0"


def test_the_snapshot_is_intact(folder):
    with BoltFile(folder / "snapshot.db.gz") as file:
        newest = max(revision(entry.key)[0] for bucket, entry in file.walk() if bucket == b"key")

        assert (file.intact(), file.damaged, newest) == (True, [], 11)


def test_the_detector_names_the_damaged_leader_and_never_the_accused_follower(folder):
    statuses = [row["Status"] for row in json.loads(read(folder, "corrupt-status.json"))]
    seen = {f"{one['header']['member_id']:x}": signals_of(one) for one in statuses}
    members = " ".join(seen)
    assert found(alarm_corrupt, window(seen, members=members)) == [("cluster", "critical")]

    for member, row in zip(seen, json.loads(read(folder, "corrupt-hashkv.json")), strict=True):
        hashed = Hashed(*map(row["HashKV"].get, ("hash", "hash_revision", "compact_revision")))
        seen[member][signal.HASHED] = ago((3, hashed), (1, hashed))

    assert found(alarm_corrupt, window(seen, members=members)) == [(next(iter(seen)), "critical")]


def test_explain_names_the_damaged_member_only_with_a_majority_of_hashes(folder):
    alarm, hashes = read(folder, "corrupt-status.json"), read(folder, "corrupt-hashkv.json")
    rows = json.loads(hashes)

    assert f"The hash of {rows[0]['Endpoint']} differs" in answer_text(alarm + hashes).says
    for text in (alarm, alarm + json.dumps(rows[:2])):
        page = answer_text(text)
        assert "127.0.0.1" not in page.says
        assert any("a damaged leader names a healthy follower" in step.say for step in page.runbook)
        assert any(step.run.endswith("member remove MEMBER_ID") for step in page.runbook)


def test_a_repaired_nospace_is_reported_in_the_past(folder):
    log = read(folder, "nospace-fixed.log")
    before_the_repair = log.partition("compact")[0].rpartition("\n")[0]
    refusal = next(line for line in log.splitlines() if "no space" in line)

    assert answer_text(log).over
    assert "Earlier: etcd refused writes at 2026-12-31T11:18:3" in answer_text(log).says
    assert answer_text(log).runbook[0].run == "etcdctl alarm list"
    for text in (before_the_repair, log + refusal.replace("T11:18", "T11:19")):
        assert "refuses every write" in answer_text(text).says


def test_a_corrupt_alarm_may_be_over_once_a_member_was_removed(folder):
    log = read(folder, "nospace-fixed.log").replace("NOSPACE", "CORRUPT")
    alarm = next(line for line in log.splitlines() if "alarm:CORRUPT" in line)
    removal = '{"level":"info","ts":"2026-12-31T11:19:00.000000Z","msg":"removed member"}'

    assert answer_text(f"{alarm}\n{removal}").runbook[0].run == "etcdctl alarm list"


def test_logs_counts_a_defragmentation_once_and_does_not_warn_of_the_probe(folder, capsys):
    main(["logs", str(folder / "nospace-fixed.log.gz")])
    output = capsys.readouterr().out

    assert "etcd refused writes at" in output
    assert ["times" in line for line in re.findall("a defragmentation .*", output)] == [False] * 2
    assert ["△" in line for line in re.findall(".*TLS handshake", output)] == [False]
