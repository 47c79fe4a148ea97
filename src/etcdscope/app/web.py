"""Connects the monitored clusters and their history to the HTTP server."""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import TYPE_CHECKING

from etcdscope.app.settings import Settings
from etcdscope.clock import SystemClock
from etcdscope.fleet import ClusterWatcher, SharedParts

if TYPE_CHECKING:
    from etcdscope.audit.report import AuditReport
    from etcdscope.sources.logs.opened import Logs
    from etcdscope.surfaces.web.server import Served

Ready = Callable[["Served"], None]
log = logging.getLogger(__name__)


@asynccontextmanager
async def serve_http(
    settings: Settings,
    watchers: "Sequence[tuple[ClusterWatcher, Logs | None]]",
    shared: SharedParts,
    ready: Ready | None,
) -> AsyncIterator[Callable[[Settings, ClusterWatcher], None]]:
    """Serve HTTP, and call ``ready`` with the address. Yields a function that adds a cluster."""
    from etcdscope.surfaces.view.handle import ONLY, ClusterHandle
    from etcdscope.surfaces.web.server import serving

    def handle_of(one: Settings, watcher: ClusterWatcher, logs: "Logs | None") -> ClusterHandle:
        return ClusterHandle(
            key=one.name or ONLY,
            name=one.name,
            labels=one.labels,
            state=lambda: watcher.state,
            archive=shared.reader,
            stored_as=lambda: watcher.stored_as,
            trouble=lambda: watcher.trouble,
            take=logs.take if logs else None,
            audit=partial(_audit, one, watcher, reads_keys=settings.registry),
        )

    shown = [
        handle_of(one, watcher, logs)
        for one, (watcher, logs) in zip(settings.clusters, watchers, strict=True)
    ]
    async with serving(
        settings.listen,
        settings.token,
        shown,
        shared.clock.now,
        ready,
        write_token=settings.write_token,
    ) as page:

        def connect(key: str, watcher: ClusterWatcher) -> None:
            watcher.also_publish(lambda events, _: page.publish(key, events))
            watcher.shown = partial(page.shows, key)

        def show(one: Settings, watcher: ClusterWatcher) -> None:
            page.add(handle_of(one, watcher, None))
            connect(one.name, watcher)

        for handle, (watcher, _) in zip(shown, watchers, strict=True):
            connect(handle.key, watcher)
        log.info("listening on %s", page.url)
        yield show


async def _audit(one: Settings, watcher: ClusterWatcher, *, reads_keys: bool) -> "AuditReport":
    from etcdscope.app.auditing import audit_monitored

    return await audit_monitored(one, lambda: watcher.state, reads_keys=reads_keys)


async def show_agents(settings: Settings, ready: Ready | None) -> None:
    """Show the clusters of other agents until cancelled."""
    from etcdscope.surfaces.federation.agent import RemoteAgent
    from etcdscope.surfaces.federation.server import serving_agents

    agents = [RemoteAgent(address) for address in settings.agents]
    now = SystemClock().now
    async with serving_agents(
        settings.listen, settings.token, agents, now, ready, write_token=settings.write_token
    ) as url:
        log.info("listening on %s", url)
        await asyncio.Event().wait()
