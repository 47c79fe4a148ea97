"""The parts of a report. All text is plain; the Markdown and HTML writers escape it."""

from collections.abc import Sequence
from dataclasses import dataclass

from etcdscope.model.disruption import Interval
from etcdscope.model.incident import Step
from etcdscope.surfaces.report.availability import Availability
from etcdscope.surfaces.view.chart_data import Drawn
from etcdscope.surfaces.view.service import MemberService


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
    """``marked``: the time of the incident. ``limit``: the threshold of its detector."""

    drawn: Drawn
    span: Interval
    marked: Interval | None = None
    limit: float | None = None


@dataclass(frozen=True)
class ServiceBlock:
    members: Sequence[MemberService]
    span: Interval


# A string is a paragraph. Only HTML shows charts, and the bars of service and availability.
Block = str | HeadingBlock | TableBlock | ListBlock | ChartBlock | ServiceBlock | Availability
