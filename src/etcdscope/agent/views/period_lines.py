"""Reads the stored samples that the answer about a period needs."""

from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np

from etcdscope.agent.store.charts import Wanted
from etcdscope.agent.store.reader import HistoryReader
from etcdscope.agent.store.sampler import SLOT
from etcdscope.core.diagnose.period.lines import (
    LONGEST_SCRAPE_SECONDS,
    Floats,
    LineKey,
    Measured,
    SampleLines,
)
from etcdscope.core.diagnose.period.samples import needed
from etcdscope.model.disruption import Interval
from etcdscope.model.signal import RAFT_STATE
from etcdscope.model.signal_kubernetes import APISERVER_NODE, APISERVER_PREFIX
from etcdscope.model.timeseries.hourly import HOUR_SECONDS

# A longer period is read from the hourly summaries. The day on which summer time ends has 25 hours.
MAX_SAMPLED_SECONDS: Final = 25 * HOUR_SECONDS
NO_LINES: Final = SampleLines(np.empty(0), SLOT, {})


async def read_lines(
    archive: HistoryReader, stored_as: Sequence[str], names: Mapping[str, str], period: Interval
) -> SampleLines:
    """``stored_as``: the names of one cluster in the history. ``names``: of its members, by id."""
    there = {*await archive.clusters()}
    series = {key: await archive.known_series(key) for key in stored_as if key in there}
    if period[1] - period[0] > MAX_SAMPLED_SECONDS:
        return await _read(archive, series, names, period, HOUR_SECONDS)
    lines = await _read(archive, series, names, period, SLOT)
    # A former name of the cluster has no samples left, although the present one has.
    begins_in_time = any(
        not np.isnan(line[lines.at <= period[0] + LONGEST_SCRAPE_SECONDS]).all()
        for line in lines.values.values()
    )
    if begins_in_time or not any(
        [period[0] < await archive.samples_expired_before(k) for k in series]
    ):
        return lines
    return await _read(archive, series, names, period, HOUR_SECONDS)


async def _read(
    archive: HistoryReader,
    series: Mapping[str, Sequence[Wanted]],
    names: Mapping[str, str],
    period: Interval,
    step: float,
) -> SampleLines:
    is_hourly, margin = step >= HOUR_SECONDS, max(step, LONGEST_SCRAPE_SECONDS)
    span = max(period[0] - margin, 0.0), period[1] + margin
    at = NO_LINES.at
    values: dict[LineKey, Floats] = {}
    leaders: list[Measured] = []
    names = dict(names)
    for cluster, known in series.items():
        keys = [
            LineKey(one.member, one.signal, one.key, how)
            for one in known
            for how in needed(one.signal, one.key, hourly=is_hourly)
        ]
        found = await archive.charts(cluster, [Wanted(*key) for key in keys], *span, step)
        for key, points in zip(keys, found, strict=True):
            if not np.isnan(points.value).all():
                at, values[key] = points.at, np.fmax(values.get(key, points.value), points.value)
        members = {key.member for key in values}
        for one in (one for one in known if one.member in members):
            if one.member.startswith(APISERVER_PREFIX):
                names.setdefault(one.member, one.member.removeprefix(APISERVER_PREFIX))
            if is_hourly or one.signal not in (RAFT_STATE.name, APISERVER_NODE.name):
                continue
            for run in await archive.runs(
                cluster, one.member, one.signal, begin=span[0], end=span[1]
            ):
                if one.signal == APISERVER_NODE.name:
                    names[one.member] = run.word
                elif run.word == "leader":
                    leaders.append(
                        Measured(run.begin, run.end, 1.0, names.get(one.member, one.member))
                    )
    # A Prometheus answers a long range with longer steps.
    return SampleLines(
        at, float(at[1] - at[0]) if len(at) > 1 else step, values, names, tuple(leaders)
    )
