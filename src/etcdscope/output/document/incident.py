"""The sections of an incident's body as blocks."""

from collections.abc import Iterable, Iterator

from etcdscope.model.incident import Step
from etcdscope.model.text.incident_body import Body, BodyEntry, Section, Topic
from etcdscope.output.document.blocks import Block, ListBlock


def evidence_list(body: Body, *more: Topic) -> ListBlock:
    """Return the evidence for and against the cause, what was ruled out, and ``more``."""
    others = body.labelled(Topic.AGAINST, Topic.RULED_OUT, *more)
    return ListBlock([Step(text) for text in (*body.texts(Topic.EVIDENCE), *others)])


def step_lists(section: Section) -> Iterator[Block]:
    if section.topic is Topic.ALTERNATIVES:
        for alternative in section.entries:
            yield f"{alternative.label} {alternative.say}"
            yield _steps(alternative.steps, numbered=True)
    else:
        yield _steps(section.entries, numbered=section.topic is Topic.STEPS)


def _steps(entries: Iterable[BodyEntry], *, numbered: bool) -> ListBlock:
    return ListBlock([Step(entry.say, entry.run) for entry in entries], numbered)
