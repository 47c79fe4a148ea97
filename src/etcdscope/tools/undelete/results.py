"""The request and the outcome of ``undelete``. They contain keys, but never stored values."""

from collections.abc import Mapping, Sequence
from enum import StrEnum

from msgspec import Struct

from etcdscope.model.changes.selection import KeySelection
from etcdscope.model.incident import Step
from etcdscope.tools.operations.results import OperationResult


class UndeleteRequest(Struct, frozen=True, kw_only=True):
    """The arguments of ``undelete``.

    ``revision``: None selects the last revision of the snapshot, unless ``since`` is set.
    ``since``: the Unix time after which to search for the deletion.
    ``latest_values``: take the value that a key had when it was last deleted, not at ``revision``.
    ``export``: write the old values to this directory, and create nothing.
    ``flags``, ``kubectl_flags``: those that a suggested command must repeat to reach the same data.
    ``quota_bytes``: used if the members do not report their quota.
    """

    selection: KeySelection
    revision: int | None = None
    since: float | None = None
    latest_values: bool = True
    export: str | None = None
    flags: tuple[str, ...] = ()
    kubectl_flags: tuple[str, ...] = ()
    allow_other_cluster: bool = False
    reassign_addresses: bool = False
    quota_bytes: int | None = None
    timeout_seconds: float = 600.0
    dry_run: bool = False


class KeyState(StrEnum):
    """What became of a selected key."""

    MISSING = "missing"  # it is in the plan, and not known to be created
    CREATED = "created"
    IDENTICAL = "identical"
    EXISTS = "exists"  # with another value
    BEING_DELETED = "being-deleted"
    SKIPPED = "skipped"
    REJECTED = "rejected"


class KeyOutcome(Struct, frozen=True, gc=False):
    """``reason``: why it was not created, or how the new object differs from the old one."""

    key: bytes
    state: KeyState
    reason: str = ""


class DeletionCandidate(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A burst of deletions of selected keys.

    ``from_revision``: the last revision before it began. ``last_revision``: where it ended.
    ``time``: Unix time of its start, estimated from the objects that were written around it.
    ``suggested``: it is the last large one.
    """

    from_revision: int
    last_revision: int
    keys: int
    first_key: str
    time: float | None = None
    suggested: bool = False


class UndeleteResult(Struct, frozen=True):
    """The outcome of ``undelete``. ``revision`` is the revision that the keys were read from.

    Each selected key is either in ``identical`` or in ``keys``.
    ``outside``: missing keys that the same deletion took, and that are not selected.
    ``files``: where the old values were exported, by key.
    """

    operation: OperationResult
    revision: int | None = None
    keys: tuple[KeyOutcome, ...] = ()
    identical: Sequence[bytes] = ()
    outside: Sequence[bytes] = ()
    candidates: tuple[DeletionCandidate, ...] = ()
    next_steps: tuple[Step, ...] = ()
    files: Mapping[bytes, str] = {}

    def __repr__(self) -> str:
        """Leave out the keys: asyncio.run formats its task's result when it restores SIGINT."""
        return f"<UndeleteResult: {self.operation.status}>"
