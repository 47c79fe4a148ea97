"""Detects that an alarm's cause was repaired. etcd 3.6 and later do not log the disarming."""

from typing import Final

from etcdscope.model.incident import Step
from etcdscope.model.text.regex import regex
from etcdscope.paste.outputs.cross_checks import CrossCheck
from etcdscope.paste.ranking.ranks import RankedProblem
from etcdscope.paste.reading.evidence import PastedText

# A version that logs this line also logs "alarm disarmed".
_ALARM_RAISED: Final = regex(r"^alarm (?:\w+ )?raised")
_LIST_ALARMS: Final = Step(
    "Check whether the alarm is still active. If this prints nothing, stop here.",
    "etcdctl alarm list",
)
# Maps the name of a problem to the log line that shows its repair, and to the summary to report.
_REPAIRS: Final = {
    "quota-reached": (
        regex(r"^finished defragment"),
        "etcd refused writes{when} because its database was full, and was defragmented afterwards.",
    ),
    "members-differ": (
        regex(r"^removed member\b"),
        "etcd found members with different data{when}, and a member was removed afterwards.",
    ),
}


def repair_after(problem: RankedProblem, log: PastedText) -> CrossCheck | None:
    """Return a corrected diagnosis if a repair follows the last line that shows an alarm."""
    if problem.match.name not in _REPAIRS or not problem.lines or log.count_lines(_ALARM_RAISED):
        return None
    repair, template = _REPAIRS[problem.match.name]
    if not any(log.follows(line, problem.lines) for line in log.newest(repair)):
        return None
    stamp = problem.lines[0].parsed.stamp
    summary = template.format(when=f" at {stamp}" if stamp else "")
    return CrossCheck(
        f"{summary} The log does not show whether the alarm was cleared.", (_LIST_ALARMS,)
    )
