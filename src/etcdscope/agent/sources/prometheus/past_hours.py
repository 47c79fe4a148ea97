"""Asks Prometheus for the hours of a baseline."""

from collections import defaultdict
from collections.abc import Sequence
from math import nan

from etcdscope.agent.sources.prometheus.selectors import matchers_for, series_labels
from etcdscope.agent.sources.prometheus.targets import Target, TargetIndex, label_set
from etcdscope.clients.prometheus.client import PrometheusClient, Series
from etcdscope.model.reading import MAX_SAMPLE_VALUE
from etcdscope.model.signal import DB_BYTES, DB_IN_USE_BYTES, WAL_FSYNC
from etcdscope.model.timeseries.hourly import (
    HOUR_SECONDS,
    LATENCY_HOURS,
    Hourly,
    PastHours,
    highest_of,
)


async def scraped_hours(
    client: PrometheusClient, targets: Sequence[Target], until: float, hours: int
) -> PastHours:
    """``targets``: of one cluster. ``until``: a full hour. Errors: PrometheusError."""
    if not targets:
        return PastHours(until)
    instances = {label_set(labels): one.instance for one in targets for labels in one.label_sets}
    index = TargetIndex(instances)
    an_hour = f"{{{matchers_for(series_labels(targets))}}}[1h]"

    async def read(query: str, length: int) -> dict[str, Hourly]:
        by_instance = defaultdict(list)
        first = until - (length - 1) * HOUR_SECONDS
        for series in await client.range(query, first, until, HOUR_SECONDS):
            for labels in index.targets_of(series.metric):
                by_instance[instances[labels]].append(_hourly(series, until, length))
        return {instance: highest_of(values) for instance, values in by_instance.items()}

    for size in (DB_IN_USE_BYTES, DB_BYTES):  # a keep list may have only the size of the file
        if lows := await read(f"min_over_time({size.names[0]}{an_hour})", hours):
            break
    highs = await read(f"max_over_time({size.names[0]}{an_hour})", hours) if lows else {}
    classic_or_native = " or ".join(
        f"histogram_quantile(0.99, rate({WAL_FSYNC.names[0]}{suffix}{an_hour}))"
        for suffix in ("_bucket", "")
    )
    fsyncs = await read(classic_or_native, min(hours, LATENCY_HOURS))
    client.take_warning()  # it is not about the scrapes that are read next
    return PastHours(until, highest_of(lows.values()), highest_of(highs.values()), fsyncs)


def _hourly(series: Series, until: float, hours: int) -> Hourly:
    values = [nan] * hours
    for at, value in series.values:
        age = (until - at) / HOUR_SECONDS
        if 0 <= age <= hours - 1 and 0 < value <= MAX_SAMPLE_VALUE:
            values[round(age)] = value
    return values
