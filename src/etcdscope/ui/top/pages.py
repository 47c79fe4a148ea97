"""The text of the detail views: incident, member, blind spots. Pure functions."""

from collections.abc import Iterable, Iterator, Sequence

from rich.text import Text

from etcdscope.core.diagnose.urgency import by_urgency
from etcdscope.model.incident import EventKind, Incident, MemberState
from etcdscope.model.text.formatting import clock, count, duration, host, share, size
from etcdscope.output.terminal.columns import columns
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, fold, indented, line
from etcdscope.output.terminal.members import role
from etcdscope.output.terminal.symbols import DIM, incident_sign, marks
from etcdscope.output.terminal.text import (
    about_incident,
    blind_spot_lines,
    explanation,
    group_lines,
    grouped,
)
from etcdscope.ui.top import charts, member_table
from etcdscope.ui.top.cluster import INCIDENT, Cursor, high_values
from etcdscope.ui.top.headline import cut, incident_row
from etcdscope.ui.top.row import Row, plain
from etcdscope.ui.top.sparklines import Axis
from etcdscope.ui.top.timeline import ClusterSnapshot, IncidentEvent

COMMAND = "run "  # prefix of the row keys of commands; number and command follow
# Longer lines are hard to read.
READABLE = 110
BEFORE = 30.0  # seconds of charts before the first symptom of an incident


# --- an incident ---------------------------------------------------------------------------------


def incident(cursor: Cursor, shown: Incident, width: int) -> list[Row]:
    """Return an incident: timeline, charts, evidence, impact, runbook."""
    room = min(width - 2, READABLE)
    sign = incident_sign(shown)
    style = f"bold {sign.style}"
    lines = [WrappedLine(Text(f" {sign.shape} ", style), Text(f"{shown.summary}.", style))]
    lines.append(line("   ", about_incident(shown, cursor.at, cursor.zone)))
    lines += [EMPTY, *indented(_timeline(cursor, shown), 1)]
    rows = plain(*fold(lines, room))
    rows += plain(Text(), *_evidence_charts(cursor, shown, width))
    return rows + list(with_commands(indented(explanation(shown), 1), room))


def _timeline(cursor: Cursor, shown: Incident) -> list[WrappedLine]:
    events = cursor.timeline.events_of(shown.id, cursor.at)
    lines = [line("", ("timeline", "bold")), _at(cursor, shown.since, "first symptom")]
    if not events or events[0].kind is not EventKind.OPENED:  # it opened before this view started
        lines.append(
            _at(cursor, shown.opened_at, f"{shown.severity}, reported before this view started")
        )
    lines += [_at(cursor, event.at, say) for event, say in _changes(events)]
    return lines


def _at(cursor: Cursor, at: float, say: str) -> WrappedLine:
    return line(f"  {clock(at, cursor.zone)}  ", say)


def _changes(events: Iterable[IncidentEvent]) -> Iterator[tuple[IncidentEvent, str]]:
    """Yield events with their text, without repetitions."""
    last = ""
    for event in events:
        was = event.incident
        if event.kind is EventKind.CLOSED:
            yield event, was.note or "resolved"
        elif (say := f"{was.severity} {was.cause}: {was.summary}") != last:
            last = say
            yield event, say if event.kind is EventKind.OPENED else f"update: {say}"


def _evidence_charts(cursor: Cursor, shown: Incident, width: int) -> list[Text]:
    snapshot = cursor.snapshot
    if snapshot is None or not snapshot.verdict.members:
        return []
    begin = shown.since - BEFORE
    end = min(shown.closed_at + BEFORE, cursor.at) if shown.closed_at else cursor.at
    snapshots = cursor.timeline.between(begin, end)
    if len(snapshots) < 2:
        return []
    concerned = tuple(
        m
        for m in snapshot.verdict.members_by_name
        if shown.subject.touches(m.id) or shown.subject.name == ""
    )
    if not concerned:
        return []
    span = max(end - begin, 10.0)
    axis = Axis(end, span, max(min(width - 45, int(span), 80), 10))
    head = Text(f"  {clock(begin, cursor.zone)} to {clock(end, cursor.zone)}", DIM)
    signs = marks(snapshot.verdict)
    rows = list[Text]()
    for member in concerned:
        name = Text(" ").append_text(member_table.marked(member, signs[member.id]))
        rows += charts.of_member(snapshots, member.id, charts.MEASURES[:2], axis, name)
    return [head, *(cut(row, width) for row in rows), Text()]


def with_commands(lines: Iterable[WrappedLine], room: int) -> Iterator[Row]:
    """Yield rows. Commands are selectable and wrapped if they are too long."""
    for number, one in enumerate(lines):
        if one.whole:
            key = f"{COMMAND}{number} {one.body.plain}"
            broken = fold([WrappedLine(one.head, one.body)], room)
            yield from (Row(part, key) for text in broken for part in _chopped(text, room))
        else:
            yield from plain(*fold([one], room))


def _chopped(text: Text, room: int) -> list[Text]:
    """Split a line that has no spaces, such as a list of endpoints."""
    indent = len(text.plain) - len(text.plain.lstrip())
    parts = []
    while text.cell_len > room:
        comma = text.plain.rfind(",", indent, room) + 1
        parts.append(text[: comma or room])
        text = Text(" " * indent) + text[comma or room :]
    return [*parts, text]


def command_of(key: str) -> str:
    """Return the command of a row key, empty if the row has none."""
    return key.removeprefix(COMMAND).partition(" ")[2] if key.startswith(COMMAND) else ""


# --- a member ------------------------------------------------------------------------------------


def member(
    cursor: Cursor, snapshot: ClusterSnapshot, shown: MemberState, span: float, width: int
) -> list[Row]:
    """Return a member: its state, charts, incidents and blind spots."""
    sign = marks(snapshot.verdict)[shown.id]
    lead = Text(" ").append(f"{sign.shape} {shown.name}", style=f"bold {sign.style}")
    silence = "not reachable from here" if shown.seen_by_peers else "no response"
    lead.append(f"  {role(shown) if shown.reachable else silence}", style="bold")
    rows = plain(cut(lead, width))
    rows += plain(*fold(_facts(shown), min(width - 2, READABLE)), Text())
    rows += plain(*_charts(cursor, snapshot, shown.id, span, width))
    rows += high_values([shown], width)
    known = [*by_urgency(snapshot.incidents), *cursor.timeline.resolved(snapshot.at)]
    own = [i for i in known if i.subject.touches(shown.id)]
    if own:
        rows += plain(Text(), Text(" incidents", "bold"))
        rows += [Row(incident_row(i, cursor.at, width, cursor.zone), INCIDENT + i.id) for i in own]
    spots = [s for s in snapshot.blind_spots if s.subject.touches(shown.id)]
    if spots:
        lines = blind_spot_lines(spots, snapshot.verdict.names)
        rows += plain(Text(), *fold(lines, min(width - 2, READABLE)))
    return rows


def _facts(shown: MemberState) -> list[WrappedLine]:
    facts = {
        "address": host(shown.endpoint),
        "error": shown.why_not,
        "id": shown.id,
        "version": shown.version or "",
        "term": "" if shown.term is None else count(shown.term),
        "index": _index(shown),
        "database": _database(shown),
    }
    known = ([(name, DIM), (text, "")] for name, text in facts.items() if text)
    return columns(known, indent=3, min_widths=[8], wrap_from=1)


def _index(shown: MemberState) -> str:
    if shown.committed_index is None:
        return ""
    behind = f", {count(shown.lag_entries)} behind" if shown.lag_entries else ""
    applied = "" if shown.applied_index is None else f", {count(shown.applied_index)} applied"
    return f"{count(shown.committed_index)} committed{applied}{behind}"


def _database(shown: MemberState) -> str:
    if shown.db_bytes is None:
        return ""
    used = "" if shown.db_in_use_bytes is None else f", {size(shown.db_in_use_bytes)} in use"
    quota = shown.quota_bytes
    full = f", {share(shown.db_bytes, quota)} of its quota of {size(quota)}" if quota else ""
    return f"{size(shown.db_bytes)}{used}{full}"


def _charts(
    cursor: Cursor, snapshot: ClusterSnapshot, member: str, span: float, width: int
) -> Iterator[Text]:
    snapshots = cursor.timeline.between(snapshot.at - span, snapshot.at)
    axis = Axis(snapshot.at, span, max(min(width - 40, int(span)), 10))
    yield Text(f" last {duration(span)}", "bold")
    for row in charts.of_member(snapshots, member, charts.MEASURES, axis, Text("   ")):
        yield cut(row, width)


# --- blind spots ---------------------------------------------------------------------------------


def blind(snapshot: ClusterSnapshot, width: int) -> list[Row]:
    """Return all blind spots and their remedies."""
    names = snapshot.verdict.names
    lines: list[WrappedLine] = [line(" ", ("blind spots", "bold"))]
    for group in grouped(snapshot.blind_spots):
        lines += [*group_lines(group, names, most=len(group[0].hides)), EMPTY]
    if len(lines) == 1:
        lines.append(line("   ", "None: every source responds."))
    return plain(*fold(lines, min(width - 2, READABLE)))


def lines_of(texts: Sequence[Text]) -> list[Row]:
    return plain(*(Text(" ").append_text(text) for text in texts))
