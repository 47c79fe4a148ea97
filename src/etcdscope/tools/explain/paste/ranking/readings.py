"""Chooses among the readings of a text whose lines may have been wrapped."""

from collections.abc import Iterable
from typing import NamedTuple

from etcdscope.tools.explain.paste.ranking.candidates import find_problems
from etcdscope.tools.explain.paste.ranking.ranks import (
    ACTIONABLE_RANK,
    RESOLVED_RANK,
    RankedProblem,
)
from etcdscope.tools.explain.paste.reading.evidence import PastedText, SeenLine


class TextReading(NamedTuple):
    """One way to join the lines, with its problems and its unrecognized serious lines."""

    paste: PastedText
    problems: list[RankedProblem]
    unknown: list[SeenLine]


def best_reading(texts: Iterable[PastedText]) -> TextReading:
    """Return the reading with the worst problem, unless that was found in a part of a line."""
    readings = [TextReading(text, *find_problems(text)) for text in texts]
    readings = [one for one in readings if not _hides_recovery(one, readings[0])] or readings
    whole = [one for one in readings if not any(_completes(other, one) for other in readings)]
    return max(whole or readings, key=lambda one: one.problems[0].rank if one.problems else 0)


def _hides_recovery(joined: TextReading, original: TextReading) -> bool:
    """Return whether joining has merged the line that ends a problem into the line before it."""
    resolved = {one.match.name for one in original.problems if one.rank == RESOLVED_RANK}
    return any(one.match.name in resolved and one.rank > RESOLVED_RANK for one in joined.problems)


def _completes(joined: TextReading, wrapped: TextReading) -> bool:
    """Return whether joined lines explain what seemed harmless, or a failure without a reason."""
    main = next(iter(wrapped.problems), None)
    if main and all(line.ending_was_guessed for line in main.lines):
        return _continues(joined, main)
    if main is None or not (main.is_vague or main.rank < ACTIONABLE_RANK):
        return False
    explained = [
        _without_spaces(line)
        for problem in joined.problems
        if not problem.is_vague
        for line in problem.lines
        if line.parsed.level  # the rows of a table are no wrapped line
    ]
    parts = map(_without_spaces, main.lines)
    return all(any(part in line and part != line for line in explained) for part in parts)


def _continues(joined: TextReading, guessed: RankedProblem) -> bool:
    """Return whether the next lines hold the ending that was only guessed."""
    whole = [
        _without_spaces(line)
        for problem in joined.problems
        if not problem.is_vague
        for line in problem.lines
        if not line.ending_was_guessed
    ]
    return all(any(_without_spaces(part) in line for line in whole) for part in guessed.lines)


def _without_spaces(line: SeenLine) -> str:
    return "".join(line.raw.split())
