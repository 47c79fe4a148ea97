"""The text output of ``etcdscope registry changes``: the answer, then its evidence."""

from collections.abc import Iterator, Sequence
from datetime import tzinfo

from rich.text import Text

from etcdscope.model.changes.summary import ChangeSummary, ChangeTotal
from etcdscope.model.changes.wording import (
    UNKNOWN_WRITER,
    change_headline,
    describe_burst,
    describe_keys,
    period_headline,
    plural,
)
from etcdscope.model.text.formatting import clock, count, moment, share, size
from etcdscope.output.terminal.columns import shortened
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, command_line, fold, line
from etcdscope.output.terminal.symbols import DIM
from etcdscope.tools.registry.text import ROWS, table_lines

_WRITER_COLUMNS = 32
_COUNTS = (("writes", False), ("written", False), ("deleted", False))


def changes_text(
    summary: ChangeSummary,
    *,
    rows: int = ROWS,
    width: int | None = None,
    zone: tzinfo | None = None,
) -> list[Text]:
    """Return the printed lines. ``rows``: maximum per table."""
    lines = [
        line("", (period_headline(summary), "bold")),
        line("", (_extent(summary, zone), DIM)),
        EMPTY,
    ]
    if notes := [*_notes(summary)]:
        lines += [*notes, EMPTY]
    if summary.rows:
        lines += _rows(summary, rows, width)
        for title, totals in (
            ("writer", summary.writers),
            ("resource or prefix", summary.resources),
            ("namespace", summary.namespaces),
        ):
            if 1 < len(totals) < len(summary.rows):  # otherwise the first table shows the same
                lines += _totals(title, totals[:rows], summary.bytes, width)
        lines += _keys(summary, rows, width)
    lines += _bursts(summary, zone)
    return fold(lines, width)


def interval_text(
    summary: ChangeSummary, *, width: int | None = None, zone: tzinfo | None = None
) -> list[Text]:
    """Return the lines for one interval of --follow."""
    head = f"{clock(summary.until, zone)}  " if summary.until else ""
    sentence = line(head, f"{change_headline(summary)}. ", (f"{_amounts(summary)}.", DIM))
    return fold([sentence, *_notes(summary), *_bursts(summary, zone)], width)


def _amounts(summary: ChangeSummary) -> str:
    writes, deletions = plural(summary.writes, "write"), plural(summary.deletions, "deletion")
    return f"{writes} of {size(summary.bytes)}, {deletions}"


def _extent(summary: ChangeSummary, zone: tzinfo | None) -> str:
    parts = [_amounts(summary)]
    if summary.to_revision > summary.from_revision:
        parts.append(
            f"revisions {count(summary.from_revision + 1)} to {count(summary.to_revision)}"
        )
    if summary.since and summary.until:
        since, until = moment(summary.since, zone), moment(summary.until, zone)
        day = "" if since.date() == until.date() else f"{until:%Y-%m-%d} "
        parts.append(f"{since:%Y-%m-%d %H:%M:%S} to {day}{until:%H:%M:%S %Z}")
    if summary.oldest_revision > 1:
        parts.append(f"history up to revision {count(summary.oldest_revision)} is compacted")
    elif summary.oldest_revision:
        parts.append("no history is compacted")
    return " · ".join([*parts, summary.of])


def _notes(summary: ChangeSummary) -> Iterator[WrappedLine]:
    incomplete = () if summary.complete else ("This summary is incomplete.",)
    return (line("△ ", (note, "yellow")) for note in (*incomplete, *summary.notes))


def _rows(summary: ChangeSummary, rows: int, width: int | None) -> list[WrappedLine]:
    columns = [("what", True), ("writer", True), ("keys", False), ("writes/s", False), *_COUNTS]
    table = [
        [
            describe_keys(row),
            shortened(row.writer or UNKNOWN_WRITER, _WRITER_COLUMNS),
            count(row.keys),
            "–" if row.per_second is None else f"{row.per_second:.1f}",
            *(count(row.writes), size(row.bytes), count(row.deletions)),
        ]
        for row in summary.rows[:rows]
    ]
    more = [line("  ", ("… and more; see --rows", DIM))] if len(summary.rows) > rows else []
    return [*table_lines(columns, table, width), *more, EMPTY]


def _totals(
    title: str, totals: Sequence[ChangeTotal], all_bytes: int, width: int | None
) -> list[WrappedLine]:
    table = [
        [
            one.name or (UNKNOWN_WRITER if title == "writer" else "other keys"),
            *(count(one.writes), size(one.bytes), count(one.deletions)),
            share(one.bytes, all_bytes or 1),
        ]
        for one in totals
    ]
    return [*table_lines([(title, True), *_COUNTS, ("share", False)], table, width), EMPTY]


def _keys(summary: ChangeSummary, rows: int, width: int | None) -> list[WrappedLine]:
    table = [
        [key.key, count(key.writes), size(key.bytes), count(key.deletions)]
        for key in summary.keys[:rows]
    ]
    return [*table_lines([("key", True), *_COUNTS], table, width), EMPTY]


def _bursts(summary: ChangeSummary, zone: tzinfo | None) -> Iterator[WrappedLine]:
    for burst in summary.bursts:
        when = f" at about {clock(burst.at, zone)}" if burst.at else ""
        yield line(
            "", f"Deleted{when}, after revision {burst.from_revision}: {describe_burst(burst)}."
        )
        if burst.command:
            yield command_line("  ", burst.command)
