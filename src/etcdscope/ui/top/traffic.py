"""Requests, errors, latency, size and watchers of a cluster: as figures, and over time."""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from rich.text import Text

from etcdscope.model.text.formatting import count, duration, size
from etcdscope.output.terminal.symbols import DIM
from etcdscope.ui.top.headline import cut
from etcdscope.ui.top.sparklines import Axis, SparkPoint, bars, slowest
from etcdscope.ui.top.timeline import ClusterSnapshot

_LABEL, _FIGURE, _SCALE = 12, 9, 12  # columns


def _rate(number: float) -> str:
    return f"{count(round(number, 2 if number < 1 else 1 if number < 9.95 else 0))}/s"


def _largest_database(snapshot: ClusterSnapshot) -> float | None:
    return max((m.db_bytes for m in snapshot.verdict.members if m.db_bytes), default=None)


class _Figure(NamedTuple):
    name: str
    of: Callable[[ClusterSnapshot], float | None]
    format: Callable[[float], str]
    min_scale: float  # keeps small values small
    min_width: int = 0  # of the screen, for the line of figures

    def text(self, snapshot: ClusterSnapshot) -> str:
        number = None if snapshot.stale else self.of(snapshot)
        return "–" if number is None else self.format(number)


FIGURES = (
    _Figure("requests", lambda s: s.traffic.requests_per_s if s.traffic else None, _rate, 10.0),
    _Figure("writes", lambda s: s.traffic.writes_per_s if s.traffic else None, _rate, 10.0, 100),
    _Figure("errors", lambda s: s.traffic.errors_per_s if s.traffic else None, _rate, 1.0),
    _Figure("read", lambda s: s.traffic.read_seconds if s.traffic else None, duration, 0.02),
    _Figure("write p99", lambda s: s.traffic.write_p99 if s.traffic else None, duration, 0.02, 120),
    _Figure("size", _largest_database, size, 2**20),
    _Figure("watchers", lambda s: s.traffic.watchers if s.traffic else None, count, 10.0),
)


def _shown(snapshots: Sequence[ClusterSnapshot]) -> list[_Figure]:
    """Leave out the latency of writes, unless etcd measures it."""
    measured = any(one.traffic and one.traffic.write_p99 is not None for one in snapshots)
    return [figure for figure in FIGURES if measured or figure.name != "write p99"]


def figures(snapshot: ClusterSnapshot, width: int) -> list[Text]:
    """Return the line below the verdict; none without members."""
    if not snapshot.verdict.members:
        return []
    text = Text(" ")
    for figure in _shown([snapshot]):
        if figure.min_width <= width:
            text.append(f"  {figure.name} ", DIM).append(figure.text(snapshot), "bold")
    return [cut(text, width)]


def charts(
    snapshots: Sequence[ClusterSnapshot], now: ClusterSnapshot, span: float, width: int
) -> Iterator[Text]:
    """Yield a row for each figure, with its bars over ``span`` seconds."""
    axis = Axis(now.at, span, max(min(width - _LABEL - _FIGURE - _SCALE - 4, int(span)), 1))
    for figure in _shown(snapshots):
        values = slowest((SparkPoint(one.at, figure.of(one)) for one in snapshots), axis)
        tallest = max([figure.min_scale, *(value for value in values if value is not None)])
        row = Text(" ").append(f"{figure.name.upper():{_LABEL}}", DIM)
        row.append(f"{figure.text(now):>{_FIGURE}}  ").append_text(bars(values, tallest))
        yield cut(row.append(f" ≤ {figure.format(tallest)}", DIM), width)
