"""top."""

import os
import shlex
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from cyclopts import Parameter

from etcdscope.cli.configuration.prometheus import Prometheus, through
from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import Cluster, Output
from etcdscope.cli.flags.agent_client import AgentFlags
from etcdscope.cli.flags.debug_pod import DebugPod
from etcdscope.cli.flags.storage_flags import Data, Record
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice
from etcdscope.clients.etcd.errors import SettingsError

if TYPE_CHECKING:
    from etcdscope.agent.monitoring.fleet import Publish
    from etcdscope.agent.wiring.settings import Settings
    from etcdscope.ui.top.timeline import Timeline

# Snapshots of each cluster, at least: several clusters share the hour that one gets.
LEAST_KEPT = 300
ENDS_WITHIN = 1.5  # seconds after a signal, whatever still waits for something
# Values of TERM without Unicode, and without a full screen.
ASCII_TERMINALS = frozenset({"linux", "vt100", "vt102", "vt220", "ansi"})
NO_SCREEN = frozenset({"dumb", "unknown"})


def top(
    *,
    ascii_: Annotated[
        bool,
        Parameter(name="--ascii", help="ASCII only, for terminals without Unicode.", negative=""),
    ] = False,
    agent: AgentFlags = AgentFlags(),
    data_dir: Data = None,
    record: Record = None,
    prometheus: Prometheus = Prometheus(),
    cluster: Cluster = Cluster(),
    debug_pod: DebugPod = DebugPod(),
    output: Output = Output(),
) -> int:
    """Show clusters, members and incidents on one screen, live or at a past time."""
    _needs_a_screen(os.environ)
    output.open_log()
    _apply_colour_flag(output)
    ascii_only = ascii_ or lacks_unicode(os.environ)
    if agent.agent:
        if cluster.given:
            raise SettingsError(
                "--agent shows the agent's clusters; leave out --endpoints and other connection"
                " flags."
            )
        run(_show_agent(agent.url(), agent.token(), ascii_only=ascii_only), within=ENDS_WITHIN)
        return 0
    settings, notices = settings_of(cluster, data_dir=data_dir, record=record, fleet=True)
    settings = through(prometheus, cluster, debug_pod.allowed(settings))
    notice(*notices)
    run(_show_clusters(settings, cluster.config, ascii_only=ascii_only), within=ENDS_WITHIN)
    return 0


async def _show_clusters(settings: "Settings", config: Path | None, *, ascii_only: bool) -> None:
    from etcdscope.app.live import watch
    from etcdscope.ui.top.app import Top, show

    for kubernetes in filter(None, (one.kubernetes for one in settings.clusters)):
        from etcdscope.clients.kubernetes.plugins import log_in_early

        await log_in_early(kubernetes)
    timelines = _timelines({one.name: _registry_command(one, config) for one in settings.clusters})
    top = Top([*timelines.values()], ascii_only=ascii_only)

    def named(name: str) -> "Publish":
        if name not in top.timelines:
            top.add(_timelines({name: "etcdscope registry"})[name])
        return top.timelines[name].publish

    def troubled(name: str, why: str) -> None:
        top.timelines[name].trouble = why

    await show(top, watch(settings, named=named, troubled=troubled, shown=True))


async def _show_agent(url: str, token: str, *, ascii_only: bool) -> None:
    from etcdscope.ui.top import attached
    from etcdscope.ui.top.app import Top, show

    async with attached.agent(url, token) as agent:
        timelines = [*_timelines(dict.fromkeys(agent.clusters, "")).values()]
        await show(Top(timelines, ascii_only=ascii_only), agent.follow(timelines))


def _timelines(counting: Mapping[str, str]) -> "dict[str, Timeline]":
    """Return the timelines. ``counting``: by cluster, the command that counts its keys."""
    from etcdscope.ui.top.timeline import KEPT, Timeline

    kept = max(KEPT // len(counting), LEAST_KEPT)
    return {name: Timeline(name, kept, counts=command) for name, command in counting.items()}


def _registry_command(one: "Settings", config: Path | None) -> str:
    """Return the command that counts the keys of a cluster; passwords are left out."""
    words = ["etcdscope", "registry"]
    if config and one.name:
        words += ["--config", str(config), "--cluster", one.name]
        return shlex.join(words)
    access = one.access
    if found_by := one.kubernetes:
        words += found_by.kubectl_flags
        words += ["--namespace", found_by.namespace] if found_by.namespace else []
        words += [] if found_by.kubectl_flags else ["--kubernetes"]
    if access.endpoints:
        words += ["--endpoints", ",".join(access.endpoints)]
    for flag in ("cacert", "cert", "key"):
        if file := getattr(access.security, flag):
            words += [f"--{flag}", str(file)]
    return shlex.join(words)


def _apply_colour_flag(output: Output) -> None:
    """Let the flag win over the variable, which Textual reads."""
    if output.color == "never":
        os.environ["NO_COLOR"] = "1"
    elif output.color == "always":
        os.environ.pop("NO_COLOR", None)


def _needs_a_screen(environ: Mapping[str, str]) -> None:
    screen = sys.stdin.isatty() and sys.stdout.isatty() and sys.stderr.isatty()
    if not screen or environ.get("TERM", "unknown") in NO_SCREEN:
        raise SettingsError(
            "top needs a full-screen terminal; etcdscope watch prints lines instead."
        )


def lacks_unicode(environ: Mapping[str, str]) -> bool:
    """Return whether the terminal cannot show more than ASCII: by its kind, or by the locale."""
    if environ.get("TERM", "") in ASCII_TERMINALS:
        return True
    value = next((v for n in ("LC_ALL", "LC_CTYPE", "LANG") if (v := environ.get(n))), "")
    # No locale at all is what a bare container has; its terminal is elsewhere, and speaks UTF-8.
    return bool(value) and "utf" not in value.lower()
