"""Connects the monitored clusters and their history to the HTTP server."""

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, nullcontext
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from etcdscope.agent.monitoring.fleet import ClusterWatcher, SharedParts
from etcdscope.agent.store.bench_records import BenchRecords
from etcdscope.agent.wiring.settings import Settings
from etcdscope.core.detect.facts.kubernetes_use import holds_kubernetes
from etcdscope.model.changes.summary import ChangeQuery, ChangeSummary
from etcdscope.model.protocols import Clock
from etcdscope.tools.report.request import ReportRequest

if TYPE_CHECKING:
    from etcdscope.agent.sinks.outbox import Outbox
    from etcdscope.agent.sources.logs.opened import Logs
    from etcdscope.app.reloading import ConfigReloader
    from etcdscope.tools.audit.glance import AuditGlance
    from etcdscope.tools.audit.report import AuditReport
    from etcdscope.ui.web.control import AgentControl
    from etcdscope.ui.web.server import Served, Server

Ready = Callable[["Served"], None]
log = logging.getLogger(__name__)


class ClusterPages:
    """Adds clusters to a running server, and removes them."""

    def __init__(
        self,
        server: "Server",
        shared: SharedParts,
        bench_records: BenchRecords,
        *,
        reads_keys: bool,
        data_dir: Path | None,
    ) -> None:
        self._data_dir = data_dir
        self._reads_keys = reads_keys
        self._server = server
        self._shared = shared
        self._bench_records = bench_records

    def add(self, one: Settings, watcher: ClusterWatcher, logs: "Logs | None") -> None:
        from etcdscope.tools.audit.glance import AuditGlance
        from etcdscope.tools.report.counters import ServiceCounters
        from etcdscope.ui.web.handle import ONLY, ClusterHandle

        counters = ServiceCounters(self._shared.clock.now())
        watcher.add_publisher(
            lambda _, state: counters.take(
                state.window.persisted.record, under_kubernetes=holds_kubernetes(state.window)
            )
        )
        reads_keys = self._reads_keys and not one.scraped
        glance = AuditGlance()
        watcher.add_publisher(lambda _, state: glance.take(state))
        handle = ClusterHandle(
            key=watcher.name or ONLY,
            name=watcher.name,
            former_names=watcher.former_names,
            labels=watcher.labels,
            state=lambda: watcher.state,
            archive=self._shared.reader,
            stored_as=lambda: watcher.stored_as,
            trouble=lambda: watcher.failure,
            report=partial(_report, self._data_dir, watcher) if self._data_dir else None,
            take=logs.take if logs else None,
            bench_records=self._bench_records,
            audit=partial(_audit, one, watcher, glance, reads_keys=self._reads_keys),
            audit_sections=lambda: glance.sections,
            changes=_changes(one, watcher, self._shared) if reads_keys else None,
            view_keys=watcher.view_keys,
            close_event=watcher.close_event,
            is_override=bool(one.override),
            availability_target=lambda: watcher.availability_target,
            service_seconds=counters.seconds,
        )
        self._server.add(handle)
        watcher.add_publisher(lambda events, _: self._server.publish(handle.key, events))
        watcher.has_viewers = partial(self._server.shows, handle.key)

    def remove(self, names: Sequence[str]) -> None:
        from etcdscope.ui.web.handle import ONLY

        self._server.remove([name or ONLY for name in names])


def _changes(
    one: Settings, watcher: ClusterWatcher, shared: SharedParts
) -> Callable[[ChangeQuery], Awaitable[ChangeSummary]]:
    from etcdscope.app.load_view import RecentChanges

    recent = RecentChanges(
        one, lambda: watcher.state.window, shared.reader, lambda: watcher.stored_as
    )
    watcher.add_publisher(lambda _, state: recent.times.observe(state.window))
    return recent.summary


async def _audit(
    one: Settings, watcher: ClusterWatcher, glance: "AuditGlance", *, reads_keys: bool
) -> "AuditReport":
    from etcdscope.tools.audit.command import audit_monitored

    report = await audit_monitored(one, lambda: watcher.state, reads_keys=reads_keys)
    glance.remember(report, watcher.state)
    return report


def _report(data_dir: Path, watcher: ClusterWatcher, request: ReportRequest) -> str:
    from etcdscope.tools.report.rendering import report_text

    return asyncio.run(report_text(data_dir, watcher.stored_as[0], request))


@contextmanager
def control_of(
    settings: Settings, outbox: "Outbox | None", reloader: "ConfigReloader | None"
) -> Iterator["AgentControl"]:
    """Yield what the server needs, with a generated write token if none is configured."""
    from etcdscope.ui.web.certificate import ServerCertificate
    from etcdscope.ui.web.control import AgentControl
    from etcdscope.ui.web.generated_token import generated_token

    certificate = ServerCertificate(*settings.listen_tls) if settings.listen_tls else None
    with nullcontext() if settings.write_token else generated_token(settings.data_dir) as generated:
        yield AgentControl(
            settings.write_token,
            outbox,
            reload=reloader.status if reloader else None,
            follow_tokens=reloader.token_users.append if reloader else None,
            generated=generated,
            certificate=certificate,
        )


@asynccontextmanager
async def serve_http(
    settings: Settings,
    shared: SharedParts,
    show: Callable[[ClusterPages], None],
    ready: Ready | None,
    outbox: "Outbox | None",
    reloader: "ConfigReloader | None",
) -> AsyncIterator[None]:
    """Serve HTTP. ``ready`` gets the address; ``show`` adds clusters before the first request."""
    from etcdscope.ui.web.server import serving

    bench_records = BenchRecords(shared.history)
    await bench_records.load()
    async with AsyncExitStack() as stack:
        control = stack.enter_context(control_of(settings, outbox, reloader))
        server = await stack.enter_async_context(
            serving(settings.listen, settings.token, (), shared.clock.now, ready, control)
        )
        show(
            ClusterPages(
                server,
                shared,
                bench_records,
                reads_keys=settings.registry,
                data_dir=settings.history_dir,
            )
        )
        log.info("listening on %s", server.url)
        yield


async def show_agents(
    settings: Settings, clock: Clock, ready: Ready | None, reloader: "ConfigReloader | None"
) -> None:
    """Show the clusters of other agents until cancelled."""
    from etcdscope.ui.federation.agent import RemoteAgent
    from etcdscope.ui.federation.server import serving_agents

    agents = [RemoteAgent(address) for address in settings.agents]
    async with AsyncExitStack() as stack:
        control = stack.enter_context(control_of(settings, None, reloader))
        served = await stack.enter_async_context(
            serving_agents(settings.listen, settings.token, agents, clock.now, ready, control)
        )
        log.info("listening on %s", served.url)
        if reloader:
            await reloader.run(lambda new: served.follow(new.agents))
        await asyncio.Event().wait()
