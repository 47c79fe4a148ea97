"""Monitors until cancelled: `watch`, and `serve`, the agent."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, nullcontext
from functools import partial
from typing import TYPE_CHECKING

from etcdscope.app.access import endpoints_of
from etcdscope.app.auxiliary import count_keys, read_logs
from etcdscope.app.direct import ScrapedOpener
from etcdscope.app.runbooks import fit_to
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
from etcdscope.fleet import ClusterWatcher, Named, Publish, RunningEngine, SharedParts, watch_all
from etcdscope.model.incident import Event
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

    ``ready`` hears where, once it answers.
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
    clock = SystemClock()
    queues = [queue for one in settings.receivers for queue in one.queues(clock)]
    async with AsyncExitStack() as stack:
        history = await stack.enter_async_context(open_history(settings, shared=bool(relay)))
        reader = await stack.enter_async_context(open_reader(settings, history, clock))
        outbox = relay or make_outbox(queues, clock, settings.data_dir)
        exports = assignment.exports if assignment else any(queue.history for queue in queues)
        exporter = make_exporter(outbox) if exports else None
        recorder = open_recorder(settings, stack)
        shared = SharedParts(clock, history, outbox, recorder, exporter, reader)
        poller = await stack.enter_async_context(open_poller(settings, clock))

        def watched(one: Settings) -> "tuple[ClusterWatcher, Logs | None]":
            watching, logs = watcher_of(
                one, settings, shared, named, serves=serves, troubled=troubled, poller=poller
            )
            watching.shown = lambda: shown
            return watching, logs

        watches = [watched(one) for one in settings.clusters]
        incidents = assignment.open_incidents if assignment else None
        await resume([watching for watching, _ in watches], reader, outbox, incidents)
        page = serve_http(settings, watches, shared, ready) if serves else nullcontext(None)
        show = await stack.enter_async_context(page)

        async def join(cluster: "ScrapedCluster") -> None:
            one = settings_of(cluster, settings)
            watching, _ = watched(one)
            await resume([watching], reader, None)
            if show:
                show(one, watching)
            await watching.run()

        async with asyncio.TaskGroup() as group:
            if poller:
                poller.appeared = lambda cluster: group.create_task(join(cluster))
                group.create_task(poller.run())
            sending = group.create_task(outbox.run()) if outbox else None
            try:
                await watch_all([watching for watching, _ in watches], in_turn=not poller)
            finally:
                if exporter:
                    exporter.flush()
                if outbox and sending:
                    await outbox.flush()
                    sending.cancel()


def _start(one: Settings, whole: Settings, called: str, *, first: bool) -> State:
    """Return what a cluster's first evaluation begins with."""
    many = len(whole.clusters) > FEW_CLUSTERS
    return State(
        DETECTORS if first else _OF_CLUSTERS,
        one.limits,
        name=called,
        idle_interval=FLEET_IDLE_INTERVAL if many else IDLE_INTERVAL,
        fit_to=fit_to,
    )


def watcher_of(
    one: Settings,
    whole: Settings,
    shared: SharedParts,
    named: Named,
    *,
    serves: bool,
    troubled: Troubled | None = None,
    poller: "Poller | None" = None,
) -> "tuple[ClusterWatcher, Logs | None]":
    """Return a cluster's watcher and its logs. ``serves``: logs may also come over HTTP."""
    called = one.name or UNKNOWN
    # The agent's own health is reported once, with the first cluster.
    first = whole.own_health and one is next(iter(whole.clusters), None)
    own = partial(own_health, shared.history, shared.outbox, shared.clock) if first else tuple
    start = _start(one, whole, called, first=first)
    direct = one.scraped is None
    logs = (
        read_logs(one, lambda: watching.state.window) if direct and (serves or one.logs) else None
    )
    scraped = (
        ScrapedOpener(called, one.direct, poller, shared.clock, start, own) if poller else None
    )

    def opened(
        deliver: Deliver, persisted: "PersistedState | None"
    ) -> AbstractAsyncContextManager[RunningEngine]:
        counts = serves and whole.registry
        return open_engine(
            one,
            shared.clock,
            deliver,
            own=own,
            logs=logs,
            start=start,
            counting=partial(count_keys, shared.clock, keyspaces, persisted) if counts else None,
            locations=EtcdLocations(shared.history),
            members=[member.id for member in persisted.members] if persisted else (),
            shown=lambda: watching.shown(),  # noqa: PLW0108 - it is set later
        )

    watching = ClusterWatcher(
        name=one.name,
        called=called,
        shared=shared,
        opened=scraped.open if scraped else opened,
        given=lambda: endpoints_of(one.access),
        publish=named(one.name),
        alone=not whole.also and direct,  # Prometheus may find others
        start=start,
        troubled=partial(troubled, one.name) if troubled else None,
        switches=scraped.switches if scraped else None,
    )
    keyspaces = KeyspaceCounts(shared.history, watching.key)
    watching.also_publish(lambda _, state: keyspaces.keep(state.window))
    return watching, logs
