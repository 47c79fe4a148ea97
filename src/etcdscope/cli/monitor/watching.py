"""check, watch, replay."""

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from cyclopts import Parameter

from etcdscope.cli import FAILED
from etcdscope.cli.configuration.acceptances import skipped, too_severe
from etcdscope.cli.configuration.file import read
from etcdscope.cli.configuration.prometheus import (
    LAST,
    PROMETHEUS,
    Login,
    Prometheus,
    progress,
    span,
    through,
)
from etcdscope.cli.configuration.settings import limits_of, settings_of
from etcdscope.cli.flags.access import Cluster, Json, Output
from etcdscope.cli.flags.debug_pod import DebugPod
from etcdscope.cli.flags.identity import IdentityFiles
from etcdscope.cli.flags.storage_flags import Data as Data  # noqa: PLC0414
from etcdscope.cli.flags.storage_flags import Record as Record  # noqa: PLC0414
from etcdscope.cli.monitor.checking import print_verdict, print_verdicts
from etcdscope.cli.monitor.top import top
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.etcd.errors import SettingsError
from etcdscope.inputs.durations import parse_duration
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from etcdscope.app.settings import Settings
    from etcdscope.diagnose.step import State
    from etcdscope.model.finding import Limits
    from etcdscope.model.incident import Event
    from etcdscope.monitoring.fleet import Publish, PublishFactory
    from etcdscope.surfaces.replay.report import ClusterReport

    Write = Callable[[Sequence[Event], str], None]

Shard = Annotated[
    str | None,
    Parameter(
        help="Monitor only one shard of the clusters: 0/3 is the first of three. auto/3 takes the"
        " index from the pod's ordinal in a StatefulSet."
    ),
]


def check(
    *,
    json: Json = False,
    for_: Annotated[
        str | None,
        Parameter(name="--for", help="Observe for this long, e.g. 10s, to measure rates."),
    ] = None,
    skip: Annotated[
        list[str] | None,
        Parameter(
            help="Cause to accept up to a warning, or CAUSE=critical; repeatable. It is shown, but"
            " does not affect the exit code.",
            negative="",
        ),
    ] = None,
    strict: Annotated[
        bool, Parameter(help="Exit with 3 instead of 0 if a vital sign is unknown.", negative="")
    ] = False,
    identity: IdentityFiles = None,
    prometheus: Prometheus = Prometheus(),
    cluster: Cluster = Cluster(),
    debug_pod: DebugPod = DebugPod(),
    output: Output = Output(),
) -> int:
    """Check every member once, and print the cluster's health with the evidence.

    Exit codes: 0 no fault found, 1 warning, 2 critical, 3 unknown.
    """
    from etcdscope.app.checking import check as check_cluster
    from etcdscope.inputs.age import read_identities

    output.open_log()
    skips = skipped(skip or ())
    settings, notices = settings_of(cluster)
    settings = replace(settings, identities=read_identities(identity))
    settings = replace(settings, acceptances=(*settings.acceptances, *skips))
    settings = through(prometheus, cluster, debug_pod.allowed(settings))
    if settings.scraped:
        from etcdscope.app.scraped import check_scraped

        with progress() as shown:
            by_name = run(check_scraped(settings, shown))
        if len(by_name) > 1:
            return print_verdicts(by_name, json=json, strict=strict, colour=output.color)
        (checked,) = by_name.values()
    else:
        seconds = 0.0 if for_ is None else parse_duration(for_, "--for", allow_zero=True)
        checked = run(check_cluster(settings, observe=seconds))
    notices = (*notices, *too_severe(skips, checked.incidents))
    return print_verdict(checked, notices, json=json, colour=output.color, strict=strict)


def watch(
    *,
    json: Json = False,
    live: Annotated[bool, Parameter(show=False, negative="")] = False,
    data_dir: Data = None,
    record: Record = None,
    shard: Shard = None,
    prometheus: Prometheus = Prometheus(),
    cluster: Cluster = Cluster(),
    debug_pod: DebugPod = DebugPod(),
    output: Output = Output(),
) -> int:
    """Report incidents as they open, change and close."""
    from etcdscope.app.live import watch as watch_clusters
    from etcdscope.model.text.formatting import host

    if live:
        notice("watch --live is deprecated; use etcdscope top.")
        if shard:
            raise SettingsError("--shard cannot be combined with --live.")
        return top(
            data_dir=data_dir,
            record=record,
            prometheus=prometheus,
            cluster=cluster,
            debug_pod=debug_pod,
            output=output,
        )
    output.open_log()
    settings, notices = settings_of(cluster, data_dir=data_dir, record=record, fleet=True)
    settings = through(prometheus, cluster, debug_pod.allowed(settings), shard=shard)
    notice(*notices)
    if not json:
        ends = (
            [one.name for one in settings.clusters]
            if several(settings)
            else map(host, settings.access.endpoints)
        )
        whom = ", ".join(ends) or "the etcd that Kubernetes uses"
        notice(f"watching {whom}; Ctrl-C ends it.")
    run(
        watch_clusters(
            settings, named=printers(json=json, output=output, several=several(settings))
        )
    )
    return 0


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


def several(settings: "Settings") -> bool:
    """Return whether there are several clusters, or may be: discovery finds new ones."""
    return bool(settings.also or settings.prometheus or settings.discovers)


def printers(*, json: bool, output: Output, several: bool = False) -> "PublishFactory":
    """Return what prints the events of each cluster, with its name where there are ``several``."""
    write = _json_printer() if json else _text_printer(output)

    def printer(name: str) -> "Publish":
        shown = name if several else ""
        return lambda events, _: write(events, shown) if events else None

    return printer


def _json_printer() -> "Write":
    from etcdscope.model.public.contract import line

    return lambda events, name: write_json(b"\n".join(line(event, name) for event in events))


def _text_printer(output: Output) -> "Write":
    from etcdscope.surfaces.text import EventPrinter

    printer = EventPrinter()
    return lambda events, name: output.write(lambda width: printer.lines(events, width, name))
