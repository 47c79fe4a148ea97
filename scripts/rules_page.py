"""Generates docs/incident-rules.md; `make docs` runs it, and a test fails if the page is stale."""

import ast
import inspect
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from etcdscope.core.diagnose.holding.rules import RULES as HOLDING_RULES
from etcdscope.core.diagnose.lifecycle import changing, joining, notifying, opening
from etcdscope.core.diagnose.policy import ending, starting, updating
from etcdscope.model.decision import Action

PAGE = Path(__file__).parent.parent / "docs/incident-rules.md"

Rule = Callable[..., object]

INTRODUCTION = """\
# The rules of an incident

`make docs` generates this document from `src/etcdscope/core/diagnose/`. Each evaluation groups
the findings by their cause, and applies these lists. In each list, the first rule that applies
decides. `etcdscope replay --verbose` prints its name. A *note* is an incident of severity info.
[The design notes](contributing/internals.md#incidents) explain the result.
The last three lists are the
[notification policy](notifications.md), which applies to each receiver and is not replayed.
"""

LISTS: Sequence[tuple[str, str, Sequence[Rule]]] = (
    ("Do an incident's own findings change its cause?", "the finding", changing.RULES),
    ("Is another finding confirmed?", "the finding", opening.BEFORE_JOINING),
    ("Does it join an open incident?", "the finding", (*joining.RULES, joining.surge_after_outage)),
    ("Does it open an incident?", "the finding", opening.AFTER_JOINING),
    (
        "Is a change sent to the receivers that have no wait, such as webhooks?",
        "the agent",
        notifying.RULES,
    ),
    ("Is a fault due for people?", "the agent", starting.RULES),
    ("Does a due fault update an open thread?", "the agent", updating.RULES),
    ("Does a thread get its end?", "the agent", ending.RULES),
)
_CHANGE_OR_SEPARATE = "replaces the cause if that has ended, and otherwise does not join"


def decisions(rule: Rule) -> Iterator[tuple[str, str]]:
    """Yield the action and the reason of each decision that a rule can return."""
    calls = (
        node for node in ast.walk(ast.parse(inspect.getsource(rule))) if isinstance(node, ast.Call)
    )
    for call in sorted(calls, key=lambda call: call.lineno):
        match call:
            case ast.Call(ast.Name("Decision"), [ast.Attribute(attr=action), ast.Constant(reason)]):
                yield Action[action].removesuffix(" of"), str(reason)
            case ast.Call(ast.Name("_replace_cause_or_separate"), [_, ast.Constant(reason)]):
                yield _CHANGE_OR_SEPARATE, str(reason)


def holding_section() -> str:
    rows = [
        f"| `{rule.__name__.replace('_', '-')}` | {' '.join((rule.__doc__ or '').split())} |\n"
        for rule in HOLDING_RULES
    ]
    return (
        "## Is a fault over that is no longer detected?\n\n"
        "It is, unless one of these rules holds it. The last two only delay the incident's end.\n\n"
        f"| rule | holds it if |\n|---|---|\n{''.join(rows)}"
    )


def page() -> str:
    parts = [INTRODUCTION, holding_section()]
    for question, actor, rules in LISTS:
        rows = [
            f"| `{rule.__name__.replace('_', '-')}` | {action} | {reason} |\n"
            for rule in rules
            for action, reason in decisions(rule)
        ]
        parts.append(
            f"## {question}\n\n| rule | {actor} | because |\n|---|---|---|\n{''.join(rows)}"
        )
    return "\n".join(parts)


if __name__ == "__main__":
    PAGE.write_text(page())
