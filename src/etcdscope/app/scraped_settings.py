"""Discovers the clusters of a Prometheus at the start, and derives the settings of each."""

from collections.abc import Iterator, Sequence
from time import time
from typing import Final

from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster, describe_cluster
from etcdscope.agent.sources.prometheus.discovery import TargetDiscovery, without_retired
from etcdscope.agent.sources.prometheus.naming import with_stored_names
from etcdscope.agent.sources.prometheus.roster import (
    DISCOVERY_INTERVAL_SECONDS,
    SMALL_FLEET_CLUSTERS,
)
from etcdscope.agent.sources.prometheus.rule_labels import advice_for_rules
from etcdscope.agent.wiring.settings import PrometheusSettings, Settings
from etcdscope.clients.etcd.settings import Access
from etcdscope.clients.prometheus.client import PrometheusClient
from etcdscope.clients.prometheus.errors import PrometheusError
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import split_url
from etcdscope.model.text.formatting import join_with_and

# Until Prometheus first answers, its failure is reported as that of a cluster with this name.
STAND_IN: Final = "prometheus"
# Every Kubernetes cluster of a kind has its etcd in the same namespace.
_COMMON_NAMES: Final = ("kube-system", "default", "openshift-etcd", "cattle-monitoring-system")


async def discovered(
    settings: Settings, prometheus: PrometheusSettings, *, waits: bool = False
) -> tuple[Settings, list[str]]:
    """Return the settings of the clusters that this agent monitors, and notices about them.

    ``waits``: an outage of Prometheus is no error. Errors: PrometheusError, SettingsError.
    """
    troubled: Sequence[str] = ()
    if settings.history_dir:
        from etcdscope.agent.store.scraped_names import stored_clusters

        stored = await stored_clusters(settings.history_dir)
        prometheus, troubled = replace(prometheus, stored=stored.fingerprints), stored.troubled
    now = time()
    async with PrometheusClient(prometheus.access) as client:
        discovery = TargetDiscovery(client, prometheus.scope)
        try:
            found = await discovery.clusters(now - DISCOVERY_INTERVAL_SECONDS, now)
        except PrometheusError as error:
            if not (waits and error.is_outage):
                raise
            return _waiting(replace(settings, prometheus=prometheus), troubled), []
    if not found:
        raise SettingsError(discovery.nothing_found().detail)
    found = with_stored_names(found, prometheus.stored)
    kept = {cluster.name for cluster in without_retired(found)}.union(troubled)
    own = [cluster for cluster in found if settings.monitors(cluster.name, cluster.shard_key)]
    clusters = [cluster for cluster in own if cluster.name in kept]
    if not discovery.warning:
        prometheus = replace(prometheus, discovered_at=now)
    # Settings always describe a cluster, even if it is that of another shard.
    settings = _for_all(clusters or found[:1], replace(settings, prometheus=prometheus))
    return settings, [*_notices(clusters, [c.name for c in own if c.name not in kept])]


def _waiting(settings: Settings, troubled: Sequence[str]) -> Settings:
    """Return clusters without targets, so that open incidents stay open during the outage."""
    names = dict.fromkeys((STAND_IN, *troubled))
    shares = tuple(replace(s, places=dict.fromkeys(names, s.number)) for s in settings.shares)
    clusters = [ScrapedCluster(name, "", ()) for name in names]
    return _for_all(clusters, replace(settings, shares=shares, discovers=True))


def _for_all(clusters: Sequence[ScrapedCluster], settings: Settings) -> Settings:
    first, *others = (settings_of(cluster, settings) for cluster in clusters)
    return replace(first, also=tuple(others))


def _notices(clusters: Sequence[ScrapedCluster], retired: Sequence[str]) -> Iterator[str]:
    yield from map(describe_cluster, clusters[:SMALL_FLEET_CLUSTERS])
    if more := clusters[SMALL_FLEET_CLUSTERS:]:
        yield f"… and {len(more)} more."
    if advice := advice_for_rules(clusters):
        yield advice
    if retired:
        yield f"Left out, with no scrape for an hour: {join_with_and(retired)}."
    for cluster in clusters:
        if cluster.name in _COMMON_NAMES and not cluster.label("cluster"):
            yield (
                f"Other Kubernetes clusters will be called {cluster.name} too. Give --cluster-name,"
                " or set the external label `cluster` in Prometheus."
            )


def settings_of(cluster: ScrapedCluster, settings: Settings) -> Settings:
    """Return the settings of one cluster from those of all."""
    access = Access(tuple(target.instance for target in cluster.targets))
    source = settings.prometheus
    assert source
    direct = next((one for one in source.direct if _is_same(one, cluster)), None)
    copied = {name: value for name in source.copied_labels if (value := cluster.label(name))}
    return replace(
        settings,
        name=cluster.name,
        labels={**copied, **direct.labels}
        if direct
        else {**source.labels_of(cluster.name), **copied},
        limits=direct.limits if direct else source.limits_of(cluster.name),
        runs_in=(direct and direct.runs_in) or source.runs_in_of(cluster.name),
        availability_target=(direct and direct.availability_target)
        or source.availability_target_of(cluster.name),
        access=access,
        scraped=cluster,
        direct=direct and replace(direct, name=cluster.name),
        also=(),
    )


def _is_same(one: Settings, cluster: ScrapedCluster) -> bool:
    """Return whether the user's name or address of a cluster is that of the scraped one."""
    hosts = {split_url(endpoint).hostname for endpoint in one.access.endpoints}
    same_host = any(target.host.lower() in hosts for target in cluster.targets)
    return one.name == cluster.name or (same_host and not cluster.shares_hosts)
