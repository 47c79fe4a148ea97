"""Decides whether a member may be stopped now, and will come back. Changes nothing."""

from collections.abc import Awaitable, Callable, Collection, Iterator
from functools import partial
from typing import Final

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.core.detect.facts.restart import files_of
from etcdscope.core.runbooks.preconditions import Readiness, all_of, evaluate
from etcdscope.model.cluster import quorum
from etcdscope.model.knowledge.behaviours import KEEPALIVE_BYTES
from etcdscope.model.knowledge.version import version_of
from etcdscope.model.links import Link, links_among
from etcdscope.model.plan import ClusterState, MemberFacts, Plan, Precondition
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.operations.caveats import write_outage
from etcdscope.tools.operations.member_names import find_member
from etcdscope.tools.operations.overruled_links import (
    how_to_overrule,
    named_links,
    overrule,
    risk_of_stopping,
)
from etcdscope.tools.operations.results import OperationResult, OperationStatus

POLL_SECONDS: Final = 1.0
# An examination has the members hash their data, so it is not repeated as often as a poll.
EXAMINATION_PAUSE_SECONDS: Final = 10.0
# A busy machine, or a member that has just returned, can leave a link undecided for a while.
MAX_EXAMINATIONS: Final = 3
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
    overruled: Collection[tuple[str, str]] = (),
) -> OperationResult:
    """Return as soon as the answer is yes, and after ``seconds`` any answer.

    ``observe`` polls once, which is enough to refuse, unless a read has only timed out. ``examine``
    takes seconds, and adds more reads, the links, the next start and a comparison of the data.
    """
    deadline = clock.now() + seconds
    while True:
        pause = POLL_SECONDS
        try:
            cluster = await observe()
            result = may_stop(cluster, find_member(cluster, name))
            decide = partial(_decided, name, named_links(cluster, overruled), strict=strict)
            at_best = _if_reads_succeed(cluster)
            # The only voter is always refused, but its owner still needs to know if it returns.
            is_alone = [m.up for m in cluster.voters] == [True]
            if (
                is_alone
                or may_stop(at_best, find_member(at_best, name)).status is OperationStatus.OK
            ):
                pause = EXAMINATION_PAUSE_SECONDS
                result = await _examined(name, at_best, examine, decide, waiting)
        except EtcdError as error:
            result = OperationResult(OperationStatus.UNKNOWN, error.detail)
            if "permission denied" in error.code:  # some releases require root even for a status
                result = replace(result, summary=f"{error.detail} {_USE_ROOT}")
        if result.status is OperationStatus.OK or clock.now() >= deadline:
            return result
        waiting(result.summary)
        await clock.sleep(min(pause, max(deadline - clock.now(), POLL_SECONDS)))


def _if_reads_succeed(cluster: ClusterState) -> ClusterState:
    """A read also times out if the machine of etcdscope is busy."""
    members = (replace(m, caught_up=True) if m.read_timed_out else m for m in cluster.members)
    return replace(cluster, members=tuple(members))


async def _examined(
    name: str,
    cluster: ClusterState,
    examine: Callable[[ClusterState], Awaitable[ClusterState]],
    decide: Callable[[ClusterState], OperationResult],
    waiting: Callable[[str], None],
) -> OperationResult:
    """Examine the cluster again while the answer depends on a link that is undecided."""
    for left in reversed(range(MAX_EXAMINATIONS)):
        cluster = await examine(cluster)
        result = decide(cluster)
        ends = _ends_relied_on(
            result.cluster, find_member(cluster, name), _undecided(result.cluster)
        )
        if not (left and ends and result.status is OperationStatus.UNKNOWN):
            break
        waiting(f"Measuring the links between {ends} again.")
    return result


def _decided(
    name: str, overruled: frozenset[Link], cluster: ClusterState, *, strict: bool
) -> OperationResult:
    member = find_member(cluster, name)

    def passes(state: ClusterState) -> bool:
        return may_stop(state, member, strict=strict).status is OperationStatus.OK

    cluster = overrule(cluster, overruled, passes)
    result = may_stop(cluster, member, strict=strict)
    return replace(result, summary=f"{result.summary} {how_to_overrule(cluster, passes)}".strip())


def may_stop(
    cluster: ClusterState, member: MemberFacts, *, strict: bool = False
) -> OperationResult:
    """``strict``: do not rely even on a link whose members' metrics cannot be read."""
    lasting = _lasting_harm(cluster, member)
    found = all_of((*lasting, *(evaluate(needed, cluster, member) for needed in _REQUIRED)))
    if not found.holds:
        status = OperationStatus.UNKNOWN if found.holds is None else OperationStatus.REFUSED
        return OperationResult(status, f"Do not stop {member.label}. {found.reason}", cluster)
    unseen = _ends_relied_on(cluster, member, cluster.links.unseen)
    if ends := _ends_relied_on(cluster, member, _undecided(cluster)):
        doubt = f"The measurements have not shown whether {ends} reach each other."
        summary = f"Do not stop {member.label}. {doubt} Try again, or use --wait."
        return OperationResult(OperationStatus.UNKNOWN, summary, cluster)
    if strict and unseen:
        summary = f"Do not stop {member.label}. Could not check {_unmeasured(cluster, unseen)}."
        return OperationResult(OperationStatus.UNKNOWN, summary, cluster)
    remaining = cluster.voting.without(member.id)
    others = sorted(m.label for m in cluster.voters if m.id in remaining.working and m.sound)
    summary = (
        f"{member.label} can be stopped. The quorum of {quorum(len(cluster.voters))} holds with"
        f" {join_with_and(others)}."
    )
    if member.id == cluster.leader_id:
        summary += " It is the leader: stop it gracefully, or first run etcdscope move-leader."
    unchecked = join_with_and([*_unchecked(cluster, member, unseen)])
    blind = unchecked and f"Could not check {unchecked}."
    warnings = tuple(filter(None, (write_outage(cluster), *_risks(cluster, member), blind)))
    summary = " ".join((summary, *warnings))
    return OperationResult(OperationStatus.OK, summary, cluster, Plan(warnings=warnings))


def _lasting_harm(cluster: ClusterState, member: MemberFacts) -> Iterator[Readiness]:
    """Yield the reasons why the data may not survive, or the member may not come back."""
    if deleted := sorted(one.label for one in cluster.members if one.db_deleted):
        yield Readiness(
            False,
            f"The database file of {join_with_and(deleted)} was deleted, and exists only while etcd"
            " runs. For the repair, run etcdscope check.",
        )
    if cluster.data_agrees is False and not any(one.hash_differs for one in cluster.members):
        yield Readiness(
            False, "The members' data differs, and no majority shows which of them is right."
        )
    for problem in member.restart.problems if member.restart else ():
        yield Readiness(False if problem.certain else None, f"{problem.summary} {problem.repair}")


def _undecided(cluster: ClusterState) -> frozenset[Link]:
    """Return the links that can be measured, and whose state is not known."""
    return cluster.links.unseen & links_among(m.id for m in cluster.members if m.counts_traffic)


def _ends_relied_on(cluster: ClusterState, member: MemberFacts, links: frozenset[Link]) -> str:
    """Name the members of these links, if no quorum remains without the links and the member."""
    remaining = cluster.voting.without(member.id)
    if replace(remaining, cut=remaining.cut | links).has_majority:
        return ""
    ends = {end for link in links if remaining.working.issuperset(link) for end in link}
    return join_with_and(sorted(m.label for m in cluster.voters if m.id in ends))


def _unmeasured(cluster: ClusterState, ends: str) -> str:
    versions = (m.version for m in cluster.members if m.version)
    unknown = next((one for one in versions if not KEEPALIVE_BYTES.of(version_of(one))), None)
    why = f"etcdscope does not know etcd {unknown}" if unknown else "that needs their metrics"
    return f"whether {ends} reach each other ({why})"


def _risks(cluster: ClusterState, member: MemberFacts) -> Iterator[str]:
    yield from risk_of_stopping(cluster, member)
    if cluster.unresolved_names:
        yield (
            f"etcdscope cannot resolve {join_with_and(cluster.unresolved_names)}. If the members"
            f" cannot either, {member.label} may not come back: try getent hosts on their hosts."
        )
    if not member.up:
        yield f"Could not check whether {member.label} will come back: it does not answer now."


def _unchecked(cluster: ClusterState, member: MemberFacts, unseen_ends: str) -> Iterator[str]:
    """Yield what this access does not show, as parts of one sentence."""
    if unseen_ends:
        yield _unmeasured(cluster, unseen_ends)
    if cluster.data_agrees is None:
        is_mixed = len({one.version for one in cluster.members if one.version}) > 1
        why = " (the hashes of different versions cannot be compared)" if is_mixed else ""
        yield f"whether the members' data is equal{why}"
    if member.up:
        yield from member.restart.unseen if member.restart else (files_of(member.label),)
