"""The command replay."""

import os
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

from cyclopts import Group, Parameter

from etcdscope.cli.configuration.file import read
from etcdscope.cli.configuration.prometheus import (
    LAST,
    PROMETHEUS,
    Login,
    Prometheus,
    progress,
    span,
)
from etcdscope.cli.flags.access import Json, Output
from etcdscope.cli.flags.event_output import printers
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.inputs.paths import expand_path
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from etcdscope.core.diagnose.step import State
    from etcdscope.tools.replay.report import ClusterReport


# An hour of polls takes longer to evaluate than half a day of scrapes.
_LAST_STORED: Final = "1h"


@Parameter(name="*", group=Group("History", sort_key=11), negative=())
@dataclass(frozen=True, kw_only=True)
class StoredHistory:
    """What to replay from an agent's data directory."""

    data_dir: Annotated[
        Path | None,
        Parameter(
            help="An agent's data directory; the agent can keep running. Default:"
            " ETCDSCOPE_DATA_DIR, or the one that `serve` uses without this flag."
        ),
    ] = None
    cluster: Annotated[str | None, Parameter(help="Name or id of one of its clusters.")] = None
    incident: Annotated[
        str | None,
        Parameter(help='The incident to replay: its id, a cause (selects its latest), or "last".'),
    ] = None


def replay(
    file: Annotated[Path | None, Parameter(help="File that `watch --record` wrote.")] = None,
    *,
    history: StoredHistory = StoredHistory(),
    last: Annotated[
        str | None,
        Parameter(
            help=f"How far to look back. Default: {LAST}, or {_LAST_STORED} in an agent's history."
        ),
    ] = None,
    from_: Annotated[
        str | None,
        Parameter(
            name="--from",
            help="Start of the period: 2026-01-31T02:30, Unix time or now-6h.",
        ),
    ] = None,
    to: Annotated[str | None, Parameter(help="End of the period. Default: now.")] = None,
    export: Annotated[
        Path | None,
        Parameter(
            help="Write a recording with pseudonyms to this new file, for a bug report, and replay"
            " that. A name that ends in .gz is compressed; - is the standard output.",
            allow_leading_hyphen=True,
        ),
    ] = None,
    html: Annotated[
        Path | None, Parameter(group=PROMETHEUS, help="Also write the report to this HTML file.")
    ] = None,
    prometheus: Prometheus = Prometheus(),
    login: Login = Login(),
    json: Json = False,
    verbose: Annotated[
        bool, Parameter(help="Print on standard error why each finding opened an incident, or not.")
    ] = False,
    config: Annotated[
        Path | None,
        Parameter(help="Configuration file (TOML) whose thresholds replace the recorded ones."),
    ] = None,
    output: Output = Output(),
) -> int:
    """Diagnose past incidents again, from an agent's history, a recording or a Prometheus.

    Exit code 1 if the stored observations are damaged or missing.
    """
    output.open_log()
    configuration = read(config)
    history = _with_one_source(history, file, prometheus)
    period = {"--last": last, "--from": from_, "--to": to}
    explain = _decision_printer(named=bool(prometheus.prometheus)) if verbose else lambda _: None
    if prometheus.prometheus:
        from etcdscope.app.scraped import look_back

        _refuse({"--export": export}, "works only with an agent's history or a recording.")
        start, end = span(last, from_, to)
        with progress() as shown:
            settings = prometheus.settings(login.security(), configuration)
            reports = run(look_back(settings, start, end, shown, explain))
        return _print_reports(reports, json=json, html=html, output=output)
    from etcdscope.cli.commands.replay_stored import StoredReplay

    _refuse({"--html": html}, "works only with --prometheus; `report` writes one from a history.")
    print_events = printers(json=json, output=output)("")
    stored = StoredReplay(configuration if config else None, export, print_events, explain)
    if file:
        _refuse(period, "works only with --prometheus or --data-dir; a recording replays whole.")
        return run(stored.of_recording(file))
    assert history.data_dir
    if history.incident is not None:
        _refuse(period, "cannot be combined with --incident, which has its own period.")
    times = span(last or (None if from_ else _LAST_STORED), from_, to)
    return run(stored.of_history(history.data_dir, history.cluster, history.incident, times))


def _with_one_source(
    history: StoredHistory, file: Path | None, prometheus: Prometheus
) -> StoredHistory:
    """Return the flags with the data directory to read, if that is the source."""
    if file and history.data_dir:
        raise SettingsError("Give either a recording or --data-dir. An incident needs --incident.")
    if prometheus.prometheus and (file or history.data_dir):
        raise SettingsError(
            f"Give either {'a recording' if file else '--data-dir'} or --prometheus."
        )
    if file or prometheus.prometheus:
        selection = {"--cluster": history.cluster, "--incident": history.incident}
        _refuse(selection, "works only with --data-dir.")
        return history
    from etcdscope.app.data_directory import default_history

    data_dir = history.data_dir or os.environ.get("ETCDSCOPE_DATA_DIR")
    if not data_dir and (data_dir := default_history()):
        notice(f"reading the history in {data_dir}.")
    if not data_dir:
        raise SettingsError(
            "replay: name a recording, or a Prometheus with --prometheus URL, or an agent's history"
            " with --data-dir DIR."
        )
    return replace(history, data_dir=expand_path(Path(data_dir)))


def _refuse(flags: "Mapping[str, object]", why: str) -> None:
    for flag, value in flags.items():
        if value is not None:
            raise SettingsError(f"{flag} {why}")


def _decision_printer(*, named: bool) -> "Callable[[State], None]":
    from etcdscope.tools.replay.decisions import DecisionLog

    log = DecisionLog()

    def explain(state: "State") -> None:
        sys.stderr.writelines(f"{line}\n" for line in log.lines(state, state.name if named else ""))

    return explain


def _print_reports(
    reports: "Sequence[ClusterReport]", *, json: bool, html: Path | None, output: Output
) -> int:
    if html:
        from etcdscope.tools.replay.page import page

        html.write_text(page(reports), encoding="utf-8")
        notice(f"{html} can be opened in any browser.")
    if json:
        from etcdscope.tools.replay.objects import objects

        write_json(objects(reports))
    else:
        from etcdscope.tools.replay.text import text

        output.write(lambda width: text(reports, width))
    return 0
