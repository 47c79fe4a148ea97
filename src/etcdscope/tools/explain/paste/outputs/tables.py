"""Parses `etcdctl -w table` and the tables of talosctl."""

import re
from collections.abc import Mapping
from typing import Final

from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.cleanup.truncation import drop_truncated_index
from etcdscope.tools.explain.paste.outputs.rows import (
    HEX,
    EtcdctlOutput,
    Kind,
    Row,
    as_cell,
    member_status,
)

_KIND_BY_COLUMNS: Final[tuple[tuple[set[str], Kind], ...]] = (
    ({"raft_term"}, "status"),
    ({"endpoint", "id", "version"}, "status"),
    ({"health"}, "health"),
    ({"hash"}, "hashkv"),
    ({"peer_addrs"}, "members"),
)
_BEFORE_3_4: Final = ["is_leader", "raft_term", "raft_index"]  # no column ERRORS follows
_FIRST_COLUMNS: Final = ("ENDPOINT", "ID")
# talosctl's columns, named as etcdctl names them.
_TALOS: Final[Mapping[str, str]] = {
    "node": "endpoint", "member": "id", "hostname": "name", "learner": "is_learner",
    "protocol": "version", "storage": "storage_version", "peer_urls": "peer_addrs",
    "client_urls": "client_addrs",
}  # fmt: skip
_COLUMN: Final = regex(r"\S+(?: \S+)*")
_COLUMN_NAME: Final = regex(r"[A-Z][A-Z ]*")
_GAP: Final = regex(r"\s{2,}")
_TALOS_HEAD: Final = regex(r"NODE +(?:ID +HOSTNAME|MEMBER +(?:DB SIZE|ALARM)) ")


def read_table(lines: list[str]) -> EtcdctlOutput | None:
    """Parse a table, ignoring any cell that lacks its closing bar."""
    rows, header, prefix_cells, truncated = list[Row](), list[str](), 0, False
    for line in lines:
        cells = [cell.strip() for cell in line.strip().replace("│", "|").split("|")[1:-1]]
        if _is_other_header(cells[prefix_cells:], header):
            if _kind_of(header):
                break
            rows, header, truncated = [], [], False
        if not header:  # a prefix may have bars too
            prefix_cells = next(
                (index for index, cell in enumerate(cells) if cell in _FIRST_COLUMNS), 0
            )
        cells = cells[prefix_cells:]
        if not header:
            header = _names(cells) if cells[1:] else []
        elif len(cells) != len(header):
            truncated |= line.lstrip().startswith(("|", "│")) and len(cells) < len(header)
        elif not cells[0] and rows:  # 3.4 wraps long errors
            continued = {name: cell for name, cell in zip(header, cells, strict=True) if cell}
            rows[-1] = {
                n: f"{v} {continued[n]}" if n in continued else v for n, v in rows[-1].items()
            }
        elif cells[0] not in _FIRST_COLUMNS:
            rows.append(dict(zip(header, cells, strict=True)))
    return _output(header, rows, truncated=truncated)


def _output(header: list[str], rows: list[Row], *, truncated: bool) -> EtcdctlOutput | None:
    if header[-3:] == _BEFORE_3_4:
        rows = [{**row, "errors": ""} for row in rows]
    if (kind := _kind_of(header)) and (rows or truncated):
        return EtcdctlOutput(kind, tuple(rows), truncated=truncated)
    return None


def _names(cells: list[str]) -> list[str]:
    return [cell.lower().replace(" ", "_") for cell in cells]


def _is_other_header(cells: list[str], header: list[str]) -> bool:
    """Return whether another table begins. The same header may be repeated, and cut off."""
    is_header = len(cells) > 1 and all(map(_COLUMN_NAME.fullmatch, cells))
    return bool(header) and is_header and _names(cells) != header[: len(cells)]


def _kind_of(header: list[str]) -> Kind | None:
    if "total_keys" in header:  # ``snapshot status``
        return None
    return next((kind for columns, kind in _KIND_BY_COLUMNS if columns <= set(header)), None)


def read_talos(lines: list[str]) -> EtcdctlOutput | None:
    """Parse columns that are aligned with their headers, or separated by two spaces."""
    header = next((index for index, line in enumerate(lines) if _TALOS_HEAD.match(line)), None)
    if header is None:
        return None
    columns = list(_COLUMN.finditer(lines[header]))
    names = [column[0].lower().replace(" ", "_") for column in columns]
    starts = [column.start() for column in columns]
    rows = list[Row]()
    for line in lines[header + 1 :]:
        cells = [line[a:b] for a, b in zip(starts, [*starts[1:], None], strict=True)]
        if any(line[start - 1 : start].strip() for start in starts[1:]):  # misaligned
            cells = _GAP.split(line.strip())
        row = {_TALOS.get(n, n): c.strip() for n, c in zip(names, cells, strict=False)}
        row = row if row.get("is_learner") else drop_truncated_index(row)
        if re.fullmatch(HEX, row.get("id", "")):
            row |= {"status": member_status(row["name"])} if "name" in row else {}
            row |= {"is_leader": as_cell(row["leader"] == row["id"])} if "leader" in row else {}
            rows.append({"errors": "", **row} if "errors" in names else row)
    kind: Kind = "status" if "leader" in names else "alarms" if "alarm" in names else "members"
    return EtcdctlOutput(kind, tuple(rows)) if rows else None
