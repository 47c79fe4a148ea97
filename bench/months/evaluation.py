"""Runs the real quota detectors, and the etcd-mixin's rules, over a drawn month."""

from array import array
from collections.abc import Iterator

import numpy as np

from bench.months.generator import BEGIN, END, HOUR, MINUTES, Month
from etcdscope.agent.sources.past_weeks import baseline_of
from etcdscope.agent.store.series import reduced
from etcdscope.core.detect.families.database.forecast import quota_forecast
from etcdscope.core.detect.families.database.space import quota_near
from etcdscope.core.diagnose.runner import run_detectors
from etcdscope.model.cluster import Member
from etcdscope.model.finding import Finding
from etcdscope.model.signal import (
    BASELINE,
    DB_BYTES,
    DB_IN_USE_BYTES,
    LONG_TERM_SIGNALS,
    QUOTA_BYTES,
    Signal,
)
from etcdscope.model.timeseries.hourly import SIZE_HOURS, PastHours
from etcdscope.model.timeseries.series import Columns, Point
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.baseline import BASELINE_ENDPOINT, Baseline

QUOTA = 8.0 * 2**30
_MEMBERS = (Member("m1", "m1"),)


def findings(month: Month, history_from: int, every: int) -> Iterator[tuple[int, Finding]]:
    """Yield the findings with their minutes. The agent was installed at ``history_from``."""
    previous: tuple[Finding, ...] = ()
    for window in _windows(month, history_from, every):
        previous = run_detectors((quota_forecast, quota_near), window, {}, previous).findings
        for finding in previous:
            assert not finding.traceback, finding.traceback
            yield round(window.now / 60), finding


def _windows(month: Month, history_from: int, every: int) -> Iterator[Window]:
    seen = ~np.isnan(month.size) & (history_from <= MINUTES)
    in_use = np.where(seen, QUOTA * month.in_use, np.nan)
    lows, highs = (reduced(in_use, HOUR, how, 0.0).tolist() for how in ("min", "max"))
    times = array("d", 60.0 * MINUTES[seen])
    values = {
        DB_BYTES: array("d", QUOTA * month.size[seen]),
        DB_IN_USE_BYTES: array("d", in_use[seen]),
        QUOTA_BYTES: array("d", [QUOTA]) * len(times),
    }
    values |= {LONG_TERM_SIGNALS[one]: values[one] for one in (DB_BYTES, DB_IN_USE_BYTES)}

    def recent(signal: Signal, index: int) -> Columns:
        part = slice(max(index - int(signal.keep / 60), 0), index + 1)
        return Columns(
            times[part], values[signal][part], Point(times[index], values[signal][index])
        )

    hour, baseline = 0, Columns.of([Point(0.0, Baseline())])
    for index in range(seen[:BEGIN].sum(), seen[: month.full or END].sum(), every):
        now = times[index]
        if hour != (hour := int(now // 3600)):
            hours = (one[:hour][::-1][:SIZE_HOURS] for one in (lows, highs))
            baseline = Columns.of([Point(now, baseline_of(PastHours(3600.0 * hour, *hours)))])
        series = {("m1", signal): {"": recent(signal, index)} for signal in values}
        series[BASELINE_ENDPOINT, BASELINE] = {"": baseline}
        yield Window(now, series=series, members=_MEMBERS)


def mixin_alerts(month: Month) -> list[int]:
    """Return the minutes in which one of these fires, each with `for: 10m`.

    etcdDatabaseQuotaLowSpace:   size / quota * 100 > 95
    etcdExcessiveDatabaseGrowth: predict_linear(size[4h], 4*60*60) > quota
    """
    seen, size, ago = ~np.isnan(month.size), np.nan_to_num(month.size), -np.arange(4.0 * HOUR)
    n, x, xx = (np.convolve(seen, ago**power)[:END] for power in range(3))
    y, xy = (np.convolve(size, ago**power)[:END] for power in range(2))
    n[n < 2] = np.nan
    slope = (xy - x * y / n) / (xx - x * x / n)
    predicted = (y - slope * x) / n + slope * 4 * HOUR
    held = [np.convolve(rule, np.ones(11))[:END] == 11 for rule in (size > 0.95, predicted > 1)]
    return [int(at) for at in np.flatnonzero(np.any(held, 0)) if BEGIN <= at < (month.full or END)]
