"""Reads Markdown as GitHub does, and gives headings the same anchors."""

import re
from collections.abc import Iterator, Sequence

from markdown_it import MarkdownIt
from markdown_it.token import Token


def parser() -> MarkdownIt:
    """Return a parser of CommonMark with GitHub's tables and strikethrough."""
    return MarkdownIt("commonmark").enable(["table", "strikethrough"])


def parse(text: str) -> list[Token]:
    """Return the tokens of a page. Each heading has its anchor as the attribute ``id``."""
    tokens = parser().parse(text)
    taken: set[str] = set()
    for position, token in enumerate(tokens):
        if token.type == "heading_open":
            anchor = first = slug(plain_text(tokens[position + 1]))
            repeats = 0
            while anchor in taken:
                repeats += 1
                anchor = f"{first}-{repeats}"
            taken.add(anchor)
            token.attrSet("id", anchor)
    return tokens


def slug(title: str) -> str:
    """Return the anchor of the first heading with this text."""
    return re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")


def plain_text(inline: Token) -> str:
    """Return the words of a heading or cell without their markup."""
    children = inline.children or ()
    return "".join(child.content for child in children if child.type in ("text", "code_inline"))


def anchors(tokens: Sequence[Token]) -> list[str]:
    return [str(token.attrs["id"]) for token in tokens if token.type == "heading_open"]


def addresses(tokens: Sequence[Token], kinds: Sequence[str] = ("href", "src")) -> Iterator[str]:
    """Yield the addresses of links (``href``) and pictures (``src``), in their order."""
    for token in tokens:
        yield from (str(token.attrs[kind]) for kind in kinds if kind in token.attrs)
        yield from addresses(token.children or (), kinds)
