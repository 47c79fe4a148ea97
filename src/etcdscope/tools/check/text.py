"""What ``check`` prints about faults without ``--verbose``. Pure functions.

One fault fits a terminal of 80×24. Several are printed in the order in which their steps are to
be run, and the last screen has the verdict and the first step.
"""

from collections.abc import Iterator, Sequence
from datetime import tzinfo

from msgspec import Struct
from rich.cells import cell_len
from rich.text import Text

from etcdscope.core.diagnose.sentence import headline_incident
from etcdscope.model.changes.wording import plural
from etcdscope.model.finding import BlindSpot, Severity
from etcdscope.model.incident import Incident, Level, Step, Verdict, needing_attention
from etcdscope.model.records import replace
from etcdscope.model.runbook import outline
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import join_with_and, subject_label
from etcdscope.model.text.incident_body import DOUBTS, REASONS, WHAT_TO_DO, WHY, Body, Topic
from etcdscope.output.terminal.lines import (
    EMPTY,
    WrappedLine,
    fold,
    indented,
    line,
    runbook_lines,
)
from etcdscope.output.terminal.members import members_in_one_line
from etcdscope.output.terminal.symbols import DIM, SEVERITIES
from etcdscope.output.terminal.text import (
    about_incident,
    accepted_lines,
    blind_spot_lines,
    cause_label,
    entry_lines,
    facts_of_check,
    folded_alternative,
    note_line,
    screen_lines,
    section,
    shown_body,
    title_line,
    verdict_line,
)

# The last of the 24 rows is for the prompt. A pipe and a narrower terminal get the same text.
COLUMNS, ROWS = 80, 23
# More evidence than this delays the steps, even where it fits.
MOST_EVIDENCE = 3
EVERYTHING = "--verbose shows everything."
READ_FIRST = "These steps can delete data. Read them all {where} before you begin."


class _Shown(Struct, frozen=True, kw_only=True):
    """How much is printed. ``steps`` and ``evidence`` count from the first one.

    ``row_for_facts``: otherwise the version and the last backup share the last row.
    """

    steps: int
    evidence: int = 0
    title: bool = False
    row_for_facts: bool = False
    gaps: bool = False
    doubt: bool = False
    alternatives: bool = False
    notices: bool = False
    notes: bool = False
    blind_spots: bool = False
    verification: bool = False
    impact: bool = False


class _Report(Struct, frozen=True):
    """The result of a check, and the ``columns`` of the screen that it has to fit."""

    verdict: Verdict
    incidents: Sequence[Incident]
    blind_spots: Sequence[BlindSpot]
    notices: Sequence[str]
    at: float
    began: float | None
    zone: tzinfo | None
    columns: int

    @property
    def faults(self) -> list[Incident]:
        return needing_attention(self.incidents)

    def fits(self, lines: Sequence[WrappedLine]) -> bool:
        return screen_lines(fold(lines, self.columns), self.columns) <= ROWS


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
) -> list[Text]:
    """Return the text for incidents of which at least one needs attention."""
    columns = max(width or COLUMNS, COLUMNS)
    report = _Report(verdict, incidents, blind_spots, notices, at, began, zone, columns)
    return fold(_one_fault(report) if len(report.faults) == 1 else _several_faults(report), width)


# --- one fault ---------------------------------------------------------------------------------


def _one_fault(report: _Report) -> list[WrappedLine]:
    """Begin with what is never left out, and add each further part that still fits."""
    (fault,) = report.faults
    steps = outline(fault.runbook).steps
    shown = _Shown(steps=_through_first_command(steps))

    def add(more: _Shown) -> _Shown:
        return more if report.fits(_screen(report, fault, more)) else shown

    shown = add(replace(shown, title=True))
    shown = add(replace(shown, steps=len(steps)))
    shown = add(replace(shown, evidence=1))
    shown = add(replace(shown, row_for_facts=True))
    for count in _places_to_stop(steps, after=shown.steps):
        shown = add(replace(shown, steps=count))
    shown = add(replace(shown, doubt=True))
    shown = add(replace(shown, alternatives=True))
    shown = add(replace(shown, gaps=True))
    shown = add(replace(shown, notices=True))
    shown = add(replace(shown, notes=True))
    if report.verdict.level is Level.UNKNOWN:  # the blind spots are then what has to be repaired
        shown = add(replace(shown, blind_spots=True))
    for count in range(2, MOST_EVIDENCE + 1):
        shown = add(replace(shown, evidence=count))
    shown = add(replace(shown, verification=True))
    shown = add(replace(shown, impact=True))
    lines = _screen(report, fault, shown)
    return lines if report.fits(lines) else [*lines, EMPTY, *_head(report, titled=False)]


def _through_first_command(steps: Sequence[Step]) -> int:
    """Return the number of steps that are always shown."""
    with_command = (number for number, step in enumerate(steps, 1) if step.run)
    instructions = (number for number, step in enumerate(steps, 1) if not _introduces(step))
    return next(with_command, next(instructions, len(steps)))


def _places_to_stop(steps: Sequence[Step], *, after: int) -> Iterator[int]:
    """Yield the numbers of steps after which neither a heading nor a procedure is left open."""
    for count in range(after + 1, len(steps)):
        if not (_introduces(steps[count - 1]) or _splits_a_procedure(steps, count)):
            yield count


def _introduces(step: Step) -> bool:
    return step.heading or bool(step.branch)


def _splits_a_procedure(steps: Sequence[Step], count: int) -> bool:
    return 0 < count < len(steps) and steps[count - 1].destructive and steps[count].destructive


def _screen(report: _Report, fault: Incident, shown: _Shown) -> list[WrappedLine]:
    gap = [EMPTY] * shown.gaps
    title = [] if _is_in_verdict(fault, report.verdict) else [_fault_title(fault)]
    body = _fault_lines(report, fault, shown)
    return [*_head(report, titled=shown.title), *gap, *title, *body, *gap, *_foot(report, shown)]


# --- several faults ----------------------------------------------------------------------------


def _several_faults(report: _Report) -> list[WrappedLine]:
    """Leave out no step of a fault, since those of the next one may depend on it."""
    shown = _Shown(
        steps=0,
        evidence=1,
        row_for_facts=True,
        doubt=True,
        alternatives=True,
        notices=True,
        notes=True,
    )
    lines = [*_head(report), EMPTY]
    for fault in report.faults:
        all_steps = replace(shown, steps=len(outline(fault.runbook).steps))
        lines += [_fault_title(fault), *_fault_lines(report, fault, all_steps)]
        lines.append(EMPTY)
    lines += _foot(report, shown)
    if report.fits(lines):
        return lines
    first_step = _first_step(report)
    head = _head(report, titled=report.fits([*_head(report), *first_step]))
    return [*lines, EMPTY, *head, *first_step]


def _first_step(report: _Report) -> list[WrappedLine]:
    runbooks = [(fault, outline(fault.runbook).steps) for fault in report.faults]
    total = sum(len(steps) for _, steps in runbooks)
    if not total:
        return []
    fault, steps = next((fault, steps) for fault, steps in runbooks if steps)
    count = _through_first_command(steps)
    lines = _first_steps(steps, count, "above")
    if count < total:
        lines.append(line("  ", f"… Scroll up for {plural(total - count, 'more step')}."))
    heading = f"{WHAT_TO_DO} first, for {cause_label(fault)}"
    return [EMPTY, *indented(section(heading, lines), 2)]


# --- the parts ---------------------------------------------------------------------------------


def _head(report: _Report, *, titled: bool = True) -> list[WrappedLine]:
    """Return the title that a message has, and the verdict.

    The verdict stands alone where it says something else, such as that the fault is ending.
    """
    verdict, fault = report.verdict, headline_incident(report.faults)
    has_title = titled and fault.title_parts and verdict.level is not Level.UNKNOWN
    if not (has_title and _is_in_verdict(fault, verdict)):
        return [verdict_line(verdict.level, verdict.sentence)]
    return [verdict_line(verdict.level, f"{fault.title}."), line("  ", verdict.sentence)]


def _is_in_verdict(fault: Incident, verdict: Verdict) -> bool:
    return fault.summary in verdict.sentence


def _fault_title(fault: Incident) -> WrappedLine:
    sign = SEVERITIES[fault.severity]
    return title_line(sign, f"{fault.summary}.", f"bold {sign.style}")


def _fault_lines(report: _Report, fault: Incident, shown: _Shown) -> list[WrappedLine]:
    body = shown_body(fault)
    about = about_incident(fault, report.at, report.zone, report.began)
    why = entry_lines(body.select(*REASONS))[: shown.evidence]
    why += entry_lines(body.select(*DOUBTS)) if shown.doubt else []
    is_complete = shown.verification and shown.steps == len(body.entries(Topic.STEPS))

    def whole(topic: Topic) -> list[WrappedLine]:
        parts = body.select(topic)
        return [text for one in parts for text in section(one.heading, entry_lines([one]))]

    lines = [
        line("", (WHY, "bold"), (f" ({about.plain})", DIM)) if why else line("", about),
        *why,
        *(whole(Topic.IMPACT) if shown.impact else ()),
        *section(WHAT_TO_DO, _what_to_do(fault, body, shown)),
        *(whole(Topic.VERIFICATION) if is_complete else ()),
    ]
    return indented(lines, 2)


def _what_to_do(fault: Incident, body: Body, shown: _Shown) -> list[WrappedLine]:
    steps, alternatives = outline(fault.runbook).steps, body.entries(Topic.ALTERNATIVES)
    lines = _first_steps(steps, shown.steps, "with --verbose")
    hidden = len(steps) - shown.steps
    listed = alternatives if shown.alternatives and not hidden else []
    left_out = [
        plural(number, noun)
        for number, noun in (
            (hidden, "more step"),
            (len(alternatives) - len(listed), "alternative"),
        )
        if number
    ]
    if left_out:
        lines.append(line("  ", f"… --verbose has {join_with_and(left_out)}."))
    return [*lines, *(folded_alternative(one, " in --verbose") for one in listed)]


def _first_steps(steps: Sequence[Step], count: int, rest: str) -> list[WrappedLine]:
    """Return so many steps. ``rest``: where the others are.

    Half of a destructive procedure leaves a cluster for which a new check has other steps.
    """
    warning = line("  ", (READ_FIRST.format(where=rest), "bold"))
    return [*[warning] * _splits_a_procedure(steps, count), *runbook_lines(steps[:count])]


def _foot(report: _Report, shown: _Shown) -> list[WrappedLine]:
    verdict, room = report.verdict, report.columns - 2
    members = members_in_one_line(verdict, report.faults, room)
    lines = [line("  ", members)] if verdict.members else []
    for incident in report.incidents if shown.notes else ():
        if incident.accepted:
            lines += accepted_lines(incident)
        elif incident.severity is Severity.INFO:
            lines.append(note_line(incident))
    if shown.notices:
        lines += [line("  note: ", notice) for notice in report.notices]
    if shown.blind_spots:
        lines += blind_spot_lines(report.blind_spots, verdict.names)
    facts = facts_of_check(verdict, report.at)
    if facts and shown.row_for_facts:
        lines.append(line("  ", (facts, DIM)))
    ending = f"{facts}." if facts and not shown.row_for_facts else EVERYTHING
    last = ending if shown.blind_spots else _not_seen(report, room, ending)
    return [*lines, line("  ", (last, DIM))]


def _not_seen(report: _Report, room: int, ending: str) -> str:
    """Return one row that names as many sources of blind spots as fit, and counts the others."""
    subjects: dict[str, set[str]] = {}
    for spot in report.blind_spots:
        source = "host data" if spot.source == SourceName.HOST else spot.source
        whose = subjects.setdefault(source, set())
        if spot.subject.kind != "cluster":
            whose.add(subject_label(spot.subject, report.verdict.names))
    if not subjects:
        return ending
    parts = [
        f"{source} of {join_with_and(sorted(whose))}" if whose else source
        for source, whose in subjects.items()
    ]
    for count in range(len(parts), 0, -1):
        others = [f"{len(parts) - count} more"] * (count < len(parts))
        text = f"Not seen: {'; '.join((*parts[:count], *others))}. {ending}"
        if cell_len(text) <= room:
            return text
    return f"Not seen: {plural(len(parts), 'source')} of data. {ending}"
