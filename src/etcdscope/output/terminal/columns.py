"""Aligns cells in columns, without borders, as kubectl does.

rich's table wraps every cell and needs a console. Our rows stay lines of their own, which a pipe
gets unwrapped and `top` can select.
"""

from collections.abc import Container, Iterable, Sequence
from itertools import zip_longest

from rich.cells import cell_len
from rich.text import Text

from etcdscope.model.text.printable import one_line
from etcdscope.output.terminal.lines import WrappedLine, harmless

# Plain text, (text, style), or styled text.
Cell = str | tuple[str, str] | Text


def columns(
    rows: Iterable[Sequence[Cell]],
    *,
    indent: int = 0,
    gap: int = 2,
    right: Container[int] = (),
    min_widths: Sequence[int] = (),
    wrap_from: int | None = None,
    fit: int | None = None,
    shortest: int = 8,
) -> list[WrappedLine]:
    """Return a line for each row. A row may have fewer cells than others.

    ``right``: the columns that are aligned to the right.
    ``min_widths``: of the first columns, for rows that are printed one by one or that change.
    ``wrap_from``: the first column that is wrapped. Without it, no line is.
    ``fit``: the width to which the rows are brought, by shortening the first column to no less
        than ``shortest``.
    """
    table = [[*map(_printable, row)] for row in rows]
    lengths = ([cell.cell_len for cell in row] for row in table)
    widths = [max(column) for column in zip_longest(min_widths, *lengths, fillvalue=0)]
    if fit is not None:
        room = fit - indent - sum(width + gap for width in widths[1:])
        widths[0] = min(widths[0], max(room, shortest))
        for row in table:
            row[0] = Text(shortened(row[0].plain, widths[0]), row[0].style)
    lines = []
    for row in table:
        head, body = Text(" " * indent), Text()
        for index, cell in enumerate(row):
            fill = " " * (widths[index] - cell.cell_len)
            part = head if index < (wrap_from or 0) else body
            part.append(fill * (index in right)).append_text(cell)
            part.append(fill * (index not in right) + " " * gap)
        body.rstrip()
        lines.append(WrappedLine(head, body, whole=wrap_from is None))
    return lines


def _printable(cell: Cell) -> Text:
    if isinstance(cell, Text):
        return harmless(cell)
    text, style = (cell, "") if isinstance(cell, str) else cell
    return Text(one_line(text), style)


def shortened(name: str, width: int) -> str:
    """Cut a name in its middle, since the end matters as much as the beginning."""
    if cell_len(name) <= width:
        return name
    end = (width - 1) // 2
    return f"{name[: width - 1 - end]}…{name[len(name) - end :]}"
