"""The sentences about one incident in notifications that people read."""

from collections.abc import Iterable, Iterator
from datetime import UTC
from typing import Final

from etcdscope.agent.sinks.notification import Notification
from etcdscope.core.diagnose.lifecycle.wording import RECOVERING
from etcdscope.model.incident import OTHER_CLUSTER, EventKind, Incident, Step
from etcdscope.model.public.retrospect import began_at, over_at
from etcdscope.model.runbook import outline
from etcdscope.model.text.formatting import elapsed, moment, numbered_steps
from etcdscope.model.text.impact import ALIKE_SECONDS, impact_text
from etcdscope.model.text.incident_body import Topic, incident_body
from etcdscope.model.text.printable import one_line
from etcdscope.model.title import capitalized

MAX_CONTEXT_CHARACTERS: Final = 300
MAX_SCOPE_CHARACTERS: Final = 200
# Only a summary that stands in for a missing title can be longer.
MAX_HEADLINE_CHARACTERS: Final = 200
MAX_STILL_OPEN: Final = 3
RESOLVED: Final = "Resolved"
_IS_OVER: Final = "The fault itself is over."
_END_LABELS: Final = {
    "removal": "Removed",
    "threshold": "Threshold changed",
    "timeout": "Closed",
    "closure": "Closed as intended",
}


def title(message: Notification) -> str:
    """Return the cluster, the state of the incident, and one sentence that is never cut."""
    cluster = one_line(message.cluster_title, MAX_SCOPE_CHARACTERS)
    late = f" (delayed by {elapsed(message.delay.seconds)})" if message.delay else ""
    return f"[{cluster}] {state(message)}{late}: {headline(message)}"


def headline(message: Notification) -> str:
    """Return the effect and the cause. An end begins with the present, if that is known."""
    incident, present = message.about, message.present
    parts = incident.worded
    if message.delay and message.delay.outdated:
        sentence = parts.past
    elif not _is_over(message):
        sentence = parts.present
    elif incident.title_parts is None or incident.ended_by not in ("recovery", "removal"):
        sentence = parts.past
    elif incident.note.startswith(OTHER_CLUSTER):
        sentence = parts.past  # that another cluster is healthy is no recovery
    elif present.healthy:
        sentence = f"etcd is healthy again; {parts.cause.past}"
    elif present.still_open:
        sentence = f"{capitalized(parts.cause.past)}, which is over, but another problem remains"
    else:
        sentence = parts.past
    return one_line(sentence) if len(sentence) <= MAX_HEADLINE_CHARACTERS else incident.cause


def _is_over(message: Notification) -> bool:
    """An end can also be due to a setting, while the fault is still there."""
    incident = message.about
    return message.resolved and not incident.accepted and incident.ended_by != "threshold"


def state(message: Notification) -> str:
    """Return the kind of message. Only the end of the fault itself is called resolved."""
    incident = message.about
    if incident.merged_into:
        return "Continues in another incident"
    if message.kind is EventKind.CLOSED:
        return "Accepted" if incident.accepted else _END_LABELS.get(incident.ended_by, RESOLVED)
    if message.state.past:
        return f"{incident.severity}, over"
    if message.reminder:
        return f"{incident.severity}, still open"
    if message.kind is EventKind.CHANGED:
        return f"Update, {incident.severity}"
    return str(incident.severity)


def brief_details(message: Notification, command: str = "{}") -> list[str]:
    """Return the lines below the title in a chat: what is broken, the impact, and one step."""
    incident = message.about
    if message.kind is EventKind.CLOSED:
        return _with_context(message, [_ending(incident), _past(message), *_present(message)])
    if message.state.past:  # the steps are for a fault that is present
        return _with_context(message, [impact_text(incident.disruptions, over=True), _IS_OVER])
    lines = [summary(message), *impact(incident), *first_step(incident, command)]
    return _with_context(message, lines)


def versions(message: Notification, command: str) -> Iterator[list[str]]:
    """Yield the text for a chat, and then shorter versions that keep the step."""
    yield brief_details(message, command)
    if message.kind is not EventKind.CLOSED and not message.state.past:
        step = [*map(one_line, first_step(message.about, command))]
        yield _with_context(message, [*impact(message.about), *step])
        yield step


def full_details(message: Notification, command: str) -> list[str]:
    """Return the lines of an e-mail. The start of an incident has all evidence and all steps."""
    incident = message.about
    if message.kind is not EventKind.OPENED or message.state.past:
        return brief_details(message, command)
    steps = numbered_steps(incident.runbook, command)
    lines = [summary(message), *impact(incident), *reasons(incident), *steps]
    return _with_context(message, lines)


def summary(message: Notification) -> str:
    """Return the whole summary, unless the title has it."""
    text = one_line(message.about.summary).removesuffix(".")
    if message.kind is EventKind.OPENED:  # its reader has not heard of the fault yet
        text = text.replace(RECOVERING, "")
    if unnamed := message.present.unnamed:
        text += f". Also: {one_line(', '.join(unnamed))}"
    return "" if title(message).endswith(text) else f"{text}."


def _past(message: Notification) -> str:
    """The numbers in the summary of a fault that is over would read like the present."""
    incident = message.about
    if not (_is_over(message) and incident.title_parts):
        return summary(message) and f"It was: {summary(message)}"
    return impact_text(incident.disruptions, over=True)


def _present(message: Notification) -> Iterator[str]:
    present = message.present
    yield from (f"Still open: {one}." for one in present.still_open[:MAX_STILL_OPEN])
    if (more := len(present.still_open) - MAX_STILL_OPEN) > 0:
        yield f"Still open: {more} more."
    if present.verdict:
        yield f"Now: {present.verdict}"


def impact(incident: Incident) -> list[str]:
    return incident_body(incident).labelled(Topic.IMPACT)


def _ending(incident: Incident) -> str:
    return f"Recovered. {incident.note}" if incident.ended_by == "recovery" else incident.note


def _with_context(message: Notification, lines: Iterable[str]) -> list[str]:
    incident = message.about
    labels = (f"{name}={value}" for name, value in message.thread.labels.items())
    cluster_id = [f"cluster_id={incident.cluster}"] if message.thread.alias else []
    context = ", ".join((f"cause={incident.cause}", *cluster_id, *labels))
    return [
        *(one_line(line) for line in (_lateness(message), *lines) if line),
        one_line(f"{_times(message)} · {context}", MAX_CONTEXT_CHARACTERS),
    ]


def _lateness(message: Notification) -> str:
    if message.delay is None:
        return ""
    newer = ", and a newer one follows" * message.delay.outdated
    return f"This message is late: it was written at {utc_time(message.at)}{newer}."


def _times(message: Notification) -> str:
    incident, began = message.about, began_at(message.about)
    times = f"Started {utc_time(began)}"
    if (outage := incident.outage_began_at) and outage - began >= ALIKE_SECONDS:
        times += f", the outage {utc_time(outage)}"
    if message.resolved and incident.closed_at and incident.ended_by == "recovery":
        times += f", ended {utc_time(over_at(incident, incident.closed_at))}"
    return times


def first_step(incident: Incident, command: str) -> Iterator[str]:
    """Yield the first step and its command. A destructive procedure is never quoted in part."""
    grouped = outline(incident.runbook)
    if not grouped.steps:
        return
    step = grouped.steps[0]
    if step.destructive:
        # `check` prints the steps for the present state, and `explain` only the general ones.
        check = next((one.run for one in grouped.verification if one.run), "")
        step = Step(
            "Read the whole procedure before you change anything, because it can delete data.",
            check or f"etcdscope explain {incident.cause}",
        )
    yield f"First step: {step.say}"
    if step.run:
        yield command.format(step.run)


def utc_time(at: float) -> str:
    """Format a time for readers whose time zone is unknown."""
    return f"{moment(at, UTC):%Y-%m-%d %H:%M:%S} UTC"


def reasons(incident: Incident) -> Iterator[str]:
    """Yield the evidence that supports the cause, a line each."""
    yield from (f"• {text}" for text in incident_body(incident).texts(Topic.EVIDENCE))


def header_text(text: str, max_length: int) -> str:
    """Return text for a header, in which ``=?`` would begin an encoded word (RFC 2047)."""
    return one_line(text, max_length).replace("=?", "= ?")
