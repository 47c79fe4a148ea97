"""What the backup commands report. These records are also their ``--json`` output."""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Any, Literal

from msgspec import Struct

from etcdscope.model.public.json_schemas import schema_of

BackupStatus = Literal["sound", "damaged", "unknown", "no-checksum", "suspect"]
HashResult = Literal["confirmed", "differs", "not-compared"]
Advance = Callable[[int, int], None]  # bytes done, bytes in all
Progress = Callable[[str], AbstractContextManager[Advance]]  # begins a phase with this name


def no_progress(_phase: str) -> AbstractContextManager[Advance]:
    return nullcontext(lambda _done, _total: None)


class BackupError(Exception):
    """A backup could not be saved or checked. The message says why."""


class RestoreResult(Struct, frozen=True, kw_only=True):
    """A test restore. ``seconds``: from the start of the restore until etcd served a read."""

    etcd_version: str
    seconds: float
    keys: int
    matches: bool


class SnapshotReport(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One file. ``bytes``: unpacked. ``keys``: without deleted keys and old revisions.

    The pages are intact if ``status`` is sound, no-checksum, or suspect and it has a revision.
    ``unchanged``: of a file that could not be decrypted: it has the SHA-256 that it was saved with.
    ``last_good``: with ``--latest``, the snapshot to use instead of a suspect or damaged one.
    """

    path: str
    status: BackupStatus
    problems: tuple[str, ...]
    notes: tuple[str, ...] = ()
    bytes: int | None = None
    revision: int | None = None
    keys: int | None = None
    restore: RestoreResult | None = None
    has_checksum: bool | None = None
    unchanged: bool | None = None
    last_good: str | None = None


class VerifyReport(Struct, frozen=True, kw_only=True):
    """The result of ``backup verify``. ``status``: the worst of all snapshots."""

    status: BackupStatus
    snapshots: tuple[SnapshotReport, ...]


class ComparedMember(Struct, frozen=True, kw_only=True):
    """A voter. ``result``: confirmed if a majority of the voters has its hash.

    ``reason``: why it was not compared.
    """

    id: str
    name: str
    result: HashResult
    reason: str = ""


class SaveReport(Struct, frozen=True, kw_only=True):
    """The result of ``backup save``. ``caught_up``: a quorum confirmed that it is current.

    ``suspect``: it is not fit to replace the earlier backups, and ``problems`` says why.
    ``bytes``: before compression.
    ``unconfirmed``: its member could not be compared, so it replaces only others like it.
    ``damaged``, ``unverified``: earlier backups that did not count for ``--keep``.
    """

    path: str
    bytes: int
    revision: int
    keys: int
    endpoint: str
    caught_up: bool
    transfer_seconds: float
    seconds: float
    pruned: tuple[str, ...]
    notes: tuple[str, ...]
    suspect: bool = False
    problems: tuple[str, ...] = ()
    corrupt_alarm: bool = False
    unconfirmed: bool = False
    members: tuple[ComparedMember, ...] = ()
    damaged: tuple[str, ...] = ()
    unverified: tuple[str, ...] = ()


def schema() -> dict[str, Any]:
    return schema_of("backup", "What etcdscope backup --json prints", VerifyReport, SaveReport)
