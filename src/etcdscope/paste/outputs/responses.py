"""Reads `etcdctl -w json` and `-w fields`, which print the responses of the API as they are."""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec

from etcdscope.model.regex import regex
from etcdscope.paste.cleanup.truncation import closed_json
from etcdscope.paste.outputs.rows import Kind, Printed, Row, as_cell, started

_HEADER: Final = {"clusterid", "id", "revision", "raft_term"}
_FIELD: Final = regex(r'^"(\w+)" : (?!.*" : )(.*)$')
# Names in JSON and fields that are not those of the table's columns in small letters.
_FIELDS: Final[Mapping[str, str]] = {
    "dbsize": "db_size", "dbsizeinuse": "in_use", "dbsizequota": "quota",
    "storageversion": "storage_version", "raftindex": "raft_index", "raftterm": "raft_term",
    "raftappliedindex": "raft_applied_index", "hashrevision": "hash_revision",
    "memberid": "id", "peerurl": "peer_addrs", "clienturl": "client_addrs",
    "islearner": "is_learner", "alarmtype": "alarm",
}  # fmt: skip
_BETWEEN: Final = regex(r"\}\s*^\{", re.MULTILINE)
_HEADERS: Final = regex(r'"member_id":(\d{1,20}),"revision":(\d{1,19})')
_MOST_STARTS: Final = 20
_HEX_DIGITS, _DIGITS = 16, 20  # of a member's id
_ALARMS: Final = {"1": "NOSPACE", "2": "CORRUPT"}


def read_json(lines: list[str]) -> Printed | None:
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
                return found._replace(cut=not text.startswith(whole, start) and piece == whole)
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
        return Printed("health", tuple({k: as_cell(v) for k, v in one.items()} for one in rows))
    return None


def _of_lists(decoded: dict[str, Any]) -> Printed | None:
    if isinstance(members := decoded.get("members"), list):
        return Printed("members", tuple(_member(one) for one in members if isinstance(one, dict)))
    if isinstance(members, dict) and all(":2380" in str(url) for url in members.values()):  # k0s
        return Printed(
            "members", tuple({"name": n, "peer_addrs": str(u)} for n, u in members.items())
        )
    if "header" in decoded and "kvs" in decoded:
        return Printed("revisions", ())  # _of_headers reads them
    if decoded and not decoded.keys() - {"header", "alarms"}:
        alarms = _list(decoded.get("alarms"))
        return Printed("alarms", tuple(_alarm(one) for one in alarms if isinstance(one, dict)))
    return None


def _flat(decoded: dict[str, Any], key: str) -> Row:
    inner = _dict(decoded.get(key))
    header = _dict(inner.get("header"))
    flat = {_named(name): as_cell(value) for name, value in inner.items() if name != "header"}
    member = header.get("member_id")
    flat.setdefault("errors", "")  # JSON leaves out what is empty
    return flat | {
        "endpoint": str(decoded.get("Endpoint", "")),
        "id": _id(member),
        "cluster_id": str(header.get("cluster_id", "")),
        "revision": str(header.get("revision", "")),
        **({"is_leader": as_cell(member == inner.get("leader"))} if key == "Status" else {}),
    }


def _member(decoded: dict[str, Any]) -> Row:
    name = str(decoded.get("name", ""))
    return {
        "id": _id(decoded.get("ID")),
        "name": name,
        "status": started(name),
        "peer_addrs": ",".join(map(str, _list(decoded.get("peerURLs")))),
        "client_addrs": ",".join(map(str, _list(decoded.get("clientURLs")))),
        "is_learner": as_cell(decoded.get("isLearner", False)),
    }


def _alarm(decoded: dict[str, Any]) -> Row:
    kind = str(decoded.get("alarm", ""))
    return {"id": str(decoded.get("memberID", "")), "alarm": _ALARMS.get(kind, kind)}


def read_fields(lines: list[str]) -> Printed | None:
    """Read `-w fields`: a field a line. A field that comes again begins the next row."""
    rows = [dict(row) for row in _field_rows(lines)]
    for kind, sign in (("status", "raft_applied_index"), ("health", "health"), ("hashkv", "hash"),
                       ("members", "peer_addrs"), ("alarms", "alarm")):  # fmt: skip
        fitting = tuple(row for row in rows if sign in row)
        if fitting:
            return Printed(kind, fitting, cut=sign not in rows[-1])  # type: ignore[arg-type]  # the names above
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
                row["is_leader"] = as_cell(row["leader"] == row.get("id"))
                row["id"] = _id(row.get("id"))
            if "peer_addrs" in row:
                row |= {"id": _id(row.get("id")), "status": started(row.get("name"))}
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
