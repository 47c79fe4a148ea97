"""``etcdscope logs`` says what `explain` says, hides no error, and takes no time from today."""

import json
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

import pytest
from tests.tools.explain.paste.test_cases import CASES, answer, path

from etcdscope.cli import main

Logs = Callable[..., str]
SLOW = '{"level":"warn","ts":"2022-01-01T00:00:05.000+0100","msg":"slow fdatasync","took":"3s"}'
OLD = "cp-1 etcd[1]: sync duration of 7.4s, expected less than 1s"
WELL = '{"level":"info","caller":"etcdserver/server.go:1","msg":"ready to serve client requests"}'


@pytest.fixture
def logs(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Logs:
    def run(text: str, *flags: str) -> str:
        (tmp_path / "m1.log").write_text(text)
        main(["logs", str(tmp_path / "m1.log"), *flags])
        return capsys.readouterr().out

    return run


@pytest.mark.parametrize("case", [one for one in CASES if one[:2] not in ("47", "50")])  # names
@pytest.mark.exhaustive_sampled
def test_a_case_gets_the_sentence_of_explain(case: str, logs: Logs) -> None:
    assert answer(str(path(case))).says in logs(path(case).read_text())


@pytest.mark.parametrize(
    "line",
    [
        "F0305 10:00:01.000000       1 x.go:1] the flux broke",
        "E0305 10:00:01.000000       1 x.go:1] the flux broke",
        '{"__REALTIME_TIMESTAMP":"1709632800000000","PRIORITY":"2","MESSAGE":"the flux broke"}',
        '{\n\t"MESSAGE" : "{\\"level\\":\\"error\\",\\"msg\\":\\"the flux broke\\"}"\n}',
    ],
)
def test_an_unknown_error_is_no_all_clear(line: str, logs: Logs) -> None:
    assert "does not know the most serious message" in logs(line)
    assert answer(f"{WELL}\n{line}").name == "not-understood"


def test_an_unknown_error_is_shown_beside_a_known_trouble(logs: Logs) -> None:
    assert "Not known: error flux" in logs(SLOW + '\n{"level":"error","msg":"flux"}')


@pytest.mark.parametrize(
    ("text", "begins"),
    [
        (f"Dec 31 23:59:58 {OLD}\nJan 01 00:00:05 cp-1 etcd[1]: {SLOW}", "2021-12-31 22:59:58"),
        (
            (
                "-- Logs begin at Mon 2021-03-01 10:00:00 UTC,"
                f" end at Mon 2021-12-20 19:00:00 UTC. --\nMar 05 10:19:19 {OLD}"
            ),
            "2021-03-05 10:19:19",
        ),
        (f"a title\nFeb 29 18:00:05 {OLD}", "02-29 18:00:05"),
        ("W0821 23:03:24.000000       1 x.go:1] etcdserver: no leader", "08-21 23:03:24"),
        (f"kube-system etcd-cp-1 etcd {SLOW}", "2021-12-31 23:00:05"),
        (f"fd00::5: {SLOW}", "2021-12-31 23:00:05"),
        (f"Tue 2024-03-05 10:00:00 UTC {OLD}", "2024-03-05 10:00:00"),
    ],
)
def test_a_time_comes_from_the_line_or_its_neighbours(text: str, begins: str, logs: Logs) -> None:
    (log,) = json.loads(logs(text, "--json"))["logs"]

    form = "%Y-" * (not log.get("year_guessed")) + "%m-%d %X"
    assert datetime.fromtimestamp(log["begin"], UTC).strftime(form) == begins
    assert log["end"] - log["begin"] < 60


def test_a_log_without_times_gets_none(logs: Logs) -> None:
    assert logs(WELL).startswith("1 line, without a time")
    assert "begin" not in json.loads(logs(WELL, "--json"))["logs"][0]


def test_a_panic_that_go_repeats_counts_once(logs: Logs) -> None:
    found = json.loads(logs(path("13-tocommit-after-reset").read_text(), "--json"))

    assert [one["count"] for one in found["timeline"]] == [1]


def test_the_newest_line_may_come_first(logs: Logs) -> None:
    serves = '"level":"info","msg":"published local member to cluster","local-member-id":"abababab"'
    fails = '"level":"fatal","msg":"discovery failed","error":"wal: crc mismatch"'
    lines = (f'{{"ts":"2026-03-0{9 - n}T10:00:00Z",{serves if n else fails}}}\n' for n in range(6))

    assert "\nThis member's write-ahead log is damaged" in logs("".join(lines))
