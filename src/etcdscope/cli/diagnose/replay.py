"""The command replay."""

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from cyclopts import Parameter

from etcdscope.cli import FAILED
from etcdscope.cli.configuration.file import read
from etcdscope.cli.configuration.prometheus import (
    LAST,
    PROMETHEUS,
    Login,
    Prometheus,
    progress,
    span,
)
from etcdscope.cli.configuration.settings import limits_of
from etcdscope.cli.flags.access import Json, Output
from etcdscope.cli.flags.event_output import printers
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.etcd.errors import SettingsError

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from etcdscope.diagnose.step import State
    from etcdscope.model.finding import Limits
    from etcdscope.model.incident import Event
    from etcdscope.surfaces.replay.report import ClusterReport


def replay(
    file: Annotated[Path | None, Parameter(help="File that `watch --record` wrote.")] = None,
    *,
    last: Annotated[
        str | None, Parameter(group=PROMETHEUS, help=f"How far to look back. Default: {LAST}.")
    ] = None,
    from_: Annotated[
        str | None,
        Parameter(
            name="--from",
            group=PROMETHEUS,
            help="Start of the period: 2026-01-31T02:30, Unix time or now-6h.",
        ),
    ] = None,
    to: Annotated[
        str | None, Parameter(group=PROMETHEUS, help="End of the period. Default: now.")
    ] = None,
    html: Annotated[
        Path | None, Parameter(group=PROMETHEUS, help="Also write the report to this HTML file.")
    ] = None,
    prometheus: Prometheus = Prometheus(),
    login: Login = Login(),
    json: Json = False,
    verbose: Annotated[
        bool, Parameter(help="Print on standard error why each finding paged, or did not.")
    ] = False,
    config: Annotated[
        Path | None, Parameter(help="Configuration file (TOML) from which to read thresholds.")
    ] = None,
    output: Output = Output(),
) -> int:
    """Diagnose past incidents from a recording or from the metrics in a Prometheus.

    Exit code 1 if a recording is damaged.
    """
    output.open_log()
    configuration = read(config)
    explain = _decision_printer(named=not file) if verbose else lambda _: None
    if not prometheus.prometheus:
        flags = {"--last": last, "--from": from_, "--to": to, "--html": html}
        if file and (flag := next((f for f, value in flags.items() if value is not None), None)):
            raise SettingsError(
                f"{flag} works only with --prometheus; leave it out to replay the whole recording."
            )
        names = [*configuration.tables]  # a recording does not know the name of its cluster
        limits = limits_of(configuration, names[0] if len(names) == 1 else "")
        return _replay_recording(file, limits, explain, json=json, output=output)
    if file:
        raise SettingsError("Give either a recording or --prometheus.")
    from etcdscope.app.scraped import look_back

    start, end = span(last, from_, to)
    with progress() as shown:
        settings = prometheus.settings(login.security(), configuration)
        reports = run(look_back(settings, start, end, shown, explain))
    return _print_reports(reports, json=json, html=html, output=output)


def _decision_printer(*, named: bool) -> "Callable[[State], None]":
    from etcdscope.surfaces.replay.decisions import DecisionLog

    log = DecisionLog()

    def explain(state: "State") -> None:
        sys.stderr.writelines(f"{line}\n" for line in log.lines(state, state.name if named else ""))

    return explain


def _replay_recording(
    file: Path | None,
    limits: "Mapping[str, Limits]",
    explain: "Callable[[State], None]",
    *,
    json: bool,
    output: Output,
) -> int:
    from etcdscope.app.replaying import replay as replay_recording

    if file is None:
        raise SettingsError("replay: name a recording, or a Prometheus with --prometheus URL.")
    if not file.is_file():
        raise SettingsError(f"{file} does not exist; give a file that `watch --record` wrote.")
    print_events = printers(json=json, output=output)("")

    def publish(events: "Sequence[Event]", state: "State") -> None:
        explain(state)
        print_events(events, state)

    lost = run(replay_recording(file, publish, limits))
    if lost:
        notice(f"{file} is damaged: {lost}. The readable part was evaluated.")
        return FAILED
    return 0


def _print_reports(
    reports: "Sequence[ClusterReport]", *, json: bool, html: Path | None, output: Output
) -> int:
    if html:
        from etcdscope.surfaces.replay.page import page

        html.write_text(page(reports), encoding="utf-8")
        notice(f"{html} can be opened in any browser.")
    if json:
        from etcdscope.surfaces.replay.objects import objects

        write_json(objects(reports))
    else:
        from etcdscope.surfaces.replay.text import text

        output.write(lambda width: text(reports, width))
    return 0
