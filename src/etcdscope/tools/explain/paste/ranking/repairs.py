"""Detects that an alarm's cause was repaired. etcd 3.6 and later do not log the disarming."""

from typing import Final

from etcdscope.model.incident import Step
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.outputs.cross_checks import CrossCheck
from etcdscope.tools.explain.paste.ranking.ranks import RankedProblem
from etcdscope.tools.explain.paste.reading.evidence import PastedText, SeenLine

_QUOTA_REACHED: Final = "quota-reached"
# A version that logs this line also logs "alarm disarmed".
_ALARM_RAISED: Final = regex(r"^alarm (?:\w+ )?raised")
_LIST_ALARMS: Final = Step(
    "Check whether the alarm is still active. If this prints nothing, stop here.",
    "etcdctl alarm list",
)
# Maps the name of a problem to the log line that shows its repair, and to the summary to report.
_REPAIRS: Final = {
    _QUOTA_REACHED: (
        regex(r"^finished defragment"),
        "etcd refused writes{when} because its database was full, and was defragmented afterwards.",
    ),
    "members-differ": (
        regex(r"^removed member\b"),
        "etcd found members with different data{when}, and a member was removed afterwards.",
    ),
}
# Writes are refused until the other members are defragmented too, and the alarm is cleared.
_MAX_REPAIR_SECONDS: Final = 300.0
# If the log ends with a refusal later than this, somebody has probably left the alarm raised.
_MAX_UNFINISHED_REPAIR_SECONDS: Final = 30.0
# A client that is refused tries again sooner than this.
_MIN_QUIET_SECONDS: Final = 10.0


def refusals_have_ended(problem: RankedProblem, log: PastedText) -> bool:
    """Return whether a full database was defragmented, and the log goes on without a refusal."""
    if problem.match.name != _QUOTA_REACHED or not _repair_of(problem, log):
        return False
    return min(map(log.age_of_last, problem.lines)) >= _MIN_QUIET_SECONDS


def repair_after(problem: RankedProblem, log: PastedText) -> CrossCheck | None:
    """Return a corrected diagnosis if the lines of an alarm end with its repair."""
    if not _repair_of(problem, log):
        return None
    stamp = problem.lines[0].parsed.stamp
    summary = _REPAIRS[problem.match.name][1].format(when=f" at {stamp}" if stamp else "")
    if refusals_have_ended(problem, log):
        summary = f"It seems to be over. Earlier: {summary} The refusals have ended since."
        return CrossCheck(summary, (_LIST_ALARMS,), confidence="likely")
    return CrossCheck(
        f"{summary} The log does not show whether the alarm was cleared.", (_LIST_ALARMS,)
    )


def _repair_of(problem: RankedProblem, log: PastedText) -> SeenLine | None:
    """Return a repair that follows the alarm's lines, or shortly precedes the last ones."""
    if problem.match.name not in _REPAIRS or not problem.lines or log.count_lines(_ALARM_RAISED):
        return None
    if not (repairs := log.newest(_REPAIRS[problem.match.name][0])):
        return None
    repair, last = repairs[-1], max(problem.lines, key=log.last_number)
    if log.follows(repair, problem.lines):
        return repair
    began_before = min(line.number for line in problem.lines) < repair.number
    has_ended = log.age_of_last(last) >= _MIN_QUIET_SECONDS
    limit = _MAX_REPAIR_SECONDS if has_ended else _MAX_UNFINISHED_REPAIR_SECONDS
    is_soon = 0 < log.age(repair) - log.age_of_last(last) <= limit
    is_logged = bool(last.parsed.stamp)  # unlike the output of `alarm list`
    is_repair = began_before and is_soon and is_logged
    return repair if problem.match.name == _QUOTA_REACHED and is_repair else None
