"""``etcdscope audit`` as text and as SARIF, and the schema of its JSON."""

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Any, Final
from urllib.parse import quote

from rich.text import Text

from etcdscope import __version__
from etcdscope.model.incident import Level
from etcdscope.model.public.audit import AuditLine, AuditSection
from etcdscope.model.public.json_schemas import schema_of
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, fold, indented, line
from etcdscope.output.terminal.symbols import DIM, LEVELS
from etcdscope.output.terminal.text import verdict_line
from etcdscope.tools.audit.report import WORST_FIRST, AuditCheck, AuditReport, worst
from etcdscope.tools.audit.review.lines import LEVELS as JUDGEMENT_LEVELS
from etcdscope.tools.audit.review.lines import TO_ACT_ON
from etcdscope.tools.audit.rules import RULES, AuditRule

_LEVELS: Final = {"fail": Level.CRITICAL, "unknown": Level.UNKNOWN, "pass": Level.OK}
_INDENT: Final = " " * 15


def schema() -> dict[str, Any]:
    return schema_of("audit", "What etcdscope audit --json prints", AuditReport)


def text(report: AuditReport, width: int | None = None, *, verbose: bool = False) -> list[Text]:
    about = filter(None, (report.target, f"CIS Kubernetes Benchmark {report.cis_edition}"))
    lines = [
        verdict_line(report.level, report.headline or f"Security audit: {report.summary}"),
        line("  ", (" · ".join(about), DIM)),
        EMPTY,
    ]
    for section in report.sections:
        lines += _section_lines(section, verbose=verbose)
    # Without sections, as for a snapshot, there are only the checks to show.
    shown = WORST_FIRST if verbose or not report.sections else ("fail",)
    security = (check for check in report.checks if check.id in RULES)
    for _, group in groupby(security, key=lambda check: check.id):
        checks = [*group]
        if worst(check.status for check in checks) in shown:
            own = _rule_lines(checks, verbose=verbose)
            lines += indented(own, len(_INDENT) - 2 if report.sections else 0)
    lines += (EMPTY, *_footer(report, verbose=verbose))
    return fold(lines[:-1] if lines[-1] == EMPTY else lines, width)


def _section_lines(section: AuditSection, *, verbose: bool) -> Iterator[WrappedLine]:
    """Yield what to do, the worst first. A section that is fine takes one line."""
    shown = [
        one for one in section.lines if one.level in TO_ACT_ON or (verbose and one.level == "fine")
    ]
    title = section.id.capitalize()
    is_unseen = section.level == "unknown" and section.lines  # the footer says what and why
    for one in shown or [
        AuditLine("", section.level, "Not seen." if is_unseen else section.summary)
    ]:
        sign = LEVELS[JUDGEMENT_LEVELS[one.level]]
        head = Text.assemble(
            (f"  {title:{len(_INDENT) - 4}}", "bold"), (f"{sign.shape} ", sign.style)
        )
        details = f" {one.basis}" * bool(one.basis) + f" [{one.id}]" * bool(one.id)
        yield WrappedLine(head, Text.assemble(one.value, (details, DIM)))
        if one.change:
            yield line(_INDENT, one.change)
        title = ""
    if section.how_to_change:
        yield line(_INDENT, (section.how_to_change, DIM))


def _footer(report: AuditReport, *, verbose: bool) -> Iterator[WrappedLine]:
    by_remedy: dict[str, dict[str, None]] = {}
    for section in report.sections:
        for one in section.lines:
            if one.level == "unknown":
                by_remedy.setdefault(one.change, {})[one.value] = None
    for remedy, unseen in by_remedy.items():
        yield line("  Not seen: ", f"{'; '.join(unseen)}. {remedy}".rstrip())
    yield from (line("  Note: ", note) for note in report.notes)
    if report.skipped:
        yield line("  Skipped: ", ", ".join(report.skipped))
    if report.sections and not verbose:
        yield line("  ", ("--verbose shows every check.", DIM))


def _rule_lines(checks: Sequence[AuditCheck], *, verbose: bool) -> Iterator[WrappedLine]:
    """Yield one rule; members with the same evidence share a line."""
    rule, status = RULES[checks[0].id], worst(check.status for check in checks)
    ids = f"{rule.id}, CIS {rule.cis}" if rule.cis else rule.id
    yield WrappedLine(
        Text(f"{status.upper():8}", LEVELS[_LEVELS[status]].style),
        Text.assemble((rule.title, "bold" if status == "fail" else ""), (f" ({ids})", DIM)),
    )
    if status == "pass" and not verbose:
        return
    members: dict[tuple[str, str], list[str]] = {}
    for check in checks:
        members.setdefault((check.status, check.evidence), []).append(check.member)
    for (own, evidence), names in members.items():
        who = ", ".join(names) + ("" if own == status else f" ({own})")
        yield line(" " * 8, f"{who}: {evidence}" if who else evidence)
    if status == "fail":
        fix = next((check.fix for check in checks if check.fix), rule.fix)
        yield line(" " * 8, ("fix: ", "bold"), fix)


def sarif(report: AuditReport) -> dict[str, Any]:
    """Return a SARIF 2.1.0 log. Passed checks are left out: CI systems show each result."""
    rules = [*map(_sarif_rule, {check.id: check for check in report.checks}.values())]
    run = {
        "tool": {"driver": {"name": "etcdscope", "version": __version__, "rules": rules}},
        "invocations": [
            {
                "executionSuccessful": report.complete,
                "toolExecutionNotifications": [{"message": {"text": n}} for n in report.notes],
            }
        ],
        "results": [_sarif_result(report.target, c) for c in report.checks if c.status != "pass"],
    }
    return {
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": [run],
    }


def _sarif_rule(check: AuditCheck) -> dict[str, Any]:
    rule = RULES.get(check.id) or AuditRule(check.id, "", check.title, check.fix)
    tag = "security" if check.id in RULES else "reliability"
    return {
        "id": rule.id,
        "shortDescription": {"text": rule.title},
        "fullDescription": {"text": f"{rule.title}."},
        "help": {"text": rule.fix},
        "properties": {"tags": [tag, *([f"CIS {rule.cis}"] if rule.cis else [])]},
    }


def _sarif_result(target: str, check: AuditCheck) -> dict[str, Any]:
    """Code scanning services need a file for each result, so the member is written as a path."""
    path = "/".join(quote(part, safe="") for part in ("etcd", target, check.member) if part)
    message = f"{check.member}: {check.evidence}." if check.member else f"{check.evidence}."
    return {
        "ruleId": check.id,
        "kind": "fail" if check.status == "fail" else "open",
        "level": "error" if check.status == "fail" else "none",
        "message": {"text": message.replace("[", r"\[").replace("]", r"\]")},  # or they are links
        "locations": [
            {"physicalLocation": {"artifactLocation": {"uri": path}, "region": {"startLine": 1}}}
        ],
        "partialFingerprints": {"check/v1": f"{path}/{check.id}"},
    }
