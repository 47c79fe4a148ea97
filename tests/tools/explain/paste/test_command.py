"""``etcdscope explain``: one door for words, files and standard input."""

import gzip
import io
import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from jsonschema import Draft202012Validator
from tests.tools.explain.paste.test_cases import CASES, path

from etcdscope.cli import main
from etcdscope.cli.commands.explain_input import ExplainArguments, explained, parse_arguments

SCHEMA = Path(__file__).parents[4] / "schemas" / "explain.schema.json"
UNKNOWN = '{"level":"error","caller":"embed/etcd.go:1","msg":"the flux capacitor broke"}'


@pytest.mark.parametrize(
    ("words", "found"),
    [
        (["no", "leader"], ExplainArguments(("no", "leader"))),
        (["--json", "a.log"], ExplainArguments(("a.log",), json=True)),
        (["a.log", "--color=never"], ExplainArguments(("a.log",), colour="never")),
        (["--color", "always", "x"], ExplainArguments(("x",), colour="always")),
        (["--initial-cluster has a=b"], ExplainArguments(("--initial-cluster has a=b",))),
        (["--", "-x"], ExplainArguments(("-x",))),
        (["--help"], None),
        (["--color=pink"], None),
    ],
)
def test_only_known_flags_are_flags(words: list[str], found: ExplainArguments | None) -> None:
    assert parse_arguments(words) == found


def test_a_message_may_begin_like_a_flag(capsys: pytest.CaptureFixture[str]) -> None:
    message = (
        "--initial-cluster has a=http://a but missing from --initial-advertise-peer-urls=http://b"
    )

    assert main(["explain", message]) == 0
    assert "peer-urls-contradict" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("text", "name", "cause"),
    [
        (str(path("07-k3s-fdatasync-7s")), "disk-slow", "wal-fsync-slow"),
        ("metrics-show-slow-disk", "metrics-show-slow-disk", "wal-fsync-slow"),
        ("v2-path-not-found", "v2-path-not-found", "client-speaks-v2"),
        ("client-speaks-v2", "client-speaks-v2", "client-speaks-v2"),
    ],
    ids=["a log", "a detector", "another situation", "itself"],
)
def test_an_answer_names_its_cause_id(text, name, cause, capsys) -> None:
    assert main(["explain", "--json", text]) == 0
    found = json.loads(capsys.readouterr().out)
    assert main(["explain", "--verbose", text]) == 0
    printed = re.findall(r"Cause id +(\S+)", capsys.readouterr().out)

    Draft202012Validator(json.loads(SCHEMA.read_text())).validate(found)
    assert (found["name"], found["cause"]) == (name, cause)
    assert printed == ([] if cause == name else [cause])


def test_files_and_words_are_taken_together(capsys: pytest.CaptureFixture[str]) -> None:
    slow, panic = path("07-k3s-fdatasync-7s"), path("13-tocommit-after-reset").read_text()

    assert main(["explain", str(slow), panic]) == 0

    reported = capsys.readouterr().out
    assert "data-wiped" in reported.splitlines()[0]
    assert "fdatasync took 7.5 s" in reported  # beside it


def test_a_packed_file_is_read(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    packed = tmp_path / "etcd.log.gz"
    packed.write_bytes(gzip.compress(path("13-tocommit-after-reset").read_bytes()))

    assert main(["explain", str(packed)]) == 0
    assert "data-wiped" in capsys.readouterr().out


def test_what_is_not_understood_is_shown_and_fails(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["explain", UNKNOWN]) == 1
    assert "the flux capacitor broke" in capsys.readouterr().out


@pytest.mark.parametrize(
    "text", [*CASES, "member-down", "quorum", "etcdserver: no leader", UNKNOWN]
)
def test_json_keeps_to_its_schema(text: str, capsys: pytest.CaptureFixture[str]) -> None:
    main(["explain", "--json", str(path(text)) if text in CASES else text])

    Draft202012Validator(json.loads(SCHEMA.read_text())).validate(
        json.loads(capsys.readouterr().out)
    )


@pytest.mark.system
def test_standard_input_is_read_without_being_asked_for() -> None:
    code = "import sys; from etcdscope.cli import main; sys.exit(main(['explain']))"
    text = path("20-nospace-k3s-2026").read_bytes()
    run = subprocess.run(
        [sys.executable, "-c", code], input=text, capture_output=True, check=False, timeout=60
    )

    assert run.returncode == 0
    assert b"quota-reached-by-live-data" in run.stdout


@pytest.mark.parametrize(
    "text",
    [
        "etcd download failed: checksum error",
        "etcd client: version mismatch",
        "rsync: failed to copy",
    ],
)
def test_another_programs_error_is_no_damaged_file_of_etcd(
    text: str, capsys: pytest.CaptureFixture[str]
) -> None:
    main(["explain", text])

    assert not re.search("corrupt|damaged|member remove", capsys.readouterr().out)


@pytest.mark.parametrize(
    ("line", "name"),
    [
        ("cannot access data directory: mkdir m1.etcd: permission denied", "cannot access data"),
        ("panic: etcdserver: leader changed", "etcdserver: leader changed"),
        ("auth: role name is empty", "etcdserver: role name is empty"),
        ('{"level":"fatal","msg":"discovery failed","error":"auth: missing key data"}', "auth-tok"),
    ],
)
def test_a_short_line_is_read_like_a_pasted_one(line: str, name: str) -> None:
    found = explained([line])

    assert found
    assert found.name.startswith(name)


@pytest.mark.parametrize("packed", [False, True])
def test_a_pipe_with_a_name_is_read(packed: bool) -> None:
    text = path("16-wal-max-entry-size").read_bytes()
    read, write = os.pipe()
    os.write(write, gzip.compress(text) if packed else text)
    os.close(write)

    found = explained([f"/dev/fd/{read}"])

    os.close(read)
    assert found
    assert found.name == "wal-damaged"


def test_a_missing_log_is_an_error(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["explain", str(path("40-eof-probe-noise")), "m2.log"]) == 1
    assert "m2.log: no such file" in capsys.readouterr().err


@pytest.mark.system
@pytest.mark.parametrize("text", ["etcd_server_has_leader", "slow fdatasync took 7s on my etcd"])
def test_an_answer_does_without_what_is_slow_to_load(text: str) -> None:
    argv = [sys.executable, "-X", "importtime", "-m", "etcdscope", "explain", text]
    run = subprocess.run(argv, capture_output=True, text=True, check=True, timeout=60)

    assert not re.findall(r"cyclopts|detect\.catalog", run.stderr)


@pytest.mark.parametrize("ending", ["\r", "\r\n"])
@pytest.mark.parametrize("given", ["m1.log", "."], ids=["a file", "a folder"])
def test_any_line_ending_is_read(ending: str, given: str, tmp_path: Path) -> None:
    lines = (
        '{"level":"info","caller":"mvcc/hash.go:151","msg":"storing new hash"}',
        '{"level":"warn","caller":"wal/wal.go:805","msg":"slow fdatasync","took":"7s"}',
    )
    (tmp_path / "m1.log").write_bytes(ending.join(("The log of m1", *lines, "")).encode())
    (tmp_path / "health.txt").write_bytes(
        f"On m1:{ending}memberID:1 alarm:CORRUPT{ending}".encode()
    )

    found = explained([str(tmp_path / given)])

    assert found
    assert "one fdatasync took 7.0 s" in json.dumps(found.object())
    assert ("health.txt" in json.dumps(found.object())) == (given == ".")


def test_json_is_written_in_an_ascii_locale(monkeypatch: pytest.MonkeyPatch) -> None:
    written = io.BytesIO()
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(written, "ascii", write_through=True))

    assert main(["explain", "--json", "open /srv/größe/member/wal: no space left on device"]) == 0
    assert "größe" in json.dumps(json.loads(written.getvalue()), ensure_ascii=False)
