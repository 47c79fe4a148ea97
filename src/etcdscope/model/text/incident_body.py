"""What is said about an incident, under which heading, and in which order.

The terminal, documents, messages and MCP select sections and lay them out.
"""

from collections.abc import Iterable
from enum import StrEnum
from typing import Final

from msgspec import Struct

from etcdscope.model.finding import Evidence
from etcdscope.model.incident import Incident, Step
from etcdscope.model.runbook import outline
from etcdscope.model.text.formatting import format_evidence, share


class Topic(StrEnum):
    """The value is the label of an entry where there are no headings, as in a message."""

    EVIDENCE = "Evidence"
    AGAINST = "Evidence against"
    RULED_OUT = "Ruled out"
    EFFECTS = "Symptoms"
    OTHER_CAUSES = "Not ruled out"
    TEST = "To confirm"
    IMPACT = "Impact"
    STEPS = "Steps"
    VERIFICATION = "Verification"
    ALTERNATIVES = "Alternatives"


REASONS: Final = (Topic.EVIDENCE, Topic.AGAINST, Topic.RULED_OUT, Topic.EFFECTS)
DOUBTS: Final = (Topic.OTHER_CAUSES, Topic.TEST)
RUNBOOK: Final = (Topic.STEPS, Topic.VERIFICATION, Topic.ALTERNATIVES)
WHY: Final = "why"
WHAT_TO_DO: Final = "what to do"
PAST_STEPS: Final = "steps recommended at that time"


class BodyEntry(Struct, frozen=True):
    """One statement, with the command that belongs to it.

    ``label``: of a step or an alternative, such as "1.", "a." or "a1.".
    ``source``: of evidence. ``steps``: of an alternative.
    """

    say: str
    run: str = ""
    label: str = ""
    source: str = ""
    steps: tuple["BodyEntry", ...] = ()


class Section(Struct, frozen=True):
    """Consecutive sections can share a heading."""

    topic: Topic
    heading: str
    entries: tuple[BodyEntry, ...]


class Body(Struct, frozen=True):
    """None of the sections is empty."""

    sections: tuple[Section, ...]

    def select(self, *topics: Topic) -> list[Section]:
        return [section for section in self.sections if section.topic in topics]

    def entries(self, topic: Topic) -> list[BodyEntry]:
        return [entry for section in self.select(topic) for entry in section.entries]

    def texts(self, topic: Topic) -> list[str]:
        return [entry.say for entry in self.entries(topic)]

    def labelled(self, *topics: Topic) -> list[str]:
        """Return a line for each entry, such as "Impact: Writes fail."."""
        return [
            # "Ruled out cpu-starved: …" has its colon after the cause.
            f"{one.topic}{':' * (one.topic is not Topic.RULED_OUT)} {entry.say}"
            for one in self.select(*topics)
            for entry in one.entries
        ]


def incident_body(incident: Incident) -> Body:
    def fact(evidence: Evidence) -> BodyEntry:
        return BodyEntry(format_evidence(evidence, incident.names), source=evidence.source)

    runbook = outline(incident.runbook)
    other_causes = (f"{a.cause} ({share(a.confidence, 1)}): {a.why}" for a in incident.alternatives)
    test = BodyEntry(incident.next_test, incident.test.run if incident.test else "")
    alternatives = (
        BodyEntry(one.title, label=f"{one.letter}.", steps=_numbered(one.steps, one.letter))
        for one in runbook.alternatives
    )
    sections = (
        _section(Topic.EVIDENCE, WHY, (fact(one) for one in incident.evidence if one.for_)),
        _section(Topic.AGAINST, WHY, (fact(one) for one in incident.evidence if not one.for_)),
        _section(
            Topic.RULED_OUT, WHY, (BodyEntry(f"{r.cause}: {r.by}") for r in incident.ruled_out)
        ),
        _section(Topic.EFFECTS, WHY, [BodyEntry(", ".join(incident.effects))]),
        _section(Topic.OTHER_CAUSES, WHY, map(BodyEntry, other_causes)),
        _section(Topic.TEST, WHY, [test]),
        _section(Topic.IMPACT, "what it means", [BodyEntry(incident.impact)]),
        _section(
            Topic.STEPS, WHAT_TO_DO if incident.open else PAST_STEPS, _numbered(runbook.steps)
        ),
        _section(
            Topic.VERIFICATION,
            "how to see that it worked",
            (BodyEntry(step.say, step.run) for step in runbook.verification),
        ),
        _section(Topic.ALTERNATIVES, "alternatives", alternatives),
    )
    return Body(tuple(section for section in sections if section.entries))


def _section(topic: Topic, heading: str, entries: Iterable[BodyEntry]) -> Section:
    return Section(topic, heading, tuple(entry for entry in entries if entry.say))


def _numbered(steps: Iterable[Step], letter: str = "") -> tuple[BodyEntry, ...]:
    return tuple(BodyEntry(step.say, step.run, f"{letter}{n}.") for n, step in enumerate(steps, 1))
