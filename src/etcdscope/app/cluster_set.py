"""The clusters that one process monitors, which a reload or Prometheus may change."""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from etcdscope.agent.monitoring.fleet import (
    REPORT_INTERVAL_SECONDS,
    ClusterWatcher,
    wait_for_idle_loop,
)
from etcdscope.agent.sources.prometheus.naming import fingerprints
from etcdscope.agent.store.locations import EtcdLocations
from etcdscope.agent.wiring.access import EtcdRoute
from etcdscope.agent.wiring.overrides import override_settings, readable_overrides
from etcdscope.agent.wiring.settings import Settings
from etcdscope.app.scraped_settings import settings_of
from etcdscope.app.storage import resume
from etcdscope.app.watcher_factory import WatcherFactory
from etcdscope.model.finding import SELF
from etcdscope.model.incident import warnings_and_critical

if TYPE_CHECKING:
    from etcdscope.agent.sources.logs.opened import Logs
    from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
    from etcdscope.agent.sources.prometheus.roster import ClusterRoster
    from etcdscope.app.web import ClusterPages


@dataclass(slots=True)
class _Monitored:
    settings: Settings
    watcher: ClusterWatcher
    logs: "Logs | None"
    task: "asyncio.Task[None] | None" = None


class ClusterSet:
    """Starts, reconfigures and stops the watchers. An unchanged cluster is never interrupted."""

    def __init__(self, factory: WatcherFactory) -> None:
        self._factory = factory
        self._clusters = {one.name: self._build(one) for one in factory.settings.clusters}
        self._pages: ClusterPages | None = None
        self._tasks = asyncio.TaskGroup()
        self._started = asyncio.Event()
        self._changing = asyncio.Lock()
        self._locations = EtcdLocations(factory.shared.history)
        # The resources that have an etcd of their own, by the name of the main cluster.
        self._overrides: dict[str, tuple[str, ...]] = {}

    async def follow_overrides(self) -> None:
        """Also monitor the clusters in --etcd-servers-overrides, as they are discovered.

        Those of the last run are added now. Otherwise a restart would end their open incidents.
        """
        self._factory.routed = self._on_route
        mains = self._factory.settings.clusters
        for main in mains:
            if not main.scraped and (main.kubernetes or len(mains) == 1):
                self._overrides[main.name] = await self._locations.recall_overrides(main.name)
        for one in self._of_overrides(mains):
            self._clusters[one.name] = self._build(one)

    def _on_route(self, main: Settings, route: EtcdRoute) -> None:
        if main.override:
            return
        is_discovered = route.found or route.local
        resources = (
            readable_overrides(route, self._factory.settings.clusters) if is_discovered else ()
        )
        if resources is not None and resources != self._overrides.get(main.name, ()):
            self._overrides[main.name] = resources
            self._locations.keep_overrides(main.name, resources)
            self._tasks.create_task(self.apply())

    def _of_overrides(self, mains: Sequence[Settings]) -> list[Settings]:
        names = {main.name for main in mains}
        found = (
            override_settings(main, resource)
            for main in mains
            for resource in self._overrides.get(main.name, ())
        )
        return [one for one in found if one.name not in names]

    @property
    def watchers(self) -> list[ClusterWatcher]:
        return [one.watcher for one in self._clusters.values()]

    def show_on(self, pages: "ClusterPages") -> None:
        self._pages = pages
        for one in self._clusters.values():
            pages.add(one.settings, one.watcher, one.logs)

    async def run(self) -> None:
        """Monitor until cancelled, also if another shard has all clusters."""
        async with self._tasks:
            await self._start([*self._clusters.values()])
            self._started.set()
            await self._idle()

    async def _idle(self) -> None:
        """A worker whose clusters have all retired must not look stalled to its agent."""
        shared, workers = self._factory.shared, self._factory.settings.workers
        while self._factory.poller and shared.outbox and workers and workers.count > 1:
            await shared.clock.sleep(REPORT_INTERVAL_SECONDS)
            if not self._clusters:
                shared.outbox.evaluated(())
        await asyncio.Event().wait()

    def follow(self, roster: "ClusterRoster", tasks: asyncio.TaskGroup) -> None:
        """Add and retire clusters as the discovery in Prometheus finds and loses them."""
        roster.on_new = lambda cluster: tasks.create_task(self._add_scraped(cluster, roster.feeds))
        roster.on_retired = lambda name, why: tasks.create_task(self._retire_scraped(name, why))
        roster.is_failing = self._is_failing

    def _is_failing(self, name: str) -> bool:
        one = self._clusters.get(name)
        incidents = warnings_and_critical(one.watcher.state.incidents) if one else ()
        return any(incident.subject.kind != SELF.kind for incident in incidents)

    async def _add_scraped(self, cluster: "ScrapedCluster", names: Iterable[str]) -> None:
        await self._started.wait()
        async with self._changing:
            if replaced := self._clusters.get(cluster.name):
                await self._stop([replaced])
            self._factory.follow(names)
            await self._start([await self._add(settings_of(cluster, self._factory.settings))])

    async def _retire_scraped(self, name: str, reason: str) -> None:
        await self._started.wait()
        async with self._changing:
            await self._stop([self._clusters[name]])
            self._remove([name], reason)
            self._factory.follow(self._clusters)

    async def apply(self, settings: Settings | None = None) -> None:
        """Monitor the clusters of these settings. A changed or renamed one keeps its incidents."""
        await self._started.wait()
        async with self._changing:
            settings = settings or self._factory.settings
            was_alone = self._factory.alone
            self._factory.use(settings)
            wanted = {one.name: one for one in self._wanted(settings)}
            self._factory.follow(wanted)
            kept = set()
            for name in wanted.keys() & self._clusters.keys():
                one = self._clusters[name]
                still_works = wanted[name].error and not one.settings.error
                unchanged = still_works or one.settings.polls_like(wanted[name])
                if was_alone == self._factory.alone and unchanged:
                    self._factory.configure(one.watcher, wanted[name])
                    kept.add(name)
            await self._stop([one for name, one in self._clusters.items() if name not in kept])
            renamed = {name for one in wanted.values() for name in one.former_names}
            self._remove([n for n in self._clusters if n not in wanted and n not in renamed])
            await self._start([await self._add(s) for s in wanted.values() if s.name not in kept])

    def _wanted(self, settings: Settings) -> Sequence[Settings]:
        if self._factory.poller is None:
            return [*settings.clusters, *self._of_overrides(settings.clusters)]
        found = (one.settings.scraped for one in self._clusters.values())
        return [settings_of(cluster, settings) for cluster in found if cluster]

    def _build(self, settings: Settings) -> _Monitored:
        if settings.scraped and settings.scraped.targets and self._factory.shared.history:
            from etcdscope.agent.store.scraped_names import remember

            remember(self._factory.shared.history, settings.name, fingerprints(settings.scraped))
        return _Monitored(settings, *self._factory.build(settings))

    async def _add(self, settings: Settings) -> _Monitored:
        new = self._build(settings)
        new.watcher.failure_is_fatal = False
        await resume([new.watcher], self._factory.shared.reader, None)
        if self._factory.poller is None or settings.name in self._clusters:
            new.watcher.incidents = ()  # the history may be a moment behind
        if before := self._clusters.get(settings.name):
            new.watcher.adopt(before.watcher.incidents)
            if {*before.settings.access.endpoints} & {*settings.access.endpoints}:
                new.watcher.inherit_members(before.watcher)
        old_names = [name for name in settings.former_names if name in self._clusters]
        for name in old_names:
            previous = self._clusters.pop(name).watcher
            new.watcher.adopt(previous.incidents)
            new.watcher.inherit_members(previous)
            previous.end_series()
        self._clusters[settings.name] = new
        if self._pages:
            self._pages.add(settings, new.watcher, new.logs)
            if old_names:
                self._pages.remove(old_names)
        return new

    def _remove(self, names: Sequence[str], reason: str = "") -> None:
        for name in names:
            self._clusters.pop(name).watcher.retire(reason)
        if self._pages and names:
            self._pages.remove(names)

    async def _start(self, clusters: Sequence[_Monitored]) -> None:
        for one in clusters:
            one.task = self._tasks.create_task(one.watcher.run())
            if self._factory.poller is None:
                await wait_for_idle_loop()

    async def _stop(self, clusters: Sequence[_Monitored]) -> None:
        tasks = {one.task for one in clusters if one.task}
        while tasks:
            for task in tasks:
                task.cancel()
            # An error during the clean-up replaces the cancellation, and the watcher retries.
            _, tasks = await asyncio.wait(tasks, timeout=5.0)
