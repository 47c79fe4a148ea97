"""The JSON of ``defrag``, ``move-leader``, ``fix`` and ``ok-to-stop``."""

import re
from typing import Any

from msgspec import Struct

from etcdscope.model.cluster import quorum
from etcdscope.model.incident import Step
from etcdscope.model.plan import Action, MemberFacts, member_of
from etcdscope.model.public.contract import IncidentLine, latest_line
from etcdscope.model.public.json_schemas import schema_of
from etcdscope.model.records import replace
from etcdscope.tools.operations.results import HistoryCopy, OperationResult, OperationStatus
from etcdscope.tools.operations.text import LARGEST, describe


class ActionObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One action. A completed one has ``result`` and ``seconds``, and a skipped one ``reason``."""

    action: str
    member: str | None = None
    member_id: str | None = None
    say: str
    requires: tuple[str, ...]
    ensures: str | None = None
    destroys_data: bool
    result: str | None = None
    seconds: float | None = None
    reason: str | None = None


class PrefixSizeObject(Struct, frozen=True):
    """The live keys below a prefix."""

    prefix: str
    keys: int
    bytes: int


class SnapshotObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The snapshot that keeps the history which ``fix`` discards. It contains Secrets.

    ``exists``: it is saved and verified; until then, ``bytes`` is an estimate.
    ``reused``: it existed before this run.
    """

    path: str
    bytes: int
    exists: bool
    reused: bool
    revision: int | None = None


class OperationObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The result of a run. The voters are counted before it; ``runbook`` is the plan by hand."""

    command: str
    status: OperationStatus
    summary: str | None = None
    cluster: str | None = None
    voters: int | None = None
    healthy_voters: int | None = None
    quorum: int | None = None
    plan: tuple[ActionObject, ...]
    runbook: tuple[Step, ...]
    warnings: tuple[str, ...]
    notes: tuple[str, ...]
    completed: tuple[ActionObject, ...]
    skipped: tuple[ActionObject, ...] = ()
    largest_prefixes: tuple[PrefixSizeObject, ...]
    unresolved: tuple[IncidentLine, ...]
    snapshot: SnapshotObject | None = None


def operation_object(command: str, result: OperationResult) -> OperationObject:
    cluster, plan, voters = result.cluster, result.plan, result.cluster.voters
    cells = result.keyspace.by_resource()[:LARGEST] if result.keyspace else ()
    return OperationObject(
        command=command,
        status=result.status,
        summary=result.summary or None,
        cluster=cluster.id or None,
        voters=len(voters) or None,
        healthy_voters=sum(bool(voter.healthy) for voter in voters) if voters else None,
        quorum=quorum(len(voters)) if voters else None,
        plan=tuple(map(_action, plan.actions)),
        runbook=result.runbook,
        warnings=plan.warnings,
        notes=plan.notes,
        completed=tuple(
            replace(_action(one.action), result=one.result, seconds=round(one.seconds, 3))
            for one in result.completed
        ),
        skipped=tuple(replace(_action(one.action), reason=one.reason) for one in result.skipped),
        largest_prefixes=tuple(PrefixSizeObject(c.prefix, c.keys, c.bytes) for c in cells),
        unresolved=tuple(map(latest_line, result.unresolved)),
        snapshot=_snapshot(result.snapshot) if result.snapshot else None,
    )


def _snapshot(copy: HistoryCopy) -> SnapshotObject:
    return SnapshotObject(
        path=copy.path,
        bytes=copy.bytes,
        exists=copy.revision is not None,
        reused=copy.reused,
        revision=copy.revision,
    )


def _action(action: Action) -> ActionObject:
    member = member_of(action) or MemberFacts()
    return ActionObject(
        action=re.sub(r"\B(?=[A-Z])", "-", type(action).__name__).lower(),
        member=member.name or None,
        member_id=member.id or None,
        say=describe(action),
        requires=tuple(needed.value for needed in action.requires),
        ensures=action.ensures or None,
        destroys_data=action.destroys_data,
    )


def schema() -> dict[str, Any]:
    title = "What etcdscope defrag, move-leader, fix and ok-to-stop print with --json"
    return schema_of("operation", title, OperationObject)
