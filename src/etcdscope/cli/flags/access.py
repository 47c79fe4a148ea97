"""The flags that several commands share."""

from dataclasses import dataclass, fields
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal

from cyclopts import Group, Parameter

from etcdscope.cli.process.logging_setup import open_log
from etcdscope.cli.terminal.output import Colour, write
from etcdscope.inputs.errors import SettingsError, reason_of
from etcdscope.inputs.paths import expand_path
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from rich.text import Text

    from etcdscope.clients.kubernetes.kubeconfig import Impersonation

CONFIGURATION = Group("Configuration file", sort_key=9)
CLUSTER = Group("Cluster, as in etcdctl", sort_key=10)
KUBERNETES = Group("Kubernetes", sort_key=15)
SOURCES = Group("Further sources and checks", sort_key=16)
OUTPUT = Group("Output", sort_key=20)
Json = Annotated[
    bool,
    Parameter(help="Print the result as JSON, in the format that schemas/ describes.", negative=""),
]
AllContexts = Annotated[
    bool,
    Parameter(
        group=KUBERNETES,
        help="Examine the cluster of every kubeconfig context, and print one line for each.",
        negative="",
    ),
]
LEVELS = Literal["debug", "info", "warning", "error"]

CaCert = Annotated[
    str | None,
    Parameter(metavar="PATH", help="CA certificate that signed the servers' certificates."),
]
Cert = Annotated[str | None, Parameter(metavar="PATH", help="Client certificate.")]
Key = Annotated[str | None, Parameter(metavar="PATH", help="Key of the client certificate.")]
Insecure = Annotated[
    bool | None, Parameter(help="Do not verify server certificates. Use this only for testing.")
]
_Ignored = Annotated[
    str | None, Parameter(show=False, help="Accepted as in etcdctl, and has no effect.")
]


@Parameter(name="*", group=CLUSTER, negative=())
@dataclass(frozen=True, kw_only=True)
class Cluster:
    """One cluster, by flags or by ``[clusters.NAME]`` of the ``--config`` file; None: not given."""

    endpoints: Annotated[
        list[str] | None,
        Parameter(
            help="Comma-separated addresses (host:port) of one or more members. The other members"
            " are discovered. Default: ETCDCTL_ENDPOINTS, or 127.0.0.1:2379."
        ),
    ] = None
    cacert: CaCert = None
    cert: Cert = None
    key: Key = None
    user: Annotated[
        str | None,
        Parameter(help="NAME or NAME:PASSWORD; prompts for the password on a terminal."),
    ] = None
    password: Annotated[
        str | None,
        Parameter(
            help="Password of --user. Prefer ETCDCTL_PASSWORD, which the process list does not"
            " show."
        ),
    ] = None
    password_file: Annotated[
        Path | None, Parameter(help="File with the password of --user. It is read at each login.")
    ] = None
    auth_jwt_token: Annotated[
        str | None, Parameter(help="JWT to use instead of --user, or ETCDCTL_AUTH_JWT_TOKEN.")
    ] = None
    insecure_skip_tls_verify: Insecure = None
    insecure_transport: Annotated[
        bool | None, Parameter(show=False, help="If false, endpoints without a scheme use TLS.")
    ] = None
    insecure_discovery: Annotated[
        bool | None,
        Parameter(
            show=False,
            help="If false, --discovery-srv uses only TLS, and certificates must name the domain.",
        ),
    ] = None
    keepalive_time: _Ignored = None
    keepalive_timeout: _Ignored = None
    max_request_bytes: _Ignored = None
    max_recv_bytes: _Ignored = None
    discovery_srv: Annotated[
        str | None, Parameter(help="Domain whose SRV records list the members.")
    ] = None
    discovery_srv_name: Annotated[
        str | None, Parameter(help="Suffix of the SRV records' service name.")
    ] = None
    command_timeout: Annotated[
        str | None, Parameter(help="Timeout of a request. Default: 1s for polls, otherwise 5s.")
    ] = None
    dial_timeout: Annotated[
        str | None,
        Parameter(help="Timeout for opening a gRPC connection. Default: the request timeout."),
    ] = None
    http_url: Annotated[
        list[str] | None,
        Parameter(
            group=SOURCES,
            help="Where members with --listen-client-http-urls serve HTTP: https://{host}:2383 for"
            " all, or HOST[:PORT]=URL for one. Repeatable.",
        ),
    ] = None
    metrics_url: Annotated[
        list[str] | None,
        Parameter(
            group=SOURCES, help="Like --http-url, for --listen-metrics-urls: http://{host}:2381."
        ),
    ] = None
    scrape_interval: Annotated[
        str | None,
        Parameter(
            group=SOURCES,
            help="How often to scrape a healthy cluster, 1s to 1m. Default: 15s. With a warning"
            " open, or while somebody views the cluster, 5s, or 10s in a fleet.",
        ),
    ] = None
    logs: Annotated[
        list[str] | None,
        Parameter(
            group=SOURCES,
            name="--log",
            help="A member's log: NAME=PATH, NAME=journald:UNIT or NAME=-. Repeatable.",
        ),
    ] = None
    node_exporter: Annotated[
        list[str] | None,
        Parameter(
            group=SOURCES,
            help="MEMBER=URL of the node_exporter on the member's host. Repeatable. Append #/PATH"
            " if etcd's data directory is not /var/lib/etcd.",
        ),
    ] = None
    backups: Annotated[
        list[Path] | None,
        Parameter(
            group=SOURCES,
            name="--backup",
            help="Snapshot file, or directory of snapshots, to check for age and damage."
            " Repeatable.",
        ),
    ] = None
    protected_namespace: Annotated[
        list[str] | None,
        Parameter(
            group=SOURCES,
            help="A Kubernetes namespace, or a pattern such as 'prod-*', whose deletion is"
            " critical. Repeatable.",
        ),
    ] = None
    compare_data_at: Annotated[
        str | None,
        Parameter(
            group=SOURCES,
            help="When to compare the members' data if it exceeds 1 GiB, besides the free"
            " comparison after each compaction. In UTC: 03:00 or 'Sun 03:00'. Each member pauses"
            " its writes meanwhile. Default: never.",
        ),
    ] = None
    availability_target: Annotated[
        float | str | None,
        Parameter(
            group=SOURCES,
            help="Percentage of each month in which changes must be saved, such as 99.95. The web"
            " UI and reports show how much outage it still allows.",
        ),
    ] = None
    runs_in: Annotated[
        str | None,
        Parameter(
            help="Platform that runs etcd, such as kubeadm or statefulset. The steps use its"
            " commands. Default: detected."
        ),
    ] = None
    labels: Annotated[dict[str, str] | None, Parameter(parse=False)] = None
    kubernetes: Annotated[
        bool | None,
        Parameter(
            group=KUBERNETES,
            help="Monitor Kubernetes too, and discover etcd through it unless --endpoints is given."
            " Uses the pod's service account, else $KUBECONFIG or ~/.kube/config.",
        ),
    ] = None
    kubeconfig: Annotated[
        Path | None, Parameter(group=KUBERNETES, help="Kubeconfig file; implies --kubernetes.")
    ] = None
    context: Annotated[
        str | None, Parameter(group=KUBERNETES, help="Kubeconfig context; implies --kubernetes.")
    ] = None
    in_cluster: Annotated[
        bool | None,
        Parameter(group=KUBERNETES, help="Use the pod's service account; implies --kubernetes."),
    ] = None
    namespace: Annotated[
        str | None,
        Parameter(
            name=("--namespace", "-n"),
            group=KUBERNETES,
            help="Namespace of etcd's pods, if not kube-system or openshift-etcd; implies"
            " --kubernetes.",
        ),
    ] = None
    as_user: Annotated[
        str | None,
        Parameter(
            name=("--as", "--as-user"),
            group=KUBERNETES,
            help="User or service account to impersonate; implies --kubernetes.",
        ),
    ] = None
    as_group: Annotated[
        list[str] | None, Parameter(group=KUBERNETES, help="Group to impersonate. Repeatable.")
    ] = None
    as_uid: Annotated[str | None, Parameter(group=KUBERNETES, help="UID to impersonate.")] = None
    request_timeout: Annotated[
        str | None,
        Parameter(
            group=KUBERNETES,
            help="How long to wait for an answer of the API server, such as 2s. It can only shorten"
            " etcdscope's own timeouts, which 0 leaves as they are.",
        ),
    ] = None
    kubelet_insecure_tls: Annotated[
        bool | None,
        Parameter(
            group=KUBERNETES,
            help="In a pod, also read kubelets whose certificate cannot be verified. They get only"
            " the separate token for kubelets, never the pod's own. Default: true.",
        ),
    ] = None
    config: Annotated[
        Path | None,
        Parameter(
            group=CONFIGURATION,
            help="Configuration file (TOML) with clusters, thresholds and receivers.",
        ),
    ] = None
    cluster: Annotated[
        str | None, Parameter(group=CONFIGURATION, help="Name of one cluster in the --config file.")
    ] = None

    @property
    def given(self) -> dict[str, Any]:
        """Return the options that have a value, by the names of the fields."""
        found = {one.name: getattr(self, one.name) for one in fields(self)}
        return {name: value for name, value in found.items() if value is not None}

    def over(self, filed: "Cluster") -> "Cluster":
        """Return the file's options overridden by these; of logs and node_exporters by member."""
        values = self.given
        for name in {"logs", "node_exporter"} & {*values}:
            members = {word.partition("=")[0] for word in values[name]}
            rest = getattr(filed, name) or ()
            values[name] = [*values[name], *(w for w in rest if w.partition("=")[0] not in members)]
        has_password = values.keys() & {"password", "password_file"}
        if self.user and not has_password and (filed.user or "").startswith(f"{self.user}:"):
            del values["user"]  # printed steps repeat the name, and the file has NAME:PASSWORD
        return replace(filed, **values)

    @property
    def uses_kubernetes(self) -> bool:
        chosen = (self.in_cluster, self.kubeconfig, self.context, self.namespace)
        return any((self.kubernetes, *chosen, self.as_user, self.as_group, self.as_uid))

    @property
    def impersonation(self) -> "Impersonation":
        from etcdscope.clients.kubernetes.kubeconfig import Impersonation

        return Impersonation(self.as_user or "", tuple(self.as_group or ()), self.as_uid or "")

    @property
    def used_password_file(self) -> Path | None:
        """Return the password file, unless it is set to "" or a password overrides it."""
        path = self.password_file
        return expand_path(path) if path and path != Path() and not self.password else None

    def etcdctl(self) -> dict[str, str | None]:
        """Return the options under the names of etcdctl's flags, with others among them."""
        values = self.given
        if path := self.used_password_file:
            values["password"] = _read_password(path)
        return {
            name.replace("_", "-"): ",".join(map(str, v)) if isinstance(v, list) else str(v)
            for name, v in values.items()
        }


def _read_password(path: Path) -> str:
    from etcdscope.inputs.text import read_secret

    try:
        password = read_secret(path)
    except OSError as error:
        raise SettingsError(f"password-file {path}: {reason_of(error)}.") from None
    if not password:
        raise SettingsError(f"password-file {path} is empty.")
    return password


@Parameter(name="*", group=OUTPUT)
@dataclass(frozen=True, kw_only=True)
class Output:
    """Colours and the log."""

    color: Annotated[
        Colour, Parameter(help="When to use color. auto respects NO_COLOR and FORCE_COLOR.")
    ] = "auto"
    log_level: Annotated[
        LEVELS | None,
        Parameter(
            help="Lowest level to log to standard error. Default: warning (info for `serve`)."
        ),
    ] = None
    log_format: Annotated[Literal["text", "json"], Parameter(help="Log lines as text or JSON.")] = (
        "text"
    )

    def open_log(self, otherwise: str = "warning") -> None:
        """Log to standard error, at this level unless the flag names another."""
        open_log(self.log_level or otherwise, json=self.log_format == "json")

    def write(self, lines: "Callable[[int | None], Iterable[Text]]") -> None:
        """Print lines, which are given the terminal's width; None for a pipe or a file."""
        write(lines, self.color)
