"""The audits of several clusters: a line for each, or one SARIF log."""

from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from etcdscope.model.records import replace
from etcdscope.output.terminal.fleet_lines import ClusterLine
from etcdscope.tools.audit.report import AuditReport
from etcdscope.tools.audit.text import sarif


def audit_line(report: AuditReport, *, strict: bool = False) -> ClusterLine:
    """Return the headline with the checks that fail, or why the cluster was not audited."""
    code = report.exit_code(strict=strict)
    failed = ", ".join(dict.fromkeys(one.id for one in report.checks if one.status == "fail"))
    summary = report.headline or report.summary
    if not report.complete:
        reason = " ".join(("The audit is incomplete.", *report.notes[:1]))
        summary = f"{reason} {summary}" if failed else reason
    return ClusterLine(code, summary, failed)


def fleet_sarif(reports: Mapping[str, AuditReport]) -> dict[str, Any]:
    """Return one log with a run for each cluster. Clusters can have the same id, but not name."""
    logs = {name: sarif(replace(report, target=name)) for name, report in reports.items()}
    runs = [
        # Code scanning services keep the runs apart by this category.
        {**run, "automationDetails": {"id": f"etcdscope/{quote(name, safe='')}/"}}
        for name, log in logs.items()
        for run in log["runs"]
    ]
    return {**next(iter(logs.values())), "runs": runs}
