"""The command report."""

import sys
import time
from datetime import tzinfo
from pathlib import Path
from typing import Annotated, Final, Literal

from cyclopts import Parameter

from etcdscope.cli.flags.access import Json
from etcdscope.cli.flags.periods import period_end
from etcdscope.cli.process.running import run
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.moments import parse_moment
from etcdscope.inputs.paths import expand_path
from etcdscope.inputs.zones import parse_zone

_DAY: Final = 86_400.0
_LONGEST_DAYS: Final = 366  # the history keeps incidents for a year
_FORMATS: Final = {".html": "html", ".htm": "html", ".json": "json"}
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
        Path, Parameter(help="The agent's data directory.", env_var="ETCDSCOPE_DATA_DIR")
    ],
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
        Literal["markdown", "html", "json"] | None,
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
) -> None:
    """Write a report from an agent's history. The agent can keep running.

    If you name an incident, the report is its post-mortem timeline. Otherwise it covers a period:
    availability, incidents by cause, database growth and open risks.
    """
    import msgspec

    from etcdscope.app.reporting import read_report
    from etcdscope.model.text.printable import json_text
    from etcdscope.surfaces.report.markdown import markdown
    from etcdscope.surfaces.report.objects import report_object
    from etcdscope.surfaces.report.page import page
    from etcdscope.surfaces.report.period import period_report
    from etcdscope.surfaces.report.postmortem import postmortem_report

    if incident is not None and (since or until):
        raise SettingsError("give either an incident, or a period with --since and --until.")
    zone = parse_zone(timezone or "UTC", "--timezone")
    span = report_span(since, until, zone if timezone else None)
    kind = "json" if json else format_ or _format_of(output)
    found = run(read_report(expand_path(data_dir), span, cluster, incident, charts=kind == "html"))
    if isinstance(found, list):
        blocks = period_report(found, zone)
    else:
        blocks = postmortem_report(found, zone)
    if kind == "json":
        text = json_text(msgspec.json.encode(report_object(found)).decode()) + "\n"
    else:
        text = page(blocks, zone) if kind == "html" else markdown(blocks)
    if output is None or str(output) == "-":
        sys.stdout.buffer.write(text.encode())
    else:
        expand_path(output).write_text(text, "utf-8")


def _format_of(output: Path | None) -> str:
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
    if end - begin > _LONGEST_DAYS * _DAY:
        raise SettingsError(f"--since {since}: a report covers at most {_LONGEST_DAYS} days.")
    return begin, end
