"""Reads what a report says about a cluster from the history."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import tzinfo
from typing import Final

import numpy as np

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.persisted import AVAILABILITY_TARGET
from etcdscope.agent.store.stored_clusters import StoredCluster
from etcdscope.agent.views.chart_data import (
    Drawn,
    TimeSpan,
    draw_history,
    in_whole_hours,
    usual_step,
)
from etcdscope.agent.views.charts import BY_ID
from etcdscope.agent.views.time_travel import verdict_at
from etcdscope.model.disruption import Disruption, Interval, ServiceRecord
from etcdscope.model.incident import Event, Incident, Verdict, warnings_and_critical
from etcdscope.model.public.period import PeriodAnswer
from etcdscope.model.public.retrospect import at_its_worst, began_at, over_at
from etcdscope.model.records import replace
from etcdscope.tools.report.allowance import Allowance, allowance_of
from etcdscope.tools.report.availability import Availability
from etcdscope.tools.report.change_effects import ChangeEffect, read_change_effects
from etcdscope.tools.report.comparison import (
    PeriodFigures,
    QuotaDate,
    read_figures,
    read_quota_date,
)
from etcdscope.tools.report.service_history import ServiceHistory, read_service

_NO_LIMIT: Final = -1  # in SQLite
CHART_POINTS: Final = 400
# Sizes are read more finely, so that the first and the last are close to the edges of the period.
SIZE_POINTS: Final = 10_000


@dataclass(frozen=True)
class DatabaseGrowth:
    """A member's first and last observed sizes, in bytes, and the seconds between them."""

    member: str
    first: float
    last: float
    seconds: float
    in_use: float | None
    quota_ratio: float | None
    last_at: float


@dataclass(frozen=True)
class ClusterHistory:
    """``incidents``: as they were at the end of the span, but each at its highest severity.

    ``last_verdict``: the one that held at the last observation in the span.
    """

    name: str
    span: Interval
    service: ServiceHistory
    incidents: tuple[Incident, ...]
    still_open: tuple[Incident, ...]
    growth: tuple[DatabaseGrowth, ...]
    charts: tuple[Drawn, ...]
    figures: PeriodFigures | None = None
    figures_before: PeriodFigures | None = None
    quota_date: QuotaDate | None = None
    last_verdict: Verdict | None = None
    disruptions: tuple[Disruption, ...] = ()
    answer: PeriodAnswer | None = None
    allowance: Allowance | None = None
    changes: tuple[ChangeEffect, ...] = ()
    alias: str = ""

    @property
    def title(self) -> str:
        """Return its name, or else what messages call it, with the id that selects it."""
        return f"{self.alias} ({self.name})" if self.alias else self.name

    @property
    def availability(self) -> Availability:
        return self.service.etcd

    @property
    def of_kubernetes(self) -> Availability | None:
        return self.service.kubernetes

    def seconds_of(self, incident: Incident) -> float:
        """Return its time within the span; that of an open one up to the last observation."""
        end = incident.closed_at or self.availability.last_observed or incident.opened_at
        begin, end = began_at(incident), over_at(incident, end)
        return max(min(end, self.span[1]) - max(begin, self.span[0]), 0.0)


async def incidents_of(archive: Archive, cluster: StoredCluster, span: Interval) -> list[Incident]:
    found = [one for key in cluster.keys for one in await archive.incidents(key, *span, _NO_LIMIT)]
    return sorted(found, key=lambda one: one.since)


async def events_of(archive: Archive, cluster: StoredCluster, incident: Incident) -> list[Event]:
    found = [e for key in cluster.keys for e in await archive.events_of(key, incident, _NO_LIMIT)]
    return sorted(found, key=lambda event: event.at)


async def record_of(archive: Archive, cluster: StoredCluster, span: Interval) -> ServiceRecord:
    return ServiceRecord.joined([await archive.record(key, *span) for key in cluster.keys])


async def read_history(
    archive: Archive, cluster: StoredCluster, span: Interval, charts: Sequence[str]
) -> ClusterHistory:
    begin, end = span
    incidents, still_open, names = [], [], dict(cluster.members)
    for stored in await incidents_of(archive, cluster, span):
        events = [event for event in await events_of(archive, cluster, stored) if event.at <= end]
        versions = [event.incident for event in events if event.incident] or [stored]
        incidents.append(at_its_worst(versions))
        still_open += [one for one in versions[-1:] if one.open]
        names = {**stored.names, **names}

    samples_begin = max([await archive.samples_expired_before(key) for key in cluster.keys])

    async def drawn(ids: Sequence[str], points: int) -> tuple[Drawn, ...]:
        step = usual_step(end - begin, points)
        grid = TimeSpan(begin, end, in_whole_hours(step) if begin < samples_begin else step)
        return await draw_history([BY_ID[one] for one in ids], grid, names, archive, cluster.keys)

    service = await read_service(
        archive, cluster.keys, span, under_kubernetes=cluster.under_kubernetes
    )
    return ClusterHistory(
        cluster.name,
        span,
        service,
        tuple(incidents),
        tuple(still_open),
        tuple(_growth(*await drawn(("db-size", "db-in-use", "quota-used"), SIZE_POINTS))),
        tuple(chart for chart in await drawn(charts, CHART_POINTS) if chart.lines),
        disruptions=(await record_of(archive, cluster, span)).disruptions,
        alias=cluster.alias,
    )


async def with_trends(
    archive: Archive, cluster: StoredCluster, history: ClusterHistory
) -> ClusterHistory:
    """Add the figures of the period and of the equally long one before it, and the forecast."""
    begin, end = history.span
    before = 2 * begin - end, begin
    earlier = warnings_and_critical(await incidents_of(archive, cluster, before))
    own = warnings_and_critical(history.incidents)
    fullest = max(history.growth, key=lambda one: (one.last_at, one.quota_ratio or 0), default=None)
    date = None
    if fullest and fullest.quota_ratio and fullest.quota_ratio < 1:
        sizes = fullest.in_use or fullest.last, fullest.last / fullest.quota_ratio
        date = await read_quota_date(archive, cluster.keys, min(fullest.last_at, end), *sizes)
    was_observed = history.availability.last_observed is not None
    return replace(
        history,
        last_verdict=await verdict_at(archive, cluster.keys, end) if was_observed else None,
        figures=await read_figures(archive, cluster.keys, history.span, len(own)),
        figures_before=await read_figures(archive, cluster.keys, before, len(earlier)),
        quota_date=date,
    )


async def with_target_and_changes(
    archive: Archive, cluster: StoredCluster, history: ClusterHistory, zone: tzinfo, now: float
) -> ClusterHistory:
    """Add the allowance of the agent's target, and what upgrades and new members have changed."""
    targets = [await archive.recall(key, AVAILABILITY_TARGET) for key in cluster.keys]
    target = next((one for one in reversed(targets) if isinstance(one, float)), None)
    return replace(
        history,
        allowance=allowance_of(history.service, target, zone, now),
        changes=tuple(await read_change_effects(archive, cluster.keys, history.service, now)),
    )


def _growth(sizes: Drawn, in_use: Drawn, quota: Drawn) -> Iterator[DatabaseGrowth]:
    def latest(chart: Drawn, member: str) -> float | None:
        return next((float(v[~np.isnan(v)][-1]) for m, _, v in chart.lines if m == member), None)

    for member, _, values in sorted(sizes.lines, key=lambda line: sizes.names.get(line[0], "")):
        first, last = np.flatnonzero(~np.isnan(values))[[0, -1]]
        yield DatabaseGrowth(
            sizes.names.get(member) or member,
            float(values[first]),
            float(values[last]),
            float(sizes.at[last] - sizes.at[first]),
            latest(in_use, member),
            latest(quota, member),
            float(sizes.at[last]),
        )
