"""An exported log gives the result of the plain log, in `logs` and in `explain`."""

import bz2
import csv
import gzip
import io
import json
from datetime import datetime
from pathlib import Path

import pytest

from etcdscope.cli.commands.explain_input import explained
from etcdscope.clients.etcd.logs.exports import normalize_export
from etcdscope.inputs import zstd
from etcdscope.tools.logs.command import add_files
from etcdscope.tools.logs.digest import LogDigest
from etcdscope.tools.logs.objects import objects

FAULTS = Path(__file__).parents[3] / "recorded" / "faults"


def recorded(*names):
    text = "".join(
        gzip.decompress((FAULTS / f"3.5.{n}.log.gz").read_bytes()).decode() for n in names
    )
    return [json.loads(line) for line in text.splitlines() if line.startswith("{")]


def compact(record):
    return json.dumps(record, separators=(",", ":"), ensure_ascii=False)


def each(convert):
    return lambda records: "".join(convert(one) + "\n" for one in records)


def micros(record):
    return round(datetime.fromisoformat(record["ts"]).timestamp() * 1e6)


def journal(record, host="node"):
    return {
        "__REALTIME_TIMESTAMP": str(micros(record)),
        "_HOSTNAME": host,
        "MESSAGE": compact(record),
    }


def table(rows, delimiter=","):
    csv.writer(text := io.StringIO(), delimiter=delimiter).writerows(rows)
    return text.getvalue()


def rows(records):
    return [("Time", "Line"), *((one["ts"][:19], compact(one)) for one in records)]


EXPORTS = {
    "jq": each(lambda one: json.dumps(one, indent=2)),
    "spaced": each(json.dumps),
    "carriage returns": lambda records: "\r".join(map(compact, records)),
    "array": compact,
    "indented array": lambda records: json.dumps(records, indent=4),
    "array of lines": lambda records: json.dumps(list(map(compact, records))),
    "docker": each(
        lambda r: compact({"log": compact(r) + "\n", "stream": "stderr", "time": r["ts"]})
    ),
    "fluent bit": each(
        lambda r: compact({"log": compact(r), "stream": "stderr", "kubernetes": {}})
    ),
    "journal": each(lambda one: compact(journal(one))),
    "pretty journal": each(lambda r: json.dumps(journal(r), indent="\t", separators=(",", " : "))),
    "grafana": lambda records: compact(
        [
            {"line": compact(r), "timestamp": f"{micros(r)}000", "fields": {"job": "etcd"}}
            for r in records[::-1]
        ]
    ),
    "cloudwatch": lambda records: json.dumps(
        {"events": [{"timestamp": micros(r) // 1000, "message": compact(r)} for r in records]},
        indent=4,
    ),
    "csv": lambda records: table(rows(records)),
    "csv without header": lambda records: table(rows(records)[1:]),
    "csv from excel": lambda records: ("sep=;\r\n" + table(rows(records), ";")).encode("utf-16"),
    "tsv": lambda records: table(rows(records), "\t"),
    "bzip2 -1": lambda records: bz2.compress(each(compact)(records).encode(), 1),
    "zstd": lambda records: zstd.compress(each(compact)(records).encode()),
}


def result(content, folder):
    (file := folder / "etcd.log").write_bytes(
        content.encode() if isinstance(content, str) else content
    )
    add_files(digest := LogDigest(), str(file))
    found = objects(digest)
    return found.logs, found.timeline, found.requests, found.traces, explained([str(file)]).name


@pytest.fixture(scope="module")
def two_members(tmp_path_factory):
    records = recorded("slow-disk-leader-0.3.hit")
    later = json.loads(compact(records).replace('"name":"', '"name":"other-'))
    for one in later:
        one["ts"] = "2030" + one["ts"][4:]
        one.pop("initial-advertise-peer-urls", None)
    return records + later, result(each(compact)(records + later), tmp_path_factory.mktemp("plain"))


@pytest.mark.exhaustive
@pytest.mark.sampled(6)
@pytest.mark.parametrize("form", EXPORTS)
def test_an_export_gives_the_result_of_the_plain_log(form, two_members, tmp_path):
    records, plain = two_members

    assert result(EXPORTS[form](records), tmp_path) == plain
    assert len(plain[0]) == 2
    assert all(plain)


@pytest.mark.exhaustive
def test_interleaved_members_are_separated_by_their_host_or_pod(tmp_path):
    mixed = [(one, host) for one in recorded("kill-leader.other")[-30:] for host in ("a", "b")]
    of_journal = each(compact)(journal(*one) for one in mixed)
    of_csv = table(
        [("@timestamp", "pod", "message"), *((r["ts"], h, compact(r)) for r, h in mixed)]
    )

    for text in (of_journal, of_csv):
        assert [(log.name, log.lines) for log in result(text, tmp_path)[0]] == [
            ("a", 30),
            ("b", 30),
        ]


def test_a_panic_between_records_and_a_truncated_end_are_kept():
    record = {"level": "info", "msg": "took 3µs"}
    text = (
        f"{json.dumps(record, indent=2, ensure_ascii=False)}\npanic: no\n" * 3 + '{\n  "msg": "cut'
    )
    data = text.encode()
    chunks = [data[:60], *(bytes([one]) for one in data[60:])]

    assert (
        b"".join(normalize_export(chunks)).decode()
        == f"{compact(record)}\npanic: no\n" * 3 + '{\n"msg": "cut\n'
    )


def test_a_message_without_a_time_gets_that_of_its_row():
    text = b'timestamp,message\n1769826600000,"panic: no\nexit"\n'

    assert b"".join(normalize_export([text])) == b"2026-01-31T02:30:00+00:00 panic: no\nexit\n"


def test_the_json_of_etcdctl_is_no_export():
    text = json.dumps([{"Endpoint": "a:2379", "Status": {"raftTerm": 2}}], indent=2).encode()

    assert b"".join(normalize_export([text])) == text
