"""The parts of a report. All text is plain; the Markdown and HTML writers escape it."""

from collections.abc import Sequence
from dataclasses import dataclass

from etcdscope.model.incident import Step
from etcdscope.surfaces.report.availability import Availability, Interval
from etcdscope.surfaces.view.chart_data import Drawn


@dataclass(frozen=True)
class HeadingBlock:
    level: int
    text: str


@dataclass(frozen=True)
class TableBlock:
    columns: Sequence[str]
    rows: Sequence[Sequence[str]]


@dataclass(frozen=True)
class ListBlock:
    items: Sequence[Step]
    numbered: bool = False


@dataclass(frozen=True)
class ChartBlock:
    """``marked``: the time of the incident."""

    drawn: Drawn
    span: Interval
    marked: Interval | None = None


# A string is a paragraph. Only HTML shows charts and the bar of an availability.
Block = str | HeadingBlock | TableBlock | ListBlock | ChartBlock | Availability
