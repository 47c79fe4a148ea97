"""The text of ``check`` and ``watch``: verdict, evidence, impact and runbook. Pure functions.

``width`` is None for pipes and files, whose lines are not wrapped.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import tzinfo
from itertools import groupby
from math import ceil

from rich.text import Text

from etcdscope.core.detect.status.wording import NO_MEMBER_SERVES
from etcdscope.model.changes.wording import plural
from etcdscope.model.cluster_facts import down_members, version_and_backup, versions_of
from etcdscope.model.finding import BlindSpot, Severity
from etcdscope.model.incident import (
    Event,
    EventKind,
    Incident,
    Level,
    Verdict,
    needing_attention,
)
from etcdscope.model.public.retrospect import lasted, present_outage_since
from etcdscope.model.records import replace
from etcdscope.model.status import Condition
from etcdscope.model.text.accepted import acceptance_note
from etcdscope.model.text.formatting import (
    certainty,
    clock,
    day,
    elapsed,
    join_with_and,
    member_name,
    subject_label,
    zone_name,
)
from etcdscope.model.text.incident_body import Body, BodyEntry, Section, Topic, incident_body
from etcdscope.output.terminal.lines import (
    EMPTY,
    WrappedLine,
    command_line,
    fold,
    indented,
    line,
    step_lines,
)
from etcdscope.output.terminal.members import margin_and_quorum, rows
from etcdscope.output.terminal.symbols import (
    BLIND,
    DIM,
    LEVELS,
    OK,
    SEVERITIES,
    Sign,
    incident_sign,
)

# Above this confidence, other possible causes are not shown.
SURE = 0.9
# Blind spots name this many hidden causes, and count the others.
NAMED = 4
# Longer output scrolls the verdict out of a terminal of 24 lines, so `check` repeats it last.
SCREEN_LINES = 22
# Columns of the event's name in `watch`; the following lines are indented to it.
WORD = 8
INDENT = len("00:00:00  X ")
# The sign and the words before an entry under "why".
_MARKS = {
    Topic.EVIDENCE: ("+", ""),
    Topic.AGAINST: ("−", ""),
    Topic.RULED_OUT: ("−", "not "),
    Topic.EFFECTS: ("→", "explains "),
    Topic.OTHER_CAUSES: ("~", "or "),
    Topic.TEST: ("?", "to decide: "),
}


# --- check -------------------------------------------------------------------------------------


def check(
    verdict: Verdict,
    incidents: Sequence[Incident],
    blind_spots: Sequence[BlindSpot],
    *,
    notices: Sequence[str] = (),
    at: float,
    began: float | None = None,
    width: int | None = None,
    zone: tzinfo | None = None,
    verbose: bool = False,
) -> list[Text]:
    """Return all that ``check`` has found; ``brief`` has the short form for faults.

    ``began``: when it started.
    """
    how_to_expand = "" if verbose else "--verbose shows their steps"
    lines = [verdict_line(verdict.level, verdict.sentence), *_cluster_facts(verdict, at), EMPTY]
    for incident in needing_attention(incidents):
        sign = SEVERITIES[incident.severity]
        repeated = verdict.sentence.startswith(incident.summary)
        title = [] if repeated else [title_line(sign, f"{incident.summary}.", f"bold {sign.style}")]
        about = about_incident(incident, at, zone, began)
        body = [line("  ", about), *indented(explanation(incident, how_to_expand=how_to_expand), 2)]
        lines += [*title, *body, EMPTY]
    lines += [*members, EMPTY] if (members := rows(verdict, incidents, width)) else []
    notes = [i for i in incidents if i.severity is Severity.INFO and not i.accepted]
    for part in (
        [note_line(i) for i in notes],
        [one for i in incidents if i.accepted for one in accepted_lines(i)],
        blind_spot_lines(blind_spots, verdict.names),
        [line("  note: ", notice) for notice in notices],
    ):
        lines += [*part, EMPTY] if part else []
    while lines[-1] == EMPTY:
        lines.pop()
    printed = fold(lines, width)
    if width is not None and screen_lines(printed, width) > SCREEN_LINES:
        printed += fold([EMPTY, lines[0]], width)
    return printed


def screen_lines(printed: Sequence[Text], width: int) -> int:
    """Return the lines that a terminal needs; it wraps the commands itself."""
    return sum(max(ceil(text.cell_len / width), 1) for text in printed)


def verdict_line(level: Level, sentence: str) -> WrappedLine:
    sign = LEVELS[level]
    return title_line(sign, sentence, "bold" if sign is BLIND else f"bold {sign.style}")


def title_line(sign: Sign, sentence: str, style: str) -> WrappedLine:
    return WrappedLine(Text(f"{sign.shape} ", style), Text(sentence, style))


def _cluster_facts(verdict: Verdict, at: float) -> list[WrappedLine]:
    known = [
        f"cluster {verdict.cluster}" if verdict.cluster else "",
        f"term {verdict.term}" if verdict.term is not None else "",
        margin_and_quorum(verdict) if verdict.voters else "",
    ]
    texts = " · ".join(filter(None, known)), facts_of_check(verdict, at)
    return [line("  ", (text, DIM)) for text in texts if text]


def facts_of_check(verdict: Verdict, at: float) -> str:
    """Return the versions and the last backup; nothing if neither cluster nor backup was seen."""
    is_unmonitored = verdict.backup is None or verdict.backup.state == "not-monitored"
    if is_unmonitored and not verdict.members:
        return ""
    return version_and_backup(versions_of(verdict), verdict.backup, at)


def accepted_lines(incident: Incident) -> list[WrappedLine]:
    about = f"{cause_label(incident)} · {acceptance_note(incident)}"
    return [note_line(incident), line("    ", (about, DIM))]


def note_line(incident: Incident) -> WrappedLine:
    sign = incident_sign(incident)
    return WrappedLine(
        Text.assemble("  ", (sign.shape, sign.style), " "), Text(f"{incident.summary}.")
    )


# --- an incident -------------------------------------------------------------------------------


def about_incident(
    incident: Incident, at: float, zone: tzinfo | None, began: float | None = None
) -> Text:
    """Return confidence, cause and start. A start after ``began`` is only our first look at it."""
    words = [certainty(incident.confidence), cause_label(incident)]
    outage = present_outage_since(incident)
    since, seconds = (outage, at - outage) if outage else (incident.since, lasted(incident, at))
    if began is None or since < began:
        ago = f" ({elapsed(seconds)})" if seconds >= 1.0 else ""
        what = "outage since" if outage else "since"
        words.append(f"{what} {clock(since, zone)} {zone_name(since, zone)}{ago}")
    if incident.accepted:
        words.append(acceptance_note(incident))
    return Text(" · ".join(words), style=DIM)


def cause_label(incident: Incident) -> str:
    if incident.subject.kind in ("cluster", "self"):
        return incident.cause
    return f"{incident.cause} on {subject_label(incident.subject, incident.names)}"


def explanation(incident: Incident, *, how_to_expand: str = "") -> list[WrappedLine]:
    """Return the body of an incident.

    ``how_to_expand``: if there is a way, each alternative is one line without its steps.
    """
    lines: list[WrappedLine] = []
    for heading, parts in groupby(shown_body(incident).sections, key=lambda part: part.heading):
        sections = list(parts)
        if how_to_expand and sections[0].topic is Topic.ALTERNATIVES:
            folded = [folded_alternative(one) for one in sections[0].entries]
            lines += section(f"{heading} ({how_to_expand})", folded)
        else:
            lines += section(heading, entry_lines(sections))
    return lines


def shown_body(incident: Incident) -> Body:
    """Leave out the doubts about a cause that is almost certain, and the proof of a past repair."""
    if incident.confidence >= SURE:
        incident = replace(incident, alternatives=(), test=None)
    topics = (topic for topic in Topic if incident.open or topic is not Topic.VERIFICATION)
    return Body(tuple(incident_body(incident).select(*topics)))


def section(title: str, lines: list[WrappedLine]) -> list[WrappedLine]:
    return [line("", (title, "bold")), *lines] if lines else []


def entry_lines(sections: Iterable[Section]) -> list[WrappedLine]:
    return [text for one in sections for entry in one.entries for text in _entry(one.topic, entry)]


def _entry(topic: Topic, entry: BodyEntry) -> Iterator[WrappedLine]:
    if topic not in _MARKS:
        yield from step_lines(entry.label, entry)
        yield from (text for step in entry.steps for text in step_lines(step.label, step, "    "))
        return
    mark, words = _MARKS[topic]
    yield line(f"  {mark} ", words, entry.say, (entry.source and f"  {entry.source}", DIM))
    if entry.run:
        yield command_line("       ", entry.run)


def folded_alternative(entry: BodyEntry, where: str = "") -> WrappedLine:
    length = f" ({plural(len(entry.steps), 'step')}{where})"
    return line(f"  {entry.label} ", entry.say, (length, DIM))


# --- blind spots ---------------------------------------------------------------------------------


def grouped(spots: Iterable[BlindSpot]) -> list[list[BlindSpot]]:
    """Group blind spots that differ only in their subject."""
    groups: dict[tuple[str, str, str], list[BlindSpot]] = {}
    for spot in spots:
        groups.setdefault((spot.source, spot.why, spot.remedy), []).append(spot)
    return list(groups.values())


def unobserved(group: Sequence[BlindSpot], names: Mapping[str, str]) -> str:
    """Return source, subjects, reason and remedy of similar blind spots."""
    subjects = join_with_and(sorted(subject_label(spot.subject, names) for spot in group))
    return _blind(group[0], subjects)


def blind_spot_lines(spots: Iterable[BlindSpot], names: Mapping[str, str]) -> list[WrappedLine]:
    return [one for group in grouped(spots) for one in group_lines(group, names)]


def group_lines(
    group: Sequence[BlindSpot], names: Mapping[str, str], most: int = NAMED
) -> list[WrappedLine]:
    """Return the lines of similar blind spots. ``most``: how many hidden causes to name."""
    first = group[0]
    lines = [line("  blind spot: ", unobserved(group, names))]
    if first.hides:
        lines.append(
            line("              ", (f"cannot detect {_first_causes(first.hides, most)}", DIM))
        )
    return lines


def _blind(spot: BlindSpot, subject: str) -> str:
    remedy = f"; {spot.remedy}" if spot.remedy else ""
    return f"{spot.source} of {subject} ({spot.why.rstrip('.')}{remedy})"


def _first_causes(causes: Sequence[str], most: int = NAMED) -> str:
    more = f" and {len(causes) - most} more" if len(causes) > most else ""
    return ", ".join(causes[:most]) + more


# --- watch ---------------------------------------------------------------------------------------


class EventPrinter:
    """Prints events as lines, and remembers the last ones to avoid repetitions."""

    def __init__(self, zone: tzinfo | None = None) -> None:
        self._zone = zone
        self._name = ""
        self._day = ""
        self._causes: dict[str, str] = {}
        self._verdicts: dict[str, str] = {}
        self._faults: dict[
            str, str
        ] = {}  # the cluster's name, by open warning or critical incident

    def lines(
        self, events: Iterable[Event], width: int | None = None, name: str = ""
    ) -> list[Text]:
        """Return the lines of these events. ``name``: of the cluster, if there are several."""
        lines: list[WrappedLine] = []
        self._name = f"{name}: " if name else ""
        for event in events:
            if (today := day(event.at, self._zone)) != self._day:
                self._day = today
                lines.append(line("", (f"{today} {zone_name(event.at, self._zone)}", DIM)))
            lines += self._event(event)
        return fold(lines, width)

    def _event(self, event: Event) -> list[WrappedLine]:
        if event.verdict is not None:
            return self._verdict(event, event.verdict)
        if event.blind_spot is not None:
            return self._blind_spot(event, event.blind_spot)
        assert event.incident is not None
        return self._incident(event, event.incident)

    def _verdict(self, event: Event, verdict: Verdict) -> list[WrappedLine]:
        """Return the state of the cluster, unless the text has not changed."""
        text = _state(verdict, explained=self._name in self._faults.values())
        if text == self._verdicts.get(self._name):
            return []
        self._verdicts[self._name] = text
        return [self._first(event, LEVELS[verdict.level], str(verdict.level), Text(text))]

    def _blind_spot(self, event: Event, spot: BlindSpot) -> list[WrappedLine]:
        subject = subject_label(spot.subject, event.names)
        if event.kind is EventKind.SIGHTED:
            body = Text(f"{spot.source} of {subject} can be observed again")
            return [self._first(event, OK, "visible", body)]
        lines = [self._first(event, BLIND, "blind", Text(_blind(spot, subject)))]
        if spot.hides:
            lines.append(
                self._continuation(Text(f"cannot detect {_first_causes(spot.hides)}", style=DIM))
            )
        return lines

    def _incident(self, event: Event, incident: Incident) -> list[WrappedLine]:
        if event.kind is EventKind.CLOSED:
            self._causes.pop(incident.id, None)
            self._faults.pop(incident.id, None)
            body = Text(f"{cause_label(incident)}: {incident.note or 'resolved'}")
            if incident.merged_into:
                return [self._first(event, SEVERITIES[incident.severity], "merged", body)]
            word = "resolved" if incident.ended_by in ("", "recovery") else "closed"
            return [self._first(event, OK, word, body)]
        known = self._causes.get(incident.id)
        self._causes[incident.id] = incident.cause
        if needing_attention([incident]):
            self._faults[incident.id] = self._name
        else:
            self._faults.pop(incident.id, None)
        changed = "" if event.kind is EventKind.OPENED else "update: "
        body = Text.assemble(changed, (incident.summary, "bold"))
        word = "accepted" if incident.accepted else str(incident.severity)
        lines = [
            self._first(event, incident_sign(incident), word, body),
            self._continuation(about_incident(incident, event.at, self._zone)),
        ]
        if known != incident.cause and incident.severity > Severity.INFO:
            how_to_expand = "check --verbose shows their steps"
            lines += indented(explanation(incident, how_to_expand=how_to_expand), INDENT)
        return lines

    def _first(self, event: Event, sign: Sign, word: str, body: Text) -> WrappedLine:
        head = Text.assemble(
            clock(event.at, self._zone),
            "  ",
            (f"{sign.shape} {word:{WORD}}", sign.style),
            "  ",
        )
        return WrappedLine(head, Text.assemble((self._name, "bold"), body) if self._name else body)

    def _continuation(self, body: Text) -> WrappedLine:
        return WrappedLine(Text(" " * INDENT), body)


def _state(verdict: Verdict, *, explained: bool) -> str:
    """Return the state of the cluster. ``explained``: an incident has its own line."""
    if verdict.level in (Level.OK, Level.UNKNOWN) or not explained:
        return verdict.sentence
    term = f" (term {verdict.term})" if verdict.term else ""
    name = member_name(verdict.leader, verdict.names)
    has_leader = any((s.name, s.state) == ("quorum", "good") for s in verdict.vital_signs)
    is_seen = any(member.condition == Condition.LEADERLESS for member in verdict.members)
    is_unproven = verdict.level is Level.WARNING and not is_seen
    leaderless = (
        "leader unknown" if has_leader or is_unproven or not verdict.voters else "no leader"
    )
    leads = f"leader {name}{term}" if verdict.leader else leaderless
    # Followers notice after the election timeout, about a second, that their leader is gone.
    if condition := down_members(verdict).get(verdict.leader):
        leads = f"leader {name}{term} is {condition}, no successor yet"
    is_outage = verdict.sentence.startswith(NO_MEMBER_SERVES)
    return f"{NO_MEMBER_SERVES}: " * is_outage + f"{leads}, {margin_and_quorum(verdict)}"
