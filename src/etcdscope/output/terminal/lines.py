"""Lines of text that wrap with a hanging indent.

Everything that commands print and ``top`` shows is escaped by ``harmless``, since it may contain
foreign text: here before its width is measured, and finally in ``print_lines``.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise

from msgspec import Struct, field
from rich.cells import cell_len
from rich.text import Text

from etcdscope.model.incident import Step
from etcdscope.model.runbook import labelled_steps
from etcdscope.model.text.incident_body import BodyEntry
from etcdscope.model.text.printable import MAX_LINE_CHARS, replace_unprintable

# The minimum width of wrapped text.
NARROWEST = 16


class WrappedLine(Struct, frozen=True):
    """``head``: precedes the first line. ``whole``: do not wrap, for example commands."""

    head: Text = field(default_factory=Text)
    body: Text = field(default_factory=Text)
    whole: bool = False


EMPTY = WrappedLine()


def line(head: str, *body: str | Text | tuple[str, str], whole: bool = False) -> WrappedLine:
    """Return a line. Each part of the body is plain or styled text, or (text, style)."""
    return WrappedLine(Text(head), Text.assemble(*map(_escaped, body)), whole)


def _escaped(part: str | Text | tuple[str, str]) -> str | Text | tuple[str, str]:
    """rich drops some control characters, so that two different keys would look the same."""
    if isinstance(part, tuple):
        return replace_unprintable(part[0]), part[1]
    return replace_unprintable(part) if isinstance(part, str) else part


def indented(lines: Iterable[WrappedLine], by: int) -> list[WrappedLine]:
    """Indent all lines that are not empty."""
    space = Text(" " * by)
    return [
        WrappedLine(space + one.head, one.body, one.whole) if one != EMPTY else one for one in lines
    ]


def runbook_lines(steps: Iterable[Step], indent: str = "  ") -> list[WrappedLine]:
    """Return a whole runbook as one list."""
    return [one for label, step in labelled_steps(steps) for one in step_lines(label, step, indent)]


def step_lines(label: str, step: Step | BodyEntry, indent: str = "  ") -> list[WrappedLine]:
    deeper = " " * max(len(label) + 2, 5)  # than the wrapped lines of the sentence
    command = [command_line(indent + deeper, step.run)] if step.run else []
    return [line(f"{indent}{label} " if label else indent, step.say), *command]


def command_line(indent: str, command: str) -> WrappedLine:
    """Return a command that is never wrapped, so that it can be copied."""
    return line(indent, (command, "cyan"), whole=True)


def harmless(text: Text) -> Text:
    """Escape control characters and shorten a line that is too long."""
    if len(text) > MAX_LINE_CHARS:
        end = MAX_LINE_CHARS // 4
        text = Text.assemble(text[: MAX_LINE_CHARS - end - 1], "…", text[-end:])
    if (shown := replace_unprintable(text.plain)) != text.plain:
        text = text.copy()
        text.plain = shown  # has the same length, so the styles still fit
    return text


def fold(lines: Iterable[WrappedLine], width: int | None) -> list[Text]:
    return [text for one in lines for text in _folded(one, width)]


def _folded(one: WrappedLine, width: int | None) -> Iterator[Text]:
    one = WrappedLine(harmless(one.head), harmless(one.body), one.whole)
    room = None if width is None or one.whole else max(width - one.head.cell_len, NARROWEST)
    parts = [one.body] if room is None else _broken(one.body, room)
    for index, part in enumerate(parts):
        head = one.head if index == 0 else Text(" " * one.head.cell_len)
        yield (
            Text().append_text(head).append_text(part)
        )  # Text + Text would extend the style of the head


def _broken(body: Text, room: int) -> Sequence[Text]:
    return [_stripped(body[a:b]) for a, b in pairwise(_wrap_points(body.plain, room))]


def _wrap_points(text: str, room: int) -> list[int]:
    """Return where each line begins if the text is wrapped at spaces, and where the last ends."""
    cuts, last = [0], 0
    for space in [*(i for i, sign in enumerate(text) if sign == " "), len(text)]:
        if cell_len(text[cuts[-1] : space]) > room and last > cuts[-1]:
            cuts.append(last + 1)
        last = space
    return [*cuts, len(text)]


def _stripped(part: Text) -> Text:
    blanks = len(part.plain) - len(part.plain.lstrip(" "))
    part = part[blanks:] if 0 < blanks < len(part.plain) else part
    part.rstrip()
    return part
