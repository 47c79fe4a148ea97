"""Gives each scraped cluster the shortest name that is unique, or the one that it already has."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from hashlib import blake2b
from itertools import count
from typing import Final, NamedTuple

from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
from etcdscope.model.knowledge.scrape_labels import CLUSTER_LABELS
from etcdscope.model.records import replace

# Releases up to 0.4.0 took names only from these labels. Data directories and shards have them.
_FORMER_LABELS: Final = ("cluster", "cluster_name", "k8s_cluster", "kubernetes_cluster")
# The fingerprints of each cluster in a data directory, by name. Releases up to 0.4.0 stored none.
StoredNames = Mapping[str, frozenset[str]]


class _Name(NamedTuple):
    name: str
    by: str


def with_names(clusters: Sequence[ScrapedCluster], label: str) -> Iterator[ScrapedCluster]:
    """Name the clusters. Deleted ones and failing jobs do not lengthen the names of the others."""
    present = {name for cluster in clusters for name in cluster.scope}
    former_label = label or next((name for name in _FORMER_LABELS if name in present), "")
    hosts = Counter(host for c in clusters if c.recent for host in {t.host for t in c.targets})
    taken: set[str] = set()
    for working in (True, False):
        part = [cluster for cluster in clusters if (cluster.recent and cluster.proven) == working]
        names = _shortest([_candidates(c, _naming_labels(c, label)) for c in part], taken)
        former = [_candidates(c, {former_label: c.scope.get(former_label, "")}) for c in part]
        keys = [key.name for key in _shortest(former, ())]
        uses = Counter(keys)
        for cluster, (name, by), key, old in zip(part, names, keys, former, strict=True):
            unique = unused_name(name, taken)
            taken.add(unique)
            yield replace(
                cluster,
                name=unique,
                by=by,
                shard_key=key if uses[key] == 1 else unique,
                former_names=tuple(dict.fromkeys(one.name for one in reversed(old))),
                shares_hosts=any(hosts[target.host] > 1 for target in cluster.targets),
            )


def unused_name(name: str, taken: Collection[str]) -> str:
    numbered = (f"{name}-{number}" for number in count(2))
    return next(one for one in numbered if one not in taken) if name in taken else name


def _naming_labels(cluster: ScrapedCluster, label: str) -> dict[str, str]:
    """Return the cluster label, followed by the other labels that separate sites."""
    labels = {
        name: value for name, value in cluster.scope.items() if name != "namespace" or name == label
    }
    names = (label, *CLUSTER_LABELS)
    external = next((name for name in names if name in cluster.external), None)
    if external is not None and labels.keys().isdisjoint(names):
        return {external: cluster.external[external], **labels}
    return labels


def _candidates(cluster: ScrapedCluster, labels: Mapping[str, str]) -> list[_Name]:
    """Return the possible names, the shortest first."""

    def path(*parts: str) -> str:
        return "/".join(filter(None, (*labels.values(), *parts)))

    label, value = next(iter(labels.items()), ("", ""))
    namespace, jobs, first = cluster.scope.get("namespace", ""), cluster.jobs, cluster.targets[0]
    by_ids = "member ids, since {} has several clusters" if cluster.ids else "address"
    return [
        _Name(value, f"label {label}"),
        _Name(path(), f"labels {', '.join(labels)}"),
        _Name(path(namespace), "namespace"),
        _Name(path(namespace, jobs), "job"),
        _Name(path(namespace, jobs, first.host), by_ids.format(f"job {jobs}")),
        _Name(path(namespace, jobs, first.instance), by_ids.format(first.host)),
    ]


def _shortest(candidates: Sequence[list[_Name]], taken: Collection[str]) -> Iterator[_Name]:
    uses = Counter((i, one.name) for names in candidates for i, one in enumerate(names))
    for names in candidates:
        unique = (one for i, one in enumerate(names) if one.name and uses[i, one.name] == 1)
        yield next((one for one in unique if one.name not in taken), names[-1])


def fingerprints(cluster: ScrapedCluster) -> frozenset[str]:
    """Return values of which one survives new addresses, and one survives new members."""
    marks: list[object] = [
        sorted(labels.items()) for t in cluster.targets for labels in t.label_sets
    ]
    scope = sorted(cluster.scope.items())
    marks += [(scope, member_id) for member_id in cluster.ids]
    return frozenset(blake2b(ascii(mark).encode(), digest_size=8).hexdigest() for mark in marks)


def recognize(clusters: Sequence[ScrapedCluster], known: StoredNames) -> dict[str, str]:
    """Return the known name of each cluster that has one, by its discovered name."""
    owners: defaultdict[str, list[str]] = defaultdict(list)
    for name, marks in known.items():
        for mark in marks:
            owners[mark].append(name)
    shared = Counter(
        (cluster.name, name)
        for cluster in (clusters if owners else ())
        for mark in fingerprints(cluster)
        for name in owners.get(mark, ())
    )
    claims = sorted(shared, key=lambda claim: (-shared[claim], claim))
    uses = Counter(name for cluster in clusters for name in cluster.former_names)
    for cluster in clusters:
        former = (cluster.shard_key, *(name for name in cluster.former_names if uses[name] == 1))
        claims += [(cluster.name, name) for name in former if name in known and not known[name]]
    names: dict[str, str] = {}
    unclaimed = {*known}
    for discovered, name in claims:
        if discovered not in names and name in unclaimed:
            names[discovered] = name
            unclaimed.remove(name)
    return names


def with_stored_names(
    clusters: Sequence[ScrapedCluster], stored: StoredNames
) -> tuple[ScrapedCluster, ...]:
    """Rename the clusters that a data directory knows, so that they keep their history."""
    names = recognize(clusters, stored)
    taken = {*names.values()}
    for cluster in clusters:
        if cluster.name not in names:
            names[cluster.name] = unused_name(cluster.name, taken)
            taken.add(names[cluster.name])
    return tuple(replace(cluster, name=names[cluster.name]) for cluster in clusters)
