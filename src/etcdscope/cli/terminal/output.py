"""What commands print: text and JSON on standard output, notices on standard error."""

import sys
from typing import TYPE_CHECKING, Literal

from etcdscope.cli import report
from etcdscope.model.text.printable import json_text

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from rich.text import Text

Colour = Literal["auto", "always", "never"]


def write(lines: "Callable[[int | None], Iterable[Text]]", colour: Colour = "auto") -> None:
    """Print lines, which are given the terminal's width; None for a pipe or a file."""
    from etcdscope.output.terminal.console import open_console, print_lines, width_of

    console = open_console(colour=colour)
    print_lines(console, lines(width_of(console)))


def write_json(found: object) -> None:
    """Print JSON on one line; bytes are JSON already."""
    import msgspec

    sys.stdout.flush()
    text = found if isinstance(found, bytes) else msgspec.json.encode(found)
    sys.stdout.buffer.write(json_text(text.decode()).encode() + b"\n")
    sys.stdout.buffer.flush()


def notice(*sentences: str) -> None:
    """Write each sentence to standard error."""
    for sentence in sentences:
        report(sentence)
