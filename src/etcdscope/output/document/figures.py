"""Charts and lanes as HTML. Lines are SVG; labels are HTML, so that they do not scale."""

from collections.abc import Iterator, Sequence
from typing import Final

from etcdscope.model.disruption import Interval
from etcdscope.output.document.axis import ChartAxis
from etcdscope.output.document.blocks import (
    ChartBlock,
    ChartPoint,
    ChartSeries,
    LaneBar,
    LanesBlock,
)
from etcdscope.output.document.html_file import Html, tag

_COLOURS: Final = 7  # --m0 to --m6 in tokens.css
# A run with more points has dots no wider than its line.
_MOST_LARGE_DOTS: Final = 50


def lanes(block: LanesBlock) -> Html:
    def bar(one: LaneBar) -> Html:
        return tag("i", class_=one.style, style=_extent(one.span, block.x), title=one.tooltip)

    rows: list[Html] = []
    for lane in block.lanes:
        rows += [tag("span", lane.name)] if lane.name else []
        rows.append(tag("div", *map(bar, lane.bars), class_="bar"))
    keys = [_key(say, class_=style) for style, say in block.legend.items()]
    return tag("figure", _caption(block.title, keys), *rows, _labels(block.x, "x"), class_="lanes")


def line_chart(block: ChartBlock) -> Html:
    steps = len(block.y.labels) - 1
    grid = "".join(f"M0 {100 * n / steps:.1f}H100" for n in range(steps + 1))
    paths, keys = [tag("path", d=grid, class_="grid")], []
    for number, series in enumerate(block.series):
        look = {"style": f"color:var(--m{number % _COLOURS})", "class_": series.style}
        paths.append(tag("g", *_paths(series, block), **look))
        keys.append(_key(series.label, **look))
    if block.limit:
        height = 100 - block.y.percent(block.limit.value)
        paths.append(tag("path", d=f"M0 {height:.1f}H100", class_="limit"))
        keys.append(_key(block.limit.label, class_="limit"))
    title = tag("title", block.title)
    svg = tag("svg", title, *paths, viewBox="0 0 100 100", preserveAspectRatio="none", role="img")
    marked = tag("i", style=_extent(block.marked, block.x)) if block.marked else ""
    return tag(
        "figure",
        _caption(block.title, keys),
        _labels(block.y, "y"),
        tag("div", marked, svg, class_="plot"),
        _labels(block.x, "x"),
        class_="chart",
    )


def _paths(series: ChartSeries, chart: ChartBlock) -> Iterator[Html]:
    def path(points: Sequence[ChartPoint]) -> str:
        """A line of no length has round ends, so a single point is a dot."""
        places = [f"{chart.x.percent(x):.2f} {100 - chart.y.percent(y):.1f}" for x, y, _ in points]
        return f"M{'L'.join(places)}h.01" if places else ""

    yield tag("path", d="".join(map(path, series.runs)))
    for run in series.runs:
        style = "dot" if len(run) <= _MOST_LARGE_DOTS else ""
        for point in run:
            if point.tooltip:
                yield tag("path", tag("title", point.tooltip), d=path([point]), class_=style)


def _caption(title: str, keys: Sequence[Html]) -> Html:
    return tag("figcaption", tag("b", title) if title else "", *keys)


def _key(say: str, **look: str) -> Html:
    return tag("span", tag("i", **look), say)


def _labels(axis: ChartAxis, direction: str) -> Html:
    return tag("div", *(tag("span", text) for text in axis.labels), class_=f"axis {direction}")


def _extent(span: Interval, axis: ChartAxis) -> str:
    left, right = map(axis.percent, span)
    return f"left:{left:.3f}%;width:{right - left:.3f}%"
