"""Progress on standard error: a bar, or a line of text."""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager


@contextmanager
def bar(what: str, unit: str) -> Iterator[Callable[[int, int], None]]:
    """Show how far it is and how long it will take, where standard error is a terminal."""
    if not sys.stderr.isatty():
        yield lambda _, __: None
        return
    from rich.console import Console
    from rich.progress import (
        BarColumn,
        DownloadColumn,
        MofNCompleteColumn,
        Progress,
        ProgressColumn,
        Task,
        TextColumn,
        TimeRemainingColumn,
    )
    from rich.text import Text

    counter = DownloadColumn() if unit == "bytes" else MofNCompleteColumn()

    class Amount(ProgressColumn):
        def render(self, task: Task) -> Text:
            return counter.render(task) if task.total or task.completed else Text()

    amount = Amount()
    columns = (
        TextColumn("{task.description}", markup=False),
        BarColumn(),
        amount,
        TimeRemainingColumn(),
    )
    with Progress(*columns, console=Console(stderr=True), transient=True) as progress:
        task = progress.add_task(what, total=None)
        yield lambda done, total: progress.update(task, completed=done, total=total or None)


@contextmanager
def status_line() -> Iterator[Callable[[str], None]]:
    """Keep one short line up to date where standard error is a terminal, and erase it at the end.

    Unlike a bar, it needs no import and no thread, which would delay what is being timed.
    """
    shown = ""

    def show(text: str) -> None:
        nonlocal shown
        if text != shown and sys.stderr.isatty():
            sys.stderr.write(f"\r{text:{len(shown)}}\r")
            sys.stderr.flush()
            shown = text

    try:
        yield show
    finally:
        show("")
