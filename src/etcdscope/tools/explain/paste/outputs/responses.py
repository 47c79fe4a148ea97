"""Parses `etcdctl -w json` and `-w fields`, which print raw API responses."""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec

from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.cleanup.truncation import close_json
from etcdscope.tools.explain.paste.outputs.rows import (
    EtcdctlOutput,
    Kind,
    Row,
    as_cell,
    member_status,
)

_HEADER: Final = {"clusterid", "id", "revision", "raft_term"}
_FIELD: Final = regex(r'^"(\w+)" : (?!.*" : )(.*)$')
# Maps field names to table column names, where they differ by more than case.
_FIELDS: Final[Mapping[str, str]] = {
    "dbsize": "db_size", "dbsizeinuse": "in_use", "dbsizequota": "quota",
    "storageversion": "storage_version", "raftindex": "raft_index", "raftterm": "raft_term",
    "raftappliedindex": "raft_applied_index", "hashrevision": "hash_revision",
    "memberid": "id", "peerurl": "peer_addrs", "clienturl": "client_addrs",
    "islearner": "is_learner", "alarmtype": "alarm",
}  # fmt: skip
_OBJECT_BOUNDARY: Final = regex(r"\}\s*^\{", re.MULTILINE)
_HEADERS: Final = regex(r'"member_id":(\d{1,20}),"revision":(\d{1,19})')
_MAX_PARSE_ATTEMPTS: Final = 20
_ID_HEX_DIGITS, _ID_DECIMAL_DIGITS = 16, 20
_ALARMS: Final = {"1": "NOSPACE", "2": "CORRUPT"}


def read_json(lines: list[str]) -> EtcdctlOutput | None:
    text = "\n".join(lines)
    starts = [match.start() for match in re.finditer(r"^[^\S\n]*+[\[{]", text, re.MULTILINE)]
    for start in starts[:_MAX_PARSE_ATTEMPTS]:
        closed = close_json(text[start:])
        # jq prints objects one after another.
        as_array = f"[{_OBJECT_BOUNDARY.sub('},{', closed)}]"
        for piece in (
            closed,
            as_array,
            closed.replace("]\n[", ","),
            text[start:].split("\n", 1)[0],
        ):
            try:
                output = _parse_response(msgspec.json.decode(piece))
            except (ValueError, RecursionError):
                continue
            if output and (output := output if output.rows else _parse_headers(text, output.kind)):
                return output._replace(
                    truncated=not text.startswith(closed, start) and piece == closed
                )
    return None


def _parse_headers(text: str, kind: Kind) -> EtcdctlOutput | None:
    """Distinguish responses of several members from an empty alarm list by their headers."""
    seen = dict[str, str](_HEADERS.findall(text))
    rows = tuple({"id": _hex_id(member), "revision": seen[member]} for member in seen)
    if len(rows) > 1:
        return EtcdctlOutput("revisions", rows)
    return EtcdctlOutput(kind, ()) if kind == "alarms" else None


def _parse_response(decoded: Any) -> EtcdctlOutput | None:  # noqa: ANN401  # arbitrary JSON
    if isinstance(decoded, dict) and not decoded.keys() & {"Status", "HashKV"}:
        return _parse_list_response(decoded)
    decoded = [decoded] if isinstance(decoded, dict) else decoded
    rows = [item for item in decoded if isinstance(item, dict)] if isinstance(decoded, list) else []
    first = rows[0] if rows else {}
    if "Status" in first:
        return EtcdctlOutput("status", tuple(_flatten(item, "Status") for item in rows))
    if "HashKV" in first:
        return EtcdctlOutput("hashkv", tuple(_flatten(item, "HashKV") for item in rows))
    if "health" in first and "endpoint" in first:
        return EtcdctlOutput(
            "health", tuple({k: as_cell(v) for k, v in item.items()} for item in rows)
        )
    return None


def _parse_list_response(decoded: dict[str, Any]) -> EtcdctlOutput | None:
    if isinstance(members := decoded.get("members"), list):
        return EtcdctlOutput(
            "members", tuple(_member_row(item) for item in members if isinstance(item, dict))
        )
    if isinstance(members, dict) and all(":2380" in str(url) for url in members.values()):  # k0s
        return EtcdctlOutput(
            "members", tuple({"name": n, "peer_addrs": str(u)} for n, u in members.items())
        )
    if "header" in decoded and "kvs" in decoded:
        return EtcdctlOutput("revisions", ())  # _parse_headers adds the rows
    if decoded and not decoded.keys() - {"header", "alarms"}:
        alarms = _as_list(decoded.get("alarms"))
        return EtcdctlOutput(
            "alarms", tuple(_alarm_row(item) for item in alarms if isinstance(item, dict))
        )
    return None


def _flatten(decoded: dict[str, Any], key: str) -> Row:
    inner = _as_dict(decoded.get(key))
    header = _as_dict(inner.get("header"))
    flat = {_column_name(name): as_cell(value) for name, value in inner.items() if name != "header"}
    member = header.get("member_id")
    flat.setdefault("errors", "")  # JSON leaves out what is empty
    return flat | {
        "endpoint": str(decoded.get("Endpoint", "")),
        "id": _hex_id(member),
        "cluster_id": str(header.get("cluster_id", "")),
        "revision": str(header.get("revision", "")),
        **({"is_leader": as_cell(member == inner.get("leader"))} if key == "Status" else {}),
    }


def _member_row(decoded: dict[str, Any]) -> Row:
    name = str(decoded.get("name", ""))
    return {
        "id": _hex_id(decoded.get("ID")),
        "name": name,
        "status": member_status(name),
        "peer_addrs": ",".join(map(str, _as_list(decoded.get("peerURLs")))),
        "client_addrs": ",".join(map(str, _as_list(decoded.get("clientURLs")))),
        "is_learner": as_cell(decoded.get("isLearner", False)),
    }


def _alarm_row(decoded: dict[str, Any]) -> Row:
    kind = str(decoded.get("alarm", ""))
    return {"id": str(decoded.get("memberID", "")), "alarm": _ALARMS.get(kind, kind)}


def read_fields(lines: list[str]) -> EtcdctlOutput | None:
    """Parse `-w fields`, which prints one field per line and a blank line after each row."""
    rows = [dict(row) for row in _field_rows(lines)]
    for kind, column in (("status", "raft_applied_index"), ("health", "health"), ("hashkv", "hash"),
                       ("members", "peer_addrs"), ("alarms", "alarm")):  # fmt: skip
        matching = tuple(row for row in rows if column in row)
        if matching:
            return EtcdctlOutput(kind, matching, truncated=column not in rows[-1])  # type: ignore[arg-type]  # the names above
    if rows and all(not row.keys() - _HEADER for row in rows):
        return EtcdctlOutput("alarms", ())  # a header alone means that there are no alarms
    return None


def _field_rows(lines: list[str]) -> Iterator[Row]:
    row: dict[str, str] = {}
    for line in [*lines, ""]:
        match = _FIELD.match(line.strip())
        if match:
            row[_column_name(match[1])] = match[2].strip().strip('"[]')
        elif not line.strip() and row:
            if "leader" in row:
                row["is_leader"] = as_cell(row["leader"] == row.get("id"))
                row["id"] = _hex_id(row.get("id"))
            if "peer_addrs" in row:
                row |= {"id": _hex_id(row.get("id")), "status": member_status(row.get("name"))}
            yield row
            row = {}


def _as_dict(value: Any) -> dict[str, Any]:  # noqa: ANN401  # arbitrary JSON
    return value if isinstance(value, dict) else {}


def _as_list(value: Any) -> list[Any]:  # noqa: ANN401
    return value if isinstance(value, list) else []


def _column_name(name: str) -> str:
    return _FIELDS.get(name.lower().replace("_", ""), name.lower())


def _hex_id(value: object) -> str:
    """Return a member ID in hexadecimal, as etcd logs it and `--hex` prints it."""
    if (
        isinstance(value, str)
        and value.isdecimal()
        and _ID_HEX_DIGITS < len(value) <= _ID_DECIMAL_DIGITS
    ):
        value = int(value)
    return f"{value:x}" if isinstance(value, int) else str(value or "")
