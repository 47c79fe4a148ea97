"""A trouble keeps its answer, whoever passes it on and however it was copied."""

import csv
import io
import json
import textwrap
from collections.abc import Callable
from functools import cache

import pytest
from tests.tools.explain.paste.test_cases import FOLDER, answer
from tests.tools.explain.paste.test_kinds import KINDS
from tests.tools.explain.paste.test_outputs import OUTPUTS
from tests.tools.explain.paste.test_whole_logs import start_of

from etcdscope.clients.etcd.logs.wrappings import unwrap_csv_row
from etcdscope.tools.explain.paste.cleanup.joined_lines import split_joined_lines
from etcdscope.tools.explain.paste.cleanup.markup import strip_markup
from etcdscope.tools.explain.paste.outputs.reader import parse_output

LOGS = ("01", "03", "06", "13", "16", "20", "24", "30", "32", "45")


def _each(change: Callable[[str], str]) -> Callable[[str], str]:
    return lambda text: "\n".join(map(change, text.splitlines()))


def _csv(*columns: str, delimiter: str = ",") -> Callable[[str], str]:
    """Return an export with these cells in each row, and the line in place of the empty one."""

    def exported(text: str) -> str:
        file = io.StringIO()
        writer = csv.writer(file, delimiter=delimiter)
        writer.writerow("field" if cell else "message" for cell in columns)
        writer.writerows([cell or line for cell in columns] for line in text.splitlines())
        return file.getvalue()

    return exported


def _one_line(text: str) -> str:
    return " ".join(text.split())


def _result(text: str, indent: int | None) -> str:
    result = {"rc": 0, "stdout": text, "stdout_lines": text.splitlines()}
    return f"changed: [cp-1] => {json.dumps(result, indent=indent)}"


EXPORTS = {
    "csv-kibana": _csv("Feb 3, 2026 @ 11:58:05.123", "cp-1", ""),
    "csv-grafana": _csv('{"app": "db", "pod": "db-0"}', "2026-02-03 11:58:05", "", "17_a3f"),
    "csv-cloudwatch": _csv("1770119885123", ""),
    "csv-splunk": _csv("", "2026-02-03T11:58:05.123+0000", "cp-1"),
    "csv-excel": _csv("03.02.2026 11:58:05", "", "stderr", delimiter=";"),
}
MARGINS: dict[str, Callable[[str], str]] = {
    "quoted": _each(lambda line: f"> {line}"),
    "indented": _each(lambda line: f"    {line}"),
    "timestamps": _each(lambda line: f"2026-02-03T11:58:05.123456789Z {line}"),
    "jenkins": _each(lambda line: f"[2026-02-03 11:58:05] {line}"),
    "journal": _each(lambda line: f"Feb 03 11:58:05 cp-1 check.sh[107]: {line}"),
    "kubectl": _each(lambda line: f"[pod/check-1/main] {line}"),
    "stern": _each(lambda line: f"check-1 main {line}"),
    "compose": _each(lambda line: f"check-1  | {line}"),
    "pdsh": _each(lambda line: f"cp-1: {line}"),
    "ansible": lambda text: _result(text, None),
    "ansible-verbose": lambda text: _result(text, 4),
    "ansible-debug": lambda text: json.dumps({"out.stdout_lines": text.splitlines()}, indent=4),
    "ansible-yaml": _each(lambda line: "  - '{}'".format(line.replace("'", "''"))),
    "csv": EXPORTS["csv-kibana"],
}
COPIES: dict[str, Callable[[str], str]] = {
    "docker-desktop": _each(lambda line: f"2026-02-03 11:58:05 {line}"),
    "grafana": _each(lambda line: f"  |   | 2026-02-03 11:58:05 | {line}"),
    "french-journal": _each(lambda line: f"févr. 03 11:58:05 cp-1 etcd[107]: {line}"),
    "k9s": _each(lambda line: f"│ {line} │"),
    "k0s": _each(lambda line: f'time="x" level=info msg={json.dumps(line)} component=etcd'),
    "html": _each(lambda line: line.replace('"', "&quot;").replace(">", "&gt;")),
    "terminal": _each(lambda line: "\n".join(line[at : at + 80] for at in range(0, len(line), 80))),
    "mail": _each(
        lambda line: textwrap.fill(line, 76, break_long_words=False, break_on_hyphens=False)
    ),
    "ansible": lambda text: f"fatal: [cp-1]: FAILED! => {json.dumps({'rc': 1, 'stderr': text})}",
    **EXPORTS,
    "csv-one-column": _csv(""),
    "one-line": _one_line,
    "one-line-compose": lambda text: _one_line(MARGINS["compose"](text)),
    "one-line-timestamps": lambda text: _one_line(MARGINS["timestamps"](text)),
}
CLIENTS = {
    "patroni": "2026-02-03 10:11:12,123 ERROR: Failed to get list of machines from"
    " https://db-1:2379/v3: %s",
    "apisix": "2026/02/03 10:11:12 [error] 51#51: *13 [lua] config_etcd.lua:193: failed to fetch"
    " data from etcd: %s,  etcd key: /apisix/routes",
    "milvus": '[2026/02/03 10:11:12.036 +08:00] [WARN] [a/b.go:2] ["failed to connect to etcd"]'
    ' [error="%s"]',
    "apiserver": "F0203 10:11:12.123456 1 instance.go:291] error creating storage factory: %s",
    "kubespray": "TASK [etcd : Configure | Wait for etcd cluster to be healthy] ****\n"
    'fatal: [cp-1]: FAILED! => {"rc": 1, "stderr": "Error: %s"}',
    "unknown": '{"level":"error","msg":"cannot save to etcd","err":"no luck (%s), giving up"}',
}
REASONS = {
    "etcdserver: too many requests": "etcdserver: too many requests",
    "etcdserver: no leader": "no-quorum",
    "dial tcp 10.0.0.7:2379: connect: no route to host": "no route to host",
    "remote error: tls: bad certificate": "client-certificate-missing",
    "[Errno -2] Name or service not known": "name-unresolved",
    "PKIX path building failed": "certificate-of-another-authority",
}


@cache
def _cause(original: str) -> str:
    return answer(original).name


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("copy", COPIES)
@pytest.mark.parametrize("case", LOGS)
def test_a_copy_of_a_log_has_the_same_answer(case: str, copy: str) -> None:
    text = next(FOLDER.glob(f"{case}-*")).read_text()

    assert answer(COPIES[copy](text)).name == _cause(text)


@pytest.mark.parametrize("reason", REASONS)
@pytest.mark.parametrize("client", CLIENTS)
def test_the_reason_comes_before_the_client_that_fails(client: str, reason: str) -> None:
    assert answer(CLIENTS[client] % reason).name == REASONS[reason]


def test_a_line_that_jq_has_indented_is_one_line() -> None:
    line = {"level": "warn", "msg": "slow fdatasync", "took": "2.5s"}

    assert "2.5 s" in answer(json.dumps(line, indent=2)).says


def test_a_crash_behind_a_time_is_no_line_of_a_client() -> None:
    text = (
        "2026-02-03 11:58:05 2026-02-03 10:58:05.443378 I | mvcc: store.index: compact 2399\n"
        "2026-02-03 11:58:06 fatal error: index out of range"
    )

    assert answer(text).name == "crashed"


@pytest.mark.exhaustive
@pytest.mark.parametrize("export", EXPORTS)
def test_a_long_export_is_read_row_by_row(export: str) -> None:
    crash = "2026-02-03 11:58:05.443378 C | etcdmain: nobody has ever seen this, really"
    text = start_of("3.4.23-capnslog") * 10 + crash

    assert answer(EXPORTS[export](text)).lines == answer(text).lines


@pytest.mark.parametrize(
    "line",
    ["2026-02-03 10:11:12,123 ERROR: no luck, again", "2026-02-03 10:11:12", "ids 1,1770119885,3"],
)
def test_a_comma_makes_no_row(line: str) -> None:
    assert unwrap_csv_row(line) is None


@pytest.mark.parametrize("version", ["3.4.23-capnslog", "3.5.30"])
@pytest.mark.parametrize("margin", ["timestamps", "journal", "compose"])
def test_lines_that_were_run_together_are_parted_where_they_were(margin: str, version: str) -> None:
    lines = [one for one in start_of(version).splitlines() if one.startswith(("20", "{", "raft"))]
    text = MARGINS[margin]("\n".join(lines))

    assert split_joined_lines(text.replace("\n", " ")) == _each(str.rstrip)(text)


@pytest.mark.parametrize(
    "line",
    [
        'time="2026-02-03T11:58:05Z" level=info msg="it said E0203 11:58:05.123456 1 a.go:1] no"',
        "E0203 11:58:05.123456 1 a.go:1] recovered from a panic: index out of range",
        'I0203 11:58:05.123456 1 a.go:1] Readiness probe failed: {"level":"warn","msg":"no"}',
        'Feb 03 11:58:05 cp-1 etcd[107]: {"level":"warn","msg":"no"}',
    ],
)
def test_a_line_that_quotes_another_stays_whole(line: str) -> None:
    assert split_joined_lines(line) == line


@cache
def _plain(output: str) -> object:
    return parse_output(OUTPUTS[output])


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("margin", MARGINS)
def test_an_output_of_etcdctl_is_the_same_behind_a_margin(margin: str) -> None:
    # An export has no empty lines, and only these part the rows of `-w fields`.
    names = [name for name in OUTPUTS if margin != "csv" or not name.endswith("fields")]
    copies = {name: strip_markup(MARGINS[margin](OUTPUTS[name])) for name in names}

    assert [name for name in copies if parse_output(copies[name]) != _plain(name)] == []


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("margin", MARGINS)
@pytest.mark.parametrize("output", ["health-down.simple", "hashkv-down.table"])
def test_an_output_of_etcdctl_has_the_same_answer_behind_a_margin(output: str, margin: str) -> None:
    text = OUTPUTS[f"3.5-{output}"]

    assert answer(MARGINS[margin](text)).name == _cause(text)


@pytest.mark.parametrize("form", ["table", "simple"])
@pytest.mark.parametrize("command", ["status", "health", "members"])
def test_an_output_of_etcdctl_has_the_same_answer_in_one_line(command: str, form: str) -> None:
    text = OUTPUTS[f"3.5-{command}-ok.{form}"]

    assert answer(_one_line(text)).says == answer(text).says


@pytest.mark.parametrize("margin", MARGINS)
def test_a_table_keeps_its_first_column(margin: str) -> None:
    text = MARGINS[margin](OUTPUTS["3.5-status-ok.table"])

    assert "http://127.0.0.1:33171 leads" in answer(text).says


def test_a_crash_that_was_run_into_a_harmless_line_is_a_crash() -> None:
    text = (
        "2026-02-03 10:58:05.443378 I | mvcc: finished scheduled compaction at 2399 (took 1ms)"
        " fatal error: index out of range"
    )

    assert answer(text).name == "crashed"


def test_the_first_row_is_not_lost_behind_the_command() -> None:
    text = (
        "$ etcdctl endpoint status"
        " https://a:2379, b6067e89bc519bf, 3.5.21, 30 MB, false, false, 5, 21, 21,"
        " https://b:2379, b46e1489cfac49d9, 3.4.30, 30 MB, true, false, 5, 21, 21,"
    )

    assert answer(text).name == "versions-differ"


@pytest.mark.parametrize(
    "name",
    [
        "crashed-in-database",
        "entry-of-newer-version",
        "pod-pending",
        "control-plane-node-down",
        "revisions-differ",
        "metrics-show-slow-disk",
        "metrics-show-full-database",
    ],
)
def test_stacks_tables_and_metrics_have_the_same_answer_in_one_line(name: str) -> None:
    texts = [str(kind.values[0]) for kind in KINDS if kind.values[1] == name]

    assert {answer(_one_line(text)).name for text in texts} == {name}


@pytest.mark.parametrize("copy", [str, _one_line])
@pytest.mark.parametrize("command", ["status", "health", "members", "hashkv"])
def test_json_is_read_behind_a_prompt_and_jq(command: str, copy: Callable[[str], str]) -> None:
    text = OUTPUTS[f"3.5-{command}-ok.json"]
    shown = f"$ etcdctl -w json … | jq\n{json.dumps(json.loads(text), indent=2)}\n$"

    assert answer(copy(shown)).says == answer(text).says


@pytest.mark.parametrize("form", ["table", "simple", "json"])
def test_an_endpoint_that_failed_is_not_lost_in_one_line(form: str) -> None:
    assert answer(_one_line(OUTPUTS[f"3.5-hashkv-down.{form}"])).name == "endpoint-down"


@pytest.mark.parametrize("reason", ["bucket backups does not exist", "version mismatch"])
def test_common_words_of_another_program_are_no_damaged_database(reason: str) -> None:
    said = f"the nightly job cannot upload the backup of etcd: {reason}"
    text = f'time="2026-02-03T11:58:05Z" level=error msg="{said}"'

    assert answer(text).name == "not-understood"
