"""Writes a document as one HTML file, without scripts or external resources."""

from collections.abc import Iterable
from typing import Final

from etcdscope.output.document.blocks import (
    Block,
    ChartBlock,
    FoldedBlock,
    HeadingBlock,
    LanesBlock,
    ListBlock,
    ParagraphBlock,
    TableBlock,
)
from etcdscope.output.document.figures import lanes, line_chart
from etcdscope.output.document.html_file import Html, html_file, tag

# A timestamp, or anything shorter, stays on one line.
_SHORT: Final = 19
_COLOURS: Final = {"critical": "critical", "unavailable": "critical", "warning": "warning"}


def page(blocks: Iterable[Block], title: str = "") -> str:
    """``title``: by default the first heading."""
    parts = list(blocks)
    title = title or next(block.text for block in parts if isinstance(block, HeadingBlock))
    return html_file(title, tag("body", tag("main", *map(_element, parts))))


def _element(block: Block) -> Html:
    match block:
        case str():
            element = tag("p", block)
        case ParagraphBlock():
            element = tag("p", block.text, class_=block.style)
        case HeadingBlock():
            element = tag(f"h{block.level}", block.text, class_=block.style)
        case TableBlock():
            element = _table(block)
        case ListBlock():
            items = (tag("li", s.say, tag("pre", s.run) if s.run else "") for s in block.items)
            element = tag("ol" if block.numbered else "ul", *items)
        case FoldedBlock():
            element = tag("details", tag("summary", block.title), *map(_element, block.blocks))
        case ChartBlock():
            element = line_chart(block)
        case LanesBlock():
            element = lanes(block)
    return element


def _table(block: TableBlock) -> Html:
    head = tag("thead", tag("tr", *(tag("th", column, scope="col") for column in block.columns)))
    body = tag("tbody", *(tag("tr", *map(_cell, row)) for row in block.rows))
    return tag("div", tag("table", head, body, class_="numeric" * block.numeric), class_="table")


def _cell(text: str) -> Html:
    return tag("td", text, class_="long" if len(text) > _SHORT else _COLOURS.get(text, ""))
