"""Accepts command lines that people know from etcdctl, kubectl and amtool."""

from collections.abc import Sequence
from itertools import takewhile
from typing import Final

from etcdscope.cli import PROGRAM
from etcdscope.cli.command_tree import app, extend

# For a command of another tool, the one that does its job here.
_EQUIVALENTS: Final = {
    "status": "check",
    "health": "check",
    "endpoint": "check",
    "member": "check",
    "alarm": "check",
    "snapshot": "backup",
    "mute": "silence add",
    "unmute": "silence expire",
    "agent": "serve",
}


def command_first(words: Sequence[str]) -> list[str]:
    """Move flags from before the command to behind it and its subcommand."""
    if not words or not words[0].startswith("-") or words[0] in app:
        return list(words)
    extend()
    for position, word in enumerate(words):
        if word == "--":
            break
        if not word.startswith("-") and not _is_value(words[position - 1], words[position:]):
            names, _, _ = app.parse_commands(_without_flags(words[position:]))
            end = position + max(len(names), 1)
            return [*words[position:end], *words[:position], *words[end:]]
    return list(words)


def advice_for(word: str) -> str | None:
    """Return what to type in place of a first word that is no command, if that is known."""
    if word in _EQUIVALENTS:
        return f'Unknown command "{word}". Did you mean "{PROGRAM} {_EQUIVALENTS[word]}"?'
    if word.startswith("-") and word not in app:
        return f"no command follows the flags and their values. Write {PROGRAM} check FLAGS."
    return None


def _is_value(previous: str, rest: Sequence[str]) -> bool:
    """Return whether ``rest`` begins with the value of a flag, as after ``--context``.

    A value may be spelled like a command. It is a command only if that takes the flag without one.
    """
    if not previous.startswith("-") or "=" in previous:
        return False
    _, commands, _ = app.parse_commands(_without_flags(rest))
    if commands[-1].default_command is None:
        return True
    arguments = commands[-1].assemble_argument_collection()
    return not any(previous in one.names and one.hint in (bool, bool | None) for one in arguments)


def _without_flags(words: Sequence[str]) -> list[str]:
    """Return the words up to the first flag, because cyclopts counts --help as a command."""
    return list(takewhile(lambda word: not word.startswith("-"), words))
