"""The text of the cluster view. Pure functions."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import tzinfo

from rich.text import Text

from etcdscope.core.diagnose.urgency import by_urgency
from etcdscope.model.cluster_facts import backup_text
from etcdscope.model.incident import Incident, Level, MemberState
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import clock, subject_label
from etcdscope.output.terminal.lines import fold, line
from etcdscope.output.terminal.symbols import BLIND, DIM
from etcdscope.output.terminal.text import grouped, unobserved
from etcdscope.ui.top import member_table, timebar, traffic
from etcdscope.ui.top.headline import cut, heading, headline, incident_row
from etcdscope.ui.top.row import Row, plain
from etcdscope.ui.top.timeline import ClusterSnapshot, Timeline

INCIDENT, MEMBER, BLIND_SPOTS = "incident ", "member ", "blind"


@dataclass(frozen=True, slots=True)
class Cursor:
    """The selected cluster and time. ``when``: a time in the past, None for the present."""

    timeline: Timeline
    when: float | None
    now: float
    zone: tzinfo | None = None

    @property
    def snapshot(self) -> ClusterSnapshot | None:
        """Return the state at the selected time. Without fresh data its verdict is unknown."""
        found = self.timeline.at(self.when)
        if found is None:
            return None
        live = self.when is None
        age = self.at - found.at - (self.timeline.clock_offset if live else 0.0)
        if age <= timebar.STALLED and not (live and self.timeline.trouble):
            return found
        sentence = f"No data since {clock(found.at, self.zone)}. Before: {found.verdict.sentence}"
        verdict = replace(found.verdict, level=Level.UNKNOWN, sentence=sentence, margin=None)
        return replace(found, verdict=verdict, traffic=None, stale=True)

    @property
    def at(self) -> float:
        return self.now if self.when is None else self.when


def title_line(cursor: Cursor, width: int, place: str = "") -> Text:
    """Return the first line of a cluster's view. ``place``: which detail is shown."""
    snapshot = cursor.snapshot
    title = " ▸ ".join(filter(None, (cursor.timeline.name, place)))
    right = timebar.time_label(cursor.timeline, cursor.when, cursor.now, cursor.zone)
    return heading(title, snapshot.verdict if snapshot else None, right, width)


def head(cursor: Cursor, width: int) -> list[Text]:
    """Return the heading and, once there is one, the verdict."""
    snapshot, top = cursor.snapshot, title_line(cursor, width)
    trouble = (
        [cut(Text(f"   {cursor.timeline.trouble}", "red"), width)]
        if cursor.timeline.trouble
        else []
    )
    if snapshot is None:
        return [top, *trouble, Text(), Text("   Connecting to the cluster …", style=DIM)]
    current = () if snapshot.stale else snapshot.incidents
    verdict = headline(snapshot.verdict, current, cursor.at, width)
    backup = "" if snapshot.stale else backup_text(snapshot.verdict.backup, snapshot.at)
    return [top, *trouble, *_with_fact(verdict, backup, width), *traffic.figures(snapshot, width)]


def _with_fact(lines: Sequence[Text], fact: str, width: int) -> list[Text]:
    """Add it to the last line, or in a line of its own if it does not fit there."""
    *first, last = lines
    if not fact:
        return [*lines]
    joined = last + Text(f" · {fact}" if last.plain.strip() else fact, DIM)
    return [*first, joined] if joined.cell_len <= width else [*lines, Text(f"   {fact}", DIM)]


def members(snapshot: ClusterSnapshot, width: int) -> list[Row]:
    if not snapshot.verdict.members:
        return plain(Text("   No member has responded yet.", style=DIM))
    listed = member_table.rows(snapshot.verdict, width)
    rows = [Row(Text(t.plain, DIM) if snapshot.stale else t, MEMBER + m.id) for m, t in listed]
    explained = () if snapshot.stale else high_values(snapshot.verdict.members_by_name, width)
    return [*plain(member_table.heading(width)), *rows, *explained]


def high_values(states: Sequence[MemberState], width: int) -> list[Row]:
    """Return why the high numbers of these members are no incident."""
    sentences = (one.say for member in states for one in member.high_values if one.say)
    return plain(*fold([line(" ○ ", (say, DIM)) for say in sentences], width - 1))


def incidents(cursor: Cursor, snapshot: ClusterSnapshot, words: str, width: int) -> list[Row]:
    """Return open incidents, then closed ones, then blind spots."""
    known = [*by_urgency(snapshot.incidents), *cursor.timeline.resolved(snapshot.at)]
    rows = [
        Row(incident_row(i, cursor.at, width, cursor.zone), INCIDENT + i.id)
        for i in known
        if matches(words, searchable(i))
    ]
    names = snapshot.verdict.names
    for number, group in enumerate(grouped(snapshot.blind_spots)):
        reason = unobserved(group, names)
        if matches(words, f"blind spot {reason} {' '.join(group[0].hides)}"):
            rows.append(Row(_blind(reason, width), f"{BLIND_SPOTS} {number}"))
    if rows:
        return rows
    none = "   Incidents are unknown." if snapshot.stale else "   No incidents."
    return plain(Text(f"   Nothing matches {words}." if words else none, DIM))


def _blind(reason: str, width: int) -> Text:
    text = Text(" ").append(f"{BLIND.shape} ", style=BLIND.style)
    return cut(text.append(f"blind spot: {reason}", style=DIM), width)


def searchable(incident: Incident) -> str:
    who = subject_label(incident.subject, incident.names)
    return f"{incident.cause} {incident.severity} {incident.state} {who} {incident.summary}"


def matches(words: str, text: str) -> bool:
    low = text.lower()
    return all(word in low for word in words.lower().split())


def find(cursor: Cursor, ident: str) -> Incident | None:
    """Return an incident at the selected time; if it is closed, its last state."""
    snapshot = cursor.snapshot
    known = snapshot.incidents if snapshot else ()
    if found := next((i for i in known if i.id == ident), None):
        return found
    events = cursor.timeline.events_of(ident, cursor.at)
    return events[-1].incident if events else None
