"""Parses etcdctl's default output format, which has one line per row."""

import re
from typing import Final

from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.cleanup.truncation import drop_truncated_index
from etcdscope.tools.explain.paste.outputs.rows import HEX, EtcdctlOutput, Kind, Row

# People mask parts of an address before they paste it: 10.*.*.1, <host>.
_ADDRESS: Final = r"[\w.:/\-\[\]*<>]+"
_ROW_PATTERNS: Final[tuple[tuple[Kind, re.Pattern[str]], ...]] = (
    (
        "health",
        regex(
            r"^(?P<endpoint>\S+) is (?P<health>healthy|unhealthy): [\w ]+: "
            r"(?:took = (?P<took>\S+s)?|(?P<error>.*))"
        ),
    ),
    (  # the format of the v2 API: `etcdctl cluster-health`
        "health",
        regex(
            rf"^member (?P<endpoint>{HEX}) is (?P<health>healthy|unhealthy|unreachable)"
            r"(?:: (?P<error>.*))?$"
        ),
    ),
    (
        "members",
        regex(
            rf"^(?P<id>{HEX}), (?P<status>started|unstarted), (?P<name>[^,]*), "
            r"(?P<peer_addrs>[^ ]*?)(?:,(?: |$)(?P<client_addrs>[^ ]*))?"
            r"(?:, (?:(?P<is_learner>true|false)|[a-z>]*+))?$"
        ),
    ),
    (  # the format of the v2 API
        "members",
        regex(
            rf"^(?P<id>{HEX})(?:\[(?P<status>unstarted)\])?: (?:name=(?P<name>\S*) )?"
            r"peerURLs=(?P<peer_addrs>\S*)(?: clientURLs=(?P<client_addrs>\S*))?(?: isLeader=\w+)?$"
        ),
    ),
    ("alarms", regex(r"^memberID:(?P<id>\d+) alarm:(?P<alarm>[A-Z]+)\s*$")),
    (
        "hashkv",
        regex(rf"^(?P<endpoint>{_ADDRESS}:\d+), (?P<hash>\d+)(?:, (?P<hash_revision>\d+))?$"),
    ),
)
# The columns of simple output: 3.4 and 3.5, then 3.6, which has six more.
_STATUS: Final = regex(
    rf"^(?P<endpoint>{_ADDRESS}), (?P<id>{HEX}), (?P<version>\d++\.\d++\.\d++[^,]*+), "
    r"(?P<rest>.*)$"
)
_RAFT_COLUMNS: Final = (
    "is_leader",
    "is_learner",
    "raft_term",
    "raft_index",
    "raft_applied_index",
    "errors",
)
_COLUMNS_3_4: Final = ("db_size", *_RAFT_COLUMNS)
_COLUMNS_3_0: Final = ("db_size", "is_leader", "raft_term", "raft_index")  # 3.0 to 3.3
_COLUMNS_3_6: Final = (
    *("storage_version", "db_size", "in_use", "percentage_not_in_use", "quota"),
    *_RAFT_COLUMNS,
    *("downgrade_target_version", "downgrade_enabled"),
)


def read_simple(lines: list[str]) -> EtcdctlOutput | None:
    for kind, pattern in _ROW_PATTERNS:
        matches = [match for line in lines if (match := pattern.match(line.strip()))]
        if matches:
            rows = tuple(_columns(match) for match in matches)
            return EtcdctlOutput(kind, rows)
    status = [match for line in lines if (match := _STATUS.match(line.strip()))]
    return EtcdctlOutput("status", tuple(map(_status_row, status))) if status else None


def _columns(match: re.Match[str]) -> Row:
    """Return the columns of a line. Truncated columns are omitted rather than left empty."""
    return {name: value for name, value in match.groupdict().items() if value is not None}


def _status_row(match: re.Match[str]) -> Row:
    cells = match["rest"].split(", ")
    is_3_6 = re.fullmatch(r"(?:\d+\.\d+\.\d+)?", cells[0].strip()) is not None
    is_3_0 = len(cells) == len(_COLUMNS_3_0) and cells[2].isdigit()
    names = _COLUMNS_3_6 if is_3_6 else _COLUMNS_3_0 if is_3_0 else _COLUMNS_3_4
    row = {name: match[name] for name in ("endpoint", "id", "version")}
    row |= {name: cell.strip(" ,") for name, cell in zip(names, cells, strict=False)}
    # The errors may contain commas too.
    if names is _COLUMNS_3_4 and match["rest"].count(",") >= len(names) - 1:
        row["errors"] = ", ".join(cells[len(names) - 1 :]).strip(" ,")
    if is_3_0:
        return row | {"errors": ""}
    if "errors" in row or match["rest"].endswith(","):
        return row
    return drop_truncated_index(row) if "raft_index" in row else dict([*row.items()][:-1])
