"""Chooses the procedures that `fix` executes for a diagnosis."""

from collections.abc import Collection
from math import ceil
from typing import Final

from etcdscope.core.runbooks.leadership import move_to_successor
from etcdscope.core.runbooks.preconditions import assess, with_refusal
from etcdscope.core.runbooks.space import plan_defragmentation, plan_reclaim
from etcdscope.model.plan import NOSPACE, ClusterState, Plan, Promote, RemoveMember, SpacePolicy
from etcdscope.model.records import replace
from etcdscope.model.values.keyspace import Cell, KeyspaceCount

QUOTA_EXHAUSTED: Final = "quota-exhausted"
FRAGMENTED: Final = frozenset({"quota-near", "db-fragmented", "db-size-uneven"})
ABOUT_SPACE: Final = FRAGMENTED | {QUOTA_EXHAUSTED}
SLOW_DISK: Final = frozenset({"wal-fsync-slow", "backend-commit-slow"})
# Beside key and value, bbolt stores a leaf header, the revision and etcd's metadata.
RECORD_BYTES: Final = 45
PAGE_BYTES: Final = 4096
PAGE_FILL: Final = 0.9
# With fewer writes for each key, there is hardly any history.
WRITTEN_ONCE: Final = 1.1


def plan_fix(cluster: ClusterState, policy: SpacePolicy, causes: Collection[str]) -> Plan:
    """End a write outage; without one, relieve a slow leader and then defragment."""
    if cluster.has_alarm(NOSPACE):
        return plan_reclaim(cluster, policy)
    if QUOTA_EXHAUSTED in causes:
        # Only now that writes work does etcd report the pages that the compaction has freed.
        rest = plan_defragmentation(cluster, policy)
        is_safe = not rest.refusal and assess(rest.actions, cluster, policy.waived).holds
        return rest if is_safe else Plan()
    move = move_to_successor(cluster)
    helps = move.leader.slow_disk and move.member.healthy and not move.member.slow_disk
    why = f"The disk of {move.leader.label} is slow. {move.why}"
    first = (replace(move, why=why),) if helps else ()
    after = replace(cluster, leader_id=move.member.id) if helps else cluster
    rest = Plan() if FRAGMENTED.isdisjoint(causes) else plan_defragmentation(after, policy)
    if first and rest.refusal:  # the move helps by itself
        rest = Plan(notes=(f"No member is defragmented. {rest.refusal}",))
    return with_refusal(replace(rest, actions=(*first, *rest.actions)), cluster, policy.waived)


def plan_member_fix(cluster: ClusterState, member_id: str) -> Plan:
    """Remove a member that has never started, or promote a learner."""
    member = cluster.member(member_id)
    if member is None:
        return Plan(notes=(f"{member_id} is no longer a member.",))
    if member.started is False:
        return with_refusal(Plan((RemoveMember(member, "It has never started."),)), cluster)
    if member.is_learner:
        return with_refusal(Plan((Promote(member),)), cluster)
    if member.healthy:
        return Plan(notes=(f"{member.label} is a healthy voter.",))
    return Plan(refusal=f"{member.label} has run before, so fix does not remove it.")


def live_bytes(keyspace: KeyspaceCount) -> int:
    """Estimate the size of a database file that holds only the current keys.

    Where there is history it errs on the low side, so that a compaction that helps is not refused.
    """
    return sum(_file_bytes(cell) for cell in keyspace.cells if cell.keys)


def _file_bytes(cell: Cell) -> int:
    record = cell.bytes / cell.keys + RECORD_BYTES
    uniform = cell.largest <= record
    if cell.writes > WRITTEN_ONCE * cell.keys or not uniform:
        return int(record * cell.keys)
    # bbolt puts at least two records into a leaf, which takes whole pages.
    per_leaf = max(2, PAGE_FILL * PAGE_BYTES // record)
    return int(ceil(per_leaf * record / PAGE_BYTES) * PAGE_BYTES * cell.keys / per_leaf)
