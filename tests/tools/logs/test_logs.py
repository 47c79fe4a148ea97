"""``etcdscope logs``: what a person who was just woken reads of real members' logs."""

import gzip
import json
import os
import sys
from datetime import UTC
from pathlib import Path

import jsonschema
import pytest
from tests.clients.etcd.logs.recorded import FOLDER
from tests.output.screens import Shows

from etcdscope.cli import main
from etcdscope.clients.etcd.logs.reader import LineTally
from etcdscope.model.knowledge.audit_probes import AUDIT_SERVER_NAME, AUDIT_TLS_VERSION
from etcdscope.model.values.logs import WAL_CORRUPT, LogEvent
from etcdscope.tools.logs import offline
from etcdscope.tools.logs.command import add_files
from etcdscope.tools.logs.digest import GAP, MOST_CLIENTS, MOST_EPISODES, LogDigest
from etcdscope.tools.logs.objects import UnknownObject, objects, schema
from etcdscope.tools.logs.text import MOST_ROWS, logs, sentence

AT = 1_795_332_600.0


def digest(*events: LogEvent, name: str = "m1") -> LogDigest:
    one, tally = LogDigest(), LineTally(lines=len(events))
    for event in events:
        tally.count(event)
    one.read(one.begin(name, tally), events)
    return one


@pytest.mark.parametrize(
    "name",
    ["3.4.23-capnslog.leader-kill-restart", "3.5.30.very-slow-disk-leader", "3.6.14.membership"],
)
@pytest.mark.exhaustive_sampled
def test_a_recorded_log_for_people(name: str, shows: Shows) -> None:
    one = LogDigest()
    add_files(one, f"{FOLDER / name}.log.gz")

    shows(f"logs-{name}", logs(one, zone=UTC, width=120))


def test_json_has_all_of_it(capsys: pytest.CaptureFixture[str]) -> None:
    path = FOLDER / "3.5.30.very-slow-disk-leader.log.gz"

    assert main(["logs", "--json", f"m1={path}"]) == 0
    reported = json.loads(capsys.readouterr().out)

    assert [log["name"] for log in reported["logs"]] == ["m1/etcd-1", "m1/etcd-2"]
    assert reported["logs"][0]["unknown"] == 0
    assert sum(reported["logs"][0]["kinds"].values()) == reported["logs"][0]["lines"]
    slow = [e for e in reported["timeline"] if e["kind"] == "fsync-slow"]
    assert slow
    assert all(e["seconds"] > 1 and e["log"] == "m1/etcd-1" for e in slow)
    assert {r["client"] for r in reported["requests"]} >= {"127.0.0.1"}
    assert "/load/" in {r["prefix"] for r in reported["requests"]}


@pytest.mark.parametrize(
    "name",
    ["3.4.23-capnslog.leader-kill-restart", "3.5.30.very-slow-disk-leader", "3.6.14.membership"],
)
@pytest.mark.exhaustive_sampled
def test_the_json_is_as_its_schema_says(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["logs", "--json", f"m1={FOLDER / f'{name}.log.gz'}", "/dev/null"]) == 0
    reported = json.loads(capsys.readouterr().out)

    jsonschema.validate(reported, schema())
    assert "begin" not in reported["logs"][-1]  # of an empty log there is none
    for part in ("LogObject", "EpisodeObject", "RequestObject"):
        assert "additionalProperties" not in schema()["$defs"][part]  # more may come
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.validate(reported | {"timeline": [{"kind": "fsync-slow"}]}, schema())


def test_a_plain_file_and_standard_input(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "m7.log"
    packed = FOLDER / "3.6.14.baseline-no-fault.log.gz"
    path.write_bytes(gzip.decompress(packed.read_bytes()))

    assert main(["logs", str(path)]) == 0
    assert "etcd-2  member d1c9de8d4be510da, 56 lines" in capsys.readouterr().out


@pytest.mark.parametrize(
    "prefix", ["[pod/%s/etcd] ", "%s etcd ", "%s | ", "Mar  1 10:00:00 %s etcd[7]: "]
)
def test_each_pod_or_host_of_a_file_has_its_own_timeline(prefix: str, tmp_path: Path) -> None:
    line = prefix + '{"level":"warn","ts":"2026-03-01T10:00:00Z","msg":"%s","took":"3s"}\n'
    said = (("cp-1", "a1 became leader at term 7"), ("cp-2", "slow fdatasync"))
    (path := tmp_path / "all.log").write_text("".join(line % one for one in said) * 2)

    add_files(found := LogDigest(), str(path))

    assert [(e.log, e.event.kind, e.count) for e in found.timeline] == [
        ("cp-1", "raft-leader", 2),
        ("cp-2", "fsync-slow", 2),
    ]
    assert found.troubles["cp-2"].name == "disk-slow"


def test_logs_of_the_same_name_keep_their_own_troubles(tmp_path: Path) -> None:
    found = LogDigest()
    for text in ("panic: removed all voters", "etcdserver: mvcc: database space exceeded"):
        (path := tmp_path / "etcd.log").write_text(text)
        add_files(found, str(path))

    assert {name: page.name for name, page in found.troubles.items()} == {
        "etcd": "raft-no-voter-left",
        "etcd (2)": "quota-reached",
    }


def test_a_closed_standard_input_is_an_empty_log(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("sys.stdin", None)

    assert main(["logs", "-"]) == 0
    sys.stdin.close()
    assert "The logs are empty." in capsys.readouterr().out


def test_a_pipe_is_read_from_its_first_line() -> None:
    read, write = os.pipe()
    with os.fdopen(write, "wb") as pipe:
        pipe.write(b"one line\n")
    with os.fdopen(read, "rb"):
        seen = list(offline.read_log_chunks(f"/dev/fd/{read}"))

    assert seen == [b"one line\n"]


@pytest.mark.parametrize(("command", "code"), [("logs", 64), ("explain", 1)])
@pytest.mark.parametrize(
    "damaged",
    [
        pytest.param(gzip.compress(b"a line\n")[:-10], id="cut off"),
        pytest.param(gzip.compress(b"")[:10] + b"\xff" * 20, id="no deflate data"),
        pytest.param(gzip.compress(b"a line\n")[:-8] + bytes(8), id="wrong checksum"),
    ],
)
def test_a_damaged_gzip_file_is_named(
    command: str, code: int, damaged: bytes, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "m1.log.gz"
    path.write_bytes(damaged)

    assert main([command, str(path)]) == code
    assert capsys.readouterr().err.startswith(f"etcdscope: {path}")


def test_an_empty_log(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["logs", "/dev/null"]) == 0
    assert "The logs are empty." in capsys.readouterr().out


# --- the digest -----------------------------------------------------------------------------------


def test_repeated_events_are_one_episode() -> None:
    seen = digest(*(LogEvent(AT + t, "fsync-slow", "warn", seconds=t + 1) for t in (0, 10, 39)))
    apart = digest(LogEvent(AT, "fsync-slow"), LogEvent(AT + GAP + 1, "fsync-slow"))

    (episode,) = seen.timeline
    assert (episode.since, episode.until, episode.count) == (AT, AT + 39, 3)
    assert episode.event.seconds == 40
    assert len(apart.timeline) == 2


def test_long_logs_do_not_grow_in_memory() -> None:
    events = [LogEvent(AT + 100 * n, "fsync-slow") for n in range(MOST_EPISODES + 10)]
    events += [
        LogEvent(AT, "request-slow", client=f"10.0.{n}", seconds=0.4)
        for n in range(2 * MOST_CLIENTS)
    ]
    seen = digest(*events)

    assert (len(seen.episodes), seen.dropped) == (MOST_EPISODES, 10)
    assert len(seen.requests) == MOST_CLIENTS + 1
    assert sum(row.count for row in seen.requests.values()) == 2 * MOST_CLIENTS


def test_serious_events_stay_on_a_truncated_timeline() -> None:
    events = [LogEvent(AT + 100 * n, "fsync-slow", "warn") for n in range(2 * MOST_ROWS)]
    broken = LogEvent(AT + 1, WAL_CORRUPT, "fatal", error="walpb: crc mismatch")

    page = "\n".join(line.plain for line in logs(digest(*events, broken), zone=UTC))

    assert "etcd cannot read the WAL: walpb: crc mismatch" in page
    assert f"{MOST_ROWS + 1} less important episodes omitted" in page


def test_summary_without_an_election() -> None:
    broken = LogEvent(AT, WAL_CORRUPT, "fatal", error="walpb: crc mismatch")

    page = [line.plain for line in logs(digest(broken), zone=UTC)]

    assert "Summary   etcd cannot read the WAL." in page


def test_clean_shutdown_of_3_6_is_not_on_the_timeline() -> None:
    """Five lines of level error a member."""
    errors = [LogEvent(AT, "server-stopped", "error") for _ in range(5)]

    assert digest(*errors).timeline == []


def test_caveat_for_etcds_slow_disk_message() -> None:
    late = LogEvent(AT, "heartbeat-late", "warn", peer="28cf", seconds=0.4)

    page = "\n".join(line.plain for line in logs(digest(late), zone=UTC))

    assert "no fsync took longer than 1 s. CPU starvation" in page


def test_unknown_messages_are_listed_with_their_numbers() -> None:
    seen = digest(*(LogEvent(AT, "unknown", text="a new thing #") for _ in range(7)))

    page = "\n".join(line.plain for line in logs(seen, zone=UTC))

    assert "the timeline does not know (7)" in page
    assert "     7  a new thing #" in page
    assert objects(seen).unknown == [UnknownObject("a new thing #", 7)]


def test_a_sentence_names_the_peer() -> None:
    event = LogEvent(AT, "leader-lost", peer="28cf", term=3)

    assert sentence(event, 1, {"28cf": "m2"}) == "the member lost its leader; peer m2; term 3"


@pytest.mark.parametrize(
    "layout",
    [
        (
            '{{"level":"warn","ts":"2027-01-09T22:38:37.5Z","caller":"embed/config_logging.go:194",'
            '"msg":"rejected connection on client endpoint","remote-addr":"127.0.0.1:45680",'
            '"server-name":"{}","error":"{}"}}\n'
        ),
        (
            '2027-01-09 22:38:37.500000 I | embed: rejected connection from "127.0.0.1:45680"'
            ' (error "{1}", ServerName "{0}")\n'
        ),
    ],
    ids=["json", "capnslog"],
)
def test_the_probes_of_an_audit_are_harmless_and_hide_no_client(
    layout: str, tmp_path: Path
) -> None:
    anonymous, old = "tls: client didn't provide a certificate", "tls: client offered only"
    lines = (
        (AUDIT_SERVER_NAME, anonymous),
        ("", f"{old} unsupported versions: [{AUDIT_TLS_VERSION} 302 301]"),
        ("", anonymous),
        ("", f"{old} unsupported versions: [302 301]"),
        (AUDIT_SERVER_NAME, anonymous),
    )
    (tmp_path / "m1.log").write_text("".join(layout.format(*line) for line in lines))
    add_files(one := LogDigest(), str(tmp_path / "m1.log"))

    probes, clients = (row.plain for row in logs(one, zone=UTC, width=200)[-2:])

    assert "harmless probe of `etcdscope audit`; 3 times" in probes
    assert ("△" in probes, "△ a TLS handshake failed; 2 times" in clients) == (False, True)
