"""Reads the commands that a user typed, with their hosts and outputs, from a terminal's text."""

from typing import NamedTuple

from etcdscope.tools.explain.paste.cleanup.prompts import PROMPT


class TypedCommand(NamedTuple):
    """A command and what it printed. ``host`` is empty if the prompt does not show it."""

    host: str
    command: str
    output: str


def typed_commands(text: str) -> list[TypedCommand]:
    """Return the commands after shell prompts, in their order."""
    pieces = PROMPT.split(text)
    found = []
    for host, typed in zip(pieces[1::2], pieces[2::2], strict=True):
        command, _, output = typed.replace("\\\n", " ").partition("\n")
        found.append(TypedCommand(host or "", command.strip(), output))
    return found
