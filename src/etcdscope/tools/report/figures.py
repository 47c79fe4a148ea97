"""The charts and bars of a report."""

from collections.abc import Sequence
from datetime import tzinfo
from math import inf, isfinite
from typing import Final

import numpy as np

from etcdscope.agent.store.chunks import Floats
from etcdscope.agent.store.sampler import SLOT
from etcdscope.agent.views.chart_data import Drawn
from etcdscope.agent.views.service import MemberService
from etcdscope.model.disruption import Interval
from etcdscope.model.source import STEADY_SCRAPE_SECONDS
from etcdscope.model.text.formatting import elapsed, length, member_name, size, timestamp, value
from etcdscope.output.document.axis import linear_axis, time_axis
from etcdscope.output.document.blocks import (
    ChartBlock,
    ChartPoint,
    ChartSeries,
    LaneBar,
    LanesBlock,
    Limit,
    TimeLane,
)
from etcdscope.tools.report.availability import Availability, ServiceState

_HEADROOM: Final = 1.1
_SERVICE_LABELS: Final = {
    "well": "served clients",
    "badly": "slow or failing",
    "reads only": "refused writes",
    "not at all": "did not serve",
    "unknown": "unknown",
}


def availability_bar(availability: Availability, zone: tzinfo) -> LanesBlock:
    span = availability.periods[0].begin, availability.periods[-1].end
    bars = [
        LaneBar(
            (one.begin, one.end),
            one.state.name.lower(),
            f"{timestamp(one.begin, zone)} {one.state.label}, {length(one.end - one.begin)}",
        )
        for one in availability.periods
    ]
    legend = {state.name.lower(): state.label for state in ServiceState}
    return LanesBlock([TimeLane("", bars)], time_axis(span, zone), legend=legend)


def service_bars(members: Sequence[MemberService], span: Interval, zone: tzinfo) -> LanesBlock:
    """Return one lane for each member, which shows when it served clients."""

    def style(serves: str) -> str:
        return f"serves-{serves.replace(' ', '-')}"

    def bar(begin: float, end: float, serves: str) -> LaneBar:
        return LaneBar(
            (begin, end), style(serves), f"{_SERVICE_LABELS[serves]}, {elapsed(end - begin)}"
        )

    lanes = [TimeLane(m.name, [bar(p.begin, p.end, p.serves) for p in m.periods]) for m in members]
    shown = {one.serves for member in members for one in member.periods}
    legend = {style(word): say for word, say in _SERVICE_LABELS.items() if word in shown}
    return LanesBlock(lanes, time_axis(span, zone), "Service to clients", legend)


def line_chart(
    drawn: Drawn,
    span: Interval,
    zone: tzinfo,
    marked: Interval | None = None,
    threshold: float | None = None,
) -> ChartBlock:
    """``marked``: the time of the incident. ``threshold``: that of its detector."""

    def amount(number: float) -> str:
        unit = drawn.chart.unit
        return f"{size(number)}/s" if unit == "B/s" else value(number, unit.removeprefix("1"))

    highest = (float(np.nanmax(values)) for _, _, values in drawn.lines)
    top = max(0.0, threshold or 0.0, *highest) * _HEADROOM or 1.0
    series = [
        ChartSeries(
            " → ".join(member_name(part, drawn.names) for part in (member, key) if part),
            _runs(drawn.at, values),
        )
        for member, key, values in drawn.lines
    ]
    series.sort(key=lambda one: one.label)
    limit = None if threshold is None else Limit(threshold, f"threshold {amount(threshold)}")
    x, y = time_axis(span, zone), linear_axis(0.0, top, amount)
    return ChartBlock(drawn.chart.title, series, x, y, limit, marked)


def _runs(times: Floats, values: Floats) -> list[list[ChartPoint]]:
    """Break a line where nothing was observed.

    The slots between two scrapes of a steady cluster are no such break.
    """
    runs: list[list[ChartPoint]] = []
    previous, drawn = -inf, -inf
    for at, height in zip(times.tolist(), values.tolist(), strict=True):
        if isfinite(height):
            if not (drawn == previous > -inf or at - drawn <= STEADY_SCRAPE_SECONDS + SLOT):
                runs.append([])
            runs[-1].append(ChartPoint(at, height))
            drawn = at
        previous = at
    return runs
