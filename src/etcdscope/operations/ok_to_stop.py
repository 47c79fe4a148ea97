"""Decides whether a member may be stopped now, and will come back. Changes nothing."""

from collections.abc import Awaitable, Callable, Iterator
from typing import Final

from etcdscope.etcd.errors import EtcdError
from etcdscope.model.cluster import quorum
from etcdscope.model.commands.operation import OperationResult, OperationStatus
from etcdscope.model.plan import ClusterState, MemberFacts, Plan, Precondition
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and
from etcdscope.operations.member_names import find_member
from etcdscope.runbooks.caveats import write_outage
from etcdscope.runbooks.preconditions import Readiness, all_of, evaluate

POLL_SECONDS: Final = 1.0
# An examination has the members hash their data, so it is not repeated as often as a poll.
EXAMINATION_PAUSE_SECONDS: Final = 10.0
_REQUIRED: Final = (Precondition.NO_CORRUPT_ALARM, Precondition.QUORUM_WITHOUT_MEMBER)
_USE_ROOT: Final = "Use --user with a user who has the root role."


async def wait_until_ok(
    name: str,
    observe: Callable[[], Awaitable[ClusterState]],
    examine: Callable[[ClusterState], Awaitable[ClusterState]],
    clock: Clock,
    *,
    seconds: float,
    strict: bool,
    waiting: Callable[[str], None],
) -> OperationResult:
    """Return as soon as the answer is yes, and after ``seconds`` any answer.

    ``observe`` polls once, which is enough to refuse. ``examine`` takes seconds, and adds the
    links, the certificates and a comparison of the data.
    """
    deadline = clock.now() + seconds
    while True:
        pause = POLL_SECONDS
        try:
            cluster = await observe()
            result = may_stop(cluster, find_member(cluster, name))
            if result.status is OperationStatus.OK:
                cluster, pause = await examine(cluster), EXAMINATION_PAUSE_SECONDS
                result = may_stop(cluster, find_member(cluster, name), strict=strict)
        except EtcdError as error:
            result = OperationResult(OperationStatus.UNKNOWN, error.detail)
            if "permission denied" in error.code:  # some releases require root even for a status
                result = replace(result, summary=f"{error.detail} {_USE_ROOT}")
        if result.status is OperationStatus.OK or clock.now() >= deadline:
            return result
        waiting(result.summary)
        await clock.sleep(min(pause, max(deadline - clock.now(), POLL_SECONDS)))


def may_stop(
    cluster: ClusterState, member: MemberFacts, *, strict: bool = False
) -> OperationResult:
    """``strict``: do not rely on a link that could not be seen."""
    lasting = (Readiness(False, reason) for reason in _lasting_harm(cluster, member))
    found = all_of((*lasting, *(evaluate(needed, cluster, member) for needed in _REQUIRED)))
    if not found.holds:
        status = OperationStatus.UNKNOWN if found.holds is None else OperationStatus.REFUSED
        return OperationResult(status, f"Do not stop {member.label}. {found.reason}", cluster)
    unseen = _unseen_links(cluster, member)
    if strict and unseen:
        summary = f"Do not stop {member.label}. {unseen}"
        return OperationResult(OperationStatus.UNKNOWN, summary, cluster)
    remaining = cluster.voting.without(member.id)
    others = sorted(m.label for m in cluster.voters if m.id in remaining.working and m.sound)
    summary = (
        f"{member.label} can be stopped. The quorum of {quorum(len(cluster.voters))} holds with"
        f" {join_with_and(others)}."
    )
    if member.id == cluster.leader_id:
        summary += " It is the leader: stop it gracefully, or run etcdscope move-leader first."
    warnings = tuple(filter(None, (write_outage(cluster), unseen, *_unchecked(cluster, member))))
    summary = " ".join((summary, *warnings))
    return OperationResult(OperationStatus.OK, summary, cluster, Plan(warnings=warnings))


def _lasting_harm(cluster: ClusterState, member: MemberFacts) -> Iterator[str]:
    """Yield the reasons why the member may not come back, or the data may not survive."""
    if deleted := sorted(one.label for one in cluster.members if one.db_deleted):
        yield (
            f"The database file of {join_with_and(deleted)} was deleted, and exists only while etcd"
            " runs. etcdscope check prints the repair."
        )
    if member.wal_deleted:
        yield "Its WAL was deleted, so it will not start with its data again. Replace the member."
    if member.hash_differs:
        yield (
            "Its data differs from that of the other members, so it may refuse to start again."
            " Replace the member."
        )
    if cluster.data_agrees is False and not any(one.hash_differs for one in cluster.members):
        yield "The members' data differs, and no majority shows which of them is right."
    # A member that returns must connect to whichever voter leads by then.
    for one in (member, *cluster.voters):
        if one.certificate_fault:
            yield (
                f"The peer certificate of {one.label} {one.certificate_fault}. Open connections"
                " still work, but new ones fail. Replace the certificate first; etcd reads it"
                " without a restart."
            )


def _unseen_links(cluster: ClusterState, member: MemberFacts) -> str:
    """Return a sentence if the remaining quorum relies on links that could not be measured."""
    remaining = cluster.voting.without(member.id)
    if replace(remaining, cut=remaining.cut | cluster.links.unseen).has_majority:
        return ""
    ends = {end for link in cluster.links.unseen for end in link} & remaining.working
    names = join_with_and(sorted(m.label for m in cluster.voters if m.id in ends))
    why = "their metrics could not be read, or not quickly enough"
    return f"Could not check whether {names} reach each other: {why}."


def _unchecked(cluster: ClusterState, member: MemberFacts) -> Iterator[str]:
    if cluster.unresolved_names:
        yield (
            f"etcdscope cannot resolve {join_with_and(cluster.unresolved_names)}. If the members"
            f" cannot either, {member.label} may not come back: try getent hosts on their hosts."
        )
    if cluster.data_agrees is None:
        yield "Could not compare the members' data."
    if not member.up:
        yield f"Could not check whether {member.label} will come back: it does not answer now."
    if member.up and None in (member.db_deleted, member.wal_deleted):
        yield f"Could not check the files of {member.label}: that needs root on its host."
    if member.up and member.certificate_fault is None and member.peer_url.startswith("https:"):
        yield f"Could not check the peer certificate of {member.label}."
