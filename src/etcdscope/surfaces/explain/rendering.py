"""A manual page as text."""

from collections.abc import Mapping, Sequence

from etcdscope.surfaces.explain.page import COMMANDS, RUNS_IN, TROUBLE, ManualPage
from etcdscope.surfaces.explain.summary import PROBLEM_KINDS, is_heading, summary
from etcdscope.surfaces.spans import Span, wrapped
from etcdscope.surfaces.symbols import DIM

_COMMAND = "cyan"
_MORE = "Add --verbose for the complete answer."


def page(shown: ManualPage, width: int | None = None) -> list[list[Span]]:
    """Return the complete page as text, folded to a width."""
    return _folded(_answer(shown) if shown.kind == TROUBLE else _manual(shown), width)


def short_page(whole: ManualPage, width: int | None = None) -> list[list[Span]]:
    """Return the cause and its steps as text, and say whether there is more."""
    shown = summary(whole)
    lines = _short_answer(shown) if shown.kind == TROUBLE else _manual(shown)
    return _folded(lines + [_line("  ", (_MORE, DIM))] * (shown != whole), width)


def _folded(lines: list[list[Span]], width: int | None) -> list[list[Span]]:
    # A command is never wrapped, so that it can be copied.
    return [
        part for one in lines for part in wrapped(one, None if one[-1][1] == _COMMAND else width)
    ]


def _line(*parts: str | Span) -> list[Span]:
    return [(one, "") if isinstance(one, str) else one for one in parts]


def _manual(shown: ManualPage) -> list[list[Span]]:
    is_term = shown.kind == "word"
    kind = "term" if is_term else shown.kind
    lines = [
        _line("", (shown.name, "bold"), (f"  {kind}, {shown.family}", DIM)),
        _line("", shown.says),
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


def _short_answer(shown: ManualPage) -> list[list[Span]]:
    sure = shown.facts.get("Sure", "")
    grade, graded, _ = sure.partition(": ")
    label = f"{shown.name}, {grade.lower()}" if graded else shown.name
    label += ", over" * shown.over
    lines = [_line("", (shown.says, "bold"), (f"  {label}", DIM))]
    lines += [_line("  > ", (text, DIM)) for text in shown.lines]
    lines += _section("what to do", _steps(shown))
    facts = {
        "Usual reasons": "; ".join(shown.because),
        **shown.facts,
        "Sure": "" if graded else sure,
    }
    above = _above_steps(shown)
    lines += _titled_lines({t: fact for t, fact in facts.items() if fact and t not in above})
    return lines + _selection(shown)


def _answer(shown: ManualPage) -> list[list[Span]]:
    lines = [_line("", (shown.says, "bold"), (f"  {shown.name}", DIM))]
    lines += _section("the lines that show it", [_line("  ", (text, DIM)) for text in shown.lines])
    lines += _section("what to do", _steps(shown))
    lines += _section("why it happens", _listed(shown.because))
    if shown.isnt:
        lines.append(_line("  ", f"It is not {shown.isnt}."))
    if sure := shown.facts.get("Sure"):
        lines += _section("how sure", [_line("  ", sure)])
    lines += _section("what else it may be", _look_alikes(shown))
    above = ("Sure", *_above_steps(shown))
    rest = {title: fact for title, fact in shown.facts.items() if title not in above}
    rest |= {"Cause id": shown.cause} if shown.cause not in ("", shown.name) else {}
    return [*lines, *_titled_lines(rest), *_selection(shown)]


def _selection(shown: ManualPage) -> list[list[Span]]:
    read = [_line("  ", (path, DIM)) for path in shown.read]
    skipped = [_line("  ", f"{path}: {why}") for path, why in shown.skipped.items()]
    return _section("what was read", read) + _section("what was not read", skipped)


def _section(title: str, lines: Sequence[list[Span]]) -> list[list[Span]]:
    return [_line(""), _line("", (title, "bold")), *lines] if lines else []


def _titled_lines(facts: Mapping[str, str]) -> list[list[Span]]:
    if not facts:
        return []
    column = max(map(len, facts)) + 2
    rows = (_line((f"  {t:{column}}", DIM), text) for t, text in facts.items())
    return [_line(""), *rows]


def _look_alikes(shown: ManualPage) -> list[list[Span]]:
    return [_line("  ~ ", (other, "bold"), f": {test}") for other, test in shown.instead.items()]


def _listed(because: Sequence[str]) -> list[list[Span]]:
    return [_line(f"  {number}. ", reason) for number, reason in enumerate(because, 1)]


def _above_steps(shown: ManualPage) -> list[str]:
    """Return the facts that say which etcd the commands are for: one must know that first."""
    return [title for title in (RUNS_IN, COMMANDS) if shown.runbook and title in shown.facts]


def _steps(shown: ManualPage) -> list[list[Span]]:
    lines, number = [_line("  ", (shown.facts[title], DIM)) for title in _above_steps(shown)], 0
    for step in shown.runbook:
        if is_heading(step):
            lines.append(_line("  ", (step.say, "italic")))
            continue
        number += 1
        lines.append(_line(f"  {number}. ", step.say))
        lines += [_line("       ", (step.run, _COMMAND))] if step.run else []
    return lines
