"""Builds the watcher of a cluster from its settings."""

import asyncio
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from etcdscope.agent.monitoring.engine import Deliver
from etcdscope.agent.monitoring.fleet import (
    ClusterWatcher,
    EngineFactory,
    PublishFactory,
    RunningEngine,
    SharedParts,
)
from etcdscope.agent.monitoring.process_budget import ProcessBudget
from etcdscope.agent.sources.baseline import BaselineSource
from etcdscope.agent.store.keyspace_counts import KeyspaceCounts
from etcdscope.agent.store.locations import EtcdLocations
from etcdscope.agent.store.stored_clusters import UNKNOWN
from etcdscope.agent.wiring.access import EtcdRoute, endpoints_of
from etcdscope.agent.wiring.auxiliary import count_keys, read_logs
from etcdscope.agent.wiring.initial_state import initial_state
from etcdscope.agent.wiring.settings import Settings
from etcdscope.agent.wiring.watching import open_engine
from etcdscope.app.baselines import BaselineFeed
from etcdscope.app.direct import ScrapedOpener
from etcdscope.app.storage import own_health
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State
from etcdscope.core.scheduling.profile import FEW_CLUSTERS, FLEET, SINGLE, Profile
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.reading import Observation
from etcdscope.model.records import replace
from etcdscope.model.signal import PARTNER_POLLS

if TYPE_CHECKING:
    from etcdscope.agent.sources.logs.opened import Logs
    from etcdscope.agent.sources.prometheus.live import Poller
    from etcdscope.agent.sources.prometheus.targets import Target
    from etcdscope.clients.prometheus.client import PrometheusClient
    from etcdscope.model.persisted import PersistedState

# Gets a cluster's name and why it cannot be monitored; an empty reason once it can be again.
Troubled = Callable[[str, str], None]

# Detectors about the agent itself run with one cluster only.
_OF_THE_AGENT = ("monitor-starved", "monitor-paused")
_OF_CLUSTERS = tuple(d for d in DETECTORS if d.id not in _OF_THE_AGENT)
# To count a cluster's keys takes several percent of a core, and all clusters are due together.
COUNTS_AT_ONCE = 2


@dataclass(slots=True)
class WatcherFactory:
    """Builds the watcher of each cluster. ``serves``: the process is an agent, not `watch`."""

    settings: Settings
    shared: SharedParts
    named: PublishFactory
    serves: bool
    troubled: Troubled | None = None
    poller: "Poller | None" = None
    shown: bool = False
    prometheus: "PrometheusClient | None" = None
    baseline_turn: asyncio.Lock = field(default_factory=asyncio.Lock)
    turns: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(COUNTS_AT_ONCE))
    budget: ProcessBudget = field(default_factory=ProcessBudget)
    routed: Callable[[Settings, EtcdRoute], None] = lambda _, __: None
    alone: bool = field(init=False, default=True)
    _names: list[str] = field(init=False, default_factory=list)
    _history_wanted_at: float | None = field(init=False, default=None)

    def __post_init__(self) -> None:
        if self.settings.history:
            self._history_wanted_at = self.shared.clock.now()
        self.use(self.settings)

    def use(self, settings: Settings) -> None:
        """Build from these settings. Once there were several clusters, events keep their names."""
        self.settings = settings
        self._names = [one.name for one in settings.clusters]
        # Prometheus and service discovery may find further clusters.
        self.alone &= not (
            settings.also or settings.shares or settings.scraped or settings.discovers
        )

    def follow(self, names: Iterable[str]) -> None:
        """Take the names of all clusters, after Prometheus has gained or lost one."""
        self._names = [*names]

    def configure(self, watcher: ClusterWatcher, one: Settings) -> None:
        """Apply the settings that need no new watcher: thresholds, labels and the target."""
        watcher.configure(self._start(one), one.labels)
        watcher.availability_target = one.availability_target
        context = one.kubernetes.context if one.kubernetes else ""
        watcher.store_context(context)
        if self.shared.outbox:
            from etcdscope.agent.sinks.tracking import ClusterLabels

            self.shared.outbox.describe(
                ClusterLabels(one.name, one.labels, self._is_only(one), one.former_names, context)
            )

    def build(self, one: Settings) -> "tuple[ClusterWatcher, Logs | None]":
        """Return a cluster's watcher and its logs, which an agent also accepts over HTTP."""
        shared = self.shared
        start, own = self._start(one), partial(self._own_health, one)
        has_logs = one.scraped is None and (self.serves or one.logs)
        logs = read_logs(one, lambda: watcher.state.window) if has_logs else None
        scraped = None
        if self.poller:
            scraped = ScrapedOpener(
                start.name,
                one.direct,
                self.poller,
                shared.clock,
                start,
                own,
                self.budget,
                self._profile,
            )

        def opened(
            deliver: Deliver, persisted: "PersistedState | None"
        ) -> AbstractAsyncContextManager[RunningEngine]:
            if one.error:
                raise SettingsError(one.error)
            counting = partial(
                count_keys,
                shared.clock,
                self.turns,
                keys,
                persisted,
                lambda: watcher.keys_viewed_at,
            )
            return open_engine(
                one,
                shared.clock,
                deliver,
                profile=self._profile,
                own=own,
                changes=self.settings.registry,
                logs=logs,
                start=start,
                budget=self.budget,
                routed=partial(self.routed, one),
                counting=counting if self.serves and self.settings.registry else None,
                locations=EtcdLocations(shared.history),
                members=[member.id for member in persisted.members] if persisted else (),
                shown=lambda: watcher.has_viewers(),  # noqa: PLW0108 - the page replaces it later
            )

        engines = scraped.open if scraped else opened
        if past := self._past_of(start.name, lambda: watcher):
            engines = BaselineFeed(engines, *past, shared.clock, self.baseline_turn).open_engine
        watcher = self._watcher(one, start, engines, scraped)
        keys = KeyspaceCounts(shared.history, watcher.key)
        watcher.add_publisher(lambda _, state: keys.keep(state.window))
        self.configure(watcher, one)
        return watcher, logs

    def _past_of(
        self, name: str, watcher: Callable[[], ClusterWatcher]
    ) -> tuple[BaselineSource, Callable[[], bool]] | None:
        """Return the source of a cluster's past weeks, and a test of whether it can be asked."""
        client, poller, history = self.prometheus, self.poller, self.shared.history
        if client and poller:
            from etcdscope.agent.sources.prometheus.past_hours import scraped_hours

            def targets() -> "Sequence[Target]":
                feed = poller.roster.feeds.get(name)
                return feed.cluster.targets if feed else ()

            source = BaselineSource(lambda *hours: scraped_hours(client, targets(), *hours))
            return source, lambda: bool(targets())
        if reader := history.archive.without_buffers() if history else self.shared.reader:
            from etcdscope.agent.store.past_hours import stored_hours

            source = BaselineSource(
                lambda *hours: stored_hours(reader, watcher().stored_as, *hours)
            )
            return source, lambda: bool(watcher().state.window.persisted.cluster)
        return None

    def _watcher(
        self, one: Settings, start: State, opened: EngineFactory, scraped: ScrapedOpener | None
    ) -> ClusterWatcher:
        key = one.history_key if self.shared.history else ""  # remote write uses the name
        watcher = ClusterWatcher(
            name=one.name,
            fallback_key=key or start.name,
            former_names=one.former_names,
            # A recording holds one cluster.
            shared=replace(self.shared, recorder=None) if one.override else self.shared,
            open_engine=opened,
            resolve_endpoints=lambda: endpoints_of(one.access),
            publish=self.named(one.name),
            is_only_cluster=self._is_only(one),
            start=start,
            on_failure=partial(self.troubled, one.name) if self.troubled else None,
            should_switch=scraped.switches if scraped else None,
        )
        watcher.has_viewers = lambda: self.shown
        return watcher

    def _start(self, one: Settings) -> State:
        """Return the state before the first evaluation."""
        return initial_state(
            one.limits,
            accepted=one.accepted,
            detectors=DETECTORS if self._is_first(one) else _OF_CLUSTERS,
            name=one.name or UNKNOWN,
            runs_in=one.runs_in,
            has_backup_files=bool(one.backups),
        )

    def _is_only(self, one: Settings) -> bool:
        """A main etcd keeps its keys and labels when one for Events is found beside it."""
        return self.alone and not one.override

    def _profile(self) -> Profile:
        return FLEET if len(self._names) > FEW_CLUSTERS else SINGLE

    def _is_first(self, one: Settings) -> bool:
        """Return whether the agent's own health is reported with this cluster."""
        return self.settings.own_health and self._names[:1] == [one.name]

    def _own_health(self, one: Settings) -> Iterable[Observation]:
        shared = self.shared
        if shared.outbox and (presence := shared.outbox.presence()).partner:
            yield Observation(PARTNER_POLLS, float(not presence.partner_absent))
        if self._is_first(one):
            wanted_at = self._history_wanted_at
            yield from own_health(shared.history, shared.outbox, shared.clock, wanted_at)
