"""Renders a report from a data directory, for `report` and for the agent's API."""

from pathlib import Path

import msgspec

from etcdscope.inputs.zones import parse_zone
from etcdscope.model.text.printable import json_text
from etcdscope.output.document.markdown import markdown
from etcdscope.output.document.page import page
from etcdscope.tools.report.command import read_report
from etcdscope.tools.report.objects import report_object
from etcdscope.tools.report.period import period_report
from etcdscope.tools.report.postmortem import postmortem_report
from etcdscope.tools.report.request import ReportRequest


async def report_text(data_dir: Path, cluster: str | None, request: ReportRequest) -> str:
    """Errors: StoreError; SettingsError for an unknown cluster, incident or time zone."""
    zone, is_html = parse_zone(request.timezone, "The time zone"), request.format == "html"
    found = await read_report(
        data_dir, request.span, cluster, request.incident, zone, charts=is_html
    )
    if request.format == "json":
        return json_text(msgspec.json.encode(report_object(found)).decode()) + "\n"
    if isinstance(found, list):
        blocks = period_report(found, zone)
    else:
        blocks = postmortem_report(found, zone)
    return page(blocks) if is_html else markdown(blocks)
