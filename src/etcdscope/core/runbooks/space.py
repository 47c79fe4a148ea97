"""Reclaims database space: compaction, defragmentation and the NOSPACE alarm."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from etcdscope.core.runbooks.leadership import move_to_successor
from etcdscope.core.runbooks.preconditions import (
    evaluate,
    fills_quota,
    required_voters,
    with_refusal,
)
from etcdscope.model.knowledge.releases import defrag_defects
from etcdscope.model.knowledge.version import DEFAULT_QUOTA_BYTES
from etcdscope.model.plan import (
    CORRUPT,
    NOSPACE,
    Action,
    ClusterState,
    Compact,
    Defragment,
    Disarm,
    Manual,
    MemberFacts,
    Plan,
    Precondition,
    SpacePolicy,
)
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and, mib, share

# etcd reuses free pages, so a few are not worth blocking a member. Of the default quota this is
# 100 MB, the threshold of the etcd-mixin and of db-fragmented.
MIN_FREE_OF_QUOTA: Final = 0.05
MIN_FREE_RATIO: Final = 0.3
# From here on quota-near warns, and the ratio does not matter.
NEAR_QUOTA: Final = 0.8
# With less of the quota in use, a defragmentation is enough and the history can stay.
COMPACT_ABOVE: Final = 0.5
# While clients write, watches and paginated lists need the latest revisions.
RECENT_REVISIONS: Final = 1_000
# Pages of the latest commits cannot be reused yet, which matters with a small quota.
PENDING_BYTES: Final = 8 << 20
DELETE_OR_RAISE: Final = (
    "Delete keys through the application that owns them, or raise --quota-backend-bytes on all"
    " members, to 8 GiB at most."
)


_DEFAULT: Final = SpacePolicy()


def plan_defragmentation(cluster: ClusterState, policy: SpacePolicy = _DEFAULT) -> Plan:
    """Defragment the voters where it pays, one at a time, and none while it is the leader."""
    due = [voter for voter in required_voters(cluster) if _is_due(cluster, voter, policy)]
    plan = _defragment(cluster, due)
    if cluster.has_alarm(CORRUPT):  # also with nothing to do, so that a scheduled run fails
        return replace(plan, refusal=evaluate(Precondition.NO_CORRUPT_ALARM, cluster).reason)
    if cluster.has_alarm(NOSPACE):
        note = "The NOSPACE alarm stays active. To compact and disarm too, run etcdscope fix."
        plan = replace(plan, notes=(*plan.notes, note))
    return with_refusal(plan, cluster, policy.waived)


def plan_member_defragmentation(cluster: ClusterState, member: MemberFacts) -> Plan:
    """Rewrite the database file of one member, even if it has no free pages."""
    return with_refusal(_defragment(cluster, [member], sized=False), cluster)


def plan_reclaim(cluster: ClusterState, policy: SpacePolicy = _DEFAULT) -> Plan:
    """Compact, defragment and disarm NOSPACE, as far as each is needed.

    Unknown alarms count as NOSPACE.
    """
    alarmed = cluster.has_alarm(NOSPACE) is not False
    if alarmed and _alarm_is_stale(cluster):
        return with_refusal(Plan((Disarm("Every database is below its quota."),)), cluster)
    if full := filled_by_live_data(cluster):
        return _too_much_live_data(cluster, full)
    compact = tuple(_compaction(cluster, policy, alarmed=alarmed))
    due = [
        voter for voter in required_voters(cluster) if compact or _is_due(cluster, voter, policy)
    ]
    plan = _defragment(cluster, due, sized=not compact)
    actions = (*compact, *plan.actions, *([Disarm()] if alarmed else []))
    return with_refusal(replace(plan, actions=actions), cluster, policy.waived)


def filled_by_live_data(cluster: ClusterState) -> tuple[MemberFacts, ...]:
    """Return the voters whose quota would be nearly full even without history and free pages."""
    if not (live := cluster.live_bytes):
        return ()
    needed = live + min(live // 4, PENDING_BYTES)
    return tuple(voter for voter in cluster.voters if fills_quota(needed, voter))


def sufficient_quota(cluster: ClusterState) -> int:
    """Return the largest quota among the voters that the live data does not fill, or 0."""
    full = filled_by_live_data(cluster)
    return max((m.quota_bytes or 0 for m in cluster.voters if m not in full), default=0)


def _too_much_live_data(cluster: ClusterState, full: Sequence[MemberFacts]) -> Plan:
    live, quota = mib(cluster.live_bytes or 0), mib(full[0].quota_bytes or 0)
    if not (enough := sufficient_quota(cluster)):
        return Plan(
            (Manual(DELETE_OR_RAISE),),
            f"Live data takes about {live} of the quota of {quota}, so compaction and"
            " defragmentation cannot free enough.",
        )
    names = join_with_and([member.label for member in full])
    advice = f"Restart {names} with --quota-backend-bytes={enough}, then run etcdscope fix."
    return Plan(
        (Manual(advice),),
        f"Only the quota of {names} is too small: {quota} for about {live} of live data, while"
        f" other members have {mib(enough)}. {advice}",
    )


def _alarm_is_stale(cluster: ClusterState) -> bool:
    full = {fills_quota(m.db_bytes, m) for m in cluster.voters if False not in (m.up, m.started)}
    return cluster.complete and full == {False}


def _compaction(cluster: ClusterState, policy: SpacePolicy, *, alarmed: bool) -> Iterator[Compact]:
    if (voters := required_voters(cluster)) and all(map(_uses_little, voters)):
        return
    keep = policy.keep_revisions or (0 if alarmed else RECENT_REVISIONS)
    revision = None if cluster.revision is None else cluster.revision - keep
    if not alarmed and cluster.old_revision:
        revision = cluster.old_revision
    if revision is None or revision > (cluster.compacted_revision or 0):
        yield Compact(revision, keep)


def _uses_little(member: MemberFacts) -> bool:
    used, quota = member.db_in_use_bytes, member.quota_bytes
    return used is not None and quota is not None and used < COMPACT_ABOVE * quota


def _is_due(cluster: ClusterState, member: MemberFacts, policy: SpacePolicy) -> bool:
    if cluster.has_alarm(NOSPACE):
        # No lock can be written now, so all runs must choose alike, whatever their flags. And
        # without writes etcd does not update the size in use, so the file size decides.
        return bool(fills_quota(member.db_bytes, member)) or _pays(member, _DEFAULT)
    return member.id not in policy.skip and _pays(member, policy)


def _pays(member: MemberFacts, policy: SpacePolicy) -> bool:
    if member.free_bytes is None or not member.db_bytes:
        return True
    quota = member.quota_bytes or DEFAULT_QUOTA_BYTES
    least = MIN_FREE_OF_QUOTA * quota if policy.min_free_bytes is None else policy.min_free_bytes
    ratio = policy.min_free_ratio
    if ratio is None:
        ratio = 0.0 if member.db_bytes >= NEAR_QUOTA * quota else MIN_FREE_RATIO
    return member.free_bytes >= max(least, ratio * member.db_bytes)


def _defragment(cluster: ClusterState, due: Sequence[MemberFacts], *, sized: bool = True) -> Plan:
    """``sized``: the free pages that the members report are all that will be released."""
    warnings = tuple(dict.fromkeys(_warnings(cluster, due)))
    if not cluster.complete:
        return Plan((Defragment(),), warnings=warnings)
    actions: list[Action] = []
    for member in sorted(due, key=lambda voter: (voter is cluster.leader, voter.label, voter.id)):
        if member is cluster.leader and not (cluster.single or _must_keep_leading(cluster)):
            actions.append(move_to_successor(cluster))
        actions.append(Defragment(member, _free_pages(member) if sized else ""))
    return Plan(tuple(actions), warnings=warnings, notes=tuple(_left_out(cluster, due)))


def _must_keep_leading(cluster: ClusterState) -> bool:
    followers = [voter for voter in cluster.voters if voter is not cluster.leader]
    return bool(followers) and all(voter.fsync_off for voter in followers)


def _free_pages(member: MemberFacts) -> str:
    if member.free_bytes is None or not member.db_bytes:
        return ""
    free, size = member.free_bytes, member.db_bytes
    return f"{mib(free)} of its {mib(size)} are free pages ({share(free, size)})."


def _warnings(cluster: ClusterState, due: Sequence[MemberFacts]) -> Iterator[str]:
    if due and cluster.single:
        yield "The cluster has only one voter: all reads and writes wait while it is defragmented."
    elif due and cluster.complete and len(cluster.voters) == 2:
        yield "The quorum needs both voters: all requests may wait while either is defragmented."
    elif stalling := blocks_quorum(cluster, due):
        yield stalling
    if cluster.leader in due and _must_keep_leading(cluster):
        yield (
            "All followers run with --unsafe-no-fsync, so the leader keeps its role: requests may"
            " wait while it is defragmented."
        )
    for member in cluster.voters:
        if member not in required_voters(cluster):
            yield (
                f"{member.label} is down and is skipped. If it returns with a full database, it"
                " raises NOSPACE again: then repeat this procedure."
            )
    for member in due:
        yield from defrag_defects(member.version)


def blocks_quorum(cluster: ClusterState, due: Iterable[MemberFacts]) -> str:
    """Return a warning if too few voters remain while one of these is defragmented."""
    needed = Precondition.QUORUM_KEEPS_SERVING
    if all(evaluate(needed, cluster, member).holds is not False for member in due):
        return ""
    down = join_with_and([voter.label for voter in cluster.voters if voter.down])
    return f"Without {down} there is no quorum during a defragmentation, so reads wait too."


def _left_out(cluster: ClusterState, due: Sequence[MemberFacts]) -> Iterator[str]:
    for member in sorted(cluster.members, key=lambda one: one.label):
        if member.is_learner:
            yield f"{member.label} is skipped: etcd does not defragment a learner online."
        elif member not in due and not member.down:
            yield f"{member.label} is skipped. {_free_pages(member)}".strip()
