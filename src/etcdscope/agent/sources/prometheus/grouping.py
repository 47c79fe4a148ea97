"""Turns scrape targets into clusters, members and replicas.

Targets form a cluster if they have the same cluster label and namespace, and their member ids show
that they are peers. Without peer ids, their job decides. A group with a member twice is split.
"""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from types import MappingProxyType

from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
from etcdscope.agent.sources.prometheus.identity import (
    differing_labels,
    find_copies,
    follows,
    merge_members,
)
from etcdscope.agent.sources.prometheus.naming import with_names
from etcdscope.agent.sources.prometheus.targets import Target
from etcdscope.model.knowledge.scrape_labels import CLUSTER_LABELS, JOB_LABELS, MEMBER_LABELS
from etcdscope.model.records import replace
from etcdscope.model.signal import ACTIVE_PEERS, SERVER_ID

Group = list[Target]


def group_into_clusters(
    targets: Sequence[Target], label: str = "", external: Mapping[str, str] = MappingProxyType({})
) -> tuple[ScrapedCluster, ...]:
    """Return the clusters, sorted by name, each with the reasons for its grouping.

    ``label`` holds the cluster name, instead of ``CLUSTER_LABELS``. ``external`` has the external
    labels of the Prometheus.
    """
    scope = [*([label] if label else _cluster_labels(targets)), "namespace"]
    by_job = {_job(target, scope) for target in targets if target.peers_dropped}
    groups = _connect(([t] for t in targets if _has_ids(t)), partial(_peer_keys, scope, by_job))
    groups = _add_by_job(groups, [t for t in targets if t.recent and not _has_ids(t)], scope)
    groups = _connect(groups, _process_keys(targets, scope))
    clusters = [
        _cluster(site, (*scope, *separating), external)
        for group in groups
        for site, separating in _split_sites(_with_inferred_ids(group))
    ]
    return tuple(sorted(with_names(clusters, label), key=lambda cluster: cluster.name))


def _cluster_labels(targets: Sequence[Target]) -> list[str]:
    """Only a target's first one counts, since one etcd may span several Kubernetes clusters."""
    used = {next(filter(target.label, CLUSTER_LABELS), "") for target in targets}
    return [name for name in CLUSTER_LABELS if name in used]


def _has_ids(target: Target) -> bool:
    """Two members that know only each other's id have no id in common."""
    return bool(target.ids) or len(target.peers) > 1


def _values(target: Target, *names: str) -> tuple[str, ...]:
    return tuple(map(target.label, names))


def _connect(groups: Iterable[Group], keys: Callable[[Target], Iterable[Hashable]]) -> list[Group]:
    """Join the groups that share a key, directly or through other groups."""
    parts = [*groups]
    parents = [*range(len(parts))]

    def root(index: int) -> int:
        while parents[index] != index:
            parents[index] = parents[parents[index]]
            index = parents[index]
        return index

    first_with: dict[Hashable, int] = {}
    for index, part in enumerate(parts):
        for key in (key for target in part for key in keys(target)):
            parents[root(index)] = root(first_with.setdefault(key, index))
    joined: defaultdict[int, Group] = defaultdict(list)
    for index, part in enumerate(parts):
        joined[root(index)] += part
    return [*joined.values()]


def _job(target: Target, scope: Sequence[str]) -> Hashable:
    return "job", _values(target, *scope, "job", "service")


def _peer_keys(scope: Sequence[str], by_job: set[Hashable], target: Target) -> Iterator[Hashable]:
    values = _values(target, *scope)
    yield from ((values, member_id) for member_id in target.ids | target.peers)
    if not target.peers and _job(target, scope) in by_job:
        yield _job(target, scope)


def _process_keys(
    targets: Sequence[Target], scope: Sequence[str]
) -> Callable[[Target], Iterator[Hashable]]:
    """Return keys for a process that is scraped in two namespaces, as in k3s, or was relabelled."""
    names = [name for name in scope if name != "namespace"]
    earliest: dict[Hashable, Target] = {}
    for target in sorted(targets, key=lambda target: target.last_at):
        for start in target.starts:
            earliest.setdefault((target.ids, target.host, start), target)

    def keys(target: Target) -> Iterator[Hashable]:
        for start in target.starts:
            process = target.ids, target.host, start
            yield process, _values(target, *names)
            if follows(earliest[process], target):
                yield process, _values(earliest[process], *names)

    return keys


def _add_by_job(groups: list[Group], targets: Group, scope: Sequence[str]) -> list[Group]:
    """Add targets without ids to the group of their address, pod or job, or to new groups."""
    if not targets:
        return groups

    def places(target: Target) -> Iterator[Hashable]:
        yield "instance", _values(target, *scope, "instance")
        if target.label("pod"):
            yield "pod", _values(target, *scope, *JOB_LABELS, "pod")

    job = partial(_job, scope=scope)
    by_key: defaultdict[Hashable, dict[int, Group]] = defaultdict(dict)
    for group in groups:
        incomplete = _unscraped(_with_inferred_ids(group)) or any(t.peers_dropped for t in group)
        for target in group:
            for key in (*places(target), *([job(target)] if incomplete else ())):
                by_key[key][id(group)] = group
    rest = []
    for target in _likely_members(targets, groups, scope):
        found = (by_key[key] for key in (*places(target), job(target)))
        if only := next((candidates for candidates in found if len(candidates) == 1), None):
            next(iter(only.values())).append(target)
        else:
            rest.append([target])
    new = _connect(rest, lambda target: (*places(target), job(target)))
    return groups + [group for group in new if not _is_another_program(group)]


def _is_another_program(group: Group) -> bool:
    """It has answered without any metric of etcd, and only the end of its job's name fits."""
    return any(t.answered for t in group) and not any(t.clearly_etcd for t in group)


def _likely_members(targets: Group, groups: list[Group], scope: Sequence[str]) -> Iterator[Target]:
    """Leave out other programs: the rest of a shared job, sidecars, and a member's other ports."""
    proven = [target for group in (targets, *groups) for target in group if target.proven]
    instances = {_values(t, *scope, *JOB_LABELS, "instance") for t in proven}
    jobs_by_host: defaultdict[Hashable, set[Hashable]] = defaultdict(set)
    for target in proven:
        jobs_by_host[_values(target, *scope), target.host].add(_values(target, *JOB_LABELS))
    for target in targets:
        jobs = jobs_by_host[_values(target, *scope), target.host]
        other_port = jobs and (not target.failing or _values(target, *JOB_LABELS) not in jobs)
        known = _values(target, *scope, *JOB_LABELS, "instance") in instances
        if known or (target.meant_for_etcd and not other_port):
            yield target


def _all_ids(targets: Sequence[Target]) -> frozenset[str]:
    return frozenset().union(*(target.ids | target.peers for target in targets))


def _with_inferred_ids(group: Group) -> Group:
    """A member's id is the only one of its cluster that is not among its peers."""
    ids = _all_ids(group)
    if max(len(target.peers) for target in group) != len(ids) - 1:
        return group
    return [
        replace(target, ids=ids - target.peers)
        if not target.ids and target.peers and len(ids - target.peers) == 1
        else target
        for target in group
    ]


def _split_sites(group: Group, by: tuple[str, ...] = ()) -> Iterator[tuple[Group, tuple[str, ...]]]:
    """Yield the parts in which no member occurs twice, with the labels that separate them."""
    copies = find_copies(group)
    if copies is None:
        yield group, by
        return

    def rank(name: str) -> tuple[object, ...]:
        values = {target.label(name) for target in group}
        return name in MEMBER_LABELS, name in JOB_LABELS, len(values), name

    label = min(differing_labels(*copies), key=rank)
    by_host = label == "instance" and copies[0].host != copies[1].host
    parts: defaultdict[str, Group] = defaultdict(list)
    for target in group:
        parts[target.host if by_host else target.label(label)].append(target)
    for part in parts.values():
        yield from _split_sites(part, (*by, label))


def _unscraped(targets: Sequence[Target]) -> list[str]:
    return sorted(_all_ids(targets).difference(*(target.ids for target in targets)))


def _cluster(group: Group, scope: Sequence[str], external: Mapping[str, str]) -> ScrapedCluster:
    members, reasons = merge_members(group)
    unscraped = _unscraped(members)
    anonymous = [member for member in members if not member.ids]
    if len(anonymous) == len(unscraped) == 1 and not anonymous[0].peers:
        members = tuple(m if m.ids else replace(m, ids=frozenset(unscraped)) for m in members)
        unscraped = []
    elif anonymous:
        size = max(len(_all_ids(members)), *(len(member.peers) + 1 for member in members))
        unscraped = unscraped[: max(size - len(members), 0)]
        if any(member.proven for member in anonymous):
            reasons += (f"each target counts as a member, since {SERVER_ID} is missing",)
    if any(member.peers_dropped for member in members):
        reasons += (f"one job is one cluster, since {ACTIVE_PEERS.metrics[0]} is missing",)
    return ScrapedCluster(
        "",
        "",
        members,
        tuple(unscraped),
        reasons,
        scope={name: value for name in scope if (value := members[0].label(name))},
        external=dict(external),
    )
