"""Lowers the rank of problems that are resolved, old, or outlasted by another problem.

A problem's rank is its priority: the problem with the highest rank is reported first. Each problem
has an entry in the catalog in ``core/reference/``. A situation is an entry that can match several
lines together. This module reads these fields of an entry:

- ``over``: patterns for the log lines that show a recovery.
- ``common``: any program can log the error, not only etcd.
- ``of_one_peer``: the problem concerns a specific peer, and ends when that peer reconnects.
- ``course``: how the problem behaves over time. The constants below explain its values.
"""

from operator import attrgetter
from typing import Final

from etcdscope.core.reference.entries import (
    SituationEntry,
)
from etcdscope.model.records import replace
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import FATAL_LEVELS
from etcdscope.tools.explain.paste.matching.situations import match_in
from etcdscope.tools.explain.paste.matching.transients import (
    PROBER,
    around_election,
    before_restart,
    crash_recurred,
    drop_recovered_peers,
    during_shutdown_transfer,
    ended_by_reconnecting,
    etcd_runs_after,
    followed_by,
    is_jitter,
    is_outlasted,
    keep_inactive_peers,
    rejected_during_removal,
    while_leaderless,
    within_log,
)
from etcdscope.tools.explain.paste.ranking.ranks import (
    ACTIONABLE_RANK,
    FREQUENT_LINES,
    NOTABLE_RANK,
    PERSISTENT_RANK,
    RESOLVED_RANK,
    SYMPTOM_RANK,
    RankedProblem,
)
from etcdscope.tools.explain.paste.ranking.repairs import refusals_have_ended
from etcdscope.tools.explain.paste.ranking.successes import succeeded_later
from etcdscope.tools.explain.paste.reading.evidence import PastedText
from etcdscope.tools.explain.paste.reading.failures import only_waits
from etcdscope.tools.explain.paste.reading.narration import user_prose

# The values of an entry's ``course``.
_LOGGED_CONTINUOUSLY: Final = "repeats"  # the problem has ended once its lines stop
_REQUEST_DELAY: Final = "waits"  # a symptom of an election or a load spike
_MEMBER_STALL: Final = "stalls"  # a symptom of a load spike, which can cause an election
_LASTING_FAULT: Final = "lasts"  # outranks a delay or a stall if it continues after them
_CONNECTION_NOISE: Final = "passes"  # can occur whenever a connection opens or closes
_STARTUP_ONLY: Final = "at-start"  # ends once the member serves clients

# A shorter text is probably an excerpt, and may mix several hosts and days.
_MAX_EXCERPT_LINES: Final = 100
_OLD_PROBLEM_SECONDS: Final = 900.0
_OLD_CRASH_SECONDS: Final = 3 * 86_400.0  # a crash loop logs every few minutes
_AGE_RANK_PENALTY: Final = 30
# A rejected peer retries ten times a second (rafthttp/stream.go), so a gap this long means that the
# retries have stopped.
_RETRIES_STOPPED_SECONDS: Final = 20.0
_PROBER_STOPPED_SECONDS: Final = 15.0
_VOTE_IGNORED: Final = "lease is not expired"  # repeats within two election timeouts
# etcd rejects such a change because of another problem, which a complete log also shows.
_MEMBER_CHANGE_REJECTED: Final = regex(r"rejecting member (?:add|remove|promote)")
# At startup, a member publishes itself and replays membership changes that were once rejected.
_AT_START: Final = regex("^failed to publish local member|^publish error|shouldApplyV3=false")
_CRASH_RANK, _CANNOT_RUN_RANK = 74, 90


def rerank_by_recency(problems: list[RankedProblem], paste: PastedText) -> list[RankedProblem]:
    """Return the problems with their ranks as of the end of the text."""
    problems = [
        problem._replace(rank=RESOLVED_RANK) if _is_resolved(problem, paste) else problem
        for problem in problems
        if not (all(map(only_waits, problem.lines)) and succeeded_later(problem, paste))
        and not all(is_jitter(line, paste) for line in problem.lines)
    ]
    problems = [_reopen_for_inactive_peers(problem, paste) for problem in problems]
    if paste.total > _MAX_EXCERPT_LINES:
        problems = [
            _demote_by_age(_exclude_recovered_peers(problem, paste), paste) for problem in problems
        ]
    problems = [_demote_old_crash(problem, paste) for problem in problems]
    problems = [_demote_transient(problem, problems, paste) for problem in problems]
    repaired = [problem for problem in problems if refusals_have_ended(problem, paste)]
    return [_demote_before_repair(problem, repaired, paste) for problem in problems]


def _is_resolved(problem: RankedProblem, paste: PastedText) -> bool:
    """Return whether the problem blocked etcd or a peer connection that has since recovered."""
    if succeeded_later(problem, paste) or refusals_have_ended(problem, paste):
        return True
    entry = problem.entry
    # ``match_situations`` has already checked the recovery patterns of a situation.
    recovery_patterns = () if isinstance(entry, SituationEntry) else entry.over
    if followed_by(recovery_patterns, problem.lines, paste) or rejected_during_removal(
        problem.lines, paste
    ):
        return True
    may_be_peer_rejection = (
        entry.course == _LOGGED_CONTINUOUSLY or entry.common
    ) and problem.rank >= ACTIONABLE_RANK
    if may_be_peer_rejection and ended_by_reconnecting(problem.lines, paste):
        return True
    if not paste.serves_after(problem.lines):
        return False
    return _ended_earlier_run(problem, paste) or _only_delayed_start(problem, paste)


def _ended_earlier_run(problem: RankedProblem, paste: PastedText) -> bool:
    """Return whether the problem made an earlier etcd process exit, and has not recurred."""
    last = max(problem.lines, key=paste.last_number)
    if 0 < paste.start_line_number <= paste.last_number(last):  # it also occurs in the current run
        return False
    if last.parsed.level in FATAL_LEVELS:
        from_etcd = problem.rank >= _CRASH_RANK or within_log(problem.lines, paste)
        return from_etcd and not crash_recurred(problem.lines, paste)
    return problem.rank >= (_CANNOT_RUN_RANK if last.parsed.level else _CRASH_RANK)


def _only_delayed_start(problem: RankedProblem, paste: PastedText) -> bool:
    """Return whether the problem only shows that the member was not serving yet."""
    entry, lines = problem.entry, problem.lines
    if entry.course == _STARTUP_ONLY or all(_AT_START.search(line.full_text) for line in lines):
        return True
    between_runs = max(map(paste.last_number, lines)) < paste.start_line_number
    minor = entry.common and problem.rank < NOTABLE_RANK and between_runs
    return (minor or problem.is_vague) and within_log(lines, paste)


def _reopen_for_inactive_peers(problem: RankedProblem, paste: PastedText) -> RankedProblem:
    """Reopen a resolved problem if one peer has recovered but another is still inactive."""
    entry = problem.entry
    if not (
        isinstance(entry, SituationEntry) and entry.of_one_peer and problem.rank == RESOLVED_RANK
    ):
        return problem
    lines = keep_inactive_peers(problem.lines, paste)
    return (
        RankedProblem(entry.rank, match_in(problem.match.name, lines), lines) if lines else problem
    )


def _exclude_recovered_peers(problem: RankedProblem, paste: PastedText) -> RankedProblem:
    """Exclude peers that have recovered, because restarting one of them could lose the quorum."""
    if not (isinstance(entry := problem.entry, SituationEntry) and entry.of_one_peer):
        return problem
    lines = drop_recovered_peers(problem.lines, paste)
    if not lines:
        return problem._replace(rank=RESOLVED_RANK)
    # Report the peer's latest error rather than its first.
    lines = sorted(
        (replace(line, number=paste.last_number(line)) for line in lines), key=attrgetter("number")
    )
    return problem._replace(match=match_in(problem.match.name, lines), lines=lines)


def _demote_by_age(problem: RankedProblem, paste: PastedText) -> RankedProblem:
    """Demote a problem that stopped well before the end of the log."""
    logged_continuously = problem.entry.course == _LOGGED_CONTINUOUSLY
    if problem.rank < ACTIONABLE_RANK or (
        problem.rank >= PERSISTENT_RANK and not logged_continuously
    ):
        return problem
    last = max(problem.lines, key=paste.last_number)
    age_seconds = paste.age_of_last(last)
    if (
        logged_continuously
        and age_seconds > _RETRIES_STOPPED_SECONDS
        and max(map(paste.count, problem.lines)) >= FREQUENT_LINES
    ):
        return problem._replace(rank=ACTIONABLE_RANK, age=age_seconds)
    if age_seconds > _PROBER_STOPPED_SECONDS and (
        PROBER.search(last.full_text) or _VOTE_IGNORED in last.full_text
    ):
        return problem._replace(rank=ACTIONABLE_RANK, age=age_seconds)
    if _MEMBER_CHANGE_REJECTED.search(last.full_text):
        problem = problem._replace(rank=min(problem.rank, SYMPTOM_RANK))
    if age_seconds < _OLD_PROBLEM_SECONDS:
        return problem
    return problem._replace(
        rank=max(problem.rank - _AGE_RANK_PENALTY, ACTIONABLE_RANK), age=age_seconds
    )


def _demote_old_crash(problem: RankedProblem, paste: PastedText) -> RankedProblem:
    """Demote a crash if etcd has kept running for days since."""
    crashes = [line for line in problem.lines if line.parsed.level in FATAL_LEVELS]
    if problem.rank < _CRASH_RANK or not (crashes and etcd_runs_after(problem.lines, paste)):
        return problem
    if paste.parts or user_prose(paste):  # the lines may be those of two members
        return problem
    age_seconds = min(filter(None, map(paste.age_of_last, problem.lines)), default=0)
    return (
        problem._replace(rank=NOTABLE_RANK, age=age_seconds)
        if age_seconds > _OLD_CRASH_SECONDS
        else problem
    )


def _demote_transient(
    problem: RankedProblem, problems: list[RankedProblem], paste: PastedText
) -> RankedProblem:
    """Rank a transient delay below the election that caused it, and below longer problems."""
    course = problem.entry.course
    if course in (_REQUEST_DELAY, _LASTING_FAULT) and during_shutdown_transfer(
        problem.lines, paste
    ):
        return problem._replace(rank=min(problem.rank, RESOLVED_RANK))
    if course == _CONNECTION_NOISE and any(_dominates(other, problem, paste) for other in problems):
        return problem._replace(rank=min(problem.rank, ACTIONABLE_RANK))
    if course not in (_REQUEST_DELAY, _MEMBER_STALL):
        return problem
    recovery_tests = (while_leaderless, before_restart) if course == _REQUEST_DELAY else ()
    if any(test(problem.lines, paste) for test in recovery_tests):
        return problem._replace(rank=min(problem.rank, RESOLVED_RANK))
    if course == _REQUEST_DELAY and around_election(problem.lines, paste):
        return problem._replace(rank=min(problem.rank, ACTIONABLE_RANK))
    lasting_fault_ranks = (
        other.rank
        for other in problems
        if other.entry.course == _LASTING_FAULT
        and other.rank > SYMPTOM_RANK
        and is_outlasted(problem.lines, other.lines, paste)
    )
    return problem._replace(
        rank=min(problem.rank, max(lasting_fault_ranks, default=problem.rank + 1) - 1)
    )


def _demote_before_repair(
    problem: RankedProblem, alarms: list[RankedProblem], paste: PastedText
) -> RankedProblem:
    """Rank a delay or symptom below a repaired alarm that outlasted it, because it is over too."""
    is_delay = problem.entry.course in (_REQUEST_DELAY, _MEMBER_STALL)
    if not alarms or not (is_delay or problem.rank <= SYMPTOM_RANK):
        return problem
    ended = max(paste.last_number(line) for alarm in alarms for line in alarm.lines)
    if any(paste.last_number(line) >= ended for line in problem.lines):
        return problem
    return problem._replace(rank=min(problem.rank, RESOLVED_RANK - 1))


def _dominates(problem: RankedProblem, other: RankedProblem, paste: PastedText) -> bool:
    """Return whether a problem has far more lines than another, and continues well after it."""
    lines_after = max(map(paste.last_number, problem.lines)) - max(
        map(paste.last_number, other.lines)
    )
    is_more_frequent = problem.count_lines(paste) >= 2 * other.count_lines(paste)
    return problem.rank > ACTIONABLE_RANK and is_more_frequent and lines_after >= FREQUENT_LINES
