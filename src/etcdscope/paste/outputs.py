"""Reads what `etcdctl endpoint status|health|hashkv`, `member list` and `alarm list` print.

All forms of 3.4 to 3.7: table, simple, JSON and fields, and `talosctl etcd status|members|alarm`.
Other lines around them, such as a shell's prompt or the client's warnings, are passed over.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from typing import Any, Final, Literal, NamedTuple

import msgspec

from etcdscope.paste.cuts import closed_json, without_half_index
from etcdscope.paste.margins import without_margin
from etcdscope.reference.patterns import Patterns

Kind = Literal["status", "health", "hashkv", "members", "alarms", "revisions"]
Row = Mapping[str, str]

_HEX: Final = r"[0-9a-f]{5,16}"
# People mask parts of an address before they paste it: 10.*.*.1, <host>.
_ADDRESS: Final = r"[\w.:/\-\[\]*<>]+"
_SIMPLE: Final[tuple[tuple[Kind, re.Pattern[str]], ...]] = (
    (
        "health",
        re.compile(
            r"^(?P<endpoint>\S+) is (?P<health>healthy|unhealthy): [\w ]+: "
            r"(?:took = (?P<took>\S+)|(?P<error>.*))"
        ),
    ),
    (  # of the v2 API: `etcdctl cluster-health`
        "health",
        re.compile(
            rf"^member (?P<endpoint>{_HEX}) is (?P<health>healthy|unhealthy|unreachable)"
            r"(?:: (?P<error>.*))?$"
        ),
    ),
    (
        "members",
        re.compile(
            rf"^(?P<id>{_HEX}), (?P<status>started|unstarted), (?P<name>[^,]*), "
            r"(?P<peer_addrs>[^ ]*?)(?:,(?: |$)(?P<client_addrs>[^ ]*))?"
            r"(?:, (?P<is_learner>true|false))?$"
        ),
    ),
    (  # of the v2 API
        "members",
        re.compile(
            rf"^(?P<id>{_HEX})(?:\[(?P<status>unstarted)\])?: (?:name=(?P<name>\S*) )?"
            r"peerURLs=(?P<peer_addrs>\S*)(?: clientURLs=(?P<client_addrs>\S*))?(?: isLeader=\w+)?$"
        ),
    ),
    ("alarms", re.compile(r"^memberID:(?P<id>\d+) alarm:(?P<alarm>[A-Z]+)\s*$")),
    (
        "hashkv",
        re.compile(rf"^(?P<endpoint>{_ADDRESS}:\d+), (?P<hash>\d+)(?:, (?P<hash_revision>\d+))?$"),
    ),
)
# The columns of simple output: 3.4 and 3.5, then 3.6, which has six more.
_STATUS: Final = re.compile(
    rf"^(?P<endpoint>{_ADDRESS}), (?P<id>{_HEX}), (?P<version>\d++\.\d++\.\d++[^,]*+), "
    r"(?P<rest>.*)$"
)
_RAFT: Final = (
    "is_leader",
    "is_learner",
    "raft_term",
    "raft_index",
    "raft_applied_index",
    "errors",
)
_OLD: Final = ("db_size", *_RAFT)
_OLDEST: Final = ("db_size", "is_leader", "raft_term", "raft_index")  # 3.0 to 3.3
_NEW: Final = (
    *("storage_version", "db_size", "in_use", "percentage_not_in_use", "quota"),
    *_RAFT,
    *("downgrade_target_version", "downgrade_enabled"),
)
_BY_COLUMN: Final[Mapping[str, Kind]] = {
    "raft_term": "status", "health": "health", "hash": "hashkv", "peer_addrs": "members",
}  # fmt: skip
_FIRST_COLUMNS: Final = ("ENDPOINT", "ID")
_HEADER: Final = {"clusterid", "id", "revision", "raft_term"}
_FIELD: Final = re.compile(r'^"(\w+)" : (?!.*" : )(.*)$')
_UNREACHED: Final = re.compile(
    r"^Failed to get the (?:status|hash) of endpoint (?P<endpoint>\S+) \((?P<error>.*)\)"
)
# The client's warning, which comes first: a text that was cut may lack that endpoint's own line.
_TIMED_OUT: Final = re.compile(
    r'"target":"[\w-]++://[^/"]*+/(?!127\.|localhost)([\w.\-]++:\d++)","attempt":\d++,'
    r'"error":"rpc error: code = DeadlineExceeded'
)
# Names in JSON and fields that are not those of the table's columns in small letters.
_FIELDS: Final[Mapping[str, str]] = {
    "dbsize": "db_size", "dbsizeinuse": "in_use", "dbsizequota": "quota",
    "storageversion": "storage_version", "raftindex": "raft_index", "raftterm": "raft_term",
    "raftappliedindex": "raft_applied_index", "hashrevision": "hash_revision",
    "memberid": "id", "peerurl": "peer_addrs", "clienturl": "client_addrs",
    "islearner": "is_learner", "alarmtype": "alarm",
}  # fmt: skip
# talosctl's columns, named as etcdctl names them.
_TALOS: Final[Mapping[str, str]] = {
    "node": "endpoint", "member": "id", "hostname": "name", "learner": "is_learner",
    "protocol": "version", "storage": "storage_version", "peer_urls": "peer_addrs",
    "client_urls": "client_addrs",
}  # fmt: skip
_COLUMN: Final = re.compile(r"\S+(?: \S+)*")
_GAP: Final = re.compile(r"\s{2,}")
_TALOS_HEAD: Final = re.compile(r"NODE +(?:ID +HOSTNAME|MEMBER +(?:DB SIZE|ALARM)) ")
# Some text of each output; most texts have none, and need no closer look.
_SIGNS: Final = (
    r"(?m)RAFT TERM|HEALTH|\bHASH\b|PEER (?:ADDRS|URLS)|MEMBER +ALARM|is (?:un)?healthy: "
    r"|\bmember \w+ is (?:healthy|unhealthy|unreachable)|: (?:name=\S* )?peerURLs="
    r"|raft_?[tT]erm|HashKV|\"(?:members|alarms|health)\"|memberID:\d+ alarm|, (?:un)?started, "
    r"|\"(?:RaftTerm|Health)\" : |, \d+\.\d+\.\d+[^,\s]*, .*(?:true|false), |:\d+, \d+(?:, \d+)?$"
)
_LEARNER: Final = "rpc not supported for learner"
_BETWEEN: Final = re.compile(r"\}\s*^\{", re.MULTILINE)
_HEADERS: Final = re.compile(r'"member_id":(\d{1,20}),"revision":(\d{1,19})')
_MOST_STARTS: Final = 20
_HEX_DIGITS, _DIGITS = 16, 20  # of a member's id
_ALARMS: Final = {"1": "NOSPACE", "2": "CORRUPT"}


class Printed(NamedTuple):
    """Rows of one command. ``unreached``: endpoints that etcdctl could not ask, with the reason."""

    kind: Kind
    rows: tuple[Row, ...]
    unreached: Mapping[str, str] = {}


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
    found = _json(lines) or _table(lines) or _talos(lines) or _simple(lines) or _fields(lines)
    if found is None:
        return None
    rows = (*_with_learner(found.rows, lines), *_timed_out(found, lines))
    return found._replace(rows=tuple(map(WholeRow, rows)), unreached=unreached_in(lines))


def unreached_in(lines: Iterable[str]) -> dict[str, str]:
    """Return the endpoints that etcdctl could not ask, with the reason."""
    failed = filter(None, (_UNREACHED.match(line.lstrip()) for line in lines))
    return {match["endpoint"]: match["error"] for match in failed}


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


class WholeRow(dict[str, str]):
    """A row of an output that may be cut: a column that is not there is empty."""

    def __missing__(self, column: str) -> str:
        return ""


def _table(lines: list[str]) -> Printed | None:
    rows, head, margin = list[Row](), list[str](), 0
    for line in lines:
        cells = [cell.strip() for cell in line.strip().replace("│", "|").split("|")[1:-1]]
        if not head:  # a prefix may have bars too
            margin = next((at for at, cell in enumerate(cells) if cell in _FIRST_COLUMNS), 0)
        cells = cells[margin:]
        if len(cells) < 2:
            continue
        if not head:
            head = [cell.lower().replace(" ", "_") for cell in cells]
        elif len(cells) == len(head) and not cells[0] and rows:  # 3.4 breaks long errors
            more = {name: cell for name, cell in zip(head, cells, strict=True) if cell}
            rows[-1] = {n: f"{v} {more[n]}" if n in more else v for n, v in rows[-1].items()}
        elif len(cells) == len(head) and cells[0] not in _FIRST_COLUMNS:
            rows.append(dict(zip(head, cells, strict=True)))
    kind = next((kind for column, kind in _BY_COLUMN.items() if column in head), None)
    of_a_file = "total_keys" in head  # ``snapshot status``
    return Printed(kind, tuple(rows)) if kind and rows and not of_a_file else None


def _talos(lines: list[str]) -> Printed | None:
    """Read columns that begin where their names begin, or are separated by two spaces."""
    head = next((at for at, line in enumerate(lines) if _TALOS_HEAD.match(line)), None)
    if head is None:
        return None
    columns = list(_COLUMN.finditer(lines[head]))
    names = [one[0].lower().replace(" ", "_") for one in columns]
    starts = [one.start() for one in columns]
    rows = list[Row]()
    for line in lines[head + 1 :]:
        cells = [line[a:b] for a, b in zip(starts, [*starts[1:], None], strict=True)]
        if any(line[start - 1 : start].strip() for start in starts[1:]):  # no longer in line
            cells = _GAP.split(line.strip())
        row = {_TALOS.get(n, n): c.strip() for n, c in zip(names, cells, strict=False)}
        row = row if row.get("is_learner") else without_half_index(row)
        if re.fullmatch(_HEX, row.get("id", "")):
            row |= {"status": _started(row["name"])} if "name" in row else {}
            row |= {"is_leader": _word(row["leader"] == row["id"])} if "leader" in row else {}
            rows.append(row)
    kind: Kind = "status" if "leader" in names else "alarms" if "alarm" in names else "members"
    return Printed(kind, tuple(rows)) if rows else None


def _simple(lines: list[str]) -> Printed | None:
    for kind, pattern in _SIMPLE:
        found = [match for line in lines if (match := pattern.match(line.strip()))]
        if found:
            rows = tuple(_columns(match) for match in found)
            return Printed(kind, rows)
    status = [match for line in lines if (match := _STATUS.match(line.strip()))]
    return Printed("status", tuple(map(_status, status))) if status else None


def _columns(match: re.Match[str]) -> Row:
    """Return the columns that a line has: one that is cut off is not an empty one."""
    return {name: value for name, value in match.groupdict().items() if value is not None}


def _status(match: re.Match[str]) -> Row:
    cells = match["rest"].split(", ")
    new = re.fullmatch(r"(?:\d+\.\d+\.\d+)?", cells[0].strip()) is not None
    oldest = len(cells) == len(_OLDEST) and cells[2].isdigit()
    names = _NEW if new else _OLDEST if oldest else _OLD
    row = {name: match[name] for name in ("endpoint", "id", "version")}
    row |= {name: cell.strip(" ,") for name, cell in zip(names, cells, strict=False)}
    if names is _OLD:  # several errors have commas between them
        row["errors"] = ", ".join(cells[len(names) - 1 :]).strip(" ,")
    return row if oldest or match["rest"].endswith(",") else without_half_index(row)


def _json(lines: list[str]) -> Printed | None:
    text = "\n".join(lines)
    starts = [match.start() for match in re.finditer(r"^[^\S\n]*+[\[{]", text, re.MULTILINE)]
    for start in starts[:_MOST_STARTS]:
        whole = closed_json(text[start:])
        several = f"[{_BETWEEN.sub('},{', whole)}]"  # one after another, as jq prints them
        for piece in (whole, several, whole.replace("]\n[", ","), text[start:].split("\n", 1)[0]):
            try:
                found = _of_json(msgspec.json.decode(piece))
            except (ValueError, RecursionError):
                continue
            if found and (found := found if found.rows else _of_headers(text, found.kind)):
                return found
    return None


def _of_headers(text: str, kind: Kind) -> Printed | None:
    """Tell answers of several members from an empty list of alarms: both have only a header."""
    seen = dict[str, str](_HEADERS.findall(text))
    rows = tuple({"id": _id(member), "revision": seen[member]} for member in seen)
    if len(rows) > 1:
        return Printed("revisions", rows)
    return Printed(kind, ()) if kind == "alarms" else None


def _of_json(decoded: Any) -> Printed | None:  # noqa: ANN401  # whatever the JSON holds
    if isinstance(decoded, dict) and not decoded.keys() & {"Status", "HashKV"}:
        return _of_lists(decoded)
    decoded = [decoded] if isinstance(decoded, dict) else decoded
    rows = [one for one in decoded if isinstance(one, dict)] if isinstance(decoded, list) else []
    first = rows[0] if rows else {}
    if "Status" in first:
        return Printed("status", tuple(_flat(one, "Status") for one in rows))
    if "HashKV" in first:
        return Printed("hashkv", tuple(_flat(one, "HashKV") for one in rows))
    if "health" in first and "endpoint" in first:
        return Printed("health", tuple({k: _word(v) for k, v in one.items()} for one in rows))
    return None


def _of_lists(decoded: dict[str, Any]) -> Printed | None:
    if isinstance(members := decoded.get("members"), list):
        return Printed("members", tuple(_member(one) for one in members if isinstance(one, dict)))
    if "header" in decoded and "kvs" in decoded:
        return Printed("revisions", ())  # _of_headers reads them
    if decoded and not decoded.keys() - {"header", "alarms"}:
        alarms = _list(decoded.get("alarms"))
        return Printed("alarms", tuple(_alarm(one) for one in alarms if isinstance(one, dict)))
    return None


def _flat(decoded: dict[str, Any], key: str) -> Row:
    inner = _dict(decoded.get(key))
    header = _dict(inner.get("header"))
    flat = {_named(name): _word(value) for name, value in inner.items() if name != "header"}
    member = header.get("member_id")
    return flat | {
        "endpoint": str(decoded.get("Endpoint", "")),
        "id": _id(member),
        "cluster_id": str(header.get("cluster_id", "")),
        "revision": str(header.get("revision", "")),
        **({"is_leader": _word(member == inner.get("leader"))} if key == "Status" else {}),
    }


def _member(decoded: dict[str, Any]) -> Row:
    name = str(decoded.get("name", ""))
    return {
        "id": _id(decoded.get("ID")),
        "name": name,
        "status": _started(name),
        "peer_addrs": ",".join(map(str, _list(decoded.get("peerURLs")))),
        "client_addrs": ",".join(map(str, _list(decoded.get("clientURLs")))),
        "is_learner": _word(decoded.get("isLearner", False)),
    }


def _alarm(decoded: dict[str, Any]) -> Row:
    kind = str(decoded.get("alarm", ""))
    return {"id": str(decoded.get("memberID", "")), "alarm": _ALARMS.get(kind, kind)}


def _fields(lines: list[str]) -> Printed | None:
    """Read `-w fields`: a field a line. A field that comes again begins the next row."""
    rows = [dict(row) for row in _field_rows(lines)]
    for kind, sign in (("status", "raft_applied_index"), ("health", "health"), ("hashkv", "hash"),
                       ("members", "peer_addrs"), ("alarms", "alarm")):  # fmt: skip
        fitting = tuple(row for row in rows if sign in row)
        if fitting:
            return Printed(kind, fitting)  # type: ignore[arg-type]  # the names above
    if rows and all(not row.keys() - _HEADER for row in rows):
        return Printed("alarms", ())  # only the header: there is none
    return None


def _field_rows(lines: list[str]) -> Iterator[Row]:
    row: dict[str, str] = {}
    for line in [*lines, ""]:
        match = _FIELD.match(line.strip())
        if match:
            row[_named(match[1])] = match[2].strip().strip('"[]')
        elif not line.strip() and row:
            if "leader" in row:
                row["is_leader"] = _word(row["leader"] == row.get("id"))
                row["id"] = _id(row.get("id"))
            if "peer_addrs" in row:
                row |= {"id": _id(row.get("id")), "status": _started(row.get("name"))}
            yield row
            row = {}


def _dict(value: Any) -> dict[str, Any]:  # noqa: ANN401  # whatever stands there
    return value if isinstance(value, dict) else {}


def _list(value: Any) -> list[Any]:  # noqa: ANN401
    return value if isinstance(value, list) else []


def _named(name: str) -> str:
    return _FIELDS.get(name.lower().replace("_", ""), name.lower())


def _id(value: object) -> str:
    """Return a member's id as etcd logs it; `--hex` writes it so already."""
    if isinstance(value, str) and value.isdecimal() and _HEX_DIGITS < len(value) <= _DIGITS:
        value = int(value)
    return f"{value:x}" if isinstance(value, int) else str(value or "")


def _started(name: str | None) -> str:
    return "started" if name else "unstarted"


def _word(value: object) -> str:
    if isinstance(value, list):
        return ", ".join(map(str, value))
    return str(value).lower() if isinstance(value, bool) else str(value)
