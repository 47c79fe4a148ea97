"""Writes a document as GitHub Flavored Markdown."""

import re
from collections.abc import Iterable, Iterator
from typing import Final

from etcdscope.model.text.printable import replace_unprintable
from etcdscope.output.document.blocks import (
    Block,
    FoldedBlock,
    HeadingBlock,
    ListBlock,
    ParagraphBlock,
    TableBlock,
)

# Inline markup, automatic links, and what starts a list or a heading.
_MARKUP: Final = re.compile(r"[\\`*_\[\]<>|~&#$]|:(?=//)|(?<=www)\.|^[-+=]", re.IGNORECASE)
_NUMBERED: Final = re.compile(r"^(\d+)([.)])(?= |$)")


def markdown(blocks: Iterable[Block]) -> str:
    return "\n\n".join(filter(None, ("\n".join(_lines(block)) for block in blocks))) + "\n"


def _text(text: str) -> str:
    escaped = _NUMBERED.sub(r"\1\\\2", _MARKUP.sub(r"\\\g<0>", replace_unprintable(text).strip()))
    # Forges find mentions after rendering, so only an invisible character prevents one.
    return escaped.replace("@", "@&#8288;")


def _lines(block: Block) -> Iterator[str]:
    match block:
        case str():
            yield _text(block)
        case ParagraphBlock():
            yield _text(block.text)
        case FoldedBlock():
            yield markdown([block.title, *block.blocks]).rstrip("\n")
        case HeadingBlock():
            yield f"{'#' * block.level} {_text(block.text)}"
        case TableBlock():
            yield _row(block.columns)
            yield "|---" * len(block.columns) + "|"
            yield from map(_row, block.rows)
        case ListBlock():
            for number, step in enumerate(block.items, 1):
                marker = f"{number}. " if block.numbered else "- "
                yield marker + _text(step.say)
                if step.run:  # an indented code block has no delimiter that its text could end
                    yield f"\n{' ' * (len(marker) + 4)}{replace_unprintable(step.run)}\n"
        case _:
            return


def _row(cells: Iterable[str]) -> str:
    return f"| {' | '.join(map(_text, cells))} |"
