"""Parses etcdctl output in any format, including endpoints that appear only in its errors."""

from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from itertools import pairwise
from typing import Final

from etcdscope.core.reference.patterns import Patterns
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.cleanup.prefixes import without_prefixes
from etcdscope.tools.explain.paste.outputs.responses import read_fields, read_json
from etcdscope.tools.explain.paste.outputs.rows import EtcdctlOutput, Kind, Row, SparseRow
from etcdscope.tools.explain.paste.outputs.simple import read_simple
from etcdscope.tools.explain.paste.outputs.tables import read_table, read_talos

_UNREACHED: Final = regex(
    r"^Failed to get the (?:status|hash) of endpoint (?P<endpoint>\S+) \((?P<error>.*(?=\))|[^>]*)"
)
# The client logs this warning first, so a truncated text may have it without the endpoint's row.
_TIMED_OUT: Final = regex(
    r'"target":"[\w-]++://[^/"]*+/(?!127\.|localhost)([\w.\-]++:\d++)","attempt":\d++,'
    r'"error":"rpc error: code = DeadlineExceeded'
)
# A prefilter with a marker for each output format. Most texts match none and are not parsed.
_OUTPUT_MARKERS: Final = (
    r"(?m)RAFT TERM|HEALTH|\bHASH\b|PEER (?:ADDRS|URLS)|MEMBER +ALARM|is (?:un)?healthy: "
    r"|\bmember \w+ is (?:healthy|unhealthy|unreachable)|: (?:name=\S* )?peerURLs="
    r"|ENDPOINT +[|│] +ID |\{\"Endpoint\":|\{\"header\":\{\"cluster_id"
    r"|raft_?[tT]erm|HashKV|\"(?:members|alarms|health)\"|memberID:\d+ alarm|, (?:un)?started, "
    r"|\"(?:RaftTerm|Health)\" : |, \d+\.\d+\.\d+[^,\s]*, .*(?:true|false|B), |:\d+, \d+(?:, \d+)?$"
)
# The column without which a row cannot be evaluated.
_REQUIRED_COLUMN: Final[Mapping[Kind, str]] = {
    "status": "id", "health": "health", "hashkv": "hash", "members": "client_addrs",
    "alarms": "alarm", "revisions": "revision",
}  # fmt: skip
_LEARNER: Final = "rpc not supported for learner"


@cache
def _output_markers() -> Patterns:
    return Patterns([_OUTPUT_MARKERS])


def parse_output(text: str) -> EtcdctlOutput | None:
    """Parse the etcdctl output in a text, or return None if there is none."""
    if not _output_markers().found_in(text):
        return None
    candidates = without_prefixes(
        text.splitlines(), lambda line: bool(_output_markers().found_in(line))
    )
    outputs = list(filter(None, map(_parse_lines, candidates)))
    # A table parses with any line prefix, but the errors for its missing endpoints do not.
    same_kind = (output for output in outputs if output.kind == outputs[0].kind)
    return max(
        same_kind, key=lambda output: (len(output.rows), len(output.unreachable)), default=None
    )


def _parse_lines(lines: list[str]) -> EtcdctlOutput | None:
    parsers = read_json, read_table, read_talos, read_simple, read_fields
    output = next(filter(None, (read(lines) for read in parsers)), None)
    if output is None:
        return None
    output = _drop_truncated_row(output)
    rows = (*_mark_learners(output.rows, lines), *_timed_out_rows(output, lines))
    return output._replace(rows=tuple(map(SparseRow, rows)), unreachable=find_unreachable(lines))


def _drop_truncated_row(output: EtcdctlOutput) -> EtcdctlOutput:
    """Drop a truncated last row, so that a partial hash is not reported as a mismatch."""
    if not output.rows:
        return output
    *others, last = output.rows
    value = last.get(column := _REQUIRED_COLUMN[output.kind], "")
    longer = {row.get(column, "") for row in others} - {value}
    is_truncated = any(other.startswith(value) for other in longer) and column in ("hash", "health")
    if output.kind == "members":
        is_truncated = "is_learner" in output.rows[0] and "is_learner" not in last
        if last.get("status") == "unstarted":  # it has no client URL yet
            value = last.get("peer_addrs", "")
    if is_truncated or (output.truncated and not value):
        return output._replace(rows=tuple(others), truncated=True)
    return output


def find_unreachable(lines: Iterable[str]) -> dict[str, str]:
    """Return the error of each endpoint that etcdctl could not query."""
    return {
        match["endpoint"]: _LEARNER if _LEARNER in before else match["error"]  # its last retry
        for before, line in pairwise(["", *lines])
        if (match := _UNREACHED.match(line.lstrip()))
    }


def _mark_learners(rows: tuple[Row, ...], lines: list[str]) -> Iterator[Row]:
    """Mark the rows of learners. etcdctl retries until it times out, and only logs the reason."""
    refusals = [line for line in lines if _LEARNER in line and '"target"' in line]
    for row in rows:
        target = f'/{row.get("endpoint", "").rpartition("/")[2]}"'
        refused = row.get("error") and any(target in line for line in refusals)
        yield {**row, "error": _LEARNER} if refused else row


def _timed_out_rows(output: EtcdctlOutput, lines: list[str]) -> Iterator[Row]:
    """Yield a row for each endpoint that only a warning names, where all rows are healthy."""
    if output.kind != "health" or any(
        row.get("health") not in ("true", "healthy") for row in output.rows
    ):
        return
    for endpoint in dict.fromkeys(target for line in lines for target in _TIMED_OUT.findall(line)):
        if not any(endpoint in row.get("endpoint", "") for row in output.rows):
            yield {"endpoint": endpoint, "health": "false", "error": "context deadline exceeded"}
