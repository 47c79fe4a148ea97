"""The sentences about one incident in notifications that people read."""

from collections.abc import Iterable, Iterator
from datetime import UTC
from typing import Final

from etcdscope.model.incident import EventKind, Incident, Step
from etcdscope.model.remedy import MANUAL_STEPS_FOLLOW
from etcdscope.model.text.formatting import elapsed, format_evidence, moment, numbered_steps
from etcdscope.model.text.printable import one_line
from etcdscope.sinks.headline import MAX_TITLE_CHARACTERS, headline
from etcdscope.sinks.notification import Notification

MAX_CONTEXT_CHARACTERS: Final = 300
MAX_SCOPE_CHARACTERS: Final = 200
# A long name of a cluster makes the title longer, and not the headline useless.
_MIN_HEADLINE_CHARACTERS: Final = 40
RESOLVED: Final = "Resolved"
_END_LABELS: Final = {
    "removal": "Removed",
    "threshold": "Threshold changed",
    "timeout": "Closed",
    "closure": "Closed as intended",
}


def title(message: Notification) -> str:
    """Return the cluster, the state of the incident, and what is broken."""
    start = f"[{one_line(message.cluster_title, MAX_SCOPE_CHARACTERS)}] {state(message)}: "
    max_length = max(MAX_TITLE_CHARACTERS - len(start), _MIN_HEADLINE_CHARACTERS)
    return start + headline(message.about, max_length)


def state(message: Notification) -> str:
    """Return the kind of message. Only the end of the fault itself is called resolved."""
    incident = message.about
    if incident.merged_into:
        return "Continues in another incident"
    if message.kind is EventKind.CLOSED:
        return "Accepted" if incident.accepted else _END_LABELS.get(incident.ended_by, RESOLVED)
    if message.reminder:
        return f"{incident.severity}, still open"
    if message.kind is EventKind.CHANGED:
        return f"Update, {incident.severity}"
    return str(incident.severity)


def brief_details(message: Notification, command: str = "{}") -> list[str]:
    """Return the lines below the title in a chat: what is broken, the impact, and one step."""
    incident = message.about
    summary = _summary(message)
    if message.kind is EventKind.CLOSED:
        return _with_context(message, [_ending(incident), summary and f"It was: {summary}"])
    return _with_context(message, [summary, _impact(incident), *first_step(incident, command)])


def versions(message: Notification, command: str) -> Iterator[list[str]]:
    """Yield the text for a chat, and then shorter versions that keep the step."""
    yield brief_details(message, command)
    if message.kind is not EventKind.CLOSED:
        step = [*map(one_line, first_step(message.about, command))]
        yield _with_context(message, [_impact(message.about), *step])
        yield step


def full_details(message: Notification, command: str) -> list[str]:
    """Return the lines of an e-mail. The start of an incident has all evidence and all steps."""
    incident = message.about
    if message.kind is not EventKind.OPENED:
        return brief_details(message, command)
    steps = numbered_steps(incident.runbook, command)
    lines = [_summary(message), _impact(incident), *reasons(incident), *steps]
    return _with_context(message, lines)


def _summary(message: Notification) -> str:
    """Return the whole summary, unless the title has it."""
    summary = one_line(message.about.summary)
    return "" if title(message).endswith(summary) else f"{summary.removesuffix('.')}."


def _impact(incident: Incident) -> str:
    return incident.impact and f"Impact: {incident.impact}"


def _ending(incident: Incident) -> str:
    note = f"Recovered. {incident.note}" if incident.ended_by == "recovery" else incident.note
    began, ended = incident.outage_began_at, incident.outage_ended_at
    if not (began and ended):
        return note
    if incident.accepted and not note.endswith((".", "!", "?")):
        note += "."
    return f"{note} The outage lasted {elapsed(ended - began)}."


def _with_context(message: Notification, lines: Iterable[str]) -> list[str]:
    incident = message.about
    started = f"Started {utc_time(incident.since)}"
    if incident.outage_began_at:
        started += f", the outage {utc_time(incident.outage_began_at)}"
    labels = (f"{name}={value}" for name, value in message.thread.labels.items())
    context = ", ".join((f"cause={incident.cause}", *labels))
    return [
        *(one_line(line) for line in lines if line),
        one_line(f"{started} · {context}", MAX_CONTEXT_CHARACTERS),
    ]


def first_step(incident: Incident, command: str) -> Iterator[str]:
    """Yield the first step and its command. A destructive procedure is never quoted in part."""
    if not incident.runbook:
        return
    step = incident.runbook[0]
    if step.destructive:
        step = Step(
            "Read the whole procedure before you change anything, because it can delete data.",
            f"etcdscope explain {incident.cause}",
        )
    yield f"First step: {step.say.removesuffix(MANUAL_STEPS_FOLLOW)}"
    if step.run:
        yield command.format(step.run)


def utc_time(at: float) -> str:
    """Format a time for readers whose time zone is unknown."""
    return f"{moment(at, UTC):%Y-%m-%d %H:%M:%S} UTC"


def reasons(incident: Incident) -> Iterator[str]:
    """Yield the evidence that supports the cause, a line each."""
    for evidence in incident.evidence:
        if evidence.for_:
            yield f"• {format_evidence(evidence, incident.names)}"


def header_text(text: str, max_length: int) -> str:
    """Return text for a header, in which ``=?`` would begin an encoded word (RFC 2047)."""
    return one_line(text, max_length).replace("=?", "= ?")
