"""The request and the postcondition of each action that etcdscope executes."""

from collections.abc import Callable
from typing import Final

from etcdscope.clients.etcd.admin import Admin
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.plan import (
    NOSPACE,
    ClusterState,
    Compact,
    Defragment,
    Disarm,
    MemberFacts,
    MoveLeader,
    Promote,
    RemoveMember,
    member_of,
)
from etcdscope.model.reading import Failure
from etcdscope.model.text.formatting import mib

ApiAction = Compact | Defragment | Disarm | MoveLeader | Promote | RemoveMember
Admins = Callable[[MemberFacts], Admin]
_COMPACTED: Final = "required revision has been compacted"
_TEST_LEASE_SECONDS: Final = 5
# Ordinary commits leave this much free, even right after a defragmentation.
_FEW_FREE_BYTES: Final = 256 << 10
_FEW_FREE_RATIO: Final = 0.05


def via_leader(admins: Admins, cluster: ClusterState) -> Admin:
    """Return the leader's admin: followers refuse a transfer, and some a promotion."""
    if cluster.leader is None or not cluster.leader.up:
        raise EtcdError(Failure.UNREACHABLE, "the leader cannot be reached from here.")
    return admins(cluster.leader)


async def send(action: ApiAction, cluster: ClusterState, admins: Admins, seconds: float) -> None:
    """Send the request of an action once. Errors: those of ``Admin``."""
    leader = via_leader(admins, cluster)
    match action:
        case Compact(revision=int(revision)):
            await _compact(leader, revision, seconds)
        case Defragment(member=MemberFacts() as member):
            await admins(member).defragment(seconds)
        case Disarm():
            for alarm in cluster.alarms or ():
                if alarm.kind == NOSPACE:
                    await leader.disarm_nospace(alarm.member)
        case MoveLeader():
            await leader.move_leader(action.member.id)
        case Promote():
            await leader.promote(action.member.id)
        case RemoveMember():
            await leader.remove(action.member.id)
        case _:
            raise EtcdError(Failure.UNSUPPORTED, "a value of this action is unknown.")


async def await_compaction(admin: Admin, seconds: float) -> None:
    """Wait until a member has deleted all compacted revisions; each does so in the background.

    etcd refuses a revision that is compacted already, as -1 always is, but only once the pending
    compactions are over: updateCompactRev in mvcc/kvstore.go.
    """
    await _compact(admin, -1, seconds)


async def _compact(admin: Admin, revision: int, seconds: float) -> None:
    try:
        await admin.compact(revision, seconds)
    except EtcdError as error:
        if _COMPACTED not in error.code:
            raise


async def try_a_write(admin: Admin) -> None:
    """NOSPACE refuses a lease like any other write, and a lease changes no key."""
    await admin.revoke_lease(await admin.grant_lease(_TEST_LEASE_SECONDS))


def _is_dense(member: MemberFacts) -> bool:
    """Return whether the file has so few free pages that rewriting it need not shrink it."""
    few = max(_FEW_FREE_BYTES, _FEW_FREE_RATIO * (member.db_bytes or 0))
    return member.free_bytes is not None and member.free_bytes <= few


def achieved(action: ApiAction, cluster: ClusterState, *, acknowledged: bool) -> str:
    """Return the result as a sentence if the postcondition holds, else "".

    ``acknowledged``: etcd has answered that the request succeeded.
    """
    before = member_of(action) or MemberFacts()
    after = cluster.member(before.id)
    match action:
        case Compact():
            compacted = cluster.compacted_revision  # only the metrics show it
            holds = acknowledged if compacted is None else compacted >= (action.revision or 1)
            result = f"The history before revision {action.revision} is discarded."
        case Defragment():
            old, new = before.db_bytes or 0, (after or before).db_bytes or 0
            needless = acknowledged and (_is_dense(before) or _is_dense(after or before))
            holds = bool(after and after.healthy) and (new < old or needless)
            result = f"{before.label} went from {mib(old)} to {mib(new)} and has caught up."
            if new >= old:
                result += " Its file holds hardly any free pages."
        case Disarm():
            holds = cluster.has_alarm(NOSPACE) is False
            result = "The alarm is cleared, and the cluster accepts writes."
        case MoveLeader():
            holds = cluster.leader_id == before.id and bool(after and after.healthy)
            result = f"{before.label} is the leader."
        case Promote():
            holds = after is not None and not after.is_learner
            result = f"{before.label} is a voter."
        case RemoveMember():
            holds = after is None
            result = f"{before.label} is no longer a member."
    return result if holds else ""
