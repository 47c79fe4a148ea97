"""A manual page as text."""

from collections.abc import Mapping, Sequence

from rich.text import Text

from etcdscope.output.terminal.columns import columns
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, command_line, fold, line
from etcdscope.output.terminal.symbols import DIM
from etcdscope.tools.explain.page import COMMANDS, RUNS_IN, TROUBLE, ManualPage
from etcdscope.tools.explain.summary import PROBLEM_KINDS, is_heading, summary

_MORE = "Add --verbose for the complete answer."


def page(shown: ManualPage, width: int | None = None) -> list[Text]:
    """Return the complete page as text, folded to a width."""
    return fold(_answer(shown) if shown.kind == TROUBLE else _manual(shown), width)


def short_page(whole: ManualPage, width: int | None = None) -> list[Text]:
    """Return the cause and its steps as text, and say whether there is more."""
    shown = summary(whole)
    lines = _short_answer(shown) if shown.kind == TROUBLE else _manual(shown)
    return fold(lines + [line("  ", (_MORE, DIM))] * (shown != whole), width)


def _manual(shown: ManualPage) -> list[WrappedLine]:
    is_term = shown.kind == "word"
    kind = "term" if is_term else shown.kind
    lines = [
        line("", (shown.name, "bold"), (f"  {kind}, {shown.family}", DIM)),
        line("", shown.says),
    ]
    titled = {
        **shown.facts,
        "Is not": shown.isnt,
        "Needs": ", ".join(shown.needs),
        "Used by": ", ".join(shown.used_by),
        "Can cause": ", ".join(shown.explains),
        "Caused by": ", ".join((*shown.explained_by, *(() if is_term else shown.causes))),
        "Incidents": ", ".join(shown.causes if is_term else ()),
        "Impact": shown.impact,
        "See also": ", ".join(shown.see),
    }
    above = _above_steps(shown)
    facts = {title: text for title, text in titled.items() if text and title not in above}
    reference = _section("why it happens", _listed(shown.because)) + _titled_lines(facts)
    reference += _section("look-alikes", _look_alikes(shown))
    steps = _section("what to do", _steps(shown))
    is_problem = shown.kind in PROBLEM_KINDS
    return lines + (steps + reference if is_problem else reference + steps)


def _short_answer(shown: ManualPage) -> list[WrappedLine]:
    sure = shown.facts.get("Sure", "")
    grade, graded, _ = sure.partition(": ")
    label = f"{shown.name}, {grade.lower()}" if graded else shown.name
    label += ", over" * shown.over
    lines = [line("", (shown.says, "bold"), (f"  {label}", DIM))]
    lines += [line("  > ", (text, DIM)) for text in shown.lines]
    lines += _section("what to do", _steps(shown))
    facts = {
        "Usual reasons": "; ".join(shown.because),
        **shown.facts,
        "Sure": "" if graded else sure,
    }
    above = _above_steps(shown)
    lines += _titled_lines({t: fact for t, fact in facts.items() if fact and t not in above})
    return lines + _selection(shown)


def _answer(shown: ManualPage) -> list[WrappedLine]:
    lines = [line("", (shown.says, "bold"), (f"  {shown.name}", DIM))]
    lines += _section("the lines that show it", [line("  ", (text, DIM)) for text in shown.lines])
    lines += _section("what to do", _steps(shown))
    lines += _section("why it happens", _listed(shown.because))
    if shown.isnt:
        lines.append(line("  ", f"It is not {shown.isnt}."))
    if sure := shown.facts.get("Sure"):
        lines += _section("how sure", [line("  ", sure)])
    lines += _section("what else it may be", _look_alikes(shown))
    above = ("Sure", *_above_steps(shown))
    rest = {title: fact for title, fact in shown.facts.items() if title not in above}
    rest |= {"Cause id": shown.cause} if shown.cause not in ("", shown.name) else {}
    return [*lines, *_titled_lines(rest), *_selection(shown)]


def _selection(shown: ManualPage) -> list[WrappedLine]:
    read = [line("  ", (path, DIM)) for path in shown.read]
    skipped = [line("  ", f"{path}: {why}") for path, why in shown.skipped.items()]
    return _section("what was read", read) + _section("what was not read", skipped)


def _section(title: str, lines: Sequence[WrappedLine]) -> list[WrappedLine]:
    return [EMPTY, line("", (title, "bold")), *lines] if lines else []


def _titled_lines(facts: Mapping[str, str]) -> list[WrappedLine]:
    if not facts:
        return []
    rows = ([(title, DIM), (text, "")] for title, text in facts.items())
    return [EMPTY, *columns(rows, indent=2, wrap_from=1)]


def _look_alikes(shown: ManualPage) -> list[WrappedLine]:
    return [line("  ~ ", (other, "bold"), f": {test}") for other, test in shown.instead.items()]


def _listed(because: Sequence[str]) -> list[WrappedLine]:
    return [line(f"  {number}. ", reason) for number, reason in enumerate(because, 1)]


def _above_steps(shown: ManualPage) -> list[str]:
    """Return the facts that say which etcd the commands are for: one must know that first."""
    return [title for title in (RUNS_IN, COMMANDS) if shown.runbook and title in shown.facts]


def _steps(shown: ManualPage) -> list[WrappedLine]:
    lines, number = [line("  ", (shown.facts[title], DIM)) for title in _above_steps(shown)], 0
    for step in shown.runbook:
        if is_heading(step):
            lines.append(line("  ", (step.say, "italic")))
            continue
        number += 1
        lines.append(line(f"  {number}. ", step.say))
        lines += [command_line("       ", step.run)] if step.run else []
    return lines
