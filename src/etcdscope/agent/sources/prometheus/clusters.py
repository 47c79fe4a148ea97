"""A cluster that Prometheus scrapes, and how it is described to people."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from etcdscope.agent.sources.prometheus.targets import Target
from etcdscope.model.knowledge.scrape_labels import MEMBER_NAME_LABELS
from etcdscope.model.text.formatting import join_with_and

# The pod of a DaemonSet or Deployment has a random suffix. It is usually a proxy in front of etcd.
_GENERATED_POD: Final = re.compile(r"-[bcdfghjklmnpqrstvwxz24-9]{5}$|pushprox")
_MAX_NAMED_TARGETS: Final = 7


@dataclass(frozen=True, slots=True)
class ScrapedCluster:
    """A cluster with one target for each member. It has none until Prometheus first answers.

    ``by``: what distinguishes it from other clusters. ``merged``: why targets are one member.
    ``unscraped``: the ids of peers without a target.
    ``scope``: the labels that separate it from copies with the same addresses and ids.
    ``external``: the external labels of the Prometheus, which its own series do not have.
    ``shard_key``: decides its shard, whichever name a data directory has for it.
    ``former_names``: the names that releases up to 0.4.0 may have given it.
    ``shares_hosts``: another cluster has one of its hosts, so an address does not identify it.
    """

    name: str
    by: str
    targets: tuple[Target, ...]
    unscraped: tuple[str, ...] = ()
    merged: tuple[str, ...] = ()
    scope: Mapping[str, str] = field(default_factory=dict, hash=False)
    external: Mapping[str, str] = field(default_factory=dict, hash=False)
    shard_key: str = ""
    former_names: tuple[str, ...] = ()
    shares_hosts: bool = False

    @property
    def ids(self) -> frozenset[str]:
        return frozenset().union(*(target.ids for target in self.targets))

    @property
    def recent(self) -> bool:
        return any(target.recent for target in self.targets)

    @property
    def answered(self) -> bool:
        return any(target.answered for target in self.targets)

    @property
    def proven(self) -> bool:
        return any(target.proven for target in self.targets)

    @property
    def jobs(self) -> str:
        return "+".join(sorted({target.label("job") for target in self.targets}))

    def label(self, name: str) -> str:
        """Return the label's value, or "" if the members disagree about it."""
        values = {target.label(name) for target in self.targets} - {""}
        if not values:
            return self.external.get(name, "")
        return values.pop() if len(values) == 1 else ""

    def names(self) -> Mapping[str, str]:
        """Return member names by instance, from the first label that is unique, or the address."""
        instances = [target.instance for target in self.targets]
        for label in MEMBER_NAME_LABELS:
            values = [target.label(label) for target in self.targets]
            generated = label == "pod" and all(map(_GENERATED_POD.search, values))
            if all(values) and len({*values}) == len(values) and not generated:
                return dict(zip(instances, values, strict=True))
        hosts = [target.host for target in self.targets]
        unique = len({*hosts}) == len(hosts)
        return dict(zip(instances, hosts if unique else instances, strict=True))


def describe_cluster(cluster: ScrapedCluster) -> str:
    return f"{cluster.name}: {describe_grouping(cluster)}"


def describe_grouping(cluster: ScrapedCluster) -> str:
    """Describe the members and how they were grouped, so that users can spot a mistake."""
    members = join_with_and([*cluster.names().values()])
    rest = f"; {len(cluster.unscraped)} more not scraped" if cluster.unscraped else ""
    return f"{members}{rest} (grouped by {'; '.join((cluster.by, *cluster.merged))})"


def why_never_scraped(cluster: ScrapedCluster) -> str:
    """Return the problem and its likely fix if no target has answered, else ""."""
    if not cluster.targets or cluster.answered:
        return ""
    instances = [target.instance for target in cluster.targets]
    fix = (
        "By default kubeadm's etcd serves metrics only on 127.0.0.1: add the node's address to"
        " --listen-metrics-urls in /etc/kubernetes/manifests/etcd.yaml. On k3s and RKE2, set"
        " --etcd-expose-metrics."
        if instances[0].endswith(":2381")
        else "etcd's client port usually needs https and a client certificate;"
        " --listen-metrics-urls opens a port that needs neither."
    )
    if more := instances[_MAX_NAMED_TARGETS:]:
        instances[_MAX_NAMED_TARGETS:] = [f"{len(more)} more"]
    return (
        f"Prometheus has no successful scrape of {join_with_and(instances)} (job {cluster.jobs})."
        f" {fix} /targets in Prometheus shows the error."
    )
