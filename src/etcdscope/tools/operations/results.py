"""The request and the outcome of a command that executes a plan."""

from enum import StrEnum
from typing import Literal

from msgspec import Struct

from etcdscope.model.incident import Incident, Step
from etcdscope.model.plan import Action, ClusterState, Plan, SpacePolicy
from etcdscope.model.values.keyspace import KeyspaceCount


class OperationRequest(Struct, frozen=True):
    """The arguments of an operation. Times are in seconds.

    ``quota_bytes`` applies to members that do not report their quota.
    ``snapshot_directory``: for the snapshot before a compaction; "" for the default one.
    ``overruled_links``: pairs of names of members that the user knows to reach each other.
    """

    command: Literal["defrag", "move-leader", "fix"]
    member: str | None = None
    policy: SpacePolicy = SpacePolicy()
    quota_bytes: int | None = None
    observe: float = 0.0
    timeout: float = 600.0
    pause: float = 0.0
    dry_run: bool = False
    snapshot_directory: str = ""
    allow_no_snapshot: bool = False
    overruled_links: tuple[tuple[str, str], ...] = ()


NEEDS_ROOT = "etcd denies the permission. Use --user with a user who has the root role."


class OperationStatus(StrEnum):
    """How a run ended. The cluster can have changed only if the status is DONE or FAILED."""

    DONE = "done"
    NOTHING_TO_DO = "nothing-to-do"
    PLANNED = "planned"  # a dry run
    OK = "ok"  # the member is safe to stop
    REFUSED = "refused"
    FAILED = "failed"
    UNKNOWN = "unknown"

    @property
    def exit_code(self) -> int:
        return {"refused": 2, "failed": 2, "unknown": 3}.get(self.value, 0)


class CompletedAction(Struct, frozen=True):
    action: Action
    result: str
    seconds: float


class SkippedAction(Struct, frozen=True):
    """An action of the approved plan that was not run. ``reason`` is whole sentences."""

    action: Action
    reason: str


class HistoryCopy(Struct, frozen=True):
    """The snapshot that keeps the history which a compaction discards.

    Until it is saved, it has no ``revision``, and ``bytes`` is an estimate.
    ``reused``: it existed before this run.
    """

    path: str
    bytes: int
    revision: int | None = None
    reused: bool = False


class OperationResult(Struct, frozen=True):
    """The outcome of an operation.

    ``cluster``: the state for which ``plan`` was made.
    ``runbook``: how to do the plan by hand.
    ``keyspace``: set if live keys fill the quota. ``registry_command`` shows more of it.
    ``unresolved``: incidents that need manual action.
    """

    status: OperationStatus
    summary: str = ""
    cluster: ClusterState = ClusterState()
    plan: Plan = Plan()
    runbook: tuple[Step, ...] = ()
    completed: tuple[CompletedAction, ...] = ()
    skipped: tuple[SkippedAction, ...] = ()
    keyspace: KeyspaceCount | None = None
    unresolved: tuple[Incident, ...] = ()
    snapshot: HistoryCopy | None = None
    registry_command: str = "etcdscope registry"
