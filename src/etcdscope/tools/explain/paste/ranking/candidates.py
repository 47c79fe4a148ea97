"""Collects and ranks the problems in a text, and lists its unrecognized serious lines.

Each problem has an entry in the catalog in ``core/reference/``. Message and error entries match a
single line, while a situation can match several lines together. A problem's rank is its priority:
the problem with the highest rank is reported first. Lines have the same signature if they differ
only in numbers and IDs.

This module reads these fields of an entry:

- ``common``: any program can log the error, not only etcd.
- ``elsewhere``: the problem belongs to a system other than etcd.
- ``of_bystander``: the entry explains the lines of another program on etcd's host.
- ``general``: the situation is a fallback for lines without a more specific entry.
- ``task``: the message reports that one of etcd's own tasks failed.
"""

from collections.abc import Mapping
from operator import attrgetter
from typing import Final, cast

from etcdscope.clients.etcd.logs.messages import FILE_ACCESS_ERROR, kind_of, recognise
from etcdscope.core.reference import errors, situations
from etcdscope.core.reference.entries import (
    ErrorEntry,
    MessageEntry,
    SituationEntry,
)
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import ERROR_LEVELS, START_FAILED
from etcdscope.tools.explain.paste.matching.entries import (
    EntryMatch,
    is_connection_cause,
    is_os_error,
    is_transport_error,
    match_entry,
)
from etcdscope.tools.explain.paste.matching.situations import Match, match_situations
from etcdscope.tools.explain.paste.ranking.ranks import (
    ACTIONABLE_RANK,
    FREQUENT_LINES,
    RESOLVED_RANK,
    RankedProblem,
)
from etcdscope.tools.explain.paste.ranking.recency import rerank_by_recency
from etcdscope.tools.explain.paste.ranking.specificity import (
    demote_brief_errors,
    promote_specific_cause,
)
from etcdscope.tools.explain.paste.reading.addresses import (
    addresses_apiserver,
    addresses_etcd,
    other_service,
)
from etcdscope.tools.explain.paste.reading.evidence import PastedText, SeenLine
from etcdscope.tools.explain.paste.reading.unrelated_lines import OtherProgram, find_other_programs

OTHER_PROGRAM_FAILS: Final = "other-program-fails"
# In a longer text, an info line is not a problem by itself.
_SHORT_TEXT_LINES: Final = 12
# A text this short is explained even if it does not mention etcd.
_SHORT_TEXT_WORDS: Final = 12
# The same applies to a bare TLS or curl error, which does not identify its program.
_BARE_ERROR: Final = regex(rb"(?:tls|x509|remote error): [^\n]*|curl: \(\d+\) (?s:.*)")
_START_ENDED: Final = "start-ended"  # "failed to start etcd", which systemd writes too
_GENERIC_TIMEOUT: Final = "context deadline exceeded"  # the least specific, so it loses ties
_REQUESTS_SLOW: Final = "requests-slow"
# A plain timeout only repeats that the request was slow.
_REQUEST_ERROR: Final = regex(r'\berror[=:](etcdserver: (?!request timed out(?![,\w ]))[^"]++)')
# etcd 3.4 logs no levels to the journal, so the line just before this one is taken as fatal.
_PROCESS_EXITED, _BEFORE_EXIT_RANK = "ain process exited, code=exited, status=", 50


def find_problems(paste: PastedText) -> tuple[list[RankedProblem], list[SeenLine]]:
    """Return the problems, cause first, and the serious lines that none of them explains."""
    specific_situations, fallback_situations = _match_situations(paste)
    if others := [
        problem
        for problem in specific_situations
        if cast("SituationEntry", problem.entry).elsewhere
    ]:
        return others[:1], []
    entries, unknown = _match_entries(
        paste, [problem for problem in specific_situations if not problem.is_vague]
    )
    vague_signatures = _signatures([problem for problem in specific_situations if problem.is_vague])
    entries = [
        problem
        for problem in entries
        if problem.match.name != _START_ENDED or not _signatures([problem]) <= vague_signatures
    ]
    if any(isinstance(problem.entry, ErrorEntry) for problem in entries):
        entries = [problem for problem in entries if not _lacks_error_field(problem)]
    known = _signatures([problem for problem in entries if problem.rank >= ACTIONABLE_RANK])
    known |= _signatures(
        [problem for problem in specific_situations if problem.rank < ACTIONABLE_RANK]
    )
    problems = [
        *specific_situations,
        *entries,
        *(problem for problem in fallback_situations if not _signatures([problem]) <= known),
    ]
    explained = _signatures(fallback_situations + specific_situations)
    unexplained = [line for line in unknown if line.signature not in explained]
    is_short = len(paste.head.split()) <= _SHORT_TEXT_WORDS or _BARE_ERROR.fullmatch(
        paste.head.strip()
    )
    if not (paste.concerns_etcd or is_short):
        problems = [problem for problem in problems if not problem.entry.common]
    if other_programs := find_other_programs(paste):
        problems = [_attribute_to_program(problem, other_programs) for problem in problems]
    problems = [_reclassify_access_error(problem, paste) for problem in problems]
    problems = _demote_other_services(rerank_by_recency(problems, paste))
    problems = demote_brief_errors(promote_specific_cause(problems), paste)
    problems.sort(
        key=lambda problem: (
            -problem.weight,
            -problem.former_rank,
            problem.match.name == _GENERIC_TIMEOUT,
            problem.lines[0].number,
        )
    )
    return problems, unexplained


def _lacks_error_field(problem: RankedProblem) -> bool:
    """Return whether a minor message was copied without the field that holds its cause."""
    has_error_field = isinstance(entry := problem.entry, MessageEntry) and "error" in entry.fields
    return (
        has_error_field
        and problem.rank < ACTIONABLE_RANK
        and all(line.is_prose for line in problem.lines)
    )


def _as_situation(name: str, problem: RankedProblem, **values: str) -> RankedProblem:
    match = Match(name, tuple(problem.lines), values)
    return RankedProblem(min(problem.rank, situations()[name].rank), match, problem.lines)


def _attribute_to_program(
    problem: RankedProblem, other_programs: Mapping[int, OtherProgram]
) -> RankedProblem:
    """Attribute an error to another program if only that program logged it."""
    entry, match = problem.entry, problem.match
    if isinstance(entry, SituationEntry) and entry.of_bystander:
        return problem
    generic = entry.common or isinstance(entry, MessageEntry)
    generic |= isinstance(match, EntryMatch) and is_transport_error(match)
    etcd_lines = [
        line
        for line in problem.lines
        if line.number not in other_programs
        or not (generic or other_programs[line.number].unrelated)
    ]
    if etcd_lines or problem.rank < ACTIONABLE_RANK:
        return problem._replace(lines=etcd_lines or problem.lines)
    program = other_programs[problem.lines[0].number].program
    return _as_situation(OTHER_PROGRAM_FAILS, problem, program=program)


def _reclassify_access_error(problem: RankedProblem, paste: PastedText) -> RankedProblem:
    """Report inaccessible files as such, instead of advising a member replacement or a restore."""
    if problem.entry.common or not problem.is_destructive:
        return problem
    last = max(problem.lines, key=attrgetter("number"))
    # Go repeats the message of a panic without its error.
    before = (line for line in paste.lines if line.number == last.number - 1)
    logged = next((line for line in before if line.parsed.text == last.parsed.text), last)
    cause = FILE_ACCESS_ERROR.search(f"{last.full_text} {logged.full_text}")
    return _as_situation("files-out-of-reach", problem, error=cause[0]) if cause else problem


def _demote_other_services(problems: list[RankedProblem]) -> list[RankedProblem]:
    """Rank etcd's problems above failed connections to the API server or a kubelet."""
    foreign = list(filter(_concerns_other_service, problems))
    etcd_problems = [problem for problem in problems if problem not in foreign]
    if any(problem.rank > ACTIONABLE_RANK and not problem.is_vague for problem in etcd_problems):
        foreign = [problem._replace(rank=min(problem.rank, ACTIONABLE_RANK)) for problem in foreign]
    # A situation is more specific than "connection refused" on the same lines.
    covered = _signatures(
        [problem for problem in etcd_problems if isinstance(problem.match, Match)]
    )
    return [
        *etcd_problems,
        *(_of_other_service(one) for one in foreign if not _signatures([one]) <= covered),
    ]


def _of_other_service(problem: RankedProblem) -> RankedProblem:
    """Do not blame etcd for a service that works without it. The API server is no such service."""
    services = [other_service(line.full_text) for line in problem.lines]
    if not all(services) or problem.rank < ACTIONABLE_RANK:
        return problem
    return _as_situation(OTHER_PROGRAM_FAILS, problem, program=f"a client of {services[0]}")


def _concerns_other_service(problem: RankedProblem) -> bool:
    """Return whether the problem is an OS error on connections to other services only.

    Certificate errors on the API server's port stay relevant, because etcd's certificates expire at
    the same time.
    """
    from_os = isinstance(match := problem.match, EntryMatch) and is_os_error(match)
    texts = [line.full_text for line in problem.lines]
    return from_os and all(
        other_service(text) or (addresses_apiserver(text) and not addresses_etcd(text))
        for text in texts
    )


def _match_situations(paste: PastedText) -> tuple[list[RankedProblem], list[RankedProblem]]:
    """Return the specific situations and the fallback situations that match the text.

    A fallback applies only to lines that have no more specific catalog entry.
    """
    specific_situations, fallback_situations = list[RankedProblem](), list[RankedProblem]()
    for match in match_situations(paste):
        entry = situations()[match.name]
        if entry.elsewhere and paste.concerns_etcd:
            continue
        if entry.cause == _REQUESTS_SLOW and all(map(_names_its_error, match.lines)):
            continue
        problem = RankedProblem(
            RESOLVED_RANK if match.resolved else entry.rank, match, list(match.lines)
        )
        (fallback_situations if entry.general else specific_situations).append(problem)
    return specific_situations, fallback_situations


def _names_its_error(line: SeenLine) -> bool:
    """Return whether a slow request failed with an error that says more than its duration."""
    error = _REQUEST_ERROR.search(line.full_text)
    entry = errors().get(error[1].rstrip()) if error else None
    return bool(entry and not entry.normal)


def _match_entries(
    paste: PastedText, specific_situations: list[RankedProblem]
) -> tuple[list[RankedProblem], list[SeenLine]]:
    """Match single lines against the catalog, except those that a situation already explains.

    Return the problems found, and the lines at error level or above that match no entry.
    """
    problems, unknown = dict[str, RankedProblem](), list[SeenLine]()
    known = dict[bytes, EntryMatch | None]()
    exits = {line.number for line in paste.lines if _PROCESS_EXITED in line.full_text}
    covered = _signatures(specific_situations)
    certain_signatures = _signatures(
        [
            problem
            for problem in specific_situations
            if cast("SituationEntry", problem.entry).sure == "certain"
        ]
    )
    for line in paste.lines:
        if line.signature in certain_signatures or not _is_relevant(line, paste):
            continue
        if line.signature not in known:
            known[line.signature] = match_entry(line.parsed)
        entry = known[line.signature]
        if line.signature in covered and not (entry and is_connection_cause(entry)):
            continue
        if entry:
            before = problems.get(entry.name, RankedProblem(entry.rank, entry, []))
            rank = max(before.rank, entry.rank)  # a panic may repeat an info message
            if line.number + 1 in exits and not line.parsed.level and rank > RESOLVED_RANK:
                rank = max(rank, _BEFORE_EXIT_RANK)
            problems[entry.name] = before._replace(rank=rank, lines=[*before.lines, line])
        elif line.parsed.level in ERROR_LEVELS:
            unknown.append(line)
    return [problem for problem in problems.values() if _is_notable(problem, paste)], unknown


def _is_notable(problem: RankedProblem, paste: PastedText) -> bool:
    """Return whether to report a problem. A minor one must repeat or dominate the text."""
    if _is_lookalike_of_failed_start(problem):
        return False
    occurrences = problem.count_lines(paste)
    entry = problem.entry
    is_warning = (
        isinstance(entry, MessageEntry)
        and not entry.harmless
        and (entry.task or occurrences >= FREQUENT_LINES)
    )
    return (
        problem.rank >= ACTIONABLE_RANK
        or (is_warning and bool(entry.steps))
        or paste.total <= max(_SHORT_TEXT_LINES, 2 * occurrences)
    )


def _is_lookalike_of_failed_start(problem: RankedProblem) -> bool:
    """Kubernetes shares libraries with etcd, and only warns of some errors that end etcd."""
    return (
        isinstance(problem.entry, MessageEntry)
        and kind_of(problem.match.name) in (START_FAILED, "flags-refused")
        and all((one.parsed.program, one.parsed.level) == ("klog", "warn") for one in problem.lines)
    )


def _is_relevant(line: SeenLine, paste: PastedText) -> bool:
    """Return whether a line can indicate a problem by itself."""
    if line.while_stopping:
        return False
    if line.parsed.level not in ("info", "debug") or paste.total <= _SHORT_TEXT_LINES:
        return True
    if 2 * paste.count(line) > paste.total == paste.last_number(line):  # repeats until the end
        return True
    # k0s forwards all of etcd's output at the info level, including startup failures.
    return "component=etcd" in line.raw and kind_of(recognise(line.parsed.text)[0]) == START_FAILED


def _signatures(problems: list[RankedProblem]) -> set[bytes]:
    return {line.signature for problem in problems for line in problem.lines}
