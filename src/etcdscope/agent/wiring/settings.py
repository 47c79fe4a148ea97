"""What the user asked for, as the parts are given it."""

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec import Struct

from etcdscope.clients.etcd.settings import Access
from etcdscope.inputs.recurring import RecurringTime
from etcdscope.model.acceptance import Acceptance, AcceptedCauses
from etcdscope.model.finding import Limits

if TYPE_CHECKING:
    from etcdscope.agent.sinks.receivers import ReceiverOptions
    from etcdscope.agent.sinks.silences import Silence
    from etcdscope.agent.sources.logs.opened import LogSettings
    from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
    from etcdscope.agent.sources.prometheus.selectors import Scope
    from etcdscope.agent.wiring.agent_address import AgentAddress
    from etcdscope.agent.wiring.share import Share
    from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings
    from etcdscope.clients.prometheus.client import PrometheusAccess
    from etcdscope.inputs.age import Identities
    from etcdscope.model.incident import Incident

# The settings of the whole agent, and those of a cluster that apply while it is monitored.
_NOT_OF_POLLING = frozenset({
    "data_dir", "history_from", "record", "listen", "token", "write_token", "receivers",
    "external_url", "registry", "also", "prometheus", "shares", "own_health", "workers", "agents",
    "limits", "acceptances", "labels", "discovers", "problems", "partner", "silences",
    "availability_target", "history", "listen_tls",
})  # fmt: skip


@dataclass(frozen=True, slots=True)
class PrometheusSettings:
    """A Prometheus, which of its clusters are meant, and the limits that the user set.

    ``direct``: clusters that etcdscope can also poll. ``cluster_limits``: by the names of the
    clusters that have their own. ``labels``: of those that are not among ``direct``.
    ``copied_labels``: the labels of the series that become labels of their cluster.
    ``stored``: the clusters in the data directory. ``discovered_at``: of the complete discovery.
    """

    access: "PrometheusAccess"
    scope: "Scope"
    limits: Mapping[str, Limits] = field(default_factory=dict)
    direct: tuple["Settings", ...] = ()
    cluster_limits: Mapping[str, Mapping[str, Limits]] = field(default_factory=dict)
    labels: Mapping[str, str] = field(default_factory=dict)
    copied_labels: tuple[str, ...] = ()
    stored: Mapping[str, frozenset[str]] = field(default_factory=dict)
    discovered_at: float = float("-inf")
    runs_in: str = ""
    cluster_runs_in: Mapping[str, str] = field(default_factory=dict)
    availability_target: float | None = None
    cluster_availability_targets: Mapping[str, float | None] = field(default_factory=dict)

    def limits_of(self, cluster: str) -> Mapping[str, Limits]:
        return self.cluster_limits.get(cluster, self.limits)

    def runs_in_of(self, cluster: str) -> str:
        return self.cluster_runs_in.get(cluster) or self.runs_in

    def availability_target_of(self, cluster: str) -> float | None:
        return self.cluster_availability_targets.get(cluster, self.availability_target)

    def labels_of(self, cluster: str) -> Mapping[str, str]:
        return {name: value.replace("{cluster}", cluster) for name, value in self.labels.items()}


class Workers(Struct, frozen=True):
    """How many processes share the clusters, and the command that starts one of them."""

    count: int
    command: tuple[str, ...]


@dataclass(frozen=True, kw_only=True)
class Settings:
    """What the user asked for. ``data_dir``: where history and queues are kept, if they are.
    ``history``: False keeps only the queues there, and with True the lack of a history is a fault.
    ``history_from``: which Prometheus has the history instead. ``listen_tls``: certificate and key.

    ``node_exporters``: URLs by the name of the member on that host. ``name`` and
    ``labels``: what the user calls the cluster. ``also``: further clusters that the same agent
    watches; of their settings those count that are of a cluster. ``prometheus``: what reads the
    members in etcdscope's place; ``scraped``: the cluster, as it was found there; ``direct``: how
    to poll its members in trouble. ``shares``: which clusters this process monitors, if others
    monitor the rest. ``own_health``: whether it reports trouble of the agent itself; one worker
    does that for all. ``agents``: those whose clusters are shown instead of own ones.

    ``discovers``: service discovery may add clusters. ``problems``: what it could not use.
    ``error``: why this discovered cluster cannot be monitored. ``former_names``: of a renamed
    cluster. ``history_key``: its name in the history, which a rename does not change.
    ``override``: the resource, such as events, whose etcd is meant instead of the main one.
    ``in_fleet``: a command examines other clusters at the same time.
    """

    access: Access
    limits: Mapping[str, Limits] = field(default_factory=dict)
    acceptances: tuple[Acceptance, ...] = ()
    data_dir: Path | None = None
    history: bool | None = None
    history_from: "PrometheusAccess | None" = None
    record: Path | None = None
    listen: str = "127.0.0.1:2390"
    listen_tls: tuple[Path, Path] | None = None
    token: str = field(default="", repr=False)
    write_token: str = field(default="", repr=False)
    receivers: tuple["ReceiverOptions", ...] = ()
    silences: tuple["Silence", ...] = ()
    external_url: str = ""
    partner: str = ""  # the URL of the other agent of a pair
    logs: tuple["LogSettings", ...] = ()
    node_exporters: Mapping[str, str] = field(default_factory=dict)
    name: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)
    kubernetes: "KubernetesSettings | None" = None
    runs_in: str = ""  # the platform, if the user has named it
    config: Path | None = None  # the file of --config
    override: str = ""
    backups: tuple[Path, ...] = ()
    identities: "Identities" = field(default=(), repr=False)  # private keys for the backups
    registry: bool = True  # whether the agent counts keys and reads their changes
    protected_namespaces: tuple[str, ...] = ()
    compare_data_at: RecurringTime | None = None
    availability_target: float | None = None  # a ratio
    also: tuple["Settings", ...] = ()
    prometheus: PrometheusSettings | None = None
    scraped: "ScrapedCluster | None" = None
    direct: "Settings | None" = None
    shares: "tuple[Share, ...]" = ()
    own_health: bool = True
    workers: Workers | None = None
    agents: tuple["AgentAddress", ...] = ()
    discovers: bool = False
    problems: tuple[str, ...] = ()
    error: str = ""
    former_names: tuple[str, ...] = ()
    history_key: str = ""
    in_fleet: bool = False

    @property
    def clusters(self) -> tuple["Settings", ...]:
        """Return the settings of each cluster that this process monitors."""
        return tuple(
            one
            for one in (self, *self.also)
            if self.monitors(one.name, one.scraped.shard_key if one.scraped else "")
        )

    @property
    def history_dir(self) -> Path | None:
        return None if self.history is False else self.data_dir

    @property
    def accepted(self) -> AcceptedCauses:
        return AcceptedCauses(self.acceptances, self.name, dict(self.labels))

    def polls_like(self, other: "Settings") -> bool:
        """Return whether a running cluster can take the other settings without a restart."""
        names = {one.name for one in fields(self)} - _NOT_OF_POLLING
        if self.direct and other.direct and self.direct.polls_like(other.direct):
            names.remove("direct")
        return all(getattr(self, name) == getattr(other, name) for name in names)

    def monitors(self, name: str, key: str = "") -> bool:
        """Return whether this process monitors the cluster of that name, also if it is new."""
        return all(share.has(name, key) for share in self.shares)


@dataclass(frozen=True, kw_only=True)
class Assignment:
    """What one worker of ``serve --workers`` is to do.

    ``settings``: with its clusters, its socket, and no receivers. ``open_incidents``: by cluster
    name, if another worker had these clusters before. ``exports``: whether a receiver wants the
    history. ``notified``: the incidents that receivers know from the previous run.
    """

    settings: Settings
    open_incidents: Mapping[str, tuple["Incident", ...]] | None = None
    exports: bool = False
    notified: Mapping[str, tuple["Incident", ...]] = field(default_factory=dict)
