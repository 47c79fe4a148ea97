"""The command report."""

import os
import sys
import time
from datetime import tzinfo
from pathlib import Path
from typing import Annotated, Final
from urllib.parse import quote, urlencode

from cyclopts import Parameter

from etcdscope.cli.commands.configured_agent import ConfiguredAgent
from etcdscope.cli.flags.access import Json
from etcdscope.cli.flags.agent_client import select_clusters
from etcdscope.cli.flags.periods import period_end
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.moments import parse_moment
from etcdscope.inputs.paths import expand_path, optional_path
from etcdscope.inputs.zones import parse_zone
from etcdscope.tools.report.request import MAX_DAYS, ReportFormat, ReportRequest

_DAY: Final = 86_400.0
# Longer than an agent waits for a report of the agent behind it.
_AGENT_SECONDS: Final = 90.0
_FORMATS: Final[dict[str, ReportFormat]] = {".html": "html", ".htm": "html", ".json": "json"}
_UNSUPPORTED: Final = frozenset({
    ".pdf", ".doc", ".docx", ".odt", ".rtf", ".pptx", ".xls", ".xlsx", ".ods", ".csv", ".tsv",
    ".xml", ".yaml", ".yml", ".png", ".jpg", ".svg", ".zip", ".gz",
})  # fmt: skip


def report(
    incident: Annotated[
        str | None,
        Parameter(help='An incident\'s id, a cause (selects its latest incident), or "last".'),
    ] = None,
    /,
    *,
    data_dir: Annotated[
        Path | None,
        Parameter(
            help="The agent's data directory. Default: that of --config, ETCDSCOPE_DATA_DIR, or"
            " the one that `serve` uses without this flag. An agent with another one writes the"
            " report itself."
        ),
    ] = None,
    since: Annotated[
        str | None,
        Parameter(help="Start of the period, e.g. 30d or 2026-01-01. Default: 7d before its end."),
    ] = None,
    until: Annotated[str | None, Parameter(help="End of the period. Default: now.")] = None,
    cluster: Annotated[str | None, Parameter(help="Name or id of one cluster.")] = None,
    output: Annotated[
        Path | None, Parameter(name=("--output", "-o"), help="File to write instead of printing.")
    ] = None,
    format_: Annotated[
        ReportFormat | None,
        Parameter(
            name="--format",
            help="Output format. Default: taken from the extension of --output, or markdown.",
        ),
    ] = None,
    timezone: Annotated[
        str | None,
        Parameter(
            help="Time zone of the report, --since and --until, e.g. Europe/Berlin. By default the"
            " report is in UTC, and the flags are in local time."
        ),
    ] = None,
    json: Json = False,
    agent: ConfiguredAgent = ConfiguredAgent(),
) -> None:
    """Write a report from an agent's history. The agent can keep running.

    If you name an incident, the report is its post-mortem timeline. Otherwise it covers a period:
    availability, incidents by cause, database growth and open risks.
    """
    if incident is not None and (since or until):
        raise SettingsError("give either an incident, or a period with --since and --until.")
    zone = parse_zone(timezone or "UTC", "--timezone")
    request = ReportRequest(
        span=report_span(since, until, zone if timezone else None),
        incident=incident,
        format="json" if json else format_ or _format_of(output),
        timezone=str(zone),
    )
    text = run(_text(data_dir, agent, cluster, request))
    if output is None or str(output) == "-":
        sys.stdout.buffer.write(text.encode())
    else:
        expand_path(output).write_text(text, "utf-8")


async def _text(
    data_dir: Path | None, agent: ConfiguredAgent, cluster: str | None, request: ReportRequest
) -> str:
    """Prefer a running agent's history to one that an earlier agent has left."""
    from etcdscope.app.data_directory import default_history, running_history
    from etcdscope.tools.report.rendering import report_text

    directory = _given_directory(data_dir, agent)
    local = None if directory else agent.local()
    if local:
        directory = running_history(local.listen)
    if not directory:
        from etcdscope.ui.federation.agent import NoAgentRefusal

        try:
            return await _from_agent(agent, cluster, request)
        except NoAgentRefusal:
            directory = default_history(local.listen if agent.config else None) if local else None
            if not directory:
                raise
        notice(f"reading the history in {directory}.")
    return await report_text(directory, cluster, request)


def _given_directory(data_dir: Path | None, agent: ConfiguredAgent) -> Path | None:
    if data_dir and agent.agent:
        raise SettingsError("give either --data-dir or --agent.")
    if data_dir:
        return expand_path(data_dir)
    if agent.agent:
        return None
    return optional_path(
        agent.options().data_dir if agent.config else os.environ.get("ETCDSCOPE_DATA_DIR")
    )


async def _from_agent(flags: ConfiguredAgent, cluster: str | None, request: ReportRequest) -> str:
    from etcdscope.agent.views.shapes import ClustersObject
    from etcdscope.ui.web.answers import Refusal
    from etcdscope.ui.web.reports import RenderedReport

    query = {
        "from": request.span[0],
        "to": request.span[1],
        "incident": request.incident or "",
        "format": request.format,
        "timezone": request.timezone,
    }
    async with flags.connect(_AGENT_SECONDS) as agent:
        try:
            listed = await agent.call("GET", "/clusters", None, ClustersObject)
        except Refusal as refusal:
            advice = "To read its history without it, give --data-dir DIR."
            raise type(refusal)(refusal.status, f"{refusal} {advice}") from None
        selected, *others = select_clusters(listed.clusters, cluster)
        if others:
            raise SettingsError(
                f"an agent reports on one cluster at a time, as with --cluster {selected.key}."
                " For all of them, give --data-dir DIR."
            )
        path = f"/clusters/{quote(selected.key, safe='')}/report?{urlencode(query)}"
        return (await agent.call("GET", path, None, RenderedReport)).text


def _format_of(output: Path | None) -> ReportFormat:
    suffix = output.suffix.lower() if output else ""
    if suffix in _UNSUPPORTED:
        raise SettingsError(
            f"--output {output}: the supported formats are .md, .html and .json. For a PDF, print"
            " the HTML file from a browser."
        )
    return _FORMATS.get(suffix, "markdown")


def report_span(since: str | None, until: str | None, zone: tzinfo | None) -> tuple[float, float]:
    now = time.time()
    end = min(period_end(until or "now", "--until", now, zone), now)
    begin = parse_moment(since, "--since", now, zone=zone) if since else end - 7 * _DAY
    if begin >= end:
        raise SettingsError(f"--since {since} is not before the end of the period.")
    if end - begin > MAX_DAYS * _DAY:
        raise SettingsError(f"--since {since}: a report covers at most {MAX_DAYS} days.")
    return begin, end
