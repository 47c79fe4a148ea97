"""The result of a load test as one HTML file without scripts."""

from collections.abc import Callable, Iterator, Sequence
from math import ceil, floor, log10
from typing import Final

from etcdscope.model.commands.bench import BenchResult, BenchStep, LatencySummary, unit_of
from etcdscope.model.text.formatting import count, duration, join_with_and, moment, size
from etcdscope.surfaces.bench.sentences import Rows, remarks, tables
from etcdscope.surfaces.html_file import Html, html_file, tag

_LEFT, _RIGHT, _TOP, _BOTTOM = 64, 770, 12, 220
_SHORTEST: Final = 1e-4
_QUANTILES: Final = ("max", "p99", "p50")
_Points = Sequence[tuple[float, LatencySummary]]


def result_page(result: BenchResult) -> str:
    facts = [
        f"{moment(result.at):%Y-%m-%d %H:%M %Z}",
        f"workload {result.workload}",
        f"up to {size(result.value_bytes)} each",
    ]
    if result.cluster_id:
        facts += [
            f"cluster {result.cluster_id}",
            f"etcd {result.version}",
            join_with_and(result.members),
        ]
    body = tag(
        "body",
        tag("p", result.verdict, class_=f"verdict {result.verdict}"),
        tag("h1", result.summary),
        tag("p", " · ".join(facts), class_="faint"),
        *(tag("p", remark) for remark in remarks(result)),
        *_charts(result),
        *map(_table, tables(result)),
    )
    return html_file("etcd load test", "bench/page.css", body)


def _table(rows: Rows) -> Html:
    head = tag("tr", *(tag("th", cell) for cell in rows[0]))
    body = (tag("tr", *(tag("td", cell) for cell in row)) for row in rows[1:])
    return tag("section", tag("table", head, *body))


def _charts(result: BenchResult) -> Iterator[Html]:
    steps: Sequence[BenchStep] = result.steps or (result,)
    over_time, start = list[tuple[float, LatencySummary]](), 0.0
    for step in steps:
        over_time += [(start + one.at, one.latency) for one in step.timeline]
        start += step.duration
    yield _chart("Latency over time", over_time, result.target_p99, lambda at: f"{at:.4g} s")
    if result.steps:
        over_rate = sorted(((s.target_rate, s.latency) for s in steps), key=lambda point: point[0])
        title = f"Latency over rate, in {unit_of(result.workload)}/s"
        yield _chart(title, over_rate, result.target_p99, count)


class _Axes:
    """A linear x axis with round ticks, and a logarithmic y axis of whole decades."""

    def __init__(self, points: _Points, target: float) -> None:
        last = max((at for at, _ in points), default=0.0) or 1.0
        decade = 10.0 ** floor(log10(last / 6))
        step = next(factor * decade for factor in (1, 2, 5, 10) if 6 * factor * decade >= last)
        self.ticks = [index * step for index in range(ceil(last / step) + 1)]
        values = [target, *(value for _, one in points for value in (one.p50, one.max))]
        low, high = (floor(log10(max(value, _SHORTEST))) for value in (min(values), max(values)))
        self.decades = range(low, high + 2)

    def x(self, at: float) -> str:
        return f"{_LEFT + (_RIGHT - _LEFT) * at / self.ticks[-1]:.1f}"

    def y(self, seconds: float) -> str:
        share = (log10(max(seconds, _SHORTEST)) - self.decades[0]) / (len(self.decades) - 1)
        return f"{_BOTTOM - (_BOTTOM - _TOP) * share:.1f}"


def _chart(title: str, points: _Points, target: float, label: Callable[[float], str]) -> Html:
    points = [point for point in points if point[1].count]
    axes = _Axes(points, target)
    parts = [tag("text", label(at), x=axes.x(at), y=f"{_BOTTOM + 20}") for at in axes.ticks]
    for seconds in (10.0**decade for decade in axes.decades):
        y = axes.y(seconds)
        parts.append(tag("path", d=f"M{_LEFT} {y}H{_RIGHT}", class_="grid"))
        parts.append(tag("text", duration(seconds), x=f"{_LEFT - 8}", y=y, class_="y"))
    parts.append(tag("path", d=f"M{_LEFT} {axes.y(target)}H{_RIGHT}", class_="target"))
    parts += [_series(name, points, axes, label) for name in _QUANTILES]
    legend = (tag("span", name, class_=name) for name in (*_QUANTILES, "target"))
    return tag(
        "section",
        tag("h2", title),
        tag("p", *legend, class_="legend"),
        tag("svg", tag("title", title), *parts, viewBox="0 0 800 248", role="img"),
    )


def _series(name: str, points: _Points, axes: _Axes, label: Callable[[float], str]) -> Html:
    values = [(at, getattr(latency, name)) for at, latency in points]
    line = tag("polyline", points=" ".join(f"{axes.x(at)},{axes.y(value)}" for at, value in values))
    radius = "3" if len(values) <= 50 else "1"
    dots = (
        tag(
            "circle",
            tag("title", f"{name} {duration(value)} at {label(at)}"),
            cx=axes.x(at),
            cy=axes.y(value),
            r=radius,
        )
        for at, value in values
    )
    return tag("g", line, *dots, class_=name)
