"""The commands check and watch."""

from typing import TYPE_CHECKING, Annotated

from cyclopts import Parameter

from etcdscope.cli.commands.checking import check_with_progress, print_verdict, print_verdicts
from etcdscope.cli.configuration.acceptances import skipped, too_severe
from etcdscope.cli.configuration.file import read
from etcdscope.cli.configuration.fleet import fleet_of
from etcdscope.cli.configuration.prometheus import (
    Prometheus,
    progress,
    through,
)
from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import AllContexts, Cluster, Json, Output
from etcdscope.cli.flags.agent_client import AgentFlags
from etcdscope.cli.flags.debug_pod import DebugPod
from etcdscope.cli.flags.event_output import printers
from etcdscope.cli.flags.identity import IdentityFiles
from etcdscope.cli.flags.storage_flags import Data as Data  # noqa: PLC0414
from etcdscope.cli.flags.storage_flags import Record as Record  # noqa: PLC0414
from etcdscope.cli.fleet import examine_all
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.inputs.durations import parse_duration
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from etcdscope.agent.monitoring.fleet import Publish
    from etcdscope.agent.wiring.settings import Settings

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
        Parameter(
            name="--for",
            help="Observe for this long, e.g. 30s. Default: 5s, or less if an outage is certain. 0"
            " polls once, which does not show slow disks, packet loss, CPU shortage or cut links.",
        ),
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
    verbose: Annotated[
        bool,
        Parameter(
            help="Print all evidence, steps, members and blind spots of a fault, not one screen.",
            negative="",
        ),
    ] = False,
    identity: IdentityFiles = None,
    all_contexts: AllContexts = False,
    agent: AgentFlags = AgentFlags(),
    prometheus: Prometheus = Prometheus(),
    cluster: Cluster = Cluster(),
    debug_pod: DebugPod = DebugPod(),
    output: Output = Output(),
) -> int:
    """Observe every member for a few seconds, and print the cluster's health with the evidence.

    With --agent, print the verdicts of that agent instead. Several clusters get one line each.

    Exit codes: 0 no fault found, 1 warning, 2 critical, 3 unknown.
    """
    from etcdscope.inputs.age import read_identities

    output.open_log()
    if agent.agent:
        from etcdscope.cli.commands.check_agent import check_agent

        polls = for_ or identity or prometheus != Prometheus() or debug_pod != DebugPod()
        if polls or skip or all_contexts or cluster.given.keys() - {"cluster"}:
            raise SettingsError(
                "--agent prints the agent's own verdicts; leave out --for, --skip, --config and"
                " the connection flags."
            )
        return check_agent(
            agent, cluster.cluster, json=json, strict=strict, colour=output.color, verbose=verbose
        )
    skips, file, identities = skipped(skip or ()), read(cluster.config), read_identities(identity)
    seconds = None if for_ is None else parse_duration(for_, "--for", allow_zero=True)

    def completed(one: "Settings") -> "Settings":
        return replace(one, identities=identities, acceptances=(*one.acceptances, *skips))

    for_one = {
        "--verbose": verbose,
        "--debug-pod": debug_pod.debug_pod,
        "--prometheus": prometheus.prometheus,
    }
    polls_itself = all_contexts or not prometheus.prometheus
    if polls_itself and (
        fleet := fleet_of(cluster, file, all_contexts=all_contexts, for_one=for_one)
    ):
        from etcdscope.tools.check import command as checking

        by_name = examine_all(
            fleet, lambda one: checking.check(completed(one), observe=seconds), checking.not_checked
        )
        notice(*too_severe(skips, [i for one in by_name.values() for i in one.incidents]))
        return print_verdicts(by_name, json=json, strict=strict, colour=output.color)
    settings, notices = settings_of(cluster, file=file, fleet=True)
    settings = through(prometheus, cluster, debug_pod.allowed(completed(settings)), file=file)
    if settings.scraped:
        from etcdscope.app.scraped import check_scraped

        with progress() as shown:
            by_name = run(check_scraped(settings, shown))
        if len(by_name) > 1:
            return print_verdicts(by_name, json=json, strict=strict, colour=output.color)
        (checked,) = by_name.values()
    else:
        checked = check_with_progress(settings, seconds)
    notices = (*notices, *too_severe(skips, checked.incidents))
    return print_verdict(
        checked, notices, json=json, colour=output.color, strict=strict, verbose=verbose
    )


def watch(
    *,
    json: Json = False,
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
    printer = printers(json=json, output=output, several=True)

    def printed(name: str) -> "Publish":
        return printer(name if several(settings) or name != settings.name else "")

    run(watch_clusters(settings, named=printed))
    return 0


def several(settings: "Settings") -> bool:
    """Return whether there are several clusters, or may be: discovery finds new ones."""
    return bool(settings.also or settings.prometheus or settings.discovers)
