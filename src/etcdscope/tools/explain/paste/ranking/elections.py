"""Recognizes a program that exited on an error which only lasts as long as an election."""

from typing import Final

from etcdscope.core.reference.entries import ErrorEntry
from etcdscope.model.incident import Step
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import FATAL_LEVELS
from etcdscope.tools.explain.paste.outputs.cross_checks import CrossCheck
from etcdscope.tools.explain.paste.ranking.ranks import RankedProblem
from etcdscope.tools.explain.paste.reading.evidence import PastedText

_LEADER_STATE: Final = regex(r"(?:elected|lost) leader \w+ at term|changed leader from")
_STEPS: Final = (
    Step("Start the program again. Leave etcd's data as it is."),
    Step(
        "If it exits at every start, upgrade it: it must wait for a leader, or retry the request."
    ),
)


def exit_during_election(problem: RankedProblem, log: PastedText) -> CrossCheck | None:
    """Return a corrected diagnosis if a client crashed of such an error, and etcd has a leader."""
    name, entry = problem.match.name, problem.entry
    if not (isinstance(entry, ErrorEntry) and entry.course == "waits" and "leader" in name):
        return None
    crashed = any(line.parsed.level in FATAL_LEVELS for line in problem.lines)
    states = log.newest(_LEADER_STATE)
    if not (crashed and states) or "lost leader" in states[-1].full_text:
        return None
    return CrossCheck(
        f'A program sent a request while etcd elected a leader, got "{name}", and crashed instead'
        " of retrying. The election succeeded, and one is normal at a start. These lines show no"
        " fault of the disk or the data.",
        _STEPS,
        confidence="likely",
    )
