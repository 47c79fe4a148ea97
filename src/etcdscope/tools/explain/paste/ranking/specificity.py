"""Ranks a specific error above a general one, and a lasting error above a brief one.

A general error, such as "connection refused" or a crashing pod, says that something failed, but not
why. Static ranks cannot order these: a symptom is often fatal, while its cause is only a warning.
"""

from typing import Final

from etcdscope.core.reference.entries import ErrorEntry
from etcdscope.tools.explain.paste.matching.entries import (
    EntryMatch,
    is_connection_cause,
    is_os_error,
)
from etcdscope.tools.explain.paste.matching.situations import Match
from etcdscope.tools.explain.paste.ranking.ranks import (
    ACTIONABLE_RANK,
    FREQUENT_LINES,
    SYMPTOM_RANK,
    RankedProblem,
)
from etcdscope.tools.explain.paste.reading.addresses import addresses_apiserver
from etcdscope.tools.explain.paste.reading.evidence import PastedText

_MAX_BRIEF_LINES: Final = 4


def promote_specific_cause(problems: list[RankedProblem]) -> list[RankedProblem]:
    """Rank the best specific cause above the general errors."""
    causes = list(filter(_is_specific_cause, problems))
    # An error of the operating system is a reason for a vague failure, but any other says more.
    specific = [cause for cause in causes if not _is_failed_connection(cause)]
    cause = max(specific or causes, key=lambda problem: problem.rank, default=None)
    general = (
        problem.rank
        for problem in problems
        if problem.is_vague or (specific and _is_failed_connection(problem))
    )
    rank = max(general, default=0) + 1
    return [
        problem._replace(rank=max(problem.rank, rank)) if problem is cause else problem
        for problem in problems
    ]


def demote_brief_errors(problems: list[RankedProblem], paste: PastedText) -> list[RankedProblem]:
    """Rank a few lines of a general error below a problem that goes on long after them."""

    def ranked(brief: RankedProblem) -> RankedProblem:
        is_general = isinstance(brief.entry, ErrorEntry) and brief.entry.vague
        if not is_general or brief.count_lines(paste) > _MAX_BRIEF_LINES:
            return brief
        ended = max(map(paste.last_number, brief.lines))
        lasting = (
            other.rank
            for other in problems
            if other.rank > ACTIONABLE_RANK
            and other.count_lines(paste) > 2 * _MAX_BRIEF_LINES
            and max(map(paste.last_number, other.lines)) >= ended + FREQUENT_LINES
        )
        return brief._replace(rank=min(brief.rank, max(lasting, default=brief.rank + 1) - 1))

    return list(map(ranked, problems))


def _is_failed_connection(problem: RankedProblem) -> bool:
    """Return whether the problem is only the operating system's word for an unreachable port."""
    match, entry = problem.match, problem.entry
    is_general = isinstance(entry, ErrorEntry) and entry.vague > 0
    return isinstance(match, EntryMatch) and is_os_error(match) and is_general


def _is_specific_cause(problem: RankedProblem) -> bool:
    if problem.is_vague:
        return False
    if isinstance(match := problem.match, Match) or match.table == "messages":
        return problem.rank > SYMPTOM_RANK
    # "passes" marks an error that can occur whenever a connection opens or closes.
    if problem.entry.course == "passes" and not is_connection_cause(match):
        return False
    if is_os_error(match) and all(addresses_apiserver(line.full_text) for line in problem.lines):
        return False  # clients that wait for the API server are refused as well
    return problem.rank > ACTIONABLE_RANK
