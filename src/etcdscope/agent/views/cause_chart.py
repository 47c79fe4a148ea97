"""Chooses the chart of an incident's cause. It follows from the evidence, whatever the cause is."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

import numpy as np

from etcdscope.agent.store.series import How
from etcdscope.agent.views.chart_data import Draw, Drawn, TimeSpan
from etcdscope.agent.views.charts import BY_ID, CHARTS, Chart
from etcdscope.agent.views.shapes import UnitWord
from etcdscope.model.finding import Evidence
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace
from etcdscope.model.signal import TABLE, Kind, Signal, Unit
from etcdscope.model.text.formatting import signal_label

# A detector and a chart aggregate over different times, so their values differ by some factor.
AGREEMENT_FACTOR: Final = 2.0
_QUANTILE: Final = re.compile(r"_(p50|p90|p99)(?:_|$)")
_QUANTILES: Final[Mapping[str, How]] = {"p50": "p50", "p90": "p90", "p99": "p99"}
# Flags and dates have no entry, because they make no line worth looking at.
_UNITS: Final[Mapping[str, UnitWord]] = {
    Unit.SECONDS: "s",
    Unit.BYTES: "B",
    Unit.COUNT: "count",
    Unit.ENTRIES: "count",
    Unit.RATIO: "ratio",
}
_UNITS_OF_RATES: Final[Mapping[UnitWord, UnitWord]] = {"s": "ratio", "B": "B/s", "count": "1/s"}


@dataclass(frozen=True, slots=True)
class CauseChart:
    """``limit``: the detector's threshold. ``member``: the id of the one that it measured."""

    drawn: Drawn
    limit: float | None
    member: str


async def cause_chart(incident: Incident, span: TimeSpan, draw: Draw) -> CauseChart | None:
    """Return the chart of the first evidence with a threshold, or else the first useful one."""
    candidates = [*_candidates(incident)]
    if not candidates:
        return None
    found = []
    charts = await draw([chart for _, chart in candidates], span)
    for (evidence, _), whole in zip(candidates, charts, strict=True):
        drawn = _with_named_keys(whole, evidence)
        if drawn.lines and _shows_value(drawn, evidence):
            found.append(CauseChart(drawn, evidence.limit, evidence.member))
        elif len({member for member, _, _ in drawn.lines}) > 1:  # it still compares the members
            found.append(CauseChart(drawn, None, evidence.member))
    return min(found, key=lambda one: one.limit is None, default=None)


def listed_charts(incident: Incident) -> tuple[str, ...]:
    """Return the ids of the cluster's usual charts that show a signal of the evidence."""
    return tuple(dict.fromkeys(one.id for _, one in _candidates(incident) if one.id in BY_ID))


def _candidates(incident: Incident) -> Iterator[tuple[Evidence, Chart]]:
    for evidence in incident.evidence:
        if not evidence.for_ or isinstance(evidence.value, str):
            continue
        signal = _signal_of(evidence)
        if signal and signal.unit in _UNITS:
            yield evidence, _with_quantile(_chart_of(signal), evidence)


def _signal_of(evidence: Evidence) -> Signal | None:
    """Some evidence has only a name such as ``wal_fsync_p99``, which extends its signal's."""
    name = evidence.derived_from or evidence.signal
    while name and name not in TABLE:
        name = name.rpartition("_")[0]
    return TABLE.get(name)


def _chart_of(signal: Signal) -> Chart:
    """Return the usual chart of a signal, or make one that suits its kind."""
    for chart in CHARTS:
        if signal in (chart.signal, chart.less) and chart.by == "member":
            return chart
    label, unit = signal_label(signal.name), _UNITS[signal.unit]
    title = label[0].upper() + label[1:]
    if signal.unit is Unit.ENTRIES:  # an index only ever grows
        return Chart(signal.name, "process", f"{title}, entries per second", "1/s", signal, "rate")
    if signal.kind is Kind.COUNTER:
        return Chart(signal.name, "process", title, _UNITS_OF_RATES[unit], signal, "rate")
    each = signal.by is not None
    if signal.kind is Kind.HISTOGRAM:
        return Chart(signal.name, "process", f"{title}, p99", unit, signal, "p99", each)
    return Chart(signal.name, "process", title, unit, signal, "max", each)


def _with_quantile(chart: Chart, evidence: Evidence) -> Chart:
    named = _QUANTILE.search(evidence.signal)
    if named is None or chart.how not in _QUANTILES:
        return chart
    return replace(chart, how=_QUANTILES[named[1]], title=chart.title.replace(chart.how, named[1]))


def _with_named_keys(drawn: Drawn, evidence: Evidence) -> Drawn:
    """If the name of the evidence ends in a key, such as an operation, keep only its lines."""
    named = tuple(line for line in drawn.lines if evidence.signal.endswith(f"_{line[1]}"))
    return replace(drawn, lines=named or drawn.lines)


def _shows_value(drawn: Drawn, evidence: Evidence) -> bool:
    """Return whether the lines are the quantity that the detector compared with its threshold.

    The evidence of a counter may be a rate or an increase, and a derived value may be anything.
    For these, the member's line must come close to the value.
    """
    chart, unit = drawn.chart, _UNITS.get(evidence.unit, "count")
    is_rate = chart.how == "rate"
    if chart.unit not in (unit, _UNITS_OF_RATES.get(unit) if is_rate else unit):
        return False
    if not is_rate and evidence.signal in (chart.signal.name, f"{chart.signal.name}_{chart.how}"):
        return True
    low, high = sorted(float(evidence.value) * AGREEMENT_FACTOR**power for power in (-1, 1))
    return any(
        np.any((low <= values) & (values <= high))
        for member, _, values in drawn.lines
        if evidence.member in ("", member)
    )
