"""The sentences about one incident in notifications that people read."""

from collections.abc import Iterable, Iterator
from datetime import UTC
from itertools import islice
from typing import Final

from etcdscope.model.incident import EventKind, Incident, Step
from etcdscope.model.text.formatting import format_evidence, moment, numbered_steps
from etcdscope.model.text.printable import one_line
from etcdscope.sinks.notification import Notification

MAX_BRIEF_REASONS: Final = 3
MAX_CONTEXT_CHARACTERS: Final = 300


def title(message: Notification) -> str:
    incident = message.about
    if incident.merged_into:
        return f"Continues in another incident: {incident.summary}"
    if message.kind is EventKind.CLOSED:
        return f"Resolved: {incident.summary}"
    state = f"{incident.severity}, still open" if message.reminder else incident.severity
    return f"{state}: {incident.summary}"


def scope(message: Notification) -> str:
    return message.cluster_title if message.thread.agent else f"cluster {message.cluster_title}"


def brief_details(message: Notification, command: str = "{}") -> list[str]:
    """Return the lines below the title in a chat, the most important first."""
    incident = message.about
    if message.kind is EventKind.CLOSED:
        return _after_context(message, [incident.note])
    evidence = reasons(incident) if message.kind is EventKind.OPENED else ()
    lines = [*first_step(incident, command), incident.impact, *islice(evidence, MAX_BRIEF_REASONS)]
    return _after_context(message, lines)


def full_details(message: Notification, command: str) -> list[str]:
    """Return the lines of an e-mail. The start of an incident has all evidence and all steps."""
    incident = message.about
    if message.kind is not EventKind.OPENED:
        return brief_details(message, command)
    steps = numbered_steps(incident.runbook, command)
    return _after_context(message, [incident.impact, *reasons(incident), *steps])


def _after_context(message: Notification, lines: Iterable[str]) -> list[str]:
    labels = (f"{name}={value}" for name, value in message.thread.labels.items())
    context = ", ".join((f"cause={message.about.cause}", *labels))
    return [
        one_line(context, MAX_CONTEXT_CHARACTERS),
        f"Started {utc_time(message.about.since)}",
        *(one_line(line) for line in lines if line),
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
    yield f"First step: {step.say}"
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


def header_text(text: str, longest: int) -> str:
    """Return text for a header, in which ``=?`` would begin an encoded word (RFC 2047)."""
    return one_line(text, longest).replace("=?", "= ?")
