"""Format-independent rows of etcdctl output. Columns are named as in etcdctl's tables."""

from collections.abc import Mapping, Sequence
from typing import Final, Literal, NamedTuple

from etcdscope.model.text.regex import regex

Kind = Literal["status", "health", "hashkv", "members", "alarms", "revisions"]
Row = Mapping[str, str]

HEX: Final = r"[0-9a-f]{5,16}"
_SIZE: Final = regex(r"^(\d+(?:\.\d+)?)\s*([kMGT]?)B?$")
_UNITS: Final = {"": 1, "k": 1e3, "M": 1e6, "G": 1e9, "T": 1e12}
_ALARM_MEMBER: Final = regex(r"memberID:(\d{1,20})")


class EtcdctlOutput(NamedTuple):
    """The rows that one command printed.

    ``unreachable`` has the error of each endpoint that etcdctl could not query. ``truncated`` means
    that the output is cut off, so rows may be missing.
    """

    kind: Kind
    rows: tuple[Row, ...]
    unreachable: Mapping[str, str] = {}
    truncated: bool = False

    def column(self, name: str) -> set[str]:
        """Return the distinct values of a column."""
        return {row[name] for row in self.rows}

    @property
    def is_partial(self) -> bool:
        """Return whether rows or the ERRORS column are missing."""
        return self.truncated or (
            self.kind == "status" and any("errors" not in row for row in self.rows)
        )


class SparseRow(dict[str, str]):
    """A possibly truncated row, in which a missing column reads as an empty string."""

    def __missing__(self, column: str) -> str:
        return ""


def rows_of(outputs: Sequence[EtcdctlOutput], *kinds: Kind) -> list[Row]:
    """Return the rows of all outputs of these kinds."""
    return [row for output in outputs if output.kind in kinds for row in output.rows]


def healthy_rows(outputs: Sequence[EtcdctlOutput]) -> list[Row]:
    """Return the rows of the endpoints that responded without an error."""
    statuses = [row for row in rows_of(outputs, "status") if not row["errors"].strip(" ,")]
    return statuses + [
        row for row in rows_of(outputs, "health") if row["health"] in ("true", "healthy")
    ]


def bytes_in(cell: str) -> float:
    """Return the bytes in a cell such as "2.1 GB", or 0 if it has no size."""
    match = _SIZE.match(cell.strip())
    return float(match[1]) * _UNITS[match[2]] if match else 0.0


def member_status(name: str | None) -> str:
    return "started" if name else "unstarted"


def as_cell(value: object) -> str:
    if isinstance(value, list):
        return ", ".join(map(str, value))
    return str(value).lower() if isinstance(value, bool) else str(value)


def raised_alarm(row: Row) -> bool:
    """Return whether an alarm in a status row names the row's own member, by its decimal ID."""
    named = _ALARM_MEMBER.findall(row["errors"])
    return any(row["id"] in (member, f"{int(member):x}") for member in named)
