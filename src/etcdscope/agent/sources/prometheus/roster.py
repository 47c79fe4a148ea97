"""Keeps the monitored clusters up to date: new clusters, changed targets, and deleted clusters."""

import logging
from collections.abc import Callable, Collection, Sequence
from math import inf
from typing import Final

from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster, describe_cluster
from etcdscope.agent.sources.prometheus.discovery import RETIRED_AFTER_SECONDS, TargetDiscovery
from etcdscope.agent.sources.prometheus.feed import ClusterFeed
from etcdscope.agent.sources.prometheus.history import MAX_DELAY_SECONDS
from etcdscope.agent.sources.prometheus.identity import MAX_ALIASES, with_unique_instances
from etcdscope.agent.sources.prometheus.naming import (
    StoredNames,
    fingerprints,
    recognize,
    unused_name,
)
from etcdscope.agent.sources.prometheus.targets import LabelSet, Target, label_set
from etcdscope.model.records import replace

log = logging.getLogger(__name__)

SMALL_FLEET_CLUSTERS: Final = 20
# How often to discover new targets and clusters.
DISCOVERY_INTERVAL_SECONDS: Final = 600.0
# All members of a new cluster should have been scraped within this time.
DISCOVERY_RETRY_SECONDS: Final = 75.0
# A target that has just gone silent may have a new address. It is looked for this often.
SEARCH_SECONDS: Final = 15.0
# A cluster that vanishes during an incident may be destroyed rather than deleted.
FAILING_RETIRED_AFTER_SECONDS: Final = 86_400.0


class ClusterRoster:
    """The clusters that this process reads from Prometheus.

    ``monitors``: whether a new cluster is ours, by name and shard key; None if all are.
    ``discovered_at``: when ``clusters`` were discovered.
    ``on_new``: called with each new cluster. ``on_retired``: with a name and the reason.
    ``is_failing``: whether the cluster of that name has an open incident about etcd.
    """

    def __init__(
        self,
        discovery: TargetDiscovery,
        clusters: Sequence[ScrapedCluster],
        monitors: Callable[[str, str], bool] | None = None,
        stored: StoredNames | None = None,
        discovered_at: float = -inf,
    ) -> None:
        self.feeds = {cluster.name: ClusterFeed(cluster) for cluster in clusters}
        self.on_new: Callable[[ScrapedCluster], object] = lambda _: None
        self.on_retired: Callable[[str, str], object] = lambda _, __: None
        self.is_failing: Callable[[str], bool] = lambda _: False
        self._discovery = discovery
        self._monitors = monitors
        self._stored = stored or {}
        self._discovered_at = self._attempted_at = self._searched_at = discovered_at
        self._pending: set[str] = set()  # new clusters with members that are not scraped yet
        self._retry = False  # whether the last discovery failed, or may have missed targets

    @property
    def is_small(self) -> bool:
        return len(self.feeds) <= SMALL_FLEET_CLUSTERS

    @property
    def is_waiting(self) -> bool:
        """Return whether no discovery has found a cluster yet."""
        return self._discovered_at == -inf

    async def refresh(self, now: float) -> None:
        """Run the discovery that is due, if any. Errors: PrometheusError."""
        soon = self._retry or self._pending
        pause = DISCOVERY_RETRY_SECONDS if soon else DISCOVERY_INTERVAL_SECONDS
        if now - self._attempted_at > (SEARCH_SECONDS if self.is_waiting else pause):
            self._attempted_at = self._searched_at = now
            self._retry = True
            await self._discover(now, everything=bool(soon))
        elif now - self._searched_at > SEARCH_SECONDS and (silent := self._just_silent()):
            self._searched_at = now
            if not all(cluster.answered for cluster in silent):
                # Its addresses may have been corrected, and it has no ids by which to follow it.
                await self._discover(now, everything=True)
            elif self.is_small and not self._monitors:
                start = now - DISCOVERY_INTERVAL_SECONDS
                self._follow(await self._discovery.clusters(start, now, day_before=False), now)
            else:
                await self._search(silent, now)

    def _just_silent(self) -> list[ScrapedCluster]:
        return [
            feed.cluster
            for feed in self.feeds.values()
            if any(
                0 < feed.silent_for(target, feed.polled_at) < MAX_DELAY_SECONDS
                for target in feed.cluster.targets
            )
        ]

    async def _search(self, clusters: Sequence[ScrapedCluster], now: float) -> None:
        found = await self._discovery.again(clusters, now - DISCOVERY_INTERVAL_SECONDS, now)
        self._follow(found, now)

    async def _discover(self, now: float, *, everything: bool) -> None:
        """A shard reads the targets of other shards only if some member is new."""
        discovery, first = self._discovery, self.is_waiting
        if (
            first
            or everything
            or not self._monitors
            or await discovery.has_new_members(self._discovered_at - MAX_DELAY_SECONDS, now)
        ):
            found = await discovery.clusters(
                now - DISCOVERY_INTERVAL_SECONDS, now, day_before=first
            )
            if first and not any(cluster.recent for cluster in found):
                raise discovery.nothing_found()
            self._add(self._follow(found, now), now)
        else:
            await self._search([f.cluster for f in self.feeds.values() if f.cluster.targets], now)
        self._discovered_at, self._retry = now, bool(discovery.warning)
        if not discovery.warning:
            self._retire(now)

    def _follow(self, found: Sequence[ScrapedCluster], now: float) -> list[ScrapedCluster]:
        """Update the targets of the monitored clusters, and return the other clusters."""
        known = {n: fingerprints(f.cluster) for n, f in self.feeds.items() if f.cluster.targets}
        names = recognize(found, known)
        assigned = {label_set(t.labels) for c in found if c.proven for t in c.targets}
        for cluster in found:
            if feed := self.feeds.get(names.get(cluster.name, "")):
                self._update(feed, cluster, assigned, now)
        return [cluster for cluster in found if cluster.name not in names]

    def _update(
        self, feed: ClusterFeed, found: ScrapedCluster, assigned: Collection[LabelSet], now: float
    ) -> None:
        """Take new targets and labels, and drop silent targets that are no longer discovered."""
        partial = bool(self._discovery.warning)
        missing, known, new = [*feed.cluster.targets], [], []
        for target in found.targets:
            matches = [old for old in missing if old.ids & target.ids]
            matches += [old for old in missing if old.labels in target.label_sets]
            if matches:
                missing.remove(matches[0])
                known.append(_continued(matches[0], target, partial=partial))
            else:
                new.append(target)
        known += [
            old
            for old in missing
            if label_set(old.labels) not in assigned
            and (partial or feed.silent_for(old, now) < DISCOVERY_INTERVAL_SECONDS)
        ]
        targets = with_unique_instances((*known, *new))
        # A search that covers one site does not show which labels separate it from the others.
        scope = {**feed.cluster.scope, **found.scope}
        feed.follow(replace(feed.cluster, targets=targets, unscraped=found.unscraped, scope=scope))

    def _add(self, clusters: Sequence[ScrapedCluster], now: float) -> None:
        waited, self._pending = self._pending, set()
        taken = {name for name, feed in self.feeds.items() if feed.cluster.targets}
        stored = recognize(clusters, {n: m for n, m in self._stored.items() if n not in taken})
        for cluster in clusters:
            name = stored.get(cluster.name, cluster.name)
            ours = not self._monitors or self._monitors(name, cluster.shard_key)
            # Old targets without etcd's series are dead members of clusters that are known.
            appeared = any(t.first_at > now - RETIRED_AFTER_SECONDS for t in cluster.targets)
            if not (ours and cluster.recent and (cluster.proven or appeared or self.is_waiting)):
                continue
            complete = cluster.proven and not cluster.unscraped
            if not (complete or name in waited or self.is_waiting):
                self._pending.add(name)
                continue
            # A cluster that was built again takes its name back, unless that would end an incident.
            if name in taken and (self.is_failing(name) or not self.feeds[name].is_silent(now)):
                name = unused_name(name, taken)
            taken.add(name)
            feed = self.feeds[name] = ClusterFeed(replace(cluster, name=name))
            log.warning("New cluster: %s", describe_cluster(feed.cluster))
            self.on_new(feed.cluster)

    def _retire(self, now: float) -> None:
        # The age is relative to other clusters, so an outage of Prometheus retires none.
        newest = max((feed.scraped_at for feed in self.feeds.values()), default=0.0)
        for name, feed in [*self.feeds.items()]:
            age = newest - (feed.scraped_at or feed.first_polled_at or now)
            if self.is_failing(name):
                retired = age > FAILING_RETIRED_AFTER_SECONDS
                reason = "Its targets vanished a day ago. It is not known to have recovered."
            elif feed.cluster.targets and not feed.cluster.answered:
                retired = feed.is_silent(newest) if feed.interval else age > RETIRED_AFTER_SECONDS
                reason = "Its targets never answered, and Prometheus no longer has them."
            elif feed.cluster.targets:
                retired = age > RETIRED_AFTER_SECONDS
                reason = "Prometheus has had no target of it for an hour."
            else:
                retired, reason = True, "Prometheus answers, and its clusters are monitored."
            if retired:
                del self.feeds[name]
                log.warning("%s is no longer monitored. %s", name, reason)
                self.on_retired(name, reason)


def _continued(old: Target, new: Target, *, partial: bool) -> Target:
    """Return a member's new target under the endpoint that its readings have had so far."""
    unseen = [labels for labels in old.label_sets if partial and labels not in new.label_sets]
    return replace(
        new,
        key="" if old.instance == new.label("instance") else old.instance,
        ids=new.ids or old.ids,
        aliases=(*new.aliases, *unseen)[:MAX_ALIASES],
        dropped=new.dropped if new.proven else old.dropped,
        answered=old.answered or new.answered,
    )
