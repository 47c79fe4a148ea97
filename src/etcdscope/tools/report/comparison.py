"""Reads what a report compares with the period before, and the date of a full quota."""

from collections.abc import Sequence
from dataclasses import dataclass
from math import ceil

import numpy as np
from msgspec import Struct

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.past_hours import stored_hours
from etcdscope.agent.store.sampler import SLOT
from etcdscope.agent.views.chart_data import TimeSpan, draw_history
from etcdscope.agent.views.charts import BY_ID
from etcdscope.model.disruption import Interval
from etcdscope.model.records import replace
from etcdscope.model.timeseries.hourly import HOUR_SECONDS, SIZE_HOURS, highest_of, known
from etcdscope.model.timeseries.slow_growth import forecast_slow_growth, slow_growth

# A period shorter than so many hours is read in as many steps.
_MIN_STEPS = 24


class PeriodFigures(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The figures of the worst member in a period; those that were not observed are left out.

    ``incidents``: warning or critical. Latencies and the rate are medians of the period's hours.
    """

    seconds_with_data: float
    incidents: int
    largest_file_bytes: float | None = None
    largest_in_use_bytes: float | None = None
    in_use_change_bytes: float | None = None
    wal_fsync_p99_seconds: float | None = None
    backend_commit_p99_seconds: float | None = None
    commits_per_second: float | None = None


@dataclass(frozen=True)
class QuotaDate:
    """When the quota is full, in Unix seconds, if the growth of the last ``days`` goes on."""

    early: float
    likely: float
    late: float
    bytes_per_second: float
    days: int


async def read_figures(
    archive: Archive, keys: Sequence[str], span: Interval, incidents: int
) -> PeriodFigures | None:
    """Return the figures of the steps that end within the span, None without any."""
    begin, end = span
    step = min(ceil((end - begin) / _MIN_STEPS / SLOT) * SLOT, HOUR_SECONDS)
    charts = [
        *(replace(BY_ID[name], how="max") for name in ("db-size", "db-in-use")),
        *(BY_ID[name] for name in ("db-in-use", "wal-fsync-p99", "backend-commit-p99", "commits")),
    ]
    grid = TimeSpan(begin, end - end % step, step)
    files, peaks, in_use, fsyncs, backend, commits = (
        known(highest_of(values.tolist() for _, _, values in chart.lines))
        for chart in await draw_history(charts, grid, {}, archive, keys)
    )
    if not files:
        return None
    return PeriodFigures(
        seconds_with_data=min(len(files) * step, end - begin),
        incidents=incidents,
        largest_file_bytes=max(files),
        largest_in_use_bytes=max(peaks, default=None),
        in_use_change_bytes=in_use[-1] - in_use[0] if in_use else None,
        wal_fsync_p99_seconds=_median(fsyncs),
        backend_commit_p99_seconds=_median(backend),
        commits_per_second=_median(commits),
    )


def _median(values: Sequence[float]) -> float | None:
    return float(np.median(values)) if values else None


async def read_quota_date(
    archive: Archive, keys: Sequence[str], at: float, in_use: float, quota: float
) -> QuotaDate | None:
    """Return the forecast that the agent makes from the days before ``at``."""
    growth = slow_growth(await stored_hours(archive, keys, at - at % HOUR_SECONDS, SIZE_HOURS))
    if not growth or not (ahead := forecast_slow_growth(growth, in_use, quota, at)):
        return None
    times = at + ahead.soonest, at + ahead.likely, at + ahead.latest
    return QuotaDate(*times, growth.rate, growth.days)
