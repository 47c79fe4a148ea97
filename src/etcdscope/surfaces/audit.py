"""``etcdscope audit`` as text and as SARIF, and the schema of its JSON."""

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Any, Final
from urllib.parse import quote

from rich.text import Text

from etcdscope import __version__
from etcdscope.audit.report import AuditCheck, AuditReport, worst
from etcdscope.audit.rules import RULES, AuditRule
from etcdscope.model.incident import Level
from etcdscope.model.public.json_schemas import schema_of
from etcdscope.surfaces.lines import EMPTY, WrappedLine, fold, line
from etcdscope.surfaces.symbols import DIM, LEVELS
from etcdscope.surfaces.text import verdict_line

_LEVELS: Final = {"fail": Level.CRITICAL, "unknown": Level.UNKNOWN, "pass": Level.OK}


def schema() -> dict[str, Any]:
    return schema_of("audit", "What etcdscope audit --json prints", AuditReport)


def text(report: AuditReport, width: int | None = None, *, verbose: bool = False) -> list[Text]:
    about = filter(None, (report.target, f"CIS Kubernetes Benchmark {report.cis_edition}"))
    lines = [
        verdict_line(_LEVELS[report.status], f"Security audit: {report.summary}"),
        line("  ", (" · ".join(about), DIM)),
        *(line("  note: ", note) for note in report.notes),
    ]
    if report.skipped:
        lines.append(line("  skipped: ", ", ".join(report.skipped)))
    lines.append(EMPTY)
    for _, checks in groupby(report.checks, key=lambda check: check.id):
        lines += _rule_lines([*checks], verbose=verbose)
    return fold(lines[:-1] if lines[-1] == EMPTY else lines, width)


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
    yield EMPTY


def sarif(report: AuditReport) -> dict[str, Any]:
    """Return a SARIF 2.1.0 log. Passed checks are left out: CI systems show each result."""
    rules = [_sarif_rule(RULES[name]) for name in dict.fromkeys(c.id for c in report.checks)]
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


def _sarif_rule(rule: AuditRule) -> dict[str, Any]:
    return {
        "id": rule.id,
        "shortDescription": {"text": rule.title},
        "fullDescription": {"text": f"{rule.title}."},
        "help": {"text": rule.fix},
        "properties": {"tags": ["security", *([f"CIS {rule.cis}"] if rule.cis else [])]},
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
