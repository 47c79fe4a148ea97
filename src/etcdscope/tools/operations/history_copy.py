"""What a plan says about the snapshot that precedes its compaction."""

import shlex
from pathlib import PurePath
from typing import Final

from etcdscope.core.runbooks.snapshot import plan_snapshot
from etcdscope.model.plan import ClusterState, Compact, Manual, Plan, SaveSnapshot
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import size
from etcdscope.tools.operations.results import HistoryCopy

SECRETS: Final = "It contains all keys and values, including Secrets."


def compaction_of(plan: Plan) -> Compact | None:
    return next((action for action in plan.actions if isinstance(action, Compact)), None)


def with_copy(plan: Plan, copy: HistoryCopy) -> Plan:
    """Return the plan with a first action that saves the copy, unless it exists."""
    if copy.reused:
        note = (
            f"No new snapshot is needed: {copy.path} ({size(copy.bytes)}, revision {copy.revision})"
            " is sound, and has every value that the compaction discards."
        )
        return replace(plan, notes=(*plan.notes, note))
    why = f"It takes about {size(copy.bytes)}, and only you can read it. {SECRETS}"
    return replace(plan, actions=(SaveSnapshot(path=copy.path, why=why), *plan.actions))


def without_copy(plan: Plan, reason: str) -> Plan:
    warning = (
        f"No snapshot can be saved, so the compaction loses the old revisions for good. {reason}"
    )
    return replace(plan, warnings=(*plan.warnings, warning))


def by_hand(plan: Plan, cluster: ClusterState, platform: str, copy: HistoryCopy | None) -> Plan:
    """Return the plan for a person, who saves a snapshot also where ``fix`` cannot."""
    match plan.actions:
        case (SaveSnapshot() as save, *rest):
            directory = shlex.quote(str(PurePath(save.path).parent))
            run = f"etcdscope backup save {directory} --endpoints {{endpoints}}"
            first = Manual(f"Save a snapshot, which fix would name {save.path}. {save.why}", run)
            return replace(plan, actions=(first, *rest))
    if copy or not compaction_of(plan):
        return plan
    return replace(plan, actions=(*plan_snapshot(cluster, platform).actions, *plan.actions))
