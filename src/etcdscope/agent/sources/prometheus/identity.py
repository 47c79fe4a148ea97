"""Decides which scrape targets are the same member.

Neither an address nor an id proves that. etcd derives ids from peer URLs, so sites that are built
alike have the same addresses and the same ids.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from etcdscope.agent.sources.prometheus.targets import Target
from etcdscope.model.knowledge.scrape_labels import JOB_LABELS, MEMBER_LABELS, REPLICA_LABELS
from etcdscope.model.records import replace

MAX_ALIASES: Final = 16
# Targets whose first scrapes are closer than this appeared together.
_TOGETHER_SECONDS: Final = 120.0


def differing_labels(a: Target, b: Target) -> set[str]:
    """Return the labels that differ, other than those of replicas. Each job may add its own."""
    same_job = a.label("job") == b.label("job")
    names = a.labels.keys() | b.labels.keys() if same_job else a.labels.keys() & b.labels.keys()
    return {name for name in names if a.label(name) != b.label(name)}.difference(REPLICA_LABELS)


def _look_alike(a: Target, b: Target) -> bool:
    """Return whether the targets are one member, provided that they are at the same site."""
    if a.ids and b.ids:
        return bool(a.ids & b.ids)
    same_job = a.label("job") == b.label("job")
    if same_job and a.label("pod") and b.label("pod"):
        return a.label("pod") == b.label("pod")
    same_start = a.host == b.host and bool(a.starts & b.starts)
    return a.instance == b.instance or (same_start and not same_job)


def _why_one_process(a: Target, b: Target) -> str:
    """Return the evidence that two targets which look alike are one process, or ""."""
    differing = differing_labels(a, b)
    if not differing:
        return "replicas of Prometheus scrape the same targets"
    if a.starts and b.starts:
        return "targets with equal start times are one process" if a.starts & b.starts else ""
    same_place = a.host == b.host and ("job" in differing or "instance" not in differing)
    if same_place and differing <= {*JOB_LABELS, *MEMBER_LABELS}:
        return "several jobs scrape the same members"
    return ""


def follows(old: Target, new: Target) -> bool:
    """Return whether the first scrape of ``new`` came after the last one of ``old``."""
    return 0 < old.last_at < new.first_at


def _moved(old: Target, new: Target) -> bool:
    """Return whether a member has left one target for another that looks alike."""
    if not differing_labels(old, new) <= {*MEMBER_LABELS}:
        # After a single scrape of the new target, the old one may just not be due yet.
        return follows(old, new) and new.last_at > new.first_at
    # A former address can remain a target. Unrelated single members often have etcd's default id.
    left_behind = new.first_at > old.first_at + _TOGETHER_SECONDS or (new.starts and not old.starts)
    return follows(old, new) or bool(old.failing and new.peers and left_behind)


def _marks(target: Target) -> set[str]:
    """Return values of which targets that look alike share at least one."""
    return {*target.ids, target.host, target.label("pod")} - {""}


def find_copies(targets: Sequence[Target]) -> tuple[Target, Target] | None:
    """Return two targets that look alike and coexist, without evidence of being one process."""
    by_mark: defaultdict[str, list[Target]] = defaultdict(list)
    for target in targets:
        for mark in sorted(_marks(target)) if target.recent else ():
            by_mark[mark].append(target)
    for candidates in by_mark.values():
        for target in candidates:
            same = [target]
            others = [t for t in candidates if t is not target and _look_alike(target, t)]
            for known in same:  # evidence is transitive, so this list grows
                same.extend(other for other in others if _why_one_process(known, other))
                others = [other for other in others if not _why_one_process(known, other)]
            for other in others:
                if not any(_moved(one, other) or _moved(other, one) for one in same):
                    return target, other
    return None


def merge_members(targets: Sequence[Target]) -> tuple[tuple[Target, ...], tuple[str, ...]]:
    """Return one target for each member of a cluster, and the reasons for merging targets."""
    members: list[list[Target]] = []
    by_mark: defaultdict[str, list[list[Target]]] = defaultdict(list)
    for target in sorted(targets, key=_preference):
        candidates = (member for mark in sorted(_marks(target)) for member in by_mark[mark])
        member = next((m for m in candidates if _belongs(target, m)), [])
        if not member:
            members.append(member)
        elif not target.recent:
            continue
        member.append(target)
        for mark in _marks(target):
            by_mark[mark].append(member)
    members = _with_successors(members)
    reasons = {
        _why_one_process(first, other) or "a member's address or labels have changed"
        for first, *others in members
        for other in others
    }
    return with_unique_instances(map(_merged, members)), tuple(sorted(reasons))


def _belongs(target: Target, member: Sequence[Target]) -> bool:
    identified = [other for other in member if other.ids and target.ids]
    return any(_look_alike(target, other) for other in identified or member)


def _preference(target: Target) -> tuple[object, ...]:
    lacks = (not target.recent, not target.ids, not target.proven, not target.meant_for_etcd)
    return *lacks, target.label("job"), sorted(target.labels.items())


def _with_successors(members: Sequence[list[Target]]) -> list[list[Target]]:
    """Without ids, a target that appears after another one has ended takes its place."""
    joined: list[list[Target]] = []
    last_arrival = max(member[0].first_at for member in members)
    ended: list[list[Target]] = []
    for new in sorted(members, key=lambda member: min(target.first_at for target in member)):
        if old := next((old for old in ended if _succeeds(old, new)), None):
            old.extend(new)
            continue
        joined.append(new)
        if new[0].last_at < last_arrival:
            ended.append(new)
    return joined


def _succeeds(old: Sequence[Target], new: Sequence[Target]) -> bool:
    pairs = ((a, b) for a in old for b in new)
    # In a new cluster, targets with a single scrape follow each other too.
    established = any(target.last_at > target.first_at for target in old)
    return established and all(follows(a, b) and not (a.ids and b.ids) for a, b in pairs)


def _merged(member: Sequence[Target]) -> Target:
    """Return the member's present target, with the others as its aliases."""
    if len(member) == 1:
        return member[0]
    first, *others = sorted(member, key=lambda old: sum(follows(old, new) for new in member))
    return replace(
        first,
        aliases=tuple(target.labels for target in others[:MAX_ALIASES]),
        ids=first.ids.union(*(target.ids for target in others)),
        peers=first.peers.union(*(target.peers for target in others)),
        dropped=first.dropped.union(*(target.dropped for target in others)),
        answered=any(target.answered for target in member),
        proven=any(target.proven for target in member),
    )


def with_unique_instances(targets: Iterable[Target]) -> tuple[Target, ...]:
    """Sort the members. Pods reuse addresses, and some jobs give all pods the same ``instance``."""
    by_instance: dict[str, Target] = {}
    for target in targets:
        key = next(key for key in _keys(target, len(by_instance)) if key not in by_instance)
        by_instance[key] = target if key == target.instance else replace(target, key=key)
    return tuple(by_instance[key] for key in sorted(by_instance))


def _keys(target: Target, others: int) -> Iterator[str]:
    yield from filter(None, (target.instance, target.label("pod")))
    yield from (f"{target.instance}#{number + 2}" for number in range(others + 1))
