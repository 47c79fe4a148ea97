"""Writes a report as one HTML file, without scripts or external resources."""

from collections.abc import Iterable
from datetime import tzinfo
from typing import Final

from etcdscope.surfaces.html_file import Html, html_file, tag
from etcdscope.surfaces.report.availability import Availability
from etcdscope.surfaces.report.blocks import (
    Block,
    ChartBlock,
    HeadingBlock,
    ListBlock,
    ServiceBlock,
    TableBlock,
)
from etcdscope.surfaces.report.figures import availability_bar, line_chart, service_bars

# A timestamp, or anything shorter, stays on one line.
_SHORT: Final = 19
_COLOURS: Final = {"critical": "critical", "unavailable": "critical", "warning": "warning"}


def page(blocks: Iterable[Block], zone: tzinfo) -> str:
    parts = list(blocks)
    title = next(block.text for block in parts if isinstance(block, HeadingBlock))
    body = tag("body", tag("main", *(_element(block, zone) for block in parts)))
    return html_file(title, "report/page.css", body)


def _element(block: Block, zone: tzinfo) -> Html:
    match block:
        case str():
            return tag("p", block)
        case HeadingBlock():
            return tag(f"h{block.level}", block.text)
        case TableBlock():
            head = tag("tr", *(tag("th", column, scope="col") for column in block.columns))
            rows = (tag("tr", *map(_cell, row)) for row in block.rows)
            return tag("div", tag("table", tag("thead", head), tag("tbody", *rows)), class_="table")
        case ListBlock():
            items = (tag("li", s.say, tag("pre", s.run) if s.run else "") for s in block.items)
            return tag("ol" if block.numbered else "ul", *items)
        case _:
            return _figure(block, zone)


def _figure(block: ChartBlock | ServiceBlock | Availability, zone: tzinfo) -> Html:
    match block:
        case ChartBlock():
            return line_chart(block, zone)
        case ServiceBlock():
            return service_bars(block, zone)
        case _:
            return availability_bar(block, zone)


def _cell(text: str) -> Html:
    return tag("td", text, class_="long" if len(text) > _SHORT else _COLOURS.get(text, ""))
