"""The text of the key count view: the largest resource, then tables. Pure functions."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import tzinfo
from itertools import zip_longest
from typing import TypeVar

from rich.text import Text

from etcdscope.model.public.reshaping import parse_iso_time
from etcdscope.model.text.formatting import ago, count, moment, share, size
from etcdscope.model.values.keyspace import KeySize
from etcdscope.output.terminal.columns import Cell, columns
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, command_line, fold, indented, line
from etcdscope.output.terminal.symbols import DIM
from etcdscope.tools.registry.objects import DiffObject, RegistryObject, RowObject
from etcdscope.tools.registry.sentences import signed
from etcdscope.tools.registry.text import BAR, bar
from etcdscope.ui.top.headline import cut
from etcdscope.ui.top.keyspace import KeyspaceStatus
from etcdscope.ui.top.pages import READABLE, with_commands
from etcdscope.ui.top.row import Row, plain

MOST = 12  # rows of a table; `etcdscope registry --rows` prints them all
# Screens with this many columns show resources and namespaces side by side.
WIDE = 150
AnyRow = TypeVar("AnyRow", bound=RowObject)


def page(
    known: KeyspaceStatus | None, now: float, width: int, zone: tzinfo | None = None
) -> list[Row]:
    if known is None:
        return plain(Text("   Loading …", DIM))
    if known.counted is None:
        return _uncounted(known, width)
    counted = known.counted
    rows = plain(*fold(_lead(counted, known.grown, now, zone), min(width - 2, READABLE)), Text())
    rows += plain(*_tables(counted, known.grown, width))
    rows += plain(*_named(counted.largest, "largest values", width))
    rows += plain(*_named(counted.rewritten, "written most often", width))
    if counted.remarks:
        notes = [line(" ", ("notes", "bold"))]
        notes += indented((line("· ", one) for one in counted.remarks), 3)
        rows += plain(*fold(notes, min(width - 2, READABLE)))
    return rows


def _uncounted(known: KeyspaceStatus, width: int) -> list[Row]:
    lines = [line(" ", ("database usage", "bold")), line("   ", known.why)]
    if known.run:
        lines += [EMPTY, command_line("     ", known.run)]
    return list(with_commands(lines, min(width - 2, READABLE)))


def _lead(
    counted: RegistryObject, grown: DiffObject | None, now: float, zone: tzinfo | None
) -> list[WrappedLine]:
    """Return the largest resource, the growth, and when the keys were counted."""
    lines = [line(" ", (counted.headline, "bold"))]
    if grown:
        lines.append(line(" ", grown.headline))
    at = parse_iso_time(counted.at)
    parts = [f"counted {ago(now - at)}", f"{moment(at, zone):%Y-%m-%d %H:%M}", counted.of]
    parts.append(f"revision {count(counted.revision)}")
    lines.append(line(" ", (" · ".join(parts), DIM)))
    return lines + [line(" △ ", (note, "yellow")) for note in counted.notes]


# --- tables --------------------------------------------------------------------------------------


def _tables(counted: RegistryObject, grown: DiffObject | None, width: int) -> list[Text]:
    """Return resources and namespaces, side by side if the screen is wide enough."""
    of_resources = {c.name: c.bytes for c in grown.resource} if grown else None
    of_namespaces = {c.name: c.bytes for c in grown.namespace} if grown else None
    both = width >= WIDE and bool(counted.namespace)
    room = width // 2 - 1 if both else width
    left = _cells(counted, counted.resource, "resource", lambda r: r.resource, of_resources, room)
    right = _cells(
        counted, counted.namespace, "namespace", lambda n: n.namespace, of_namespaces, room
    )
    if not both:
        return [*left, Text(), *([*right, Text()] if counted.namespace else [])]
    beside = []
    for one, other in zip_longest(left, right, fillvalue=Text()):
        whole = one.copy()
        whole.pad_right(max(room - whole.cell_len, 0))
        beside.append(whole.append("  ").append_text(other))
    return [*beside, Text()]


def _cells(
    counted: RegistryObject,
    rows: Sequence[AnyRow],
    what: str,
    name: Callable[[AnyRow], str],
    grown: Mapping[str, int] | None,
    width: int,
) -> list[Text]:
    bars = counted.sized and width >= 72
    heads = [what, "keys"]
    if counted.sized:
        heads += ["bytes", "share", *([""] if bars else []), "largest", "writes"]
    if grown is not None:
        heads.append("grew")
    table = []
    for row in rows[:MOST]:
        cells = [name(row), count(row.keys)]
        if counted.sized:
            whole = counted.bytes or 1
            cells += [size(row.bytes), share(row.bytes, whole)]
            cells += [bar(row.bytes / whole).ljust(BAR)] if bars else []
            cells += [size(row.largest), count(row.writes)]
        if grown is not None:
            cells.append(signed(grown.get(name(row), 0), size))
        table.append(cells)
    lines = _columns(heads, table, width)
    if (rest := len(rows) - MOST) > 0:
        lines.append(Text(f"   … and {count(rest)} more", DIM))
    return lines


def _named(keys: Sequence[KeySize], what: str, width: int) -> list[Text]:
    if not keys:
        return []
    table = [[k.key, size(k.value_bytes), count(k.version)] for k in keys[:MOST]]
    return [*_columns([what, "value", "writes"], table, width), Text()]


def _columns(heads: Sequence[str], rows: Iterable[Sequence[str]], width: int) -> list[Text]:
    """Return a heading and rows: a name, shortened in the middle, then right-aligned numbers."""
    table: list[Sequence[Cell]] = [[(head, DIM) for head in heads], *rows]
    lines = columns(table, indent=3, right=range(1, len(heads)), fit=width - 1)
    return [cut(text, width) for text in fold(lines, None)]
