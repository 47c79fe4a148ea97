"""Groups the steps of a runbook: what to do now, how to see that it worked, and alternatives."""

from collections.abc import Iterable, Iterator
from string import ascii_lowercase

from msgspec import Struct

from etcdscope.model.incident import Step


class AlternativeSteps(Struct, frozen=True):
    """The steps for a case that ``title`` states. ``letter`` precedes their numbers."""

    letter: str
    title: str
    steps: tuple[Step, ...]


class Outline(Struct, frozen=True):
    """A runbook in the order in which it is read. Each group is shown whole, or not at all."""

    steps: tuple[Step, ...]
    verification: tuple[Step, ...]
    alternatives: tuple[AlternativeSteps, ...]


def outline(runbook: Iterable[Step]) -> Outline:
    steps, verification, by_title = list[Step](), list[Step](), dict[str, list[Step]]()
    for step in runbook:
        if step.verifies:
            verification.append(step)
        elif not step.alternative:
            steps.append(step)
        elif not (step.heading and step.say == step.alternative):
            by_title.setdefault(step.alternative, []).append(step)
    alternatives = (
        AlternativeSteps(letter, f"{title.rstrip(':.')}.", tuple(group))
        for letter, (title, group) in zip(ascii_lowercase, by_title.items(), strict=False)
    )
    return Outline(tuple(steps), tuple(verification), tuple(alternatives))


def labelled_steps(runbook: Iterable[Step]) -> Iterator[tuple[str, Step]]:
    """Yield a whole runbook as one list, with labels such as "1.", "a." and "a1."."""
    grouped = outline(runbook)
    for number, step in enumerate((*grouped.steps, *grouped.verification), 1):
        yield f"{number}.", step
    for alternative in grouped.alternatives:
        yield f"{alternative.letter}.", Step(alternative.title, heading=True)
        for number, step in enumerate(alternative.steps, 1):
            yield f"{alternative.letter}{number}.", step
