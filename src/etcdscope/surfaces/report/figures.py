"""The charts of an HTML report. Lines are SVG; labels are HTML, so that they do not scale."""

from collections.abc import Iterator
from datetime import tzinfo
from math import inf, isfinite
from typing import Final

import numpy as np

from etcdscope.model.disruption import Interval
from etcdscope.model.source import STEADY_SCRAPE_SECONDS
from etcdscope.model.text.formatting import elapsed, length, member_name, moment, size, value
from etcdscope.store.chunks import Floats
from etcdscope.store.sampler import SLOT
from etcdscope.surfaces.html_file import Html, tag
from etcdscope.surfaces.report.availability import Availability, ServiceState
from etcdscope.surfaces.report.blocks import ChartBlock, ServiceBlock
from etcdscope.surfaces.report.period import DAY, timestamp

_COLOURS: Final = 7  # --m0 to --m6 in tokens.css
_HEADROOM: Final = 1.1
_TICKS: Final = 3
_SERVICE_LABELS: Final = {
    "well": "served clients",
    "badly": "slow or failing",
    "reads only": "refused writes",
    "not at all": "did not serve",
    "unknown": "unknown",
}


def availability_bar(availability: Availability, zone: tzinfo) -> Html:
    span = availability.periods[0].begin, availability.periods[-1].end
    parts = (
        tag(
            "i",
            class_=one.state.name.lower(),
            style=_extent((one.begin, one.end), span),
            title=f"{timestamp(one.begin, zone)} {one.state.label}, {length(one.end - one.begin)}",
        )
        for one in availability.periods
    )
    keys = (tag("span", tag("i", class_=state.name.lower()), state.label) for state in ServiceState)
    bar = tag("div", *parts, class_="bar")
    return tag("figure", tag("figcaption", *keys), bar, _time_axis(span, zone))


def service_bars(block: ServiceBlock, zone: tzinfo) -> Html:
    """Return one bar for each member, which shows when it served clients."""

    def part(serves: str, **attributes: str) -> Html:
        return tag("i", class_=f"serves-{serves.replace(' ', '-')}", **attributes)

    rows = []
    for member in block.members:
        parts = (
            part(
                one.serves,
                style=_extent((one.begin, one.end), block.span),
                title=f"{_SERVICE_LABELS[one.serves]}, {elapsed(one.end - one.begin)}",
            )
            for one in member.periods
        )
        rows += [tag("span", member.name), tag("div", *parts, class_="bar")]
    shown = {one.serves for member in block.members for one in member.periods}
    keys = (tag("span", part(word), say) for word, say in _SERVICE_LABELS.items() if word in shown)
    caption = tag("figcaption", tag("b", "Service to clients"), *keys)
    return tag("figure", caption, *rows, _time_axis(block.span, zone), class_="chart service")


def line_chart(block: ChartBlock, zone: tzinfo) -> Html:
    drawn = block.drawn
    highest = (float(np.nanmax(values)) for _, _, values in drawn.lines)
    top = max(0.0, block.limit or 0.0, *highest) * _HEADROOM or 1.0
    lines = [
        (" → ".join(member_name(part, drawn.names) for part in (member, key) if part), values)
        for member, key, values in drawn.lines
    ]
    lines.sort(key=lambda line: line[0])
    paths, keys = [], []
    for number, (label, values) in enumerate(lines):
        colour = f"color:var(--m{number % _COLOURS})"
        path = "".join(_path(drawn.at, values / top, block.span))
        paths.append(tag("path", d=path, style=colour))
        keys.append(tag("span", tag("i", style=colour), label))
    if block.limit is not None:
        paths.append(tag("path", d=f"M0 {100 * (1 - block.limit / top):.1f}H100", class_="limit"))
        threshold = f"threshold {_amount(block.limit, drawn.chart.unit)}"
        keys.append(tag("span", tag("i", class_="limit"), threshold))
    title = tag("title", drawn.chart.title)
    svg = tag("svg", title, *paths, viewBox="0 0 100 100", preserveAspectRatio="none", role="img")
    marked = tag("i", style=_extent(block.marked, block.span)) if block.marked else ""
    amounts = (tag("span", _amount(top * part, drawn.chart.unit)) for part in (1, 0.5, 0))
    return tag(
        "figure",
        tag("figcaption", tag("b", drawn.chart.title), *keys),
        tag("div", *amounts, class_="amounts"),
        tag("div", marked, svg, class_="plot"),
        _time_axis(block.span, zone),
        class_="chart",
    )


def _path(times: Floats, heights: Floats, span: Interval) -> Iterator[str]:
    """Yield a line that breaks where nothing was observed; a single value is a dot.

    The slots between two scrapes of a steady cluster are no such break.
    """
    previous, drawn = -inf, -inf
    for at, height in zip(times.tolist(), heights.tolist(), strict=True):
        if isfinite(height):
            point = f"{_position(at, span):.2f} {100 * (1 - max(height, 0)):.1f}"
            connected = drawn == previous > -inf or at - drawn <= STEADY_SCRAPE_SECONDS + SLOT
            yield f"L{point}" if connected else f"M{point}h.01"
            drawn = at
        previous = at


def _amount(number: float, unit: str) -> str:
    if unit == "B/s":
        return f"{size(number)}/s"
    return value(number, unit.removeprefix("1"))


def _time_axis(span: Interval, zone: tzinfo) -> Html:
    layout = "%H:%M:%S" if span[1] - span[0] < DAY else "%b %d %H:%M"
    times = (moment(at, zone).strftime(layout) for at in np.linspace(*span, _TICKS))
    return tag("div", *(tag("span", text) for text in times), class_="times")


def _position(at: float, span: Interval) -> float:
    return 100 * min(max((at - span[0]) / (span[1] - span[0]), 0.0), 1.0)


def _extent(part: Interval, span: Interval) -> str:
    left, right = (_position(at, span) for at in part)
    return f"left:{left:.3f}%;width:{right - left:.3f}%"
