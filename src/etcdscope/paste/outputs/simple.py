"""Reads etcdctl's default form: a line for each row."""

import re
from typing import Final

from etcdscope.model.regex import regex
from etcdscope.paste.cleanup.truncation import without_half_index
from etcdscope.paste.outputs.rows import HEX, Kind, Printed, Row

# People mask parts of an address before they paste it: 10.*.*.1, <host>.
_ADDRESS: Final = r"[\w.:/\-\[\]*<>]+"
_SIMPLE: Final[tuple[tuple[Kind, re.Pattern[str]], ...]] = (
    (
        "health",
        regex(
            r"^(?P<endpoint>\S+) is (?P<health>healthy|unhealthy): [\w ]+: "
            r"(?:took = (?P<took>\S+s)?|(?P<error>.*))"
        ),
    ),
    (  # of the v2 API: `etcdctl cluster-health`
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
    (  # of the v2 API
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


def read_simple(lines: list[str]) -> Printed | None:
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
    if names is _OLD and match["rest"].count(",") >= len(names) - 1:  # errors have commas too
        row["errors"] = ", ".join(cells[len(names) - 1 :]).strip(" ,")
    if oldest:
        return row | {"errors": ""}
    if "errors" in row or match["rest"].endswith(","):
        return row
    return without_half_index(row) if "raft_index" in row else dict([*row.items()][:-1])
