"""The lines of charts, from the history, or from the window if there is no history."""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from math import ceil, floor, isnan

import numpy as np

from etcdscope.agent.store.charts import Wanted
from etcdscope.agent.store.chunks import Floats
from etcdscope.agent.store.reader import HistoryReader
from etcdscope.agent.store.sampler import SLOT
from etcdscope.agent.store.series import How, Points, of_histogram, reduced
from etcdscope.agent.views.charts import Chart, limit
from etcdscope.agent.views.shapes import LineObject, RangeObject
from etcdscope.core.diagnose.step import State
from etcdscope.model.reading import Histogram
from etcdscope.model.signal import TABLE
from etcdscope.model.timeseries.hourly import HOUR_SECONDS
from etcdscope.model.timeseries.window import Window

# The lines of a chart by method, each with the gRPC methods that begin so.
METHODS = ("Range", "Put", "Txn", "Delete", "Lease", "other")


@dataclass(frozen=True, slots=True)
class TimeSpan:
    """Begin and end in unix seconds; ``step``: seconds between points."""

    begin: float
    end: float
    step: float


def in_whole_hours(step: float) -> float:
    """Round a step up, so that the chart is read from the hourly summaries."""
    return ceil(step / HOUR_SECONDS) * HOUR_SECONDS


def usual_step(seconds: float, points: int) -> float:
    """Return the step of a chart over this time. From half an hour on it is whole hours."""
    step = seconds / points
    return step if step < HOUR_SECONDS / 2 else in_whole_hours(step)


async def draw(
    charts: Sequence[Chart],
    span: TimeSpan,
    state: State,
    archive: HistoryReader | None,
    stored_as: Sequence[str],
) -> tuple["Drawn", ...]:
    """Return the charts as numpy arrays; ``shown`` converts them for the API."""
    names = names_of(state)
    if archive is None:
        known = [Wanted(w, s.name, key) for (w, s), keys in state.window.series.items()
                 for key in keys]  # fmt: skip
        wanted = _wanted(charts, known)
        points = [_recent(state.window, one, span) for one in wanted]
        return _drawn(charts, wanted, points, names, "memory")
    return await draw_history(charts, span, names, archive, stored_as)


async def draw_history(
    charts: Sequence[Chart],
    span: TimeSpan,
    names: Mapping[str, str],
    archive: HistoryReader,
    stored_as: Sequence[str],
) -> tuple["Drawn", ...]:
    there = {*await archive.clusters()}
    parts = []
    for name in (n for n in stored_as if n in there):
        wanted = _wanted(charts, await archive.known_series(name))
        found = await archive.charts(name, wanted, begin=span.begin, end=span.end, step=span.step)
        parts.append((wanted, found))
    wanted, points = _joined(parts)
    return _drawn(charts, wanted, points, names, "history")


@dataclass(frozen=True, slots=True)
class Drawn:
    """One chart. ``lines``: (member, key, values), all at the times ``at``."""

    chart: Chart
    at: Floats
    lines: tuple[tuple[str, str, Floats], ...]
    names: Mapping[str, str]
    source: str


# ``draw`` or ``draw_history`` for one cluster.
Draw = Callable[[Sequence[Chart], TimeSpan], Awaitable[tuple[Drawn, ...]]]


def names_of(state: State) -> dict[str, str]:
    """Return the names of current and former members by id."""
    return {member: entry.name or member for member, entry in state.window.roster().items()}


def marks_of(state: State) -> dict[str, int]:
    """Return the marks of current and former members by id."""
    return {member: entry.mark for member, entry in state.window.roster().items()}


def _wanted(charts: Iterable[Chart], known: Iterable[Wanted]) -> list[Wanted]:
    hows: dict[str, set[How]] = {}
    for chart in charts:
        for signal in chart.signals:
            hows.setdefault(signal.name, set()).add(chart.how)
    return [
        Wanted(one.member, one.signal, one.key, how)
        for one in known
        if one.member and one.signal in hows
        for how in sorted(hows[one.signal])
    ]


def _joined(
    parts: Sequence[tuple[list[Wanted], list[Points]]],
) -> tuple[list[Wanted], list[Points]]:
    """Merge the histories of a cluster that had several names; the newest name wins."""
    found: dict[Wanted, Points] = {}
    for wanted, points in parts:
        for one, line in zip(wanted, points, strict=True):
            before = found.get(one)
            value = line.value
            if before is not None:
                value = np.where(np.isnan(before.value), value, before.value)
            found[one] = Points(line.at, value)
    return list(found), list(found.values())


def _drawn(
    charts: Sequence[Chart],
    wanted: Sequence[Wanted],
    points: Sequence[Points],
    names: Mapping[str, str],
    source: str,
) -> tuple[Drawn, ...]:
    at = points[0].at if points else np.empty(0)
    by = dict(zip(wanted, (p.value for p in points), strict=True))
    return tuple(
        Drawn(
            chart,
            at,
            tuple(line for line in _lines(chart, by) if not np.isnan(line[2]).all()),
            names,
            source,
        )
        for chart in charts
    )


def _lines(chart: Chart, by: Mapping[Wanted, Floats]) -> list[tuple[str, str, Floats]]:
    own: dict[str, dict[str, Floats]] = {}
    for one, values in by.items():
        if one.signal == chart.signal.name and one.how == chart.how:
            own.setdefault(one.member, {})[one.key] = values
    if chart.by == "method":
        return _by_method(own)
    for one, values in by.items():
        if chart.zero_with and one.signal == chart.zero_with.name and one.how == chart.how:
            lines_of_member = own.setdefault(one.member, {})
            key = one.key if chart.each else ""
            zeros = np.where(np.isnan(values), np.nan, 0.0)
            lines_of_member[key] = _added([lines_of_member.get(key, zeros), zeros])
    if chart.each:
        return [(m, key, v) for m in sorted(own) for key, v in sorted(own[m].items())]
    lines = [(member, "", _added(list(own[member].values()))) for member in sorted(own)]
    if chart.less:
        less = [by.get(Wanted(m, chart.less.name, "", chart.how)) for m, _, _ in lines]
        return [(m, k, v - o) for (m, k, v), o in zip(lines, less, strict=True) if o is not None]
    if chart.of:
        whole = [by.get(Wanted(m, chart.of.name, "", chart.how)) for m, _, _ in lines]
        return [
            (m, k, v / np.where(o > 0, o, np.nan))
            for (m, k, v), o in zip(lines, whole, strict=True)
            if o is not None
        ]
    return lines


def _by_method(own: Mapping[str, Mapping[str, Floats]]) -> list[tuple[str, str, Floats]]:
    groups: dict[str, list[Floats]] = {}
    for lines in own.values():
        for key, values in lines.items():
            method = key.rpartition("/")[2]
            group = next((one for one in METHODS if method.startswith(one)), METHODS[-1])
            groups.setdefault(group, []).append(values)
    return [(group, "", _added(groups[group])) for group in METHODS if group in groups]


def _added(lines: Sequence[Floats]) -> Floats:
    """Return the sum of the lines; NaN where all of them are NaN."""
    if len(lines) == 1:
        return lines[0]
    stacked = np.vstack(lines)
    total: Floats = np.nansum(stacked, axis=0)
    total[np.isnan(stacked).all(axis=0)] = np.nan
    return total


def _recent(window: Window, one: Wanted, span: TimeSpan) -> Points:
    """Return a line from the window, which holds the last minutes."""
    slots = max(ceil(span.step / SLOT), 1)
    first = floor(span.begin / SLOT / slots) * slots
    last = max(ceil(span.end / SLOT / slots) * slots, first + slots)
    at = np.arange(first + slots, last + slots, slots) * np.float64(SLOT)
    none = Points(at, np.full(len(at), np.nan))
    signal = TABLE.get(one.signal)
    seen = window.points(one.member, signal, one.key) if signal else ()
    if not seen:
        return none
    numbers = [(p.at, p.value) for p in seen if isinstance(p.value, (int, float))]
    if numbers:
        samples = np.full(last - first, np.nan)
        for when, number in numbers:
            if 0 <= (place := int(when // SLOT) - first) < len(samples):
                samples[place] = number
        return Points(at, reduced(samples, slots, one.how, slots * SLOT))
    counted = [(p.at, p.value) for p in seen if isinstance(p.value, Histogram)]
    if not counted:
        return none
    bounds = counted[-1][1].bounds
    table = np.full((last - first, len(bounds) + 1), np.nan)
    for when, histogram in counted:
        place = int(when // SLOT) - first
        if 0 <= place < len(table) and histogram.bounds == bounds:
            table[place] = (*histogram.counts, histogram.total)
    return Points(at, of_histogram(table, slots, one.how, slots * SLOT, bounds))


# --- as objects ----------------------------------------------------------------------------------


def shown(drawn: Drawn, state: State) -> RangeObject:
    """Return a chart for the API, with values rounded to six digits."""
    mark = marks_of(state)
    if drawn.chart.by == "method":
        mark = {method: number for number, method in enumerate(METHODS)}
    unused = max(mark.values(), default=-1) + 1
    return RangeObject(
        id=drawn.chart.id,
        unit=drawn.chart.unit,
        limit=limit(drawn.chart, state),
        at=tuple(drawn.at.tolist()),
        lines=tuple(
            LineObject(
                member=member,
                name=drawn.names.get(member, member),
                mark=mark.get(member, unused),
                key=drawn.names.get(key, key) or None,
                values=tuple(None if isnan(v) else v for v in _short(values).tolist()),
            )
            for member, key, values in drawn.lines
        ),
        source="history" if drawn.source == "history" else "memory",
    )


def _short(values: Floats) -> Floats:
    size = np.abs(values)
    with np.errstate(divide="ignore", invalid="ignore"):
        scale = 10.0 ** (5 - np.floor(np.log10(np.where(size > 0, size, 1.0))))
        rounded: Floats = np.round(values * scale) / scale
    return rounded
