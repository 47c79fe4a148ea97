"""Why actions of an approved plan were not run. The plan is made anew after each action."""

from collections.abc import Iterator, Sequence

from etcdscope.core.runbooks.preconditions import evaluate
from etcdscope.model.plan import (
    Action,
    ClusterState,
    Defragment,
    MemberFacts,
    MoveLeader,
    Precondition,
    member_of,
)
from etcdscope.model.text.formatting import mib, share
from etcdscope.tools.operations.results import SkippedAction


def skipped_actions(
    approved: Sequence[Action], sent: Sequence[Action], cluster: ClusterState
) -> Iterator[SkippedAction]:
    """``cluster``: the state after the run. A transfer to another member counts as the same."""
    done = set(map(_identity, sent))
    for action in approved:
        if _identity(action) not in done:
            yield SkippedAction(action, _reason(action, cluster))


def _identity(action: Action) -> tuple[type, str]:
    member = None if isinstance(action, MoveLeader) else member_of(action)
    return type(action), member.id if member else ""


def _reason(action: Action, cluster: ClusterState) -> str:
    if isinstance(action, MoveLeader):
        if cluster.leader and cluster.leader_id != action.leader.id:
            return f"Leadership has already moved to {cluster.leader.label}."
        return "The leader was not defragmented."
    if isinstance(action, Defragment) and action.member:
        return _why_not_defragmented(cluster.member(action.member.id) or action.member, cluster)
    return "It was no longer needed."


def _why_not_defragmented(member: MemberFacts, cluster: ClusterState) -> str:
    size = ""
    if member.db_bytes and member.quota_bytes:
        size = f" Its database has {mib(member.db_bytes)}"
        size += f", {share(member.db_bytes, member.quota_bytes)} of its quota."
    health = evaluate(Precondition.ALL_VOTERS_HEALTHY, cluster)
    if not health.holds:
        return f"It would stop the writes that work again. {health.reason}{size}"
    return f"It reports too few free pages for that to help.{size}"
