"""Shortens an answer to the cause and its steps."""

from collections.abc import Sequence
from typing import Final

from etcdscope.model.incident import Step
from etcdscope.model.records import replace
from etcdscope.tools.explain.page import NOT_UNDERSTOOD, TROUBLE, ManualPage
from etcdscope.tools.explain.relevance import relevant_steps

# Facts that describe an error or a message, and do not help to fix it.
_REFERENCE: Final = frozenset(
    {
        "Also called",
        "Also written",
        "Checked in",
        "Fields",
        "Importance",
        "Kind",
        "Level",
        "Returned by",
        "Similar",
        "Source",
        "etcd",
    }
)
PROBLEM_KINDS: Final = (TROUBLE, "error", "message", "alert")
_FOLDED: Final = " see --verbose."


def summary(page: ManualPage) -> ManualPage:
    """Return the page without reference fields, look-alikes and the steps of other branches."""
    if page.kind not in PROBLEM_KINDS or page.name == NOT_UNDERSTOOD:
        return page
    steps = relevant_steps(page.runbook, page.platforms)
    return replace(
        page,
        runbook=_first_branch(steps),
        lines=page.lines[:1],
        facts={title: fact for title, fact in page.facts.items() if title not in _REFERENCE},
        instead={},
    )


def is_heading(step: Step) -> bool:
    """Return whether a step only introduces the following ones."""
    return bool(step.branch) or step.heading


def _first_branch(steps: Sequence[Step]) -> tuple[Step, ...]:
    """Keep the steps of the first branch, and only the condition of each further one."""
    kept, in_branch, folding = list[Step](), False, False
    for step in steps:
        if step.branch:
            # Headings in a row are conditions of the same branch.
            folding |= (in_branch and not is_heading(kept[-1])) or step.branch == "last-resort"
            in_branch = True
            kept.append(replace(step, say=step.say + _FOLDED) if folding else step)
        elif not folding:
            kept.append(step)
    return tuple(kept)
