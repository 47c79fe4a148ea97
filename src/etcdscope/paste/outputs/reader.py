"""Finds an output in a text, and the endpoints that only etcdctl's complaints name."""

from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from itertools import pairwise
from typing import Final

from etcdscope.model.regex import regex
from etcdscope.paste.cleanup.prefixes import without_margin
from etcdscope.paste.outputs.responses import read_fields, read_json
from etcdscope.paste.outputs.rows import Kind, Printed, Row, WholeRow
from etcdscope.paste.outputs.simple import read_simple
from etcdscope.paste.outputs.tables import read_table, read_talos
from etcdscope.reference.patterns import Patterns

_UNREACHED: Final = regex(
    r"^Failed to get the (?:status|hash) of endpoint (?P<endpoint>\S+) \((?P<error>.*(?=\))|[^>]*)"
)
# The client's warning, which comes first: a text that was cut may lack that endpoint's own line.
_TIMED_OUT: Final = regex(
    r'"target":"[\w-]++://[^/"]*+/(?!127\.|localhost)([\w.\-]++:\d++)","attempt":\d++,'
    r'"error":"rpc error: code = DeadlineExceeded'
)
# Some text of each output; most texts have none, and need no closer look.
_SIGNS: Final = (
    r"(?m)RAFT TERM|HEALTH|\bHASH\b|PEER (?:ADDRS|URLS)|MEMBER +ALARM|is (?:un)?healthy: "
    r"|\bmember \w+ is (?:healthy|unhealthy|unreachable)|: (?:name=\S* )?peerURLs="
    r"|ENDPOINT +[|│] +ID |\{\"Endpoint\":|\{\"header\":\{\"cluster_id"
    r"|raft_?[tT]erm|HashKV|\"(?:members|alarms|health)\"|memberID:\d+ alarm|, (?:un)?started, "
    r"|\"(?:RaftTerm|Health)\" : |, \d+\.\d+\.\d+[^,\s]*, .*(?:true|false|B), |:\d+, \d+(?:, \d+)?$"
)
# Without this column a row says nothing.
_TELLING: Final[Mapping[Kind, str]] = {
    "status": "id", "health": "health", "hashkv": "hash", "members": "client_addrs",
    "alarms": "alarm", "revisions": "revision",
}  # fmt: skip
_LEARNER: Final = "rpc not supported for learner"


@cache
def _signs() -> Patterns:
    return Patterns([_SIGNS])


def printed(text: str) -> Printed | None:
    """Return what etcdctl printed; None if the text has none of it."""
    if not _signs().found_in(text):
        return None
    copies = without_margin(text.splitlines(), lambda line: bool(_signs().found_in(line)))
    found = list(filter(None, map(_of_lines, copies)))
    # A table is found behind any margin; the endpoints that it lacks are not.
    alike = (one for one in found if one.kind == found[0].kind)
    return max(alike, key=lambda one: (len(one.rows), len(one.unreached)), default=None)


def _of_lines(lines: list[str]) -> Printed | None:
    forms = read_json, read_table, read_talos, read_simple, read_fields
    found = next(filter(None, (read(lines) for read in forms)), None)
    if found is None:
        return None
    found = _without_half_row(found)
    rows = (*_with_learner(found.rows, lines), *_timed_out(found, lines))
    return found._replace(rows=tuple(map(WholeRow, rows)), unreached=unreached_in(lines))


def _without_half_row(found: Printed) -> Printed:
    """Leave out a last row that ends too early: half a hash is no other hash."""
    if not found.rows:
        return found
    *others, last = found.rows
    value = last.get(column := _TELLING[found.kind], "")
    longer = {row.get(column, "") for row in others} - {value}
    is_half = any(one.startswith(value) for one in longer) and column in ("hash", "health")
    if found.kind == "members":
        is_half = "is_learner" in found.rows[0] and "is_learner" not in last
        if last.get("status") == "unstarted":  # it has no client URL yet
            value = last.get("peer_addrs", "")
    if is_half or (found.cut and not value):
        return found._replace(rows=tuple(others), cut=True)
    return found


def unreached_in(lines: Iterable[str]) -> dict[str, str]:
    """Return the endpoints that etcdctl could not ask, with the reason."""
    return {
        match["endpoint"]: _LEARNER if _LEARNER in before else match["error"]  # its last retry
        for before, line in pairwise(["", *lines])
        if (match := _UNREACHED.match(line.lstrip()))
    }


def _with_learner(rows: tuple[Row, ...], lines: list[str]) -> Iterator[Row]:
    """Yield the rows. etcdctl asks a learner until its time is over; only its warnings say so."""
    refusals = [line for line in lines if _LEARNER in line and '"target"' in line]
    for row in rows:
        target = f'/{row.get("endpoint", "").rpartition("/")[2]}"'
        refused = row.get("error") and any(target in line for line in refusals)
        yield {**row, "error": _LEARNER} if refused else row


def _timed_out(found: Printed, lines: list[str]) -> Iterator[Row]:
    """Yield a row for each endpoint that only a warning names, where all rows are healthy."""
    if found.kind != "health" or any(
        r.get("health") not in ("true", "healthy") for r in found.rows
    ):
        return
    for endpoint in dict.fromkeys(one for line in lines for one in _TIMED_OUT.findall(line)):
        if not any(endpoint in row.get("endpoint", "") for row in found.rows):
            yield {"endpoint": endpoint, "health": "false", "error": "context deadline exceeded"}
