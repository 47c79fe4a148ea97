"""Reads the user's own etcd alerts from the ALERTS series in Prometheus."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from math import isnan
from statistics import median
from typing import Final

from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
from etcdscope.agent.sources.prometheus.selectors import SplittingClient
from etcdscope.clients.prometheus.client import PrometheusClient, Series
from etcdscope.model.values.alert import FiredAlert

# An alert may concern etcd if its name matches this, or if it has the job label of a member.
_ETCD_ALERT_MATCHER: Final = 'alertname=~"(?i).*etcd.*"'
# An alert counts as resolved after a gap of this many evaluation intervals.
_MAX_GAP_INTERVALS: Final = 2.5
_RESERVED_LABELS: Final = frozenset({"__name__", "alertname", "alertstate"})


async def fetch_fired_alerts(
    client: PrometheusClient, clusters: Sequence[ScrapedCluster], start: float, end: float
) -> Sequence[FiredAlert]:
    """Return the alerts about etcd that fired between two times, in order."""
    jobs = sorted({t.labels["job"] for c in clusters for t in c.targets if "job" in t.labels})

    def query(matchers: str) -> str:
        return f'ALERTS{{alertstate="firing",{matchers}}}[{max(end - start, 1.0):.0f}s]'

    found = await SplittingClient(client).query(query, [{"job": job} for job in jobs], end)
    found += await client.query(query(_ETCD_ALERT_MATCHER), end)
    by_labels = {frozenset(series.metric.items()): series for series in found}
    alerts = (alert for series in by_labels.values() for alert in _firing_periods(series, end))
    return sorted(alerts, key=lambda alert: (alert.since, alert.name))


def _firing_periods(series: Series, end: float) -> Iterator[FiredAlert]:
    """Yield one alert for each uninterrupted period of firing."""
    times = [at for at, value in series.values if not isnan(value)]  # NaN marks the end
    if not times:
        return
    interval = median([b - a for a, b in pairwise(times)]) if len(times) > 1 else 60.0
    name = series.metric.get("alertname", "")
    labels = {n: value for n, value in series.metric.items() if n not in _RESERVED_LABELS}
    breaks = [
        i for i, (a, b) in enumerate(pairwise(times), 1) if b - a > _MAX_GAP_INTERVALS * interval
    ]
    for first, last in pairwise([0, *breaks, len(times)]):
        until = times[last - 1]
        resolved = until < end - _MAX_GAP_INTERVALS * interval
        yield FiredAlert(name, labels, times[first], until if resolved else None)


def alerts_for_cluster(
    cluster: ScrapedCluster, alerts: Iterable[FiredAlert]
) -> tuple[FiredAlert, ...]:
    """Return the alerts whose labels do not contradict those of one of the cluster's targets.

    An alert with only a ``job`` label matches every cluster of that job.
    """
    return tuple(alert for alert in alerts if _matches_cluster(cluster, alert.labels))


def _matches_cluster(cluster: ScrapedCluster, labels: Mapping[str, str]) -> bool:
    return any(
        all(own[name] == labels[name] for name in own.keys() & labels.keys())
        for target in cluster.targets
        for own in target.label_sets
    )
