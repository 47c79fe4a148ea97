"""The flags of commands that read a Prometheus, and the times that they ask for."""

import sys
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from cyclopts import Group, Parameter

from etcdscope.cli.configuration.file import Configuration, read
from etcdscope.cli.configuration.settings import configured, platform_of, target_of, with_file
from etcdscope.cli.flags.access import CaCert, Cert, Cluster, Insecure, Key
from etcdscope.cli.flags.periods import period_end
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.moments import parse_moment
from etcdscope.inputs.urls import without_invisible
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from collections.abc import Iterator

    from etcdscope.agent.wiring.settings import PrometheusSettings, Settings
    from etcdscope.app.scraped import Progress
    from etcdscope.clients.etcd.settings import Security

PROMETHEUS = Group("Prometheus", sort_key=12)
LAST = "12h"


@Parameter(name="*", group=PROMETHEUS, negative=())
@dataclass(frozen=True, kw_only=True)
class Prometheus:
    """A Prometheus that scrapes etcd; None: not given."""

    prometheus: Annotated[
        str | None,
        Parameter(
            help="URL of a Prometheus, Thanos, Mimir or VictoriaMetrics that scrapes etcd."
            " Clusters are discovered automatically."
        ),
    ] = None
    selector: Annotated[
        str, Parameter(help="Label selector for the members to read, such as 'cluster=\"prod\"'.")
    ] = ""
    cluster_label: Annotated[
        str,
        Parameter(help="Label that contains the cluster name. Default: `cluster`, if it exists."),
    ] = ""
    cluster_name: Annotated[
        str,
        Parameter(
            help="Name for a cluster whose series have no cluster label. Default: the external"
            " label of the Prometheus."
        ),
    ] = ""
    copy_labels: Annotated[
        str, Parameter(help="Labels of the series to use for routing, such as 'team,env'.")
    ] = ""
    tenant: Annotated[str, Parameter(help="Tenant of Mimir, Cortex or Thanos.")] = ""
    prometheus_token_file: Annotated[
        Path | None, Parameter(help="File with a bearer token for the Prometheus.")
    ] = None

    def settings(self, security: "Security", file: Configuration) -> "PrometheusSettings":
        """Call it only if --prometheus is given."""
        from etcdscope.agent.sources.prometheus.selectors import Scope
        from etcdscope.agent.wiring.settings import PrometheusSettings
        from etcdscope.clients.prometheus.client import PrometheusAccess, checked_url

        url = checked_url("--prometheus", without_invisible(self.prometheus or ""))
        access = PrometheusAccess(url, security, self.tenant, self.prometheus_token_file)
        scope = Scope(self.selector, self.cluster_label, self.cluster_name)
        copied = _label_names(self.copy_labels)
        return with_file(PrometheusSettings(access, scope, copied_labels=copied), file)


def _label_names(text: str) -> tuple[str, ...]:
    names = tuple(text.replace(",", " ").split())
    if not all(name.isidentifier() and name.isascii() for name in names):
        raise SettingsError(f"--copy-labels {text}: write only the names, as in team,env.")
    return names


@Parameter(name="*", group=PROMETHEUS, negative=())
@dataclass(frozen=True, kw_only=True)
class Login:
    """How to log in to the Prometheus where no cluster's flags are at hand."""

    cacert: CaCert = None
    cert: Cert = None
    key: Key = None
    user: Annotated[str | None, Parameter(help="NAME:PASSWORD for basic authentication.")] = None
    insecure_skip_tls_verify: Insecure = None

    def security(self) -> "Security":
        from etcdscope.clients.etcd.settings import access_from

        values = {
            "cacert": self.cacert,
            "cert": self.cert,
            "key": self.key,
            "user": self.user,
            "insecure-skip-tls-verify": "true" if self.insecure_skip_tls_verify else None,
        }
        return access_from(values, {})[0].security


def through(
    prometheus: Prometheus,
    cluster: Cluster,
    settings: "Settings",
    *,
    shard: str | None = None,
    waits: bool = False,
    file: Configuration | None = None,
) -> "Settings":
    """Return the settings of the clusters that a Prometheus scrapes, if one is given.

    ``shard``: the value of --shard. ``waits``: whether to start during an outage of Prometheus.
    """
    from etcdscope.app.sharding import sharded

    if not prometheus.prometheus:
        return sharded(settings, shard)
    from etcdscope.app.scraped_settings import discovered
    from etcdscope.clients.etcd.settings import access_from

    if stray := sorted(cluster.given.keys() - _FOR_PROMETHEUS):
        flag = stray[0].replace("_", "-")
        raise SettingsError(
            f"--{flag} cannot be combined with --prometheus; leave out one of them."
        )
    # ETCDCTL_* has the password of etcd, which is not for a Prometheus.
    security = access_from(cluster.etcdctl(), {})[0].security
    file = file or read(cluster.config)
    asked = replace(prometheus.settings(security, file), direct=configured(file))
    if cluster.runs_in:
        asked = replace(asked, runs_in=platform_of(cluster), cluster_runs_in={})
    if target := target_of(cluster):
        asked = replace(asked, availability_target=target, cluster_availability_targets={})
    settings = sharded(replace(settings, prometheus=asked), shard)
    settings, notices = run(discovered(settings, asked, waits=waits))
    notice(*notices)
    return settings


_FOR_PROMETHEUS = frozenset({
    "cacert", "cert", "key", "user", "password", "insecure_skip_tls_verify", "config", "runs_in",
    "availability_target",
})  # fmt: skip


def span(last: str | None, from_: str | None, to: str | None) -> tuple[float, float]:
    """Return start and end in unix seconds; times without a zone are local."""
    if last and from_:
        raise SettingsError("Give either --last or --from.")
    now = time.time()
    end = period_end(to, "--to", now) if to else now
    if from_:
        start = parse_moment(from_, "--from", now)
    else:
        start = end - parse_duration(last or LAST, "--last")
    if start >= end:
        raise SettingsError("--from must be before --to.")
    return start, end


@contextmanager
def progress() -> "Iterator[Progress]":
    """Show on a terminal how far the work is; the line is gone when it ends."""
    if not sys.stderr.isatty():
        yield lambda _, __: None
        return
    from rich.console import Console
    from rich.progress import BarColumn, Progress, TextColumn

    from etcdscope.model.text.printable import one_line

    columns = (TextColumn("{task.description}", markup=False), BarColumn())
    with Progress(*columns, console=Console(stderr=True), transient=True) as bar:
        task = bar.add_task("finding clusters", total=1.0)

        def show(name: str, done: float) -> None:
            bar.update(task, description=f"reading {one_line(name)}", completed=done)

        yield show
