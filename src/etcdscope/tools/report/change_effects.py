"""Compares the latency before and after an upgrade or a change of members, at a similar load."""

from collections.abc import Sequence
from math import ceil, floor, inf
from typing import Final, Literal

import numpy as np
from msgspec import Struct

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.chunks import Floats
from etcdscope.agent.views.chart_data import Drawn, TimeSpan, draw_history
from etcdscope.agent.views.charts import BY_ID
from etcdscope.model.cluster_setup import SetupChange, setup_changes
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count, duration
from etcdscope.model.timeseries.hourly import HOUR_SECONDS
from etcdscope.tools.report.service_history import ServiceHistory

ChangeOutcome = Literal["slower", "faster", "unchanged", "loads differ", "too little data"]

# So much is compared on each side, unless another change is closer.
COMPARED_SECONDS: Final = 7 * 86_400.0
# A member that has just started has cold caches.
SETTLING_SECONDS: Final = 600.0
MIN_HOURS: Final = 3
# Of the hours on the shorter side, this share needs a partner with a similar load.
MIN_PAIRED_SHARE: Final = 0.25
SIMILAR_LOAD_RATIO: Final = 1.2
# A latency has changed if it differs by this ratio and by this much.
CHANGED_RATIO: Final = 1.25
CHANGED_SECONDS: Final = 0.0005
_LATENCIES: Final = {
    "reads": "linearizable-read",
    "writes": "write-latency",
    "WAL fsyncs": "wal-fsync-p99",
    "backend commits": "backend-commit-p99",
}


class BeforeAndAfter(Struct, frozen=True):
    """The medians of the compared hours."""

    name: str
    before: float
    after: float


class ChangeEffect(Struct, frozen=True, kw_only=True):
    """An upgrade or a change of members, and what it did to the latency.

    ``hours``: how many were compared on each side. ``latencies``: means of the members, in seconds.
    ``loads``: requests and writes per second; of all hours if none could be compared.
    """

    began: float
    until: float
    change: str
    changes_version: bool
    outcome: ChangeOutcome
    text: str
    hours: int = 0
    latencies: tuple[BeforeAndAfter, ...] = ()
    loads: tuple[BeforeAndAfter, ...] = ()


async def read_change_effects(
    archive: Archive, keys: Sequence[str], history: ServiceHistory, now: float
) -> list[ChangeEffect]:
    """Return the changes that began in the span. It reads hourly summaries. Errors: StoreError."""
    changes, effects = [*setup_changes(history.setups)], []
    for index, change in enumerate(changes):
        if not history.span[0] <= change.began < history.span[1]:
            continue
        previous = changes[index - 1].until + SETTLING_SECONDS if index else -inf
        following = changes[index + 1].began if index + 1 < len(changes) else inf
        begin = max(change.began - COMPARED_SECONDS, previous)
        end = min(change.until + COMPARED_SECONDS, following, now)
        first, last = ceil(begin / HOUR_SECONDS), floor(end / HOUR_SECONDS)
        span = TimeSpan(first * HOUR_SECONDS, last * HOUR_SECONDS, HOUR_SECONDS)
        effects.append(_effect(change, await _read_hours(archive, keys, span)))
    return effects


class _Hours(Struct, frozen=True):
    """``ends``: of each hour. The other arrays have a value for each, or NaN."""

    ends: Floats
    loads: dict[str, Floats]
    latencies: dict[str, Floats]


async def _read_hours(archive: Archive, keys: Sequence[str], span: TimeSpan) -> _Hours:
    means = (replace(BY_ID[chart], how="mean") for chart in _LATENCIES.values())
    requests, writes, *latencies = await draw_history(
        [BY_ID["calls"], BY_ID["commits"], *means], span, {}, archive, keys
    )
    loads = {}
    if requests.lines:
        loads["requests"] = _mean(requests) * np.isfinite(_values(requests)).sum(axis=0)
    if writes.lines:  # every member commits each write
        loads["writes"] = _mean(writes)
    known = zip(_LATENCIES, latencies, strict=True)
    return _Hours(requests.at, loads, {name: _mean(one) for name, one in known if one.lines})


def _values(chart: Drawn) -> Floats:
    return np.vstack([values for _, _, values in chart.lines])


def _mean(chart: Drawn) -> Floats:
    values = _values(chart)
    known = np.isfinite(values).sum(axis=0)
    return np.asarray(np.nansum(values, axis=0) / np.where(known, known, np.nan), np.float64)


def _effect(change: SetupChange, hours: _Hours) -> ChangeEffect:
    unknown = ChangeEffect(
        began=change.began,
        until=change.until,
        change=change.text,
        changes_version=change.changes_version,
        outcome="too little data",
        text=f"A comparison needs {MIN_HOURS} whole hours of data before the change and after it.",
    )
    if not hours.loads:
        return unknown
    loads = np.column_stack([*hours.loads.values()])
    has_load = np.isfinite(loads).all(axis=1)
    has_settled = hours.ends - HOUR_SECONDS >= change.until + SETTLING_SECONDS
    before = np.flatnonzero(has_load & (hours.ends <= change.began)).tolist()
    after = np.flatnonzero(has_load & has_settled).tolist()
    if (fewest := min(len(before), len(after))) < MIN_HOURS:
        return unknown
    pairs = _similar_hours(loads, before, after)
    if len(pairs[0]) < max(MIN_HOURS, MIN_PAIRED_SHARE * fewest):
        usual = _medians(hours.loads, before, after)
        text = f"The loads differ too much for a comparison: {'; '.join(map(_load, usual))}."
        return replace(unknown, outcome="loads differ", text=text, loads=usual)
    if not (latencies := _medians(hours.latencies, *pairs, paired=True)):
        return unknown
    outcome, text = _judged(latencies)
    compared = _medians(hours.loads, *pairs)
    return replace(
        unknown,
        outcome=outcome,
        text=text,
        hours=len(pairs[0]),
        latencies=latencies,
        loads=compared,
    )


def _similar_hours(
    loads: Floats, before: Sequence[int], after: Sequence[int]
) -> tuple[list[int], list[int]]:
    """Pair each later hour with the most similar earlier one that has no partner yet."""
    scaled = np.log1p(np.maximum(loads, 0.0))  # so that two nearly idle hours are alike
    distances = np.abs(scaled[after, None] - scaled[None, before]).max(axis=2)
    earlier, later = [], []
    for row, hour in zip(distances, after, strict=True):
        if row[nearest := int(row.argmin())] <= np.log(SIMILAR_LOAD_RATIO):
            earlier.append(before[nearest])
            later.append(hour)
            distances[:, nearest] = inf
    return earlier, later


def _medians(
    series: dict[str, Floats], before: list[int], after: list[int], *, paired: bool = False
) -> tuple[BeforeAndAfter, ...]:
    found = []
    for name, values in series.items():
        earlier, later = values[before], values[after]
        if paired:
            known = np.isfinite(earlier) & np.isfinite(later)
            earlier, later = earlier[known], later[known]
        if len(earlier) >= MIN_HOURS:
            found.append(BeforeAndAfter(name, float(np.median(earlier)), float(np.median(later))))
    return tuple(found)


def _judged(latencies: Sequence[BeforeAndAfter]) -> tuple[ChangeOutcome, str]:
    slower = [one for one in latencies if _exceeds(one.after, one.before)]
    faster = [one for one in latencies if _exceeds(one.before, one.after)]
    said = "; ".join(
        f"{one.name} took {_latency(one.before)} before and {_latency(one.after)} after"
        for one in slower or faster or latencies[:1]
    )
    if slower:
        return "slower", f"Slower at a similar load: {said}."
    if faster:
        return "faster", f"Faster at a similar load: {said}."
    return "unchanged", f"No slower at a similar load: {said}."


def _exceeds(one: float, other: float) -> bool:
    return one >= CHANGED_RATIO * other and one - other >= CHANGED_SECONDS


def _latency(seconds: float) -> str:
    return f"{1000 * seconds:.1f} ms" if 0.00095 <= seconds < 0.00995 else duration(seconds)


def _load(rate: BeforeAndAfter) -> str:
    before, after = (count(float(f"{one:.2g}")) for one in (rate.before, rate.after))
    return f"{before} {rate.name} a second before and {after} after"
