"""Groups scrape targets into clusters, by a cluster label if there is one and by peer ids.

Dashboards and alerts usually distinguish clusters by ``job``, but many clusters can share a job. A
member's own id and the ids in its peer metrics identify its cluster reliably.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Final

from etcdscope.model.records import replace
from etcdscope.model.text.addresses import split_url
from etcdscope.model.text.formatting import join_with_and

# Labels that conventionally hold a cluster's name, the most common first.
CLUSTER_LABELS: Final = ("cluster", "cluster_name", "k8s_cluster", "kubernetes_cluster")
# Labels that give a more readable member name than the address.
_MEMBER_NAME_LABELS: Final = ("pod", "node", "nodename", "hostname", "host")
# Labels that hold the peer's id in etcd's peer metrics.
PEER_LABELS: Final = ("Remote", "To", "From")
_MAX_ALIASES: Final = 16


@dataclass(frozen=True, slots=True)
class Target:
    """A member's scrape target, with its labels and the member and peer ids seen there.

    ``scrapes``: the number of scrapes, used to choose between several targets of one member.
    ``aliases``: the label sets of the member's other targets, which come from another job or from
        relabelling.
    """

    labels: Mapping[str, str] = field(hash=False)
    ids: frozenset[str] = frozenset()
    peers: frozenset[str] = frozenset()
    scrapes: float = 1.0
    aliases: tuple[Mapping[str, str], ...] = field(default=(), hash=False)

    @property
    def label_sets(self) -> tuple[Mapping[str, str], ...]:
        return self.labels, *self.aliases

    def with_alias(self, other: "Target") -> "Target":
        """Return a copy that includes the labels and ids of another target of the same member."""
        new = (labels for labels in other.label_sets if labels not in self.label_sets)
        aliases = (*self.aliases, *new)[-_MAX_ALIASES:]
        return replace(self, aliases=aliases, ids=self.ids | other.ids)

    @property
    def instance(self) -> str:
        return self.labels.get("instance", "")

    @property
    def host(self) -> str:
        return split_url(f"http://{self.instance}").hostname or self.instance


@dataclass(frozen=True, slots=True)
class ScrapedCluster:
    """A cluster and the scrape targets of its members.

    ``by`` describes how the targets were grouped. ``unscraped`` has the ids of peers without a
    target.
    """

    name: str
    by: str
    targets: tuple[Target, ...]
    unscraped: tuple[str, ...] = ()

    @property
    def ids(self) -> frozenset[str]:
        return frozenset().union(*(target.ids for target in self.targets))

    def names(self) -> Mapping[str, str]:
        """Return member names by instance, from the first label that is unique, or the address."""
        for label in _MEMBER_NAME_LABELS:
            values = [t.labels.get(label, "") for t in self.targets]
            if all(values) and len({*values}) == len(values):
                return {t.instance: name for t, name in zip(self.targets, values, strict=True)}
        hosts = [t.host for t in self.targets]
        unique = len({*hosts}) == len(hosts)
        return {t.instance: t.host if unique else t.instance for t in self.targets}


def group_into_clusters(targets: Sequence[Target], label: str = "") -> tuple[ScrapedCluster, ...]:
    """Group the targets into clusters, sorted by name.

    ``label`` is the label that holds the cluster name. It defaults to the first of
    ``CLUSTER_LABELS`` that is present.
    """
    label = label or next((n for n in CLUSTER_LABELS if any(n in t.labels for t in targets)), "")
    by_scope: defaultdict[tuple[str, str], list[Target]] = defaultdict(list)
    for target in targets:
        # Member ids are hashes of peer URLs, so copies of a cluster in other networks share them.
        scope = target.labels.get(label, ""), target.labels.get("namespace", "")
        by_scope[scope].append(target)
    groups = [
        (scope, tuple(_deduplicate(group)))
        for scope, scope_targets in by_scope.items()
        for group in _peer_groups(scope_targets)
    ]
    names = _unique_names([(scope, group) for scope, group in groups], label)
    result = (
        ScrapedCluster(name, grouped_by, group, _unscraped_peers(group))
        for (_, group), (name, grouped_by) in zip(groups, names, strict=True)
    )
    return tuple(sorted(result, key=lambda c: c.name))


def _peer_groups(targets: Iterable[Target]) -> Iterator[list[Target]]:
    """Yield the groups of targets that are directly or transitively peers."""
    groups: dict[str, list[Target]] = {}  # the group of each member id
    for target in targets:
        ids = target.ids | target.peers
        joined = {
            id(groups[member_id]): groups[member_id] for member_id in ids if member_id in groups
        }
        group = [*chain(*joined.values()), target]
        for member in group:
            groups.update(dict.fromkeys(member.ids | member.peers, group))
    yield from {id(group): group for group in groups.values()}.values()


def _deduplicate(targets: Sequence[Target]) -> Iterator[Target]:
    """Yield one target per member, since two jobs or two servers may scrape the same member."""
    yield from merge_targets((), sorted(targets, key=lambda target: -target.scrapes))


def merge_targets(known: Iterable[Target], discovered: Iterable[Target]) -> tuple[Target, ...]:
    """Return one target per member. A member's additional targets become aliases of the first."""
    targets = [*known]
    for new in discovered:
        matches = [i for i, old in enumerate(targets) if old.instance == new.instance]
        matches += [i for i, old in enumerate(targets) if old.ids == new.ids]
        if matches:
            targets[matches[0]] = targets[matches[0]].with_alias(new)
        else:
            targets.append(new)
    return tuple(sorted(targets, key=lambda target: target.instance))


def _unscraped_peers(targets: Sequence[Target]) -> tuple[str, ...]:
    known = frozenset().union(*(t.ids for t in targets))
    return tuple(sorted(frozenset().union(*(t.peers for t in targets)) - known))


def _unique_names(
    groups: Sequence[tuple[tuple[str, str], tuple[Target, ...]]], label: str
) -> Iterator[tuple[str, str]]:
    """Yield a unique name for each cluster, and a description of how it was grouped."""

    def jobs(group: Sequence[Target]) -> str:
        return "+".join(sorted({t.labels.get("job", "") for t in group}))

    naming_schemes: Sequence[Callable[[tuple[str, str], tuple[Target, ...]], tuple[str, str]]] = (
        lambda scope, _: (scope[0], f"label {label}"),
        lambda scope, _: ("/".join(filter(None, scope)), "namespace"),
        lambda scope, group: ("/".join(filter(None, (*scope, jobs(group)))), "job"),
        lambda scope, group: (
            "/".join(filter(None, (*scope, jobs(group), group[0].host))),
            f"member ids, since job {jobs(group)} has several clusters",
        ),
        lambda scope, group: (
            "/".join(filter(None, (*scope, jobs(group), group[0].instance))),
            f"member ids, since {group[0].host} has several clusters",
        ),
    )
    name_counts = [Counter(scheme(*entry)[0] for entry in groups) for scheme in naming_schemes]
    for scope, group in groups:
        for scheme, names in zip(naming_schemes, name_counts, strict=True):
            name, grouped_by = scheme(scope, group)
            if name and names[name] == 1:
                break
        yield name, grouped_by


def describe_cluster(cluster: ScrapedCluster) -> str:
    return f"{cluster.name}: {describe_grouping(cluster)}"


def describe_grouping(cluster: ScrapedCluster) -> str:
    """Describe the members and how they were grouped, so that users can spot a mistake."""
    names = cluster.names()
    members = join_with_and([names[t.instance] for t in cluster.targets])
    rest = f"; {len(cluster.unscraped)} more not scraped" if cluster.unscraped else ""
    return f"{members}{rest} (grouped by {cluster.by})"
