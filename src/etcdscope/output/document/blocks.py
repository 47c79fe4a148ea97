"""The parts of a document. All text is plain; the Markdown and HTML writers escape it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from etcdscope.model.disruption import Interval
from etcdscope.model.incident import Step
from etcdscope.output.document.axis import ChartAxis


@dataclass(frozen=True)
class HeadingBlock:
    """``style``, here and below: a class of page.css, such as a severity."""

    level: int
    text: str
    style: str = ""


@dataclass(frozen=True)
class ParagraphBlock:
    text: str
    style: str


@dataclass(frozen=True)
class TableBlock:
    """``numeric``: all columns but the first are aligned to the right."""

    columns: Sequence[str]
    rows: Sequence[Sequence[str]]
    numeric: bool = False


@dataclass(frozen=True)
class ListBlock:
    items: Sequence[Step]
    numbered: bool = False


@dataclass(frozen=True)
class FoldedBlock:
    """Blocks of which a browser shows only the title, until the reader opens them."""

    title: str
    blocks: Sequence["Block"]


class ChartPoint(NamedTuple):
    """A point with a ``tooltip`` is drawn as a dot."""

    x: float
    y: float
    tooltip: str = ""


@dataclass(frozen=True)
class ChartSeries:
    """``runs``: the points of each run are connected."""

    label: str
    runs: Sequence[Sequence[ChartPoint]]
    style: str = ""


class Limit(NamedTuple):
    value: float
    label: str


@dataclass(frozen=True)
class ChartBlock:
    """``marked``: a part of the x axis, such as the time of an incident."""

    title: str
    series: Sequence[ChartSeries]
    x: ChartAxis
    y: ChartAxis
    limit: Limit | None = None
    marked: Interval | None = None


class LaneBar(NamedTuple):
    span: Interval
    style: str
    tooltip: str


class TimeLane(NamedTuple):
    name: str
    bars: Sequence[LaneBar]


@dataclass(frozen=True)
class LanesBlock:
    """Bars over time. ``legend``: what a style means."""

    lanes: Sequence[TimeLane]
    x: ChartAxis
    title: str = ""
    legend: Mapping[str, str] = field(default_factory=dict)


# A string is a plain paragraph. Only HTML shows charts and lanes.
Block = (
    str
    | ParagraphBlock
    | HeadingBlock
    | TableBlock
    | ListBlock
    | FoldedBlock
    | ChartBlock
    | LanesBlock
)
