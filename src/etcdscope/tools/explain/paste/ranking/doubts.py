"""Decides whether a match explains too little of a text to be trusted.

A generic ending, such as "context deadline exceeded", says that something failed, but not why.
Any Go program can write it, and the words before it then hold the cause.
"""

import re
from functools import cache
from typing import Final, NamedTuple

from etcdscope.clients.etcd.logs.messages import recognise
from etcdscope.core.reference import errors
from etcdscope.core.reference.entries import ErrorEntry, MessageEntry, SituationEntry
from etcdscope.core.reference.patterns import Patterns
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import UNKNOWN
from etcdscope.tools.explain.paste.matching.situations import longest_delay
from etcdscope.tools.explain.paste.ranking.candidates import OTHER_PROGRAM_FAILS
from etcdscope.tools.explain.paste.ranking.ranks import (
    ACTIONABLE_RANK,
    RESOLVED_RANK,
    RankedProblem,
)
from etcdscope.tools.explain.paste.ranking.successes import belongs_to_start
from etcdscope.tools.explain.paste.reading.addresses import addresses_etcd
from etcdscope.tools.explain.paste.reading.evidence import PastedText, SeenLine
from etcdscope.tools.explain.paste.reading.unrelated_lines import (
    foreign_program,
    is_about_other_work,
    is_whole_log,
    writer_of,
)

# What Go's and gRPC's libraries put before an error.
_WRAPPING: Final = regex(
    r"rpc error: code = \w+ desc = |connection error: desc = |(?:transport: )?error while dialing"
    r"|(?:dial|read|write) tcp \S++ (?:connect: |read: )?"
)
_NO_CONNECTION: Final = regex(r"(?i)timed out|connection ?(?:refused|reset|error)|unreachable")
_WORD: Final = regex(r"(?<![^\s\"'=])[a-z]{2,}+(?![^\s\"',.:;]|[.:]\S)")  # no address, path or key
_CHECK_OF_START: Final = regex(r"\[-\](?:poststarthook/|autoregister-completion|informer-sync)")
# Fewer words only name the operation, as in "failed to list keys".
_MIN_UNKNOWN_WORDS: Final = 6
# One stall delays every request in flight, and etcd logs up to three lines for each.
_LINES_OF_ONE_STALL: Final = 50
_USUAL_DELAYS_PER_MINUTE: Final = 5


class Doubt(NamedTuple):
    """What to say about a weak match. ``is_partial``: most of the line is not understood."""

    sentence: str
    is_partial: bool = False


def doubt_about(problem: RankedProblem, paste: PastedText) -> Doubt | None:
    """Return why the problem is only a possible cause, or None if its lines support it."""
    is_resolved = problem.rank == RESOLVED_RANK
    if (is_resolved or problem.rank >= ACTIONABLE_RANK) and belongs_to_start(problem, paste):
        return Doubt("But only the start has these lines, and healthy starts can have them too.")
    if not problem.lines:
        return None
    if is_resolved:
        return _doubt_about_delay(problem, paste) if is_whole_log(paste) else None
    if fact := _contrary_fact(problem, paste):
        return Doubt(fact)
    if isinstance(problem.entry, MessageEntry) and all(map(foreign_program, problem.lines)):
        program = foreign_program(problem.lines[0])
        return Doubt(f"This line is from {program}, which may not be etcd.", is_partial=True)
    return _doubt_about_ending(problem) or _doubt_in_whole_log(problem, paste)


def _doubt_in_whole_log(problem: RankedProblem, paste: PastedText) -> Doubt | None:
    """Doubt what the long log of any healthy system has somewhere."""
    is_fault = problem.rank >= ACTIONABLE_RANK or problem.match.name == OTHER_PROGRAM_FAILS
    if not (is_fault and is_whole_log(paste)):
        return None
    if all(map(is_about_other_work, problem.lines)):
        return Doubt("These lines do not mention etcd, and healthy systems log some of them too.")
    if _are_checks_of_start(problem, paste):
        return Doubt("But every API server logs these failures while it starts.")
    return _doubt_about_delay(problem, paste)


def _are_checks_of_start(problem: RankedProblem, paste: PastedText) -> bool:
    """Return whether a log, and not the answer of /readyz, has only the checks of a start."""
    return all(_CHECK_OF_START.match(line.full_text) for line in problem.lines) and any(
        line.parsed.program == "klog" for line in paste.lines
    )


def _doubt_about_delay(problem: RankedProblem, paste: PastedText) -> Doubt | None:
    minutes = max(map(paste.age, problem.lines)) / 60
    usual = max(_LINES_OF_ONE_STALL, _USUAL_DELAYS_PER_MINUTE * minutes)
    if not isinstance(problem.entry, SituationEntry) or problem.count_lines(paste) >= usual:
        return None
    if (seconds := longest_delay(problem.entry, problem.lines)) is not None and seconds < 1:
        return Doubt("But these delays are few and below a second, as in many healthy clusters.")
    return None


def _doubt_about_ending(problem: RankedProblem) -> Doubt | None:
    endings = [_generic_ending(problem, one) for one in problem.lines]
    if not all(endings):
        return None
    if not all(map(_is_mostly_unknown, problem.lines)):
        return Doubt("Many faults give this error, and the text does not show which.")
    writer = writer_of(problem.lines[0])
    origin = f"{writer} wrote it" if writer else "it does not name the program that wrote it"
    return Doubt(
        f'The cause is unknown: etcdscope recognizes only "{endings[0]}" in this line, which many'
        f" faults share, and {origin}.",
        is_partial=True,
    )


def _contrary_fact(problem: RankedProblem, paste: PastedText) -> str:
    """Return what speaks against a situation in the lines that it did not match."""
    is_elsewhere = isinstance(problem.entry, SituationEntry) and problem.entry.elsewhere
    if is_elsewhere and paste.count_lines(_NO_CONNECTION):
        return "But a connection failed, and the text does not show whether that server is etcd."
    if problem.match.name == "cannot-announce-itself":  # it infers a missing leader from a timeout
        from etcdscope.tools.explain.paste.matching.peers import ends_with_leader  # rarely needed

        if ends_with_leader(paste):
            return "But the last election in this log had a winner, so etcd may only be too slow."
    return ""


def _is_generic(name: str) -> bool:
    entry = errors()[name]
    of_any_program = entry.common or entry.said_by == "gRPC" or name.endswith("deadline exceeded")
    return of_any_program and entry.vague > 0


@cache
def _endings() -> re.Pattern[str]:
    generic = ((name, *entry.also) for name, entry in errors().items() if _is_generic(name))
    texts = sorted({text.lower() for names in generic for text in names}, key=len, reverse=True)
    return re.compile("|".join(map(re.escape, texts)))


def _generic_ending(problem: RankedProblem, line: SeenLine) -> str:
    """Return the generic error in a line if the match rests on nothing else."""
    entry, text = problem.entry, line.full_text.lower()
    if isinstance(entry, ErrorEntry) and _is_generic(problem.match.name):
        wordings = (name := problem.match.name, *entry.also)
        return next((one.strip(": ") for one in wordings if one.lower() in text), name)
    if not isinstance(entry, SituationEntry) or not entry.common or entry.also or entry.check:
        return ""
    for ending in _endings().finditer(text):
        dial = text.rfind("dial tcp ", 0, ending.end())
        if Patterns(entry.lines).found_in(
            text[ending.start() if dial < 0 else dial : ending.end()]
        ):
            return ending[0].strip(": ")
    return ""


def _is_mostly_unknown(line: SeenLine) -> bool:
    is_of_etcd = recognise(line.parsed.text, line.parsed.fields)[0] != UNKNOWN
    if is_of_etcd or addresses_etcd(line.full_text):
        return False
    rest = _WRAPPING.sub(" ", _endings().sub(" ", line.full_text.lower()))
    return len(_WORD.findall(rest)) >= _MIN_UNKNOWN_WORDS
