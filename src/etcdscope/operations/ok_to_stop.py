"""Decides whether a member may be stopped now. Changes nothing."""

from collections.abc import Awaitable, Callable
from typing import Final

from etcdscope.etcd.errors import EtcdError
from etcdscope.model.cluster import quorum
from etcdscope.model.commands.operation import OperationResult, OperationStatus
from etcdscope.model.plan import ClusterState, MemberFacts, Precondition
from etcdscope.model.protocols import Clock
from etcdscope.model.text.formatting import join_with_and
from etcdscope.operations.member_names import find_member
from etcdscope.runbooks.preconditions import all_of, evaluate

POLL_SECONDS: Final = 1.0
_REQUIRED: Final = (Precondition.NO_CORRUPT_ALARM, Precondition.QUORUM_WITHOUT_MEMBER)


async def wait_until_ok(
    name: str,
    observe: Callable[[], Awaitable[ClusterState]],
    clock: Clock,
    seconds: float,
    waiting: Callable[[str], None],
) -> OperationResult:
    """Return as soon as the answer is yes, and after ``seconds`` any answer."""
    deadline = clock.now() + seconds
    while True:
        try:
            cluster = await observe()
            result = may_stop(cluster, find_member(cluster, name))
        except EtcdError as error:
            result = OperationResult(OperationStatus.UNKNOWN, error.detail)
        if result.status is OperationStatus.OK or clock.now() >= deadline:
            return result
        waiting(result.summary)
        await clock.sleep(POLL_SECONDS)


def may_stop(cluster: ClusterState, member: MemberFacts) -> OperationResult:
    if deleted := sorted(one.label for one in cluster.members if one.db_deleted):
        summary = (
            f"Do not stop {member.label}. The database file of {join_with_and(deleted)} was"
            " deleted, and exists only while etcd runs. etcdscope check prints the repair."
        )
        return OperationResult(OperationStatus.REFUSED, summary, cluster)
    found = all_of(evaluate(needed, cluster, member) for needed in _REQUIRED)
    if not found.holds:
        status = OperationStatus.UNKNOWN if found.holds is None else OperationStatus.REFUSED
        return OperationResult(status, f"Do not stop {member.label}. {found.reason}", cluster)
    others = sorted(m.label for m in cluster.voters if m.healthy and m.id != member.id)
    summary = (
        f"{member.label} can be stopped. The quorum of {quorum(len(cluster.voters))} holds with"
        f" {join_with_and(others)}."
    )
    if member.id == cluster.leader_id:
        summary += " It is the leader: stop it gracefully, or run etcdscope move-leader first."
    return OperationResult(OperationStatus.OK, summary, cluster)
