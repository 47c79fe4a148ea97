"""Evaluates the preconditions of actions against what is known about a cluster."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from etcdscope.model.cluster import quorum
from etcdscope.model.knowledge.releases import crashes_on_full_disk, defrag_defects, releases
from etcdscope.model.knowledge.version import version_of
from etcdscope.model.plan import (
    CORRUPT,
    NOSPACE,
    Action,
    ClusterState,
    MemberFacts,
    Plan,
    Precondition,
    member_of,
)
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and, mib

# Above this share of its quota, a database would raise NOSPACE again soon after a disarm.
FULL_SHARE: Final = 0.9
# etcd raises NOSPACE when a request does not fit any more; one has up to 1.5 MiB.
REQUEST_BYTES: Final = 2 << 20
# A defragmentation writes a copy of the pages in use, while the WAL may start another file.
COPY_FACTOR: Final = 1.1
WAL_FILE_BYTES: Final = 64_000_000


class Readiness(Struct, frozen=True):
    """Whether a condition holds; None if that is unknown. ``reason``: why not, in sentences."""

    holds: bool | None
    reason: str = ""


HOLDS: Final = Readiness(holds=True)
_NO_MEMBER_LIST: Final = Readiness(None, "The member list is unknown.")


def evaluate(
    precondition: Precondition, cluster: ClusterState, member: MemberFacts | None = None
) -> Readiness:
    """Evaluate a precondition, with the facts that ``cluster`` has about the member."""
    member = member or MemberFacts()
    return _CHECKS[precondition](cluster, cluster.member(member.id) or member)


def all_of(assessments: Iterable[Readiness]) -> Readiness:
    """Return the first that fails, else the first that is unknown."""
    unmet = (one for one in assessments if not one.holds)
    return min(unmet, key=lambda one: one.holds is None, default=HOLDS)


def assess(
    actions: Sequence[Action], cluster: ClusterState, waived: Collection[Precondition] = ()
) -> Readiness:
    """Return whether maintenance may begin: it does not if it would have to stop half-way.

    Not for plans whose actions change the membership that later ones depend on.
    """

    def assessed(position: int, action: Action, needed: Precondition) -> Readiness:
        state = _shrunk(cluster) if needed is Precondition.BELOW_QUOTA and position else cluster
        return HOLDS if needed in waived else evaluate(needed, state, member_of(action))

    return all_of(
        assessed(position, action, needed)
        for position, action in enumerate(actions)
        for needed in action.requires
    )


def _shrunk(cluster: ClusterState) -> ClusterState:
    """Return the cluster as the actions before a disarm leave it at best."""
    members = (m if m.is_learner else replace(m, db_bytes=0) for m in cluster.members)
    return replace(cluster, members=tuple(members))


def with_refusal(plan: Plan, cluster: ClusterState, waived: Collection[Precondition] = ()) -> Plan:
    """Return the plan, refused if a known fact contradicts one of its preconditions."""
    found = assess(plan.actions, cluster, waived)
    return replace(plan, refusal=found.reason) if found.holds is False else plan


def fills_quota(octets: int | None, member: MemberFacts) -> bool | None:
    """Return whether a database of that size leaves too little of the member's quota."""
    if octets is None or not (quota := member.quota_bytes):
        return None
    return octets >= max(min(FULL_SHARE * quota, quota - REQUEST_BYTES), quota / 2)


def required_voters(cluster: ClusterState) -> tuple[MemberFacts, ...]:
    """Return the voters that maintenance needs. A write outage cannot wait for one that is down."""
    outage = cluster.has_alarm(NOSPACE)
    return tuple(voter for voter in cluster.voters if not (outage and voter.down))


def defragmentation_bytes(cluster: ClusterState, member: MemberFacts) -> float:
    """Return the free disk space that a defragmentation of the member needs."""
    in_use = member.db_in_use_bytes or member.db_bytes or 0
    return COPY_FACTOR * min(in_use, cluster.live_bytes or in_use) + WAL_FILE_BYTES


def _member_healthy(_: ClusterState, member: MemberFacts) -> Readiness:
    if member.healthy:
        return HOLDS
    if member.started is False:
        return Readiness(holds=False, reason=f"{member.label} has never started.")
    if member.defragmenting:
        return Readiness(holds=False, reason=f"{member.label} is being defragmented.")
    if member.healthy is None:
        state = f"The health of {member.label} is unknown"
    else:
        state = f"{member.label} {'does not answer' if member.up is False else 'has not caught up'}"
    detail = f": {member.problem.rstrip('.')}" if member.problem else ""
    return Readiness(member.healthy, f"{state}{detail}.")


def _enough(cluster: ClusterState, voters: Sequence[MemberFacts], needed: int) -> Readiness:
    """Return whether so many of these voters are healthy."""
    if not cluster.complete:
        return _NO_MEMBER_LIST
    healthy = sum(bool(voter.healthy) for voter in voters)
    if healthy >= needed:
        return HOLDS
    possible = sum(voter.healthy is not False for voter in voters) >= needed
    reasons = [_member_healthy(cluster, voter).reason for voter in voters if not voter.healthy]
    count = f"A quorum needs {needed} healthy voters, and this leaves {healthy}."
    return Readiness(None if possible else False, " ".join((*reasons, count)))


def _has_leader(cluster: ClusterState) -> Readiness:
    if cluster.leader_id is None:
        return Readiness(None, "The leader is unknown.")
    return HOLDS if cluster.leader_id else Readiness(False, "The cluster has no leader.")


def _quorum(cluster: ClusterState, _: MemberFacts) -> Readiness:
    voters = cluster.voters
    return all_of((_enough(cluster, voters, quorum(len(voters))), _has_leader(cluster)))


def _quorum_lost(cluster: ClusterState, _: MemberFacts) -> Readiness:
    if cluster.complete and sum(bool(m.up) for m in cluster.voters) >= quorum(len(cluster.voters)):
        return Readiness(False, "A majority of the voters is running.")
    return Readiness(None, "etcdscope cannot know whether the missing voters will return.")


def _all_voters_healthy(cluster: ClusterState, _: MemberFacts) -> Readiness:
    return _all_healthy(cluster, cluster.voters)


def _all_healthy(cluster: ClusterState, voters: Sequence[MemberFacts]) -> Readiness:
    known = HOLDS if cluster.complete else _NO_MEMBER_LIST
    down_first = sorted(voters, key=lambda voter: voter.up is not False)
    return all_of((known, *(_member_healthy(cluster, voter) for voter in down_first)))


def _voters_ready(cluster: ClusterState, _: MemberFacts) -> Readiness:
    found = _all_healthy(cluster, required_voters(cluster))
    if found.holds is None and cluster.has_alarm(NOSPACE):
        advice = "If it is down, etcdscope fix --allow-downtime goes on without it."
        return Readiness(None, f"{found.reason} {advice}")
    return found


def _quorum_keeps_serving(cluster: ClusterState, member: MemberFacts) -> Readiness:
    if not (down := [voter.label for voter in cluster.voters if voter.down]):
        return HOLDS
    found = _others_suffice(cluster, member, len(cluster.voters))
    if found.holds is not False:
        return found
    return Readiness(
        False,
        f"With {join_with_and(down)} down, no quorum keeps serving"
        " while another voter is defragmented,"
        f" so reads may wait too. Start {join_with_and(down)}, or accept that with etcdscope fix"
        " --allow-downtime.",
    )


def _others_suffice(cluster: ClusterState, member: MemberFacts, voters: int) -> Readiness:
    """Return whether the other voters are a quorum in a cluster of so many."""
    if cluster.single and not member.is_learner:
        return Readiness(False, "The cluster has only one voter.")
    if member not in cluster.members:
        return Readiness(None, "It is unknown which member is meant.")
    others = [voter for voter in cluster.voters if voter is not member]
    found = _enough(cluster, others, quorum(voters))
    remaining = replace(cluster.voting.without(member.id), voters=voters)
    if not found.holds or remaining.has_majority:
        return found
    reasons = (*map(_why_unsound, others), _why_disconnected(cluster, others))
    needed = f"A quorum needs {quorum(voters)} voters that have sound data and reach each other."
    return Readiness(False, " ".join(filter(None, (*reasons, needed))))


def _why_unsound(member: MemberFacts) -> str:
    if member.hash_differs:
        return f"The data of {member.label} differs from that of the other members."
    file = "WAL" if member.wal_deleted else "database file"
    return "" if member.sound else f"The {file} of {member.label} was deleted."


def _why_disconnected(
    cluster: ClusterState, voters: Sequence[MemberFacts], end: MemberFacts | None = None
) -> str:
    """Describe the broken links among these voters; with ``end``, only those of that member."""
    labels = {voter.id: voter.label for voter in voters}
    return " ".join(
        f"The link between {join_with_and(sorted(labels[one] for one in link))}"
        f" {'is cut' if link in cluster.links.cut else 'may be cut: keepalives are missing'}."
        for link in sorted(cluster.links.broken)
        if labels.keys() >= set(link) and (end is None or end.id in link)
    )


def _quorum_without_member(cluster: ClusterState, member: MemberFacts) -> Readiness:
    return all_of((_others_suffice(cluster, member, len(cluster.voters)), _has_leader(cluster)))


def _quorum_after_removal(cluster: ClusterState, member: MemberFacts) -> Readiness:
    remaining = len(cluster.voters) - (not member.is_learner)
    return all_of((_others_suffice(cluster, member, remaining), _quorum(cluster, member)))


def _is_voter(_: ClusterState, member: MemberFacts) -> Readiness:
    if member.is_learner:
        return Readiness(False, f"{member.label} is a learner, and only a voter can lead.")
    return HOLDS


def _can_lead(cluster: ClusterState, member: MemberFacts) -> Readiness:
    """A voter that the new leader cannot reach would stop serving its clients."""
    if member.fsync_off:
        return Readiness(False, f"{member.label} runs with --unsafe-no-fsync, so it must not lead.")
    reason = _why_unsound(member) or _why_disconnected(cluster, cluster.voters, member)
    return Readiness(False, reason) if reason else HOLDS


def _is_learner(_: ClusterState, member: MemberFacts) -> Readiness:
    return HOLDS if member.is_learner else Readiness(False, f"{member.label} is already a voter.")


def _no_corrupt_alarm(cluster: ClusterState, _: MemberFacts) -> Readiness:
    if cluster.alarms is None:
        return Readiness(None, "The alarms are unknown.")
    if cluster.has_alarm(CORRUPT):
        return Readiness(False, "A CORRUPT alarm is active. Replace the damaged member first.")
    return HOLDS


def _safe_version(_: ClusterState, member: MemberFacts) -> Readiness:
    if version_of(member.version) is None:
        return Readiness(None, f"The version of {member.label} is unknown.")
    if defects := defrag_defects(member.version, only_refused=True):
        return Readiness(False, f"{defects[0]} Upgrade {member.label} first.")
    return HOLDS


def _safe_to_defragment(cluster: ClusterState, member: MemberFacts) -> Readiness:
    """etcd does not report its disk space, so only a known lack of it counts."""
    if member.sending_snapshot:
        why = "a defragmentation would block it until the download ends"
        return Readiness(False, f"{member.label} is sending a snapshot, and {why}.")
    if member.disk_free_bytes is None or member.db_in_use_bytes is None:
        return HOLDS
    needed = defragmentation_bytes(cluster, member)
    if member.disk_free_bytes >= needed:
        return HOLDS
    free = f"The disk of {member.label} has {mib(member.disk_free_bytes)} free"
    return Readiness(False, f"{free}, and a defragmentation needs {mib(needed)}.")


def _disk_space_known(cluster: ClusterState, member: MemberFacts) -> Readiness:
    if member.disk_free_bytes is not None or not crashes_on_full_disk(member.version):
        return HOLDS
    return Readiness(
        None,
        f"The free disk space of {member.label} is unknown, and etcd {member.version} crashes if a"
        f" defragmentation fills the disk ({releases().name}). Check that each member has"
        f" {mib(defragmentation_bytes(cluster, member))} free and add --allow-unknown-disk-space,"
        " or use --node-exporter.",
    )


def _below_quota(cluster: ClusterState, _: MemberFacts) -> Readiness:
    def below(member: MemberFacts) -> Readiness:
        if member.db_bytes is None:
            return Readiness(None, f"The database size of {member.label} is unknown.")
        if not member.quota_bytes:
            return Readiness(None, f"The quota of {member.label} is unknown.")
        if not fills_quota(member.db_bytes, member):
            return HOLDS
        share = f"{mib(member.db_bytes)} of its quota of {mib(member.quota_bytes)}"
        if member.is_learner:
            advice = "etcd cannot defragment it online, so promote or remove it first."
            return Readiness(False, f"The learner {member.label} uses {share}. {advice}")
        return Readiness(False, f"The database of {member.label} takes {share}.")

    # A member that is down raises the alarm again when it returns with a full database.
    running = (m for m in cluster.members if False not in (m.started, m.up))
    return all_of((HOLDS if cluster.complete else _NO_MEMBER_LIST, *map(below, running)))


_CHECKS: Final[Mapping[Precondition, Callable[[ClusterState, MemberFacts], Readiness]]] = {
    Precondition.QUORUM: _quorum,
    Precondition.QUORUM_LOST: _quorum_lost,
    Precondition.ALL_VOTERS_HEALTHY: _all_voters_healthy,
    Precondition.VOTERS_READY: _voters_ready,
    Precondition.QUORUM_KEEPS_SERVING: _quorum_keeps_serving,
    Precondition.QUORUM_WITHOUT_MEMBER: _quorum_without_member,
    Precondition.QUORUM_AFTER_REMOVAL: _quorum_after_removal,
    Precondition.MEMBER_HEALTHY: _member_healthy,
    Precondition.MEMBER_IS_VOTER: _is_voter,
    Precondition.MEMBER_CAN_LEAD: _can_lead,
    Precondition.MEMBER_IS_LEARNER: _is_learner,
    Precondition.NO_CORRUPT_ALARM: _no_corrupt_alarm,
    Precondition.SAFE_VERSION: _safe_version,
    Precondition.SAFE_TO_DEFRAGMENT: _safe_to_defragment,
    Precondition.DISK_SPACE_KNOWN: _disk_space_known,
    Precondition.BELOW_QUOTA: _below_quota,
}
