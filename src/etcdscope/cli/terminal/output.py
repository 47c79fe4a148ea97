"""What commands print: text and JSON on standard output, notices on standard error."""

import os
import sys
from typing import TYPE_CHECKING, Literal

from etcdscope.cli import report
from etcdscope.model.text.printable import json_text

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from rich.text import Text

    from etcdscope.surfaces.spans import Span

Colour = Literal["auto", "always", "never"]


def write(lines: "Callable[[int | None], Iterable[Text]]", colour: Colour = "auto") -> None:
    """Print lines, which are given the terminal's width; None for a pipe or a file."""
    from etcdscope.surfaces.lines import harmless
    from etcdscope.surfaces.plain import is_plain, print_plain

    if colour != "always" and is_plain(sys.stdout, os.environ):
        print_plain(sys.stdout, (harmless(line).plain for line in lines(None)))
        return
    from etcdscope.surfaces.console import open_console, print_lines, width_of

    console = open_console(colour=colour)
    print_lines(console, lines(width_of(console)))


def write_spans(lines: "Callable[[int | None], Iterable[list[Span]]]", colour: Colour) -> None:
    """Print like ``write``; rich is loaded only where a flag or a variable decides on colours."""
    from etcdscope.surfaces.plain import is_plain, is_usual_terminal, print_plain
    from etcdscope.surfaces.spans import unstyled, with_escapes

    if colour != "always" and is_plain(sys.stdout, os.environ):
        print_plain(sys.stdout, map(unstyled, lines(None)))
    elif colour != "never" and is_usual_terminal(sys.stdout, os.environ):
        from shutil import get_terminal_size

        print_plain(sys.stdout, map(with_escapes, lines(get_terminal_size().columns)))
    else:
        from rich.text import Text

        write(lambda width: (Text.assemble(*line) for line in lines(width)), colour)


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
