"""What holds for the text of every message, whether or not its receiver waits."""

import re

from etcdscope.agent.sinks import wording
from etcdscope.agent.sinks.notification import Notification, NotificationThread
from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind

JARGON = re.compile(
    r"\b(voters?|margin|(pre-)?candidates?|serializable|linearizable)\b(?![-=])", re.IGNORECASE
)
# A sentence that was cut ends with a word that needs another, or within a parenthesis.
CUT = re.compile(r"(\b(also|and|but|or|the|a|of|is|are|was|were)|[,:;…(])\.?$", re.IGNORECASE)
PRESENT_TENSE = re.compile(r"\b(is|are|has|have|cannot|can|does)\b")
PRESENT_STATES = ("etcd is healthy again; ", ", which is over, but another problem remains")
MAX_TITLE_CHARACTERS = 140


def messages_of(run):
    """Yield what the chat got, and what a receiver without waits would get."""
    yield from (message for _, message in run.chat)
    for event in run.events:
        if event.incident and event.incident.severity > Severity.INFO:
            yield Notification.of(event, NotificationThread(cluster="prod"))


def wording_violations(run):
    for message in messages_of(run):
        for fault in (*_faults_of_title(message), *_faults_of_text(message)):
            yield f"{fault}: {wording.title(message)} / {wording.brief_details(message)}"


def _faults_of_title(message):
    title, incident = wording.headline(message), message.about
    if incident.title_parts is None:
        yield "no title"
    if CUT.search(title) or ". " in title or len(title) > MAX_TITLE_CHARACTERS:
        yield "not one whole sentence"
    if JARGON.search(title):
        yield "jargon in the title"
    if wording.state(message) == wording.RESOLVED:
        rest = title.removeprefix(PRESENT_STATES[0]).removesuffix(PRESENT_STATES[1])
        if PRESENT_TENSE.search(rest):
            yield "an end speaks of the fault in the present"
    elif message.kind is not EventKind.CLOSED:
        if "cannot save changes" in title and incident.severity < Severity.CRITICAL:
            yield "an outage is no warning"
        if re.search("one failure away|fewer failures", title) and wording.summary(
            message
        ).startswith(("No member completes", "Quorum lost")):
            yield "the title understates the summary"


def _faults_of_text(message):
    *lines, _ = wording.brief_details(message, command="$ {}")
    sentences = [line for line in lines if not line.startswith("$ ")]
    if message.kind is EventKind.OPENED and any("Recovering" in line for line in sentences):
        yield "a first message says Recovering"
    for line in sentences:
        prose = re.sub("`[^`]*`", "it", line)
        if CUT.search(prose) or prose.count("(") != prose.count(")"):
            yield "a cut sentence"
        if JARGON.search(prose):
            yield "jargon"
