"""The result of a load test in the terminal."""

from collections.abc import Iterator
from math import ceil
from typing import Final

from rich.text import Text

from etcdscope.model.text.formatting import duration
from etcdscope.output.terminal.columns import columns
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, fold, line
from etcdscope.output.terminal.symbols import BARS, DIM, LEVELS
from etcdscope.tools.bench.results import BenchResult
from etcdscope.tools.bench.sentences import LEVEL_OF, Rows, remarks, tables

CHART_ROWS: Final = 5
_AXIS: Final = 11  # columns to the left of the bars


def result_text(result: BenchResult, width: int | None) -> list[Text]:
    sign = LEVELS[LEVEL_OF[result.verdict]]
    lines = [WrappedLine(Text(f"{sign.shape} ", sign.style), Text(result.summary, "bold"))]
    lines += [line("  ", remark) for remark in remarks(result)]
    for rows in tables(result):
        lines += [EMPTY, *_table(rows)]
    if result.latency.count:
        lines += [EMPTY, *_chart(result, max((width or 80) - _AXIS, 10))]
    return fold(lines, width)


def _table(rows: Rows) -> list[WrappedLine]:
    heads = [(head, DIM) for head in rows[0]]
    return columns([heads, *rows[1:]], indent=2, right=range(1, len(heads)))


def _chart(result: BenchResult, room: int) -> Iterator[WrappedLine]:
    values = [interval.latency.p99 for interval in result.timeline]
    merged = ceil(len(values) / room)
    values = [max(values[at : at + merged]) for at in range(0, len(values), merged)]
    top, levels = max(values) or 1.0, len(BARS)
    yield line("  ", ("p99 latency over time", DIM))
    for row in reversed(range(CHART_ROWS)):
        label = {CHART_ROWS - 1: duration(top), 0: "0"}.get(row, "")
        bars = Text()
        for value in values:
            height = min(ceil(value / top * CHART_ROWS * levels) - row * levels, levels)
            style = "red" if value > result.target_p99 else "cyan"
            bars.append(BARS[height - 1] if height > 0 else " ", style)
        bars.rstrip()
        yield line("", (f"{label} │".rjust(_AXIS), DIM), bars, whole=True)
    yield line(
        " " * _AXIS, ("0 " + duration(result.duration).rjust(len(values) - 2), DIM), whole=True
    )
