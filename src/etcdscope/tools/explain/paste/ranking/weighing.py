"""Ranks the findings in etcdctl output against later outputs and the surrounding log lines.

A problem's rank is its priority: the problem with the highest rank is reported first. Each finding
is named after a situation, which is a known problem in ``core/reference/situations/``.
"""

from collections.abc import Collection, Iterator
from typing import Final

from etcdscope.core.reference import situations
from etcdscope.core.reference.entries import Entry, ErrorEntry, SituationEntry
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.matching.situations import Match
from etcdscope.tools.explain.paste.outputs.comparisons import contradictions, ignored_settings
from etcdscope.tools.explain.paste.outputs.rows import EtcdctlOutput, rows_of
from etcdscope.tools.explain.paste.outputs.transcripts import latest_outputs
from etcdscope.tools.explain.paste.outputs.verdicts import evaluate_output
from etcdscope.tools.explain.paste.ranking.candidates import find_problems
from etcdscope.tools.explain.paste.ranking.ranks import (
    ACTIONABLE_RANK,
    NOTABLE_RANK,
    RESOLVED_RANK,
    STARTUP_RANK,
    RankedProblem,
)
from etcdscope.tools.explain.paste.ranking.specificity import promote_specific_cause
from etcdscope.tools.explain.paste.reading.evidence import PastedText

# An alarm comes first, unless another finding outranks it by at least this much.
_ALARM_RANK_BONUS: Final = 10
_LEADER_FINDINGS: Final = ("member-cut-off", "member-without-leader")
_GOOD_RESPONSE: Final = regex(r' is healthy: |[|│,] ++true\b|"raftTerm"')
_BAD_SUMMARY: Final = regex(
    r"^(?:cluster is (?:unhealthy|degraded|unavailable)|(?:Error: ++)?unhealthy cluster)\s*+$"
)
# The v2 API's oldest etcdctl prints its summary before the members, so their rows do not count.
_HEALTH_CHECK_PASSED: Final = regex(
    r'^cluster is healthy| is healthy: success|:\d++ ++[|│] ++true |"[hH]ealth" ?: ?"?true'
)
_ETCDCTL_ERROR: Final = regex(
    r"^Error: |unary invoker|^Failed to get the|is unhealthy: |alarm:[A-Z]|[|│,] ++false\b"
)


def rank_with_outputs(
    outputs: list[EtcdctlOutput], logged: list[RankedProblem], text: PastedText
) -> list[RankedProblem]:
    """Merge the findings in etcdctl output with the logged problems, cause first."""
    current = latest_outputs(outputs)
    active = dict(map(evaluate_output, current))
    active.update(contradictions(outputs, text.head.decode(errors="replace")))
    active.update(ignored_settings(current, text))
    is_all_clear = all(situations()[name].rank < ACTIONABLE_RANK for name in active)
    if is_all_clear and _ends_with_bad_summary(text, current):
        active["cluster-called-unhealthy"] = {}
    values_by_finding = dict(map(evaluate_output, outputs)) | active
    if "term-rises" in active:
        values_by_finding.pop("term-high", None)
    evaluated = (
        RankedProblem(situations()[name].rank, Match(name, (), values_by_finding[name]), [])
        for name in values_by_finding
    )
    worst, *other_findings = sorted(evaluated, key=lambda problem: -problem.rank)
    # Alarms are matched as lines of text.
    alarms, _ = find_problems(PastedText.of("\n".join(_alarm_lines(outputs))))
    if alarms and alarms[0].rank + _ALARM_RANK_BONUS > worst.rank:
        resolved = {problem.match.name for problem in logged if problem.rank == RESOLVED_RANK}
        if any(_alarm_lines(current)) and alarms[0].match.name not in resolved:
            more_severe = (problem for problem in logged if problem.rank > alarms[0].rank)
            return [
                *more_severe,
                *alarms,
                *_unresponsive_endpoints(current),
                *_demote_resolved(other_findings, active),
            ]
        worst, other_findings = alarms[0], [worst, *other_findings]
    additional = [problem for problem in logged if not _is_covered(problem, worst)]
    findings = _demote_resolved([worst, *other_findings], active)
    has_recovered = worst.rank >= ACTIONABLE_RANK > findings[0].rank
    if has_recovered:
        return [*(one for one in additional if _outlasts_recovery(one, text)), *findings]
    return [*_ranked_above(worst, additional, current), *findings]


def _ends_with_bad_summary(text: PastedText, outputs: list[EtcdctlOutput]) -> bool:
    """Return whether the last health check failed, although no row shows a failed endpoint."""
    if any(row["health"] not in ("true", "healthy") for row in rows_of(outputs, "health")):
        return False  # such as a learner, which always fails this check
    failed, passed = text.newest(_BAD_SUMMARY), text.newest(_HEALTH_CHECK_PASSED)
    return bool(failed) and not (passed and passed[-1].number > failed[-1].number)


def _is_covered(logged: RankedProblem, finding: RankedProblem) -> bool:
    """Return whether a logged problem adds nothing to a finding in etcdctl's output."""
    in_errors_column = finding.match.name in _LEADER_FINDINGS and logged.match.name == "no-quorum"
    return in_errors_column or _repeats_etcdctl(logged.entry)


def _ranked_above(
    finding: RankedProblem, logged: list[RankedProblem], outputs: list[EtcdctlOutput]
) -> list[RankedProblem]:
    """Return the logged problems to report before the worst finding, the highest rank first."""
    if _is_failure(finding) and any(len(output.rows) > 1 for output in outputs):
        # With several endpoints, the number that fail matters more than the error of one.
        logged = [problem for problem in logged if problem.match.name != "connection refused"]
    _, *promoted = promote_specific_cause([finding, *logged])
    # If the output is healthy, the user is asking about the other lines, even minor ones.
    min_rank = max(finding.rank, NOTABLE_RANK) if _is_failure(finding) else STARTUP_RANK
    return sorted(
        (problem for problem in promoted if problem.rank > min_rank),
        key=lambda problem: -problem.rank,
    )


def _unresponsive_endpoints(outputs: list[EtcdctlOutput]) -> list[RankedProblem]:
    """Report the endpoints that are unresponsive while the others report an alarm."""
    errors = {row["endpoint"]: row["error"] for output in outputs for row in output.rows}
    errors |= {
        endpoint: error for output in outputs for endpoint, error in output.unreachable.items()
    }
    # "larm" matches both "alarm" and "Alarm".
    unresponsive = {
        endpoint: error.strip()
        for endpoint, error in errors.items()
        if error and "larm" not in error
    }
    if not unresponsive:
        return []
    match = Match(
        "endpoint-fails",
        (),
        {"who": join_with_and(unresponsive), "why": min(unresponsive.values())},
    )
    return [RankedProblem(situations()[match.name].rank, match, [])]


def _is_failure(finding: RankedProblem) -> bool:
    entry = finding.entry
    return finding.rank >= ACTIONABLE_RANK and not (
        isinstance(entry, SituationEntry) and entry.risk
    )


def _demote_resolved(problems: list[RankedProblem], active: Collection[str]) -> list[RankedProblem]:
    """Sort the findings, worst first. Those absent from the latest outputs count as resolved."""
    reranked = (
        problem
        if problem.match.name in active
        else problem._replace(rank=min(problem.rank, RESOLVED_RANK))
        for problem in problems
    )
    return sorted(reranked, key=lambda problem: -problem.rank)


def _outlasts_recovery(problem: RankedProblem, text: PastedText) -> bool:
    """Return whether a logged problem still needs action although etcdctl shows a recovery.

    It does if it occurs after the last healthy response, or if it is not an etcdctl error.
    """
    last_response = max(
        (text.last_number(line) for line in text.lines if _GOOD_RESPONSE.search(line.raw)),
        default=0,
    )
    return problem.rank >= ACTIONABLE_RANK and any(
        text.last_number(line) > last_response or not _ETCDCTL_ERROR.search(line.raw)
        for line in problem.lines
    )


def _repeats_etcdctl(entry: Entry) -> bool:
    """Return whether the entry only repeats the output: that an endpoint failed or responded."""
    return (
        isinstance(entry, ErrorEntry)
        and entry.said_by == "etcdctl"
        and (entry.vague > 0 or entry.normal)
    )


def _alarm_lines(outputs: list[EtcdctlOutput]) -> Iterator[str]:
    for row in (row for output in outputs for row in output.rows):
        if alarm := row.get("alarm"):
            yield f"memberID:{row.get('id')} alarm:{alarm}"
        yield row.get("errors", "")
        yield row.get("error", "") if "larm" in row.get("error", "") else ""
