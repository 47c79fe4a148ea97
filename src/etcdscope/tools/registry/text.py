"""The text output of ``etcdscope registry``: summary, tables, notes."""

from collections.abc import Iterable, Sequence
from datetime import tzinfo

from rich.text import Text

from etcdscope.model.text.formatting import count, duration, moment, share, size
from etcdscope.model.text.printable import one_line
from etcdscope.model.values.keyspace import Cell, KeySize, KeyspaceCount
from etcdscope.model.values.keyspace_change import Difference, KeyspaceChange
from etcdscope.output.terminal.columns import columns, shortened
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, fold, indented, line
from etcdscope.output.terminal.symbols import DIM
from etcdscope.tools.registry.sentences import growth, headline, remarks, signed

ROWS = 12
LONGEST, SHORTEST = 60, 20  # columns of a name
BAR = 10
WIDE = 110  # minimum width for bars beside the columns of a file
_Column = tuple[str, bool]  # title, left-aligned


def registry(
    keyspace: KeyspaceCount,
    *,
    rows: int = ROWS,
    width: int | None = None,
    zone: tzinfo | None = None,
) -> list[Text]:
    """Return the printed lines. ``rows``: maximum per table."""
    total = keyspace.total
    lines = [line("", (headline(keyspace), "bold")), line("", (_where(keyspace, zone), DIM)), EMPTY]
    if keyspace.notes:
        lines += [*(line("△ ", (note, "yellow")) for note in keyspace.notes), EMPTY]
    lines += _cells(keyspace.by_resource(), total, "resource", keyspace, rows, width)
    if namespaces := keyspace.by_namespace():
        lines += _cells(namespaces, total, "namespace", keyspace, rows, width)
    if keyspace.largest:
        lines += _keys(keyspace.largest[:rows], "largest values", width)
    if keyspace.rewritten:
        lines += _keys(keyspace.rewritten[:rows], "most writes", width)
    if notes := [*remarks(keyspace)]:
        lines += [line("notes"), *indented((line("· ", note) for note in notes), 2)]
    return fold(lines, width)


def _where(keyspace: KeyspaceCount, zone: tzinfo | None) -> str:
    parts = [keyspace.of]
    if keyspace.revision:  # an API server's own counts have none
        parts.append(f"revision {count(keyspace.revision)}")
    if keyspace.compact_revision:
        parts.append(f"compacted at {count(keyspace.compact_revision)}")
    if keyspace.file:
        parts.append(f"{size(keyspace.file.bytes)} file")
        if keyspace.file.intact:
            parts.append("checksum OK")
    parts.append(f"{moment(keyspace.at, zone):%Y-%m-%d %H:%M}")
    if keyspace.seconds:
        parts.append(f"counted in {duration(keyspace.seconds)}")
    return " · ".join(parts)


# --- tables --------------------------------------------------------------------------------------


def _cells(
    cells: Sequence[Cell],
    total: Cell,
    what: str,
    keyspace: KeyspaceCount,
    rows: int,
    width: int | None,
) -> list[WrappedLine]:
    history = total.revisions is not None
    bars = width is None or width >= (WIDE if history else 80)
    layout: list[_Column] = [(what, True), ("keys", False)]
    if keyspace.sized:
        layout += [("bytes", False), ("share", False), *([("", True)] if bars else [])]
        layout += [("largest", False), ("writes", False)] if keyspace.revision else []
    if history:
        layout += [("kept", False), ("history", False)]
    shown = cells[:rows] if keyspace.sized else sorted(cells, key=lambda c: -c.keys)[:rows]
    table = [_cell(cell, total, what, keyspace, bars=bars) for cell in shown]
    lines = table_lines(layout, table, width)
    if rest := len(cells) - len(shown):
        lines.append(line("  ", (f"… and {count(rest)} more", DIM)))
    return [*lines, EMPTY]


def _cell(cell: Cell, total: Cell, what: str, keyspace: KeyspaceCount, *, bars: bool) -> list[str]:
    row = [getattr(cell, what), count(cell.keys)]
    if keyspace.sized:
        part = cell.bytes / total.bytes if total.bytes else 0.0
        row += [size(cell.bytes), share(cell.bytes, total.bytes or 1)]
        row += [bar(part)] if bars else []
        row += [size(cell.largest), count(cell.writes)] if keyspace.revision else []
    if cell.revisions is not None:
        row += [count(cell.revisions), size((cell.kept_bytes or 0) - cell.value_bytes)]
    return row


def bar(part: float) -> str:
    """Return a share as a bar of ``BAR`` columns at most."""
    return "█" * round(part * BAR) or ("▏" if part > 0 else "")


def _keys(keys: Iterable[KeySize], what: str, width: int | None) -> list[WrappedLine]:
    layout: list[_Column] = [
        (what, True), ("value", False), ("writes", False), ("mod revision", False)
    ]  # fmt: skip
    rows = [
        [key.key, size(key.value_bytes), count(key.version), count(key.mod_revision)]
        for key in keys
    ]
    return [*table_lines(layout, rows, width), EMPTY]


def table_lines(
    layout: Sequence[_Column], rows: Sequence[list[str]], width: int | None
) -> list[WrappedLine]:
    """Return the lines of a table that fits ``width``; the first column is cut if necessary."""
    heads = [(head, DIM) for head, _ in layout]
    right = {index for index, (_, is_left) in enumerate(layout) if not is_left}
    if width is None:
        rows = [[shortened(one_line(name), LONGEST), *others] for name, *others in rows]
    return columns([heads, *rows], indent=2, right=right, fit=width, shortest=SHORTEST)


# --- comparison ----------------------------------------------------------------------------------


def diff(
    difference: Difference,
    *,
    rows: int = ROWS,
    width: int | None = None,
    zone: tzinfo | None = None,
) -> list[Text]:
    lines = [
        line("", (growth(difference), "bold")),
        line("before  ", (_where(difference.before, zone), DIM)),
        line("after   ", (_where(difference.after, zone), DIM)),
        EMPTY,
    ]
    for keyspace in (difference.before, difference.after):
        if not keyspace.complete:
            lines += [line("△ ", (f"The count of {keyspace.of} is incomplete.", "yellow")), EMPTY]
    for what, changes in (
        ("resource", difference.resources),
        ("namespace", difference.namespaces),
    ):
        if changes:
            lines += _changes(changes, what, rows, width)
    return fold(lines, width)


def _changes(
    changes: Sequence[KeyspaceChange], what: str, rows: int, width: int | None
) -> list[WrappedLine]:
    layout: list[_Column] = [
        (what, True), ("keys", False), ("", False), ("bytes", False), ("", False),
        ("written", False),
    ]  # fmt: skip
    table = [
        [
            c.name,
            count(c.after.keys),
            signed(c.keys, count),
            size(c.after.bytes),
            signed(c.bytes, size),
            count(max(c.writes, 0)),
        ]
        for c in changes[:rows]
    ]
    lines = table_lines(layout, table, width)
    if len(changes) > rows:
        lines.append(line("  ", (f"… and {count(len(changes) - rows)} more", DIM)))
    return [*lines, EMPTY]
