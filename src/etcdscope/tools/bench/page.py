"""The result of a load test as one HTML file without scripts."""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from etcdscope.model.text.formatting import count, duration, join_with_and, moment, size
from etcdscope.output.document.axis import logarithmic_axis, round_axis
from etcdscope.output.document.blocks import (
    Block,
    ChartBlock,
    ChartPoint,
    ChartSeries,
    HeadingBlock,
    Limit,
    ParagraphBlock,
    TableBlock,
)
from etcdscope.output.document.page import page
from etcdscope.tools.bench.results import BenchResult, BenchStep, LatencySummary, unit_of
from etcdscope.tools.bench.sentences import remarks, tables

_SHORTEST: Final = 1e-4
_STYLES: Final = {"p99": "", "p50": "", "max": "pale"}
_Latencies = Sequence[tuple[float, LatencySummary]]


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
    blocks: list[Block] = [
        ParagraphBlock(result.verdict, f"verdict {result.verdict}"),
        HeadingBlock(1, result.summary),
        ParagraphBlock(" · ".join(facts), "faint"),
        *remarks(result),
        *_charts(result),
        *(TableBlock(head, rows, numeric=True) for head, *rows in tables(result)),
    ]
    return page(blocks, "etcd load test")


def _charts(result: BenchResult) -> Iterator[ChartBlock]:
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


def _chart(
    title: str, latencies: _Latencies, target: float, label: Callable[[float], str]
) -> ChartBlock:
    measured = [(at, one) for at, one in latencies if one.count]

    def points(name: str) -> list[ChartPoint]:
        values = ((at, getattr(one, name)) for at, one in measured)
        return [ChartPoint(x, y, f"{name} {duration(y)} at {label(x)}") for x, y in values]

    series = [ChartSeries(name, [points(name)], style) for name, style in _STYLES.items()]
    seconds = [target, *(value for _, one in measured for value in (one.p50, one.max))]
    x = round_axis(max((at for at, _ in measured), default=0.0) or 1.0, label)
    y = logarithmic_axis(max(min(seconds), _SHORTEST), max(*seconds, _SHORTEST), duration)
    return ChartBlock(title, series, x, y, Limit(target, "target"))
