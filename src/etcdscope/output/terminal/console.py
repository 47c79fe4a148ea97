"""Standard output: width, colours and encoding."""

import codecs
import logging
import sys
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from io import TextIOWrapper
from typing import IO, Literal

from rich.console import Console
from rich.segment import Segments
from rich.text import Text

from etcdscope.output.terminal.lines import harmless
from etcdscope.output.terminal.symbols import ASCII

Colour = Literal["auto", "always", "never"]
# More log records than fit on any screen.
HELD = 100
_ERRORS = "etcdscope-ascii"


class _Console(Console):
    def on_broken_pipe(self) -> None:
        """Raise the error again, since the caller decides how to end."""
        raise  # noqa: PLE0704  # rich calls this while it handles BrokenPipeError


def open_console(stream: IO[str] | None = None, colour: Colour = "auto") -> Console:
    """Return a console. Characters that the encoding lacks are replaced by similar ASCII ones.

    ``auto``: colours on terminals, subject to ``NO_COLOR``, ``FORCE_COLOR`` and ``TERM``.
    """
    stream = stream or sys.stdout
    codecs.register_error(_ERRORS, _plainer)
    if isinstance(stream, TextIOWrapper):
        stream.reconfigure(errors=_ERRORS)
    return _Console(
        file=stream,
        force_terminal=True if colour == "always" else None,
        color_system=None if colour == "never" else "auto",
        highlight=False,
        markup=False,
        emoji=False,
        legacy_windows=False,
    )


def _plainer(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeEncodeError):
        raise error
    missing = error.object[error.start : error.end]
    return "".join(ASCII.get(sign, "?") for sign in missing), error.end


def width_of(console: Console) -> int | None:
    """Return the width of the terminal, None for pipes and files."""
    return console.width if console.is_terminal else None


def print_lines(console: Console, lines: Iterable[Text]) -> None:
    """Print the lines as they are wrapped already, with control characters escaped."""
    text = Text().join(part for line in lines for part in (harmless(line), Text("\n")))
    console.print(Segments(text.render(console)), crop=False)


@contextmanager
def log_held() -> Iterator[None]:
    """Hold back log messages while a view covers the screen, and print them afterwards."""
    root = logging.getLogger()
    handlers, held = root.handlers[:], _Held()
    root.handlers[:] = [held]
    try:
        yield
    finally:
        root.handlers[:] = handlers
        for record in held.records:
            root.handle(record)


class _Held(logging.Handler):
    def __init__(self) -> None:
        super().__init__()
        self.records: deque[logging.LogRecord] = deque(maxlen=HELD)

    def emit(self, record: logging.LogRecord) -> None:
        self.records.append(record)
