"""Monitors until cancelled: `watch`, and `serve`, the agent."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, nullcontext
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from etcdscope.app.access import endpoints_of
from etcdscope.app.auxiliary import count_keys, read_logs
from etcdscope.app.direct import ScrapedOpener
from etcdscope.app.scraped import open_poller, settings_of
from etcdscope.app.settings import Assignment, Settings
from etcdscope.app.storage import (
    UNKNOWN,
    make_exporter,
    make_outbox,
    open_history,
    open_reader,
    open_recorder,
    own_health,
    resume,
)
from etcdscope.app.watching import open_engine
from etcdscope.app.web import Ready, serve_http, show_agents
from etcdscope.clock import SystemClock
from etcdscope.detect.catalog import DETECTORS
from etcdscope.diagnose.step import FLEET_IDLE_INTERVAL, IDLE_INTERVAL, State
from etcdscope.engine import Deliver
from etcdscope.fleet import (
    ClusterWatcher,
    Named,
    Open,
    Publish,
    RunningEngine,
    SharedParts,
    watch_all,
)
from etcdscope.model.incident import Event
from etcdscope.model.reading import Observation
from etcdscope.paste.runbooks import fit_to
from etcdscope.store.keyspace_counts import KeyspaceCounts
from etcdscope.store.locations import EtcdLocations

if TYPE_CHECKING:
    from etcdscope.model.persisted import PersistedState
    from etcdscope.sinks.relay import Relay
    from etcdscope.sources.logs.opened import Logs
    from etcdscope.sources.prometheus.clusters import ScrapedCluster
    from etcdscope.sources.prometheus.live import Poller

# Gets a cluster's name and why it cannot be monitored; an empty reason once it can be again.
Troubled = Callable[[str, str], None]

# Detectors about the agent itself run with one cluster only.
_OF_THE_AGENT = ("monitor-starved", "monitor-paused")
_OF_CLUSTERS = tuple(d for d in DETECTORS if d.id not in _OF_THE_AGENT)
FEW_CLUSTERS = 10
# To count a cluster's keys takes several percent of a core, and all clusters are due together.
COUNTS_AT_ONCE = 2


async def watch(
    settings: Settings,
    publish: Publish | None = None,
    *,
    named: Named | None = None,
    troubled: Troubled | None = None,
    shown: bool = False,
) -> None:
    """Watch until cancelled; ``publish`` gets the events and the state of every evaluation.

    ``named`` makes the ``publish`` of each cluster by its name, where there are several. ``shown``:
    somebody looks at the numbers, so that calm clusters too are evaluated every second.
    """
    each = named or (lambda _: publish or _nobody)
    await _live(settings, each, serves=False, troubled=troubled, shown=shown)


async def serve(settings: Settings, named: Named, ready: Ready | None = None) -> None:
    """Run the agent until cancelled: monitor, keep history, notify receivers, serve HTTP.

    ``ready`` is called with the address once the server listens.
    """
    if settings.agents:
        await show_agents(settings, ready)
    elif settings.workers and settings.workers.count > 1:
        from etcdscope.app.supervisor import supervise

        await supervise(settings, settings.workers, named, ready)
    else:
        await _live(settings, named, serves=True, ready=ready)


async def work(assignment: Assignment, relay: "Relay") -> None:
    """Run one worker of an agent until cancelled. Errors: ``AgentGone``."""
    await _live(
        assignment.settings, lambda _: _nobody, serves=True, assignment=assignment, relay=relay
    )


def _nobody(_: Sequence[Event], __: State) -> None:
    """Discard the events."""


async def _live(
    settings: Settings,
    named: Named,
    *,
    serves: bool,
    ready: Ready | None = None,
    troubled: Troubled | None = None,
    shown: bool = False,
    assignment: Assignment | None = None,
    relay: "Relay | None" = None,
) -> None:
    async with AsyncExitStack() as stack:
        shared = await _open_shared(settings, stack, assignment, relay)
        poller = await stack.enter_async_context(open_poller(settings, shared.clock))
        factory = WatcherFactory(settings, shared, named, serves, troubled, poller, shown)
        with_logs = [factory.build(one) for one in settings.clusters]
        watchers = [watcher for watcher, _ in with_logs]
        incidents = assignment.open_incidents if assignment else None
        await resume(watchers, shared.reader, shared.outbox, incidents)
        page = serve_http(settings, with_logs, shared, ready) if serves else nullcontext(None)
        show = await stack.enter_async_context(page)

        async def watch_new(cluster: "ScrapedCluster") -> None:
            one = settings_of(cluster, settings)
            watcher, _ = factory.build(one)
            await resume([watcher], shared.reader, None)
            if show:
                show(one, watcher)
            await watcher.run()

        async with asyncio.TaskGroup() as group:
            if poller:
                poller.appeared = lambda cluster: group.create_task(watch_new(cluster))
                group.create_task(poller.run())
            async with _delivering(shared, group):
                await watch_all(watchers, in_turn=not poller)


async def _open_shared(
    settings: Settings, stack: AsyncExitStack, assignment: Assignment | None, relay: "Relay | None"
) -> SharedParts:
    """Open history, outbox and recording. A worker's outbox is the ``relay`` to its agent."""
    clock = SystemClock()
    queues = [queue for one in settings.receivers for queue in one.queues(clock)]
    history = await stack.enter_async_context(open_history(settings, shared=bool(relay)))
    reader = await stack.enter_async_context(open_reader(settings, history, clock))
    outbox = relay or make_outbox(queues, clock, settings.data_dir)
    exports = assignment.exports if assignment else any(queue.history for queue in queues)
    exporter = make_exporter(outbox) if exports else None
    return SharedParts(clock, history, outbox, open_recorder(settings, stack), exporter, reader)


@asynccontextmanager
async def _delivering(shared: SharedParts, group: asyncio.TaskGroup) -> AsyncIterator[None]:
    """Notify the receivers while the block runs, and flush their queues at its end."""
    sending = group.create_task(shared.outbox.run()) if shared.outbox else None
    try:
        yield
    finally:
        if shared.exporter:
            shared.exporter.flush()
        if shared.outbox and sending:
            await shared.outbox.flush()
            sending.cancel()


@dataclass(frozen=True, slots=True)
class WatcherFactory:
    """Builds the watcher of each cluster. ``serves``: the process is an agent, not `watch`."""

    settings: Settings
    shared: SharedParts
    named: Named
    serves: bool
    troubled: Troubled | None = None
    poller: "Poller | None" = None
    shown: bool = False
    turns: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(COUNTS_AT_ONCE))

    def build(self, one: Settings) -> "tuple[ClusterWatcher, Logs | None]":
        """Return a cluster's watcher and its logs, which an agent also accepts over HTTP."""
        shared = self.shared
        start, own = self._start(one)
        has_logs = one.scraped is None and (self.serves or one.logs)
        logs = read_logs(one, lambda: watcher.state.window) if has_logs else None
        scraped = None
        if self.poller:
            scraped = ScrapedOpener(start.name, one.direct, self.poller, shared.clock, start, own)

        def opened(
            deliver: Deliver, persisted: "PersistedState | None"
        ) -> AbstractAsyncContextManager[RunningEngine]:
            counting = partial(count_keys, shared.clock, self.turns, keys, persisted)
            return open_engine(
                one,
                shared.clock,
                deliver,
                own=own,
                logs=logs,
                start=start,
                counting=counting if self.serves and self.settings.registry else None,
                locations=EtcdLocations(shared.history),
                members=[member.id for member in persisted.members] if persisted else (),
                shown=lambda: watcher.shown(),  # noqa: PLW0108 - the page replaces it later
            )

        watcher = self._watcher(one, start, scraped.open if scraped else opened, scraped)
        keys = KeyspaceCounts(shared.history, watcher.key)
        watcher.also_publish(lambda _, state: keys.keep(state.window))
        return watcher, logs

    def _watcher(
        self, one: Settings, start: State, opened: Open, scraped: ScrapedOpener | None
    ) -> ClusterWatcher:
        watcher = ClusterWatcher(
            name=one.name,
            called=start.name,
            shared=self.shared,
            opened=opened,
            given=lambda: endpoints_of(one.access),
            publish=self.named(one.name),
            alone=not self.settings.also and one.scraped is None,  # Prometheus may find others
            start=start,
            troubled=partial(self.troubled, one.name) if self.troubled else None,
            switches=scraped.switches if scraped else None,
        )
        watcher.shown = lambda: self.shown
        return watcher

    def _start(self, one: Settings) -> tuple[State, Callable[[], Iterable[Observation]]]:
        """Return the state before the first evaluation, and the source of the agent's own health.

        That is reported once, with the first cluster.
        """
        shared, clusters = self.shared, self.settings.clusters
        first = self.settings.own_health and one is next(iter(clusters), None)
        start = State(
            DETECTORS if first else _OF_CLUSTERS,
            one.limits,
            name=one.name or UNKNOWN,
            idle_interval=FLEET_IDLE_INTERVAL if len(clusters) > FEW_CLUSTERS else IDLE_INTERVAL,
            fit_to=fit_to,
        )
        own = partial(own_health, shared.history, shared.outbox, shared.clock)
        return start, own if first else tuple
