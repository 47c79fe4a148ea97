"""Reads steps from the text of `check` and of the chat, as they appear on the screen."""

import re
from dataclasses import dataclass, field

_NUMBERED = re.compile(r"( +)(\d+|[a-z]\d*)\. (.*)")
_SECTION = re.compile(r"  ([a-z][^.]*)")
_CAUSE = re.compile(r"  \S.* · ([a-z]+(?:-[a-z]+)+)\b")
_MORE = re.compile(r" +… --verbose has ")
_ON_HOSTS = re.compile(r" +# on (.*)$")


@dataclass
class Step:
    say: str
    run: str = ""

    @property
    def where(self):
        """Return the words that name the hosts of the command, if there are any."""
        found = _ON_HOSTS.search(self.run)
        return found[1] if found else ""


@dataclass
class Alternative:
    """``steps`` are only in the text of `check --verbose`."""

    say: str
    steps: list[Step] = field(default_factory=list)


@dataclass
class Advice:
    """What is printed about one incident. ``proof``: how to see that the steps have worked.

    ``has_more``: the text says that --verbose has further steps or alternatives.
    """

    cause: str
    has_more: bool = False
    steps: list[Step] = field(default_factory=list)
    proof: list[Step] = field(default_factory=list)
    alternatives: list[Alternative] = field(default_factory=list)


def first_advice(text):
    """Return the advice about the first incident of `check`, or None if it has no steps."""
    advice, section = None, []
    sections = {}
    for line in text.splitlines():
        if cause := _CAUSE.match(line):
            if sections.get("what to do"):
                break
            advice, sections = Advice(cause[1]), {}
            section = []
        elif _MORE.match(line):
            advice.has_more, section = True, []
        elif title := _SECTION.fullmatch(line):
            section = sections.setdefault(title[1].partition(" (")[0], [])
        elif line.startswith("    "):
            section.append(line)
        else:
            section = []
    if advice is None or not sections.get("what to do"):
        return None
    listed = _numbered(sections["what to do"])
    advice.steps = [step for number, step in listed if number.isdigit()]
    advice.alternatives = [Alternative(step.say) for number, step in listed if number.isalpha()]
    advice.proof = _proof(sections.get("how to see that it worked", []))
    for number, step in _numbered(sections.get("alternatives", [])):
        if number.isalpha():
            advice.alternatives.append(Alternative(step.say))
        else:
            advice.alternatives[-1].steps.append(step)
    return advice


def restore_steps(text):
    """Return the steps that `backup restore` prints."""
    lines = text.partition("\nThe restore\n")[2].splitlines()
    return [step for _, step in _numbered([line for line in lines if line.startswith("  ")])]


def _numbered(lines):
    found, indent = [], 0
    for line in lines:
        if start := _NUMBERED.fullmatch(line):
            indent = start.start(3)
            found.append((start[2], Step(start[3])))
        elif found:
            _continue(found[-1][1], line, indent)
    return found


def _proof(lines):
    steps = []
    for line in lines:
        if not steps or (steps[-1].run and _indent(line) == 4):
            steps.append(Step(line.strip()))
        else:
            _continue(steps[-1], line, 4)
    return steps


def _continue(step, line, indent):
    """A command is indented more than the sentence of its step."""
    if _indent(line) > indent:
        step.run = line.strip()
    else:
        step.say += f" {line.strip()}"


def _indent(line):
    return len(line) - len(line.lstrip())


def first_step(message):
    """Return the step in a message of the chat, or None."""
    found = re.search(r"^First step: (.*)(?:\n`(.*)`$)?", message, re.MULTILINE)
    return found and Step(found[1], found[2] or "")
