"""Monitors until cancelled: `watch`, and `serve`, the agent."""

import asyncio
import pickle
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from functools import cache, partial
from typing import TYPE_CHECKING

from etcdscope.agent.monitoring.fleet import (
    Publish,
    PublishFactory,
    SharedParts,
)
from etcdscope.agent.wiring.settings import Assignment, Settings
from etcdscope.app.cluster_set import ClusterSet
from etcdscope.app.scraped import open_client_for_the_past, open_poller
from etcdscope.app.storage import (
    make_exporter,
    make_outbox,
    open_history,
    open_reader,
    open_recorder,
    reconfigure_outbox,
    resume,
)
from etcdscope.app.system_time import on_system_time
from etcdscope.app.watcher_factory import Troubled, WatcherFactory
from etcdscope.app.web import Ready, serve_http, show_agents
from etcdscope.core.diagnose.step import State
from etcdscope.model.incident import Event
from etcdscope.model.records import replace
from etcdscope.runtime.clock import SystemClock

if TYPE_CHECKING:
    from etcdscope.agent.sinks.outbox import Outbox
    from etcdscope.agent.sinks.relay import Relay
    from etcdscope.agent.store.recording import Recorder
    from etcdscope.app.reloading import ConfigReloader


async def watch(
    settings: Settings,
    publish: Publish | None = None,
    *,
    named: PublishFactory | None = None,
    troubled: Troubled | None = None,
    shown: bool = False,
) -> None:
    """Watch until cancelled; ``publish`` gets the events and the state of every evaluation.

    ``named`` makes the ``publish`` of each cluster by its name, where there are several. ``shown``:
    somebody looks at the numbers, so that steady clusters too are evaluated every second.
    """
    each = named or (lambda _: publish or _nobody)
    async with AsyncExitStack() as stack:
        run = partial(
            _live,
            settings,
            each,
            serves=False,
            recorder=cache(partial(open_recorder, settings, stack)),
            troubled=troubled,
            shown=shown,
            overrides=bool(named),
        )
        await on_system_time(settings, run)


async def serve(
    settings: Settings,
    named: PublishFactory,
    ready: Ready | None = None,
    reloader: "ConfigReloader | None" = None,
) -> None:
    """Run the agent until cancelled: monitor, keep history, notify receivers, serve HTTP.

    ``ready`` is called with the address once the server listens.
    """
    if reloader:
        reloader.handle_sighup()

    async def run(clock: SystemClock) -> None:
        latest = (reloader.settings if reloader else None) or settings
        if reloader:
            reloader.token_users.clear()  # they belong to the server of an earlier run
        if latest.agents:
            await show_agents(latest, clock, ready, reloader)
        elif latest.workers and latest.workers.count > 1:
            from etcdscope.app.supervisor import supervise

            await supervise(latest, latest.workers, clock, named, ready, reloader)
        else:
            await _live(
                latest, named, clock, serves=True, recorder=recorder, ready=ready, reloader=reloader
            )

    async with AsyncExitStack() as stack:
        recorder = cache(partial(open_recorder, settings, stack))
        await on_system_time(settings, run)


async def work(assignment: Assignment, relay: "Relay") -> None:
    """Run one worker of an agent until cancelled. Errors: ``AgentGone``."""
    relay.wants_history = assignment.exports
    settings, clock = assignment.settings, SystemClock()  # the agent follows a step back
    async with AsyncExitStack() as stack:
        await _live(
            settings,
            lambda _: _nobody,
            clock,
            serves=True,
            recorder=partial(open_recorder, settings, stack),
            assignment=assignment,
            relay=relay,
        )


def _nobody(_: Sequence[Event], __: State) -> None:
    """Discard the events."""


async def _live(
    settings: Settings,
    named: PublishFactory,
    clock: SystemClock,
    *,
    serves: bool,
    recorder: "Callable[[], Recorder | None]",
    ready: Ready | None = None,
    troubled: Troubled | None = None,
    shown: bool = False,
    overrides: bool = True,
    assignment: Assignment | None = None,
    relay: "Relay | None" = None,
    reloader: "ConfigReloader | None" = None,
) -> None:
    async with AsyncExitStack() as stack:
        shared, outbox = await _open_shared(settings, clock, stack, relay, serves=serves)
        shared = replace(shared, recorder=recorder())
        poller = await stack.enter_async_context(open_poller(settings, shared.clock))
        prometheus = await stack.enter_async_context(open_client_for_the_past(settings))
        clusters = ClusterSet(
            WatcherFactory(settings, shared, named, serves, troubled, poller, shown, prometheus)
        )
        if overrides:
            await clusters.follow_overrides()
        if assignment:
            incidents, notified = assignment.open_incidents, assignment.notified
        else:
            incidents, notified = None, outbox.router.open_incidents() if outbox else {}
        await resume(clusters.watchers, shared.reader, shared.outbox, incidents, notified)
        if serves:
            page = serve_http(settings, shared, clusters.show_on, ready, outbox, reloader)
            await stack.enter_async_context(page)
        async with asyncio.TaskGroup() as group:
            if poller:
                clusters.follow(poller.roster, group)
                group.create_task(poller.run())
            if relay:
                group.create_task(_follow_assignments(relay, clusters))
            if reloader and outbox:
                group.create_task(reloader.run(partial(_reload, outbox, clusters)))
            async with _delivering(shared, group):
                await clusters.run()


async def _reload(outbox: "Outbox", clusters: ClusterSet, settings: Settings) -> None:
    reconfigure_outbox(outbox, settings)
    await clusters.apply(settings)


async def _follow_assignments(relay: "Relay", clusters: ClusterSet) -> None:
    while True:
        assignment = pickle.loads(await relay.assignments.get())  # noqa: S301  # of our parent
        relay.wants_history = assignment.exports
        await clusters.apply(assignment.settings)


async def _open_shared(
    settings: Settings,
    clock: SystemClock,
    stack: AsyncExitStack,
    relay: "Relay | None",
    *,
    serves: bool,
) -> "tuple[SharedParts, Outbox | None]":
    """Open the history and the outbox. A worker has the ``relay`` to its agent's outbox."""
    history = await stack.enter_async_context(open_history(settings, shared=bool(relay)))
    reader = await stack.enter_async_context(open_reader(settings, history, clock))
    notifies = (serves or settings.receivers) and not relay
    outbox = make_outbox(settings, clock, serves=serves) if notifies else None
    if history and relay:
        relay.events_written = history.events_written
    if history and outbox:
        outbox.queue.events_written = history.events_written
    exporter = make_exporter(relay or outbox)
    return SharedParts(clock, history, relay or outbox, exporter=exporter, reader=reader), outbox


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
