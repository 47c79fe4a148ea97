"""What ``inspect`` reports. These records are also its ``--json`` output."""

from collections.abc import Callable
from typing import Any, Literal

from msgspec import Struct

from etcdscope.model.incident import Step
from etcdscope.model.public.json_schemas import schema_of

DirectoryStatus = Literal["intact", "damaged", "unknown"]
PartStatus = Literal["intact", "damaged", "missing", "unknown"]
Part = Literal["wal", "raft_snapshots", "database", "membership"]
BytesRead = Callable[[int], None]  # receives the number of bytes since its last call


class DataProblem(Struct, frozen=True):
    """Something that is wrong with a part of a data directory."""

    part: Part
    message: str
    prevents_start: bool


class DirectoryReport(Struct, frozen=True, kw_only=True):
    """One data directory. What could not be read is null.

    ``revision`` and ``applied_index`` are those of the database; a start applies the rest of the
    WAL. ``committed_index``: the last entry known to be committed. ``last_index`` and
    ``last_term``: the last entry that etcd can read from the WAL.
    """

    path: str
    status: DirectoryStatus = "unknown"
    starts: bool | None = None
    wal: PartStatus = "unknown"
    raft_snapshots: PartStatus = "unknown"
    database: PartStatus = "unknown"
    name: str | None = None
    member_id: str | None = None
    cluster_id: str | None = None
    cluster_version: str | None = None
    learner: bool | None = None
    revision: int | None = None
    applied_index: int | None = None
    committed_index: int | None = None
    last_index: int | None = None
    last_term: int | None = None
    problems: tuple[DataProblem, ...] = ()
    notes: tuple[str, ...] = ()


class RecoveryOption(Struct, frozen=True, kw_only=True):
    """A procedure, its condition and its loss. An ``alternative`` replaces the other options."""

    procedure: str
    summary: str
    loses: str
    steps: tuple[Step, ...]
    alternative: bool = False


class InspectionReport(Struct, frozen=True, kw_only=True):
    """``best``: the usable path with the most data. ``recovery``: in the order to follow."""

    status: DirectoryStatus
    members: tuple[DirectoryReport, ...]
    best: str | None
    notes: tuple[str, ...]
    recovery: tuple[RecoveryOption, ...]


def schema() -> dict[str, Any]:
    title = "What etcdscope inspect --json prints"
    return schema_of("inspect", title, InspectionReport, keeps_null=True)
