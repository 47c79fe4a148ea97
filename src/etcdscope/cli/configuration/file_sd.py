"""``[file-sd.NAME]``: its keys, and the clusters in one of its files."""

import glob
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

from msgspec import Meta, Struct

from etcdscope.cli.configuration.clusters import ClusterTable, read_cluster_table
from etcdscope.cli.configuration.tables import (
    NAME,
    NAME_RULE,
    Table,
    WrongKeyError,
    key_of,
    options,
)
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import FileContentError, SettingsError
from etcdscope.inputs.urls import base_url
from etcdscope.model.text.printable import one_line

if TYPE_CHECKING:
    from etcdscope.agent.sinks.matchers import LabelMatcher

FILE_SD: Final = "file-sd"
MAX_TARGETS: Final = 20_000
# No etcd cluster has that many members, so that the label must name something else.
MAX_CLUSTER_TARGETS: Final = 64
_CLIENT_PORT: Final = 2379


@dataclass(frozen=True, kw_only=True)
class FileSdOptions:
    files: tuple[Path, ...] = field(
        default=(), metadata={"help": "JSON or YAML files. A name may contain wildcards."}
    )
    cluster_label: str = field(
        default="cluster", metadata={"help": "Label with the cluster's name. Default: cluster."}
    )
    matchers: tuple[str, ...] = field(
        default=(), metadata={"help": 'Use only the groups whose labels match, as in job="etcd".'}
    )
    port: Annotated[int, Meta(ge=1, le=65535)] | None = field(
        default=None, metadata={"help": "etcd's client port, if the targets name a metrics port."}
    )
    remove_after: str = field(
        default="5m",
        metadata={"help": "How long a cluster stays after it has left its file. Default: 5m."},
    )
    remove_missing: bool = field(
        default=False,
        metadata={"help": "Also remove the clusters of a deleted file. Default: false."},
    )


class DiscoveredCluster(Struct, frozen=True, kw_only=True):
    """``source``: the name of its table. ``remove_at``: set once its files no longer list it."""

    source: str
    files: frozenset[str]
    endpoints: frozenset[str]
    labels: Mapping[str, str]
    remove_at: float | None = None

    def joined(self, other: "DiscoveredCluster") -> "DiscoveredCluster":
        """Add another group of its members. A label such as the zone may differ, and is dropped."""
        return DiscoveredCluster(
            source=self.source,
            files=self.files | other.files,
            endpoints=self.endpoints | other.endpoints,
            labels={k: v for k, v in self.labels.items() if other.labels.get(k) == v},
        )

    def table(self) -> ClusterTable:
        return ClusterTable({"endpoints": sorted(self.endpoints), "labels": dict(self.labels)})


@dataclass(frozen=True)
class FileSource:
    """One table. ``defaults``: the keys in it that apply to its clusters."""

    name: str
    options: FileSdOptions
    defaults: ClusterTable
    matchers: "tuple[LabelMatcher, ...]"
    remove_after_seconds: float

    def paths(self) -> list[str]:
        """Return the files that match, and those that are named without a wildcard."""
        found: set[str] = set()
        for pattern in map(str, self.options.files):
            # Unlike Path.glob, it skips the hidden files that editors and the kubelet create.
            found.update(glob.glob(pattern) if glob.has_magic(pattern) else [pattern])  # noqa: PTH207
        return sorted(found)

    def covers(self, path: str) -> bool:
        return any(Path(path).absolute().match(str(one.absolute())) for one in self.options.files)

    def clusters_in(self, text: str, path: str) -> dict[str, DiscoveredCluster]:
        """Errors: FileContentError."""
        clusters: dict[str, DiscoveredCluster] = {}
        for name, group in self._groups_in(text, path):
            clusters[name] = clusters.get(name, group).joined(group)
            if len(clusters[name].endpoints) > MAX_CLUSTER_TARGETS:
                limit = f"{name} exceeds the limit of {MAX_CLUSTER_TARGETS} targets"
                raise FileContentError(path, f"{limit}; set cluster-label or matchers")
        return clusters

    def _groups_in(self, text: str, path: str) -> Iterator[tuple[str, DiscoveredCluster]]:
        from etcdscope.agent.sinks.matchers import BUILT_IN_LABELS, all_match
        from etcdscope.inputs.target_groups import parse_target_groups

        groups = parse_target_groups(text, path)
        if sum(len(group.targets or ()) for group in groups) > MAX_TARGETS:
            raise FileContentError(path, f"it exceeds the limit of {MAX_TARGETS:,} targets")
        for number, group in enumerate(groups, 1):
            labels = {name: value for name, value in (group.labels or {}).items() if value}
            if not (group.targets and all_match(self.matchers, labels)):
                continue
            kept = (k for k in labels if k not in BUILT_IN_LABELS and not k.startswith("__"))
            cluster = DiscoveredCluster(
                source=self.name,
                files=frozenset([path]),
                endpoints=frozenset(self._endpoint(base_url(one), labels) for one in group.targets),
                labels={name: labels[name] for name in kept},
            )
            yield self._cluster_name(labels, number, path), cluster

    def _cluster_name(self, labels: Mapping[str, str], number: int, path: str) -> str:
        label = self.options.cluster_label
        if label not in labels:
            advice = "add it, or set cluster-label or matchers"
            raise FileContentError(path, f"group {number} has no label {label}; {advice}")
        if not re.fullmatch(NAME, name := labels[label].strip()):
            raise FileContentError(
                path, f'group {number} has "{one_line(name, 80)}", but {NAME_RULE}'
            )
        return name

    def _endpoint(self, target: str, labels: Mapping[str, str]) -> str:
        scheme, _, address = target.rpartition("://")
        host, _, port = address.rpartition(":")
        if not host or address.endswith("]"):
            host, port = address, str(_CLIENT_PORT)
        if self.options.port:  # the scheme of a metrics port says nothing about this one
            return f"{host}:{self.options.port}"
        scheme = scheme or labels.get("__scheme__", "")
        return f"{scheme}://{host}:{port}" if scheme else f"{host}:{port}"


def read_source(name: str, table: Table) -> FileSource:
    """Errors: WrongKeyError."""
    from etcdscope.agent.sinks.matchers import parse_matchers

    where = (FILE_SD, name)
    own_keys = tuple(key_of(one.name) for one in fields(FileSdOptions))
    defaults = read_cluster_table(table, where, also=own_keys)
    own = options(table, FileSdOptions, where)
    if not own.files:
        raise WrongKeyError(f'in {FILE_SD}.{name}: give files, as in ["/etc/sd/*.json"].', where)
    try:
        delay = parse_duration(own.remove_after, "remove-after", allow_zero=True)
        return FileSource(name, own, defaults, parse_matchers(own.matchers), delay)
    except SettingsError as error:
        raise WrongKeyError(f"in {FILE_SD}.{name}: {error}", where) from None
