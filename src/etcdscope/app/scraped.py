"""Clusters are judged from what a Prometheus has scraped."""

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from time import time
from typing import TYPE_CHECKING

from etcdscope.app.checking import Checked
from etcdscope.app.initial_state import initial_state
from etcdscope.app.settings import PrometheusSettings, Settings
from etcdscope.diagnose.step import State
from etcdscope.etcd.errors import SettingsError
from etcdscope.etcd.settings import Access
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.model.signal import SERVER_ID
from etcdscope.model.text.addresses import split_url
from etcdscope.prometheus.client import PrometheusClient
from etcdscope.scraped import ScrapedJudge
from etcdscope.sources.prometheus.alerts import alerts_for_cluster, fetch_fired_alerts
from etcdscope.sources.prometheus.clusters import (
    ScrapedCluster,
    describe_cluster,
    describe_grouping,
)
from etcdscope.sources.prometheus.history import PrometheusHistory
from etcdscope.sources.prometheus.live import Poller

if TYPE_CHECKING:
    from etcdscope.surfaces.replay.report import ClusterReport


# Clusters are looked for, and a check looks back, over so many seconds.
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
    from etcdscope.surfaces.replay.report import ClusterReport

    async with PrometheusClient(settings.access) as client:
        source = PrometheusHistory(client, settings.scope)
        clusters = found(await source.clusters(start, end), settings)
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
            async for span in source.readings(cluster, start, end):
                for _, events in judge.judge(span):
                    report.take(events)
                    evaluated(judge.state)
                report.interval, report.verdict = span.interval, judge.state.verdict
                done = (span.until - start) / (end - start)
                progress(cluster.name, (number + done) / len(clusters))
            reports.append(report)
    return sorted(reports, key=lambda report: report.rank, reverse=True)


async def discovered(
    settings: Settings, prometheus: PrometheusSettings
) -> tuple[Settings, list[str]]:
    """Return the settings of all clusters that the Prometheus scrapes, and what they are.

    Errors: PrometheusError, SettingsError.
    """
    async with PrometheusClient(prometheus.access) as client:
        source, now = PrometheusHistory(client, prometheus.scope), time()
        clusters = found(await source.clusters(now - LATELY, now), prometheus)
    settings = replace(settings, prometheus=prometheus)
    first, *others = (settings_of(cluster, settings) for cluster in clusters)
    return replace(first, also=tuple(others)), [describe_cluster(cluster) for cluster in clusters]


def settings_of(cluster: ScrapedCluster, settings: Settings) -> Settings:
    """Return the settings of one cluster from those of all."""
    access = Access(tuple(target.instance for target in cluster.targets))
    source = settings.prometheus
    assert source
    direct = next((one for one in source.direct if _is_same(one, cluster)), None)
    return replace(
        settings,
        name=cluster.name,
        labels=direct.labels if direct else source.labels_of(cluster.name),
        limits=direct.limits if direct else source.limits_of(cluster.name),
        access=access,
        scraped=cluster,
        direct=direct and replace(direct, name=cluster.name),
        also=(),
    )


def _is_same(one: Settings, cluster: ScrapedCluster) -> bool:
    """Return whether the user's name or address of a cluster is that of the scraped one."""
    hosts = {split_url(endpoint).hostname for endpoint in one.access.endpoints}
    return one.name == cluster.name or any(target.host in hosts for target in cluster.targets)


@asynccontextmanager
async def open_poller(settings: Settings, clock: Clock) -> AsyncIterator[Poller | None]:
    """Open what polls the Prometheus for all clusters, if one reads them."""
    if settings.prometheus is None:
        yield None
        return
    async with PrometheusClient(settings.prometheus.access) as client:
        source = PrometheusHistory(client, settings.prometheus.scope)
        clusters = [one.scraped for one in settings.clusters if one.scraped]
        yield Poller(source, clusters, clock, settings.monitors)


async def check_scraped(settings: Settings) -> Checked:
    """Judge the last minutes of one cluster. Errors: PrometheusError."""
    assert settings.prometheus
    assert settings.scraped
    began = time()
    start = initial_state(settings.limits, name=settings.name, accepted=settings.accepted)
    judge = ScrapedJudge(settings.scraped, start)
    async with PrometheusClient(settings.prometheus.access) as client:
        source = PrometheusHistory(client, settings.prometheus.scope)
        async for span in source.readings(settings.scraped, began - LATELY, began):
            for _ in judge.judge(span):
                pass
    state = judge.state
    verdict = state.verdict
    if verdict is None:
        raise SettingsError(f"Prometheus has not scraped {settings.name} in the last minutes.")
    now = time()
    return Checked(verdict, state.incidents, state.judged.blind_spots, (), now, now - began)


def found(
    clusters: Sequence[ScrapedCluster], settings: PrometheusSettings
) -> Sequence[ScrapedCluster]:
    """Return the clusters if there are any. Errors: SettingsError."""
    if clusters:
        return clusters
    where = f" with {{{settings.scope.matchers}}}" if settings.scope.matchers else ""
    raise SettingsError(
        f"Prometheus has no series {SERVER_ID}{where} in that time: scrape etcd's /metrics, or"
        " correct --selector."
    )
