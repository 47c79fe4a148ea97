"""What a message says, without the ids, times and numbers in which two agents differ."""

import hashlib
import re
from typing import Final

import msgspec
from msgspec import Struct

from etcdscope.agent.sinks.notification import Notification
from etcdscope.core.diagnose.policy.kinds import is_part_of_outage, urgent_causes
from etcdscope.core.diagnose.policy.thread import next_step
from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind

RESOLVED: Final = 0
LEVELS: Final = {Severity.INFO: 1, Severity.WARNING: 2, Severity.CRITICAL: 3}
_NUMBER: Final = re.compile(r"\b[\d.,]+\b")


class MessageContent(Struct, frozen=True):
    """``level``: 0 for an end, 2 for a warning, 3 if it is critical.

    ``problems``: hashes, of which messages about one problem share at least one. ``facts``: hashes
    of what is worth a message, such as the next step for a member.
    """

    level: int
    problems: frozenset[str] = frozenset()
    facts: frozenset[str] = frozenset()

    def includes(self, other: "MessageContent") -> bool:
        return self.level == other.level and self.facts >= other.facts

    def followed_by(self, other: "MessageContent") -> "MessageContent":
        """Return what a reader knows after both. Another level outdates the earlier facts."""
        known = self.facts if other.level == self.level else frozenset()
        return MessageContent(other.level, self.problems | other.problems, known | other.facts)


def content_of(message: Notification) -> MessageContent:
    if message.kind is EventKind.CLOSED:
        return MessageContent(RESOLVED)
    incident, state = message.about, message.state
    problems = {digest(incident.fault)}
    if state.steps:
        facts = {*state.steps, *urgent_causes(incident)}
        if is_part_of_outage(incident):
            problems.add(digest("outage"))
    else:  # a receiver without waits gets every change
        facts = {next_step(incident), _NUMBER.sub("", incident.summary), *incident.effects}
    if not state.brief:
        facts.add("lasting")
    return MessageContent(
        LEVELS[incident.severity], frozenset(problems), frozenset(map(digest, facts))
    )


def digest(*parts: object) -> str:
    return hashlib.sha256(msgspec.json.encode(parts)).hexdigest()[:16]
