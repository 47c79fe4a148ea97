"""Clusters are judged from what a Prometheus has scraped."""

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from functools import partial
from time import time
from typing import TYPE_CHECKING

from etcdscope.agent.monitoring.scraped import ScrapedJudge, read_neighbours
from etcdscope.agent.sources.baseline import BaselineSource
from etcdscope.agent.sources.prometheus.alerts import alerts_for_cluster, fetch_fired_alerts
from etcdscope.agent.sources.prometheus.clusters import (
    describe_grouping,
    why_never_scraped,
)
from etcdscope.agent.sources.prometheus.discovery import TargetDiscovery, without_retired
from etcdscope.agent.sources.prometheus.history import PrometheusHistory
from etcdscope.agent.sources.prometheus.live import Poller
from etcdscope.agent.sources.prometheus.neighbours import ScrapedNeighbours
from etcdscope.agent.sources.prometheus.past_hours import scraped_hours
from etcdscope.agent.sources.prometheus.roster import ClusterRoster
from etcdscope.agent.wiring.initial_state import initial_state
from etcdscope.agent.wiring.settings import PrometheusSettings, Settings
from etcdscope.clients.prometheus.client import PrometheusClient
from etcdscope.clients.prometheus.errors import PrometheusError
from etcdscope.core.diagnose.step import State, step
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.protocols import Clock
from etcdscope.tools.check.command import Checked, not_checked

if TYPE_CHECKING:
    from etcdscope.tools.replay.report import ClusterReport


# A check looks back over so many seconds.
LATELY = 600.0
Progress = Callable[[str, float], None]


async def look_back(
    settings: PrometheusSettings,
    start: float,
    end: float,
    progress: Progress = lambda _, __: None,
    evaluated: Callable[[State], None] = lambda _: None,
) -> "list[ClusterReport]":
    """Judge what was scraped between two times; return the report of each cluster, the worst first.

    ``progress`` gets the name of the cluster that is read, and the share of all that is done.
    ``evaluated`` gets the state after each evaluation.
    Errors: PrometheusError, SettingsError.
    """
    from etcdscope.tools.replay.report import ClusterReport

    async with PrometheusClient(settings.access) as client:
        source, discovery = PrometheusHistory(client), TargetDiscovery(client, settings.scope)
        clusters = without_retired(await discovery.clusters(start, end))
        if not clusters:
            raise SettingsError(discovery.nothing_found().detail)
        alerts = await fetch_fired_alerts(client, clusters, start, end)
        reports = []
        for number, cluster in enumerate(clusters):
            report = ClusterReport(
                cluster.name,
                describe_grouping(cluster),
                start,
                end,
                alerts=alerts_for_cluster(cluster, alerts),
            )
            state = initial_state(settings.limits_of(cluster.name), name=cluster.name)
            judge = ScrapedJudge(cluster, state, past=True)
            past = BaselineSource(partial(scraped_hours, client, cluster.targets))
            async for span in source.readings(cluster, start, end):
                if span.readings:
                    judge.add(*await past.read(span.readings[0].at))
                report.interval = span.interval
                for _, events in judge.judge(span):
                    report.take(events)
                    evaluated(judge.state)
                report.verdict = judge.state.verdict
                done = (span.until - start) / (end - start)
                progress(cluster.name, (number + done) / len(clusters))
            reports.append(report)
    return sorted(reports, key=lambda report: report.rank, reverse=True)


@asynccontextmanager
async def open_poller(settings: Settings, clock: Clock) -> AsyncIterator[Poller | None]:
    """Open what polls the Prometheus for all clusters, if one reads them."""
    if settings.prometheus is None:
        yield None
        return
    source = settings.prometheus
    async with PrometheusClient(source.access) as client:
        roster = ClusterRoster(
            TargetDiscovery(client, source.scope),
            [one.scraped for one in settings.clusters if one.scraped],
            settings.monitors if settings.shares else None,
            source.stored,
            source.discovered_at,
        )
        yield Poller(PrometheusHistory(client), roster, clock)


def open_client_for_the_past(
    settings: Settings,
) -> AbstractAsyncContextManager[PrometheusClient | None]:
    """Open a second client, so that a warning about old data is not taken for one about scrapes."""
    return PrometheusClient(settings.prometheus.access) if settings.prometheus else nullcontext()


async def check_scraped(
    settings: Settings, progress: Progress = lambda _, __: None
) -> dict[str, Checked]:
    """Judge the last minutes of each cluster. Errors: PrometheusError."""
    assert settings.prometheus
    checked: dict[str, Checked] = {}
    clusters = settings.clusters
    async with PrometheusClient(settings.prometheus.access) as client:
        source = PrometheusHistory(client)
        for one in clusters:
            progress(one.name, len(checked) / len(clusters))
            try:
                checked[one.name] = await _check(client, source, one)
            except PrometheusError as error:
                if len(clusters) == 1 or error.is_outage:
                    raise
                checked[one.name] = not_checked(error.detail)
    return checked


async def _check(
    client: PrometheusClient, source: PrometheusHistory, settings: Settings
) -> Checked:
    assert settings.scraped
    began = time()
    start = initial_state(
        settings.limits, name=settings.name, accepted=settings.accepted, runs_in=settings.runs_in
    )
    judge = ScrapedJudge(settings.scraped, start)
    scraped = False
    async for span in source.readings(settings.scraped, began - LATELY, began):
        if span.readings and not scraped:
            past = BaselineSource(partial(scraped_hours, client, settings.scraped.targets))
            judge.add(*await past.read(began - LATELY))
            scraped = True
        for _ in judge.judge(span):
            pass
    state, now = judge.state, time()
    if readings := await read_neighbours(ScrapedNeighbours(client), settings.scraped, state):
        state, _ = step(state, readings, state.window.now)
    if state.verdict is None:
        lack = "too few scrapes so far" if scraped else "no scrape in the last ten minutes"
        return not_checked(why_never_scraped(settings.scraped) or f"Prometheus has {lack}.")
    spots = state.judged.blind_spots
    return Checked(state.verdict, state.incidents, spots, state.notices, now, now - began)
