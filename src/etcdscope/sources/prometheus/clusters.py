"""Which scraped targets form a cluster: by a label where there is one, and by who is whose peer.

Dashboards and alerts tell clusters apart by ``job``, which many clusters share. A member's own id
and the ids in its series about peers prove to which cluster it belongs.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Final

from etcdscope.model.addresses import split_url
from etcdscope.model.formatting import listed
from etcdscope.model.records import replace

# Labels that people name clusters by, the most common first.
CLUSTER_LABELS: Final = ("cluster", "cluster_name", "k8s_cluster", "kubernetes_cluster")
# Labels that name a member better than its address.
_NAMES: Final = ("pod", "node", "nodename", "hostname", "host")
# Labels that a series about a peer has besides those of its target.
PEERS: Final = ("Remote", "To", "From")
_MOST_ALIASES: Final = 16


@dataclass(frozen=True, slots=True)
class Target:
    """One scraped address of a member: its labels, the member ids seen there, and its peers' ids.

    ``scrapes``: how often it was read, to choose between several targets of one member.
    ``aliases``: the labels of its other targets: of another job, or after a relabelling.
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
        """Return the target with the labels of another target of the same member."""
        new = (labels for labels in other.label_sets if labels not in self.label_sets)
        aliases = (*self.aliases, *new)[-_MOST_ALIASES:]
        return replace(self, aliases=aliases, ids=self.ids | other.ids)

    @property
    def instance(self) -> str:
        return self.labels.get("instance", "")

    @property
    def host(self) -> str:
        return split_url(f"http://{self.instance}").hostname or self.instance


@dataclass(frozen=True, slots=True)
class ScrapedCluster:
    """A cluster: its name, how it was recognised, and its members' targets.

    ``unscraped``: ids of peers that no target belongs to.
    """

    name: str
    by: str
    targets: tuple[Target, ...]
    unscraped: tuple[str, ...] = ()

    @property
    def ids(self) -> frozenset[str]:
        return frozenset().union(*(target.ids for target in self.targets))

    def names(self) -> Mapping[str, str]:
        """Return the members' names by instance: the shortest label that tells them apart."""
        for label in _NAMES:
            found = [t.labels.get(label, "") for t in self.targets]
            if all(found) and len({*found}) == len(found):
                return {t.instance: name for t, name in zip(self.targets, found, strict=True)}
        hosts = [t.host for t in self.targets]
        unique = len({*hosts}) == len(hosts)
        return {t.instance: t.host if unique else t.instance for t in self.targets}


def clusters(targets: Sequence[Target], label: str = "") -> tuple[ScrapedCluster, ...]:
    """Group the targets into clusters, sorted by name.

    ``label``: the label whose value is a cluster's name; else one of ``CLUSTER_LABELS``.
    """
    label = label or next((n for n in CLUSTER_LABELS if any(n in t.labels for t in targets)), "")
    shared: defaultdict[tuple[str, str], list[Target]] = defaultdict(list)
    for target in targets:
        # Ids are hashes of peer URLs: copies of a cluster in other networks have the same ones.
        place = target.labels.get(label, ""), target.labels.get("namespace", "")
        shared[place].append(target)
    found = [
        (place, tuple(_once(group)))
        for place, together in shared.items()
        for group in _peers(together)
    ]
    names = _named([(place, group) for place, group in found], label)
    made = (
        ScrapedCluster(name, by, group, _unscraped(group))
        for (_, group), (name, by) in zip(found, names, strict=True)
    )
    return tuple(sorted(made, key=lambda c: c.name))


def _peers(targets: Iterable[Target]) -> Iterator[list[Target]]:
    """Yield targets that name each other, directly or through others."""
    groups: dict[str, list[Target]] = {}  # member id → all targets that it is connected with
    for target in targets:
        ids = target.ids | target.peers
        joined = {id(groups[one]): groups[one] for one in ids if one in groups}
        group = [*chain(*joined.values()), target]
        for member in group:
            groups.update(dict.fromkeys(member.ids | member.peers, group))
    yield from {id(group): group for group in groups.values()}.values()


def _once(targets: Sequence[Target]) -> Iterator[Target]:
    """Yield one target a member: two jobs or two Prometheus may scrape the same one."""
    yield from merged((), sorted(targets, key=lambda target: -target.scrapes))


def merged(known: Iterable[Target], found: Iterable[Target]) -> tuple[Target, ...]:
    """Return one target for each member. Its further targets become aliases of the first."""
    targets = [*known]
    for new in found:
        same = [i for i, old in enumerate(targets) if old.instance == new.instance]
        same += [i for i, old in enumerate(targets) if old.ids == new.ids]
        if same:
            targets[same[0]] = targets[same[0]].with_alias(new)
        else:
            targets.append(new)
    return tuple(sorted(targets, key=lambda target: target.instance))


def _unscraped(targets: Sequence[Target]) -> tuple[str, ...]:
    known = frozenset().union(*(t.ids for t in targets))
    return tuple(sorted(frozenset().union(*(t.peers for t in targets)) - known))


def _named(
    found: Sequence[tuple[tuple[str, str], tuple[Target, ...]]], label: str
) -> Iterator[tuple[str, str]]:
    """Yield for each cluster a name that no other has, and how it was recognised."""

    def jobs(group: Sequence[Target]) -> str:
        return "+".join(sorted({t.labels.get("job", "") for t in group}))

    ways: Sequence[Callable[[tuple[str, str], tuple[Target, ...]], tuple[str, str]]] = (
        lambda place, _: (place[0], f"label {label}"),
        lambda place, _: ("/".join(filter(None, place)), "namespace"),
        lambda place, group: ("/".join(filter(None, (*place, jobs(group)))), "job"),
        lambda place, group: (
            "/".join(filter(None, (*place, jobs(group), group[0].host))),
            f"member ids, since job {jobs(group)} has several clusters",
        ),
        lambda place, group: (
            "/".join(filter(None, (*place, jobs(group), group[0].instance))),
            f"member ids, since {group[0].host} has several clusters",
        ),
    )
    called = [Counter(way(*one)[0] for one in found) for way in ways]
    for place, group in found:
        for way, names in zip(ways, called, strict=True):
            name, by = way(place, group)
            if name and names[name] == 1:
                break
        yield name, by


def described(cluster: ScrapedCluster) -> str:
    return f"{cluster.name}: {grouping(cluster)}"


def grouping(cluster: ScrapedCluster) -> str:
    """Return the members and how they were found, so that a wrong grouping is noticed."""
    names = cluster.names()
    members = listed([names[t.instance] for t in cluster.targets])
    rest = f"; {len(cluster.unscraped)} more not scraped" if cluster.unscraped else ""
    return f"{members}{rest} (grouped by {cluster.by})"
