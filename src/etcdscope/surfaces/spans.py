"""Styled lines as plain tuples, for `explain`: rich takes a quarter of its time to load."""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from rich.cells import cell_len

from etcdscope.model.text.printable import one_line

# A text and its style, as rich's ``Text.assemble`` takes them.
Span = tuple[str, str]
# The minimum width of wrapped text.
NARROWEST: Final = 16
_SGR: Final = {"bold": 1, "dim": 2, "italic": 3, "cyan": 36}


def wrap_points(text: str, room: int) -> list[int]:
    """Return where each line begins if the text is wrapped at spaces, and where the last ends."""
    cuts, last = [0], 0
    for space in [*(i for i, sign in enumerate(text) if sign == " "), len(text)]:
        if cell_len(text[cuts[-1] : space]) > room and last > cuts[-1]:
            cuts.append(last + 1)
        last = space
    return [*cuts, len(text)]


def wrapped(spans: Sequence[Span], width: int | None) -> Iterator[list[Span]]:
    """Yield lines that hang below the first span, with control characters escaped."""
    head, *body = ((one_line(text), style) for text, style in spans)
    if width is None:
        yield [head, *body]
        return
    plain, indent = "".join(text for text, _ in body), cell_len(head[0])
    for start, end in pairwise(wrap_points(plain, max(width - indent, NARROWEST))):
        part = plain[start:end]
        yield [head, *_between(body, end - len(part.lstrip()), start + len(part.rstrip()))]
        head = " " * indent, ""


def _between(spans: Sequence[Span], start: int, end: int) -> Iterator[Span]:
    for text, style in spans:
        if part := text[max(start, 0) : max(end, 0)]:
            yield part, style
        start, end = start - len(text), end - len(text)


def unstyled(line: Sequence[Span]) -> str:
    """Return the line for a pipe or a file."""
    return "".join(text for text, _ in line)


def with_escapes(line: Sequence[Span]) -> str:
    """Return the line for a terminal."""
    return "".join(f"\x1b[{_SGR[style]}m{text}\x1b[0m" if style else text for text, style in line)
