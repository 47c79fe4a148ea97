"""The tables with the settings of a cluster, and how one table overrides another."""

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Any, Final

from etcdscope.cli.configuration.tables import Keys, Table, key_of, known, options
from etcdscope.cli.configuration.thresholds import Thresholds, overridden, read_thresholds
from etcdscope.cli.flags.access import Cluster
from etcdscope.inputs.paths import expand_path

# These take a table by member, as well as a list of MEMBER=VALUE.
BY_MEMBER: Final = ("logs", "node-exporter")
NAME_PLACEHOLDER: Final = "{cluster}"
_SECRETS: Final = ("password", "password_file", "auth_jwt_token")
# A table that sets one of these options does not inherit its alternatives.
_REPLACES: Final = {
    "user": _SECRETS,
    "password": _SECRETS,
    "password_file": _SECRETS,
    "auth_jwt_token": ("user", *_SECRETS),
    "cert": ("key",),
    "endpoints": ("discovery_srv",),
    "discovery_srv": ("endpoints",),
}


@dataclass(frozen=True)
class ClusterTable:
    """``values``: by the fields of ``Cluster``; None where an empty string cancels a default."""

    values: Mapping[str, Any] = field(default_factory=dict, repr=False)
    limits: Thresholds = field(default_factory=dict)

    def over(self, base: "ClusterTable") -> "ClusterTable":
        """Override ``base``. Labels and thresholds are merged one by one."""
        replaced = {other for name in self.values for other in _REPLACES.get(name, ())}
        values = {name: value for name, value in base.values.items() if name not in replaced}
        values |= self.values
        if self.values.get("labels") is not None:
            values["labels"] = (base.values.get("labels") or {}) | self.values["labels"]
        return ClusterTable(values, overridden(base.limits, self.limits))

    def named(self, name: str) -> "ClusterTable":
        """Return a table that several clusters share, with the name in place of {cluster}."""
        values = {key: _with_name(value, name) for key, value in self.values.items()}
        return ClusterTable(values, self.limits)

    def cluster(self) -> Cluster:
        return Cluster(**self.values)


def has_address(one: Cluster) -> bool:
    return any((one.endpoints, one.discovery_srv, one.uses_kubernetes))


def read_cluster_table(table: Table, where: Keys, also: Keys = ()) -> ClusterTable:
    """``also``: further keys, which the caller reads. Errors: WrongKeyError."""
    known(table, Cluster, where=where, also=("limits", *also))
    cluster = options({key: _normalized(key, one) for key, one in table.items()}, Cluster, where)
    names = (one.name for one in fields(Cluster) if key_of(one.name) in table)
    values = {name: getattr(cluster, name) for name in names}
    if cluster.logs:
        values["logs"] = [*map(_with_home, cluster.logs)]
    return ClusterTable(values, read_thresholds(table.get("limits", {}), (*where, "limits")))


def _normalized(key: str, value: object) -> object:
    if key in BY_MEMBER and isinstance(value, dict):
        return [f"{member}={one}" for member, one in value.items()]
    if key == "labels" and isinstance(value, dict):
        # A float still needs quotes, because TOML reads the version 3.10 as 3.1.
        return {k: str(v).lower() if isinstance(v, int) else v for k, v in value.items()}
    return value


def _with_home(log: str) -> str:
    member, _, path = log.partition("=")
    return f"{member}={expand_path(path)}" if path.startswith("~") else log


def _with_name(value: object, name: str) -> object:
    if isinstance(value, str | Path):
        return type(value)(str(value).replace(NAME_PLACEHOLDER, name))
    if isinstance(value, list):
        return [_with_name(one, name) for one in value]
    if isinstance(value, dict):
        return {key: _with_name(one, name) for key, one in value.items()}
    return value
