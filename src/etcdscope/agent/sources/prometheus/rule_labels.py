"""Finds the clusters that the generated alerting rules would count as one."""

from collections.abc import Sequence

from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
from etcdscope.agent.sources.prometheus.selectors import IDENTIFIER
from etcdscope.model.knowledge.scrape_labels import (
    MEMBER_LABELS,
    REPLICA_LABELS,
    RULE_CLUSTER_LABELS,
)


def advice_for_rules(clusters: Sequence[ScrapedCluster]) -> str:
    """Return what the rules need to separate these clusters, or "" if their defaults do."""
    clusters = [cluster for cluster in clusters if cluster.proven and cluster.recent]
    labels = [*RULE_CLUSTER_LABELS]
    if not _duplicates(clusters, labels):
        return ""
    problem = "By default, `etcdscope rules` mixes up the clusters that share a job."
    for name in _cluster_wide_labels(clusters):
        if _duplicates(clusters, [*labels, name]) < _duplicates(clusters, labels):
            labels.append(name)
    if _duplicates(clusters, labels):
        return f"{problem} Give the targets of each its own `cluster` label in Prometheus."
    return f"{problem} Give it --cluster-labels {','.join(labels)}"


def _duplicates(clusters: Sequence[ScrapedCluster], labels: Sequence[str]) -> int:
    """Return how many clusters repeat another's values of these labels."""
    return len(clusters) - len({tuple(map(c.targets[0].label, labels)) for c in clusters})


def _cluster_wide_labels(clusters: Sequence[ScrapedCluster]) -> list[str]:
    """Return the labels that would split no cluster."""
    names = {name for cluster in clusters for name in cluster.targets[0].labels}
    return [
        name
        for name in sorted(names.difference(MEMBER_LABELS, REPLICA_LABELS))
        if IDENTIFIER.fullmatch(name)
        and all(len({target.label(name) for target in c.targets}) == 1 for c in clusters)
    ]
