"""The request and the outcome of a command that executes a plan."""

from enum import StrEnum
from typing import Literal

from msgspec import Struct

from etcdscope.model.incident import Incident
from etcdscope.model.keyspace import KeyspaceCount
from etcdscope.model.plan import Action, ClusterState, Plan, SpacePolicy


class OperationRequest(Struct, frozen=True):
    """``quota_bytes``: for members that do not report theirs. Times are seconds."""

    command: Literal["defrag", "move-leader", "fix"]
    member: str | None = None
    policy: SpacePolicy = SpacePolicy()
    quota_bytes: int | None = None
    observe: float = 0.0
    timeout: float = 600.0
    pause: float = 0.0
    dry_run: bool = False


class OperationStatus(StrEnum):
    """How a run ended. Only after done and failed can the cluster have changed."""

    DONE = "done"
    NOTHING_TO_DO = "nothing-to-do"
    PLANNED = "planned"  # a dry run
    OK = "ok"  # to stop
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


class OperationResult(Struct, frozen=True):
    """``cluster``: as it was when ``plan`` was made. ``keyspace``: set if keys fill the quota.

    ``unresolved``: incidents that need a person.
    """

    status: OperationStatus
    summary: str = ""
    cluster: ClusterState = ClusterState()
    plan: Plan = Plan()
    platform: str = ""
    completed: tuple[CompletedAction, ...] = ()
    keyspace: KeyspaceCount | None = None
    unresolved: tuple[Incident, ...] = ()
