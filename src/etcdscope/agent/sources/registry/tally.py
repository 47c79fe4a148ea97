"""Aggregates keys by resource and namespace, in bounded memory.

A cell holds the totals of one resource in one namespace.
"""

import heapq
import re
from collections import Counter
from dataclasses import dataclass, field

from etcdscope.agent.sources.registry.envelopes import detect_encoding
from etcdscope.agent.sources.registry.places import (
    KeyLocation,
    group_and_plural,
    hashed_text,
    is_kubernetes_key,
    is_object_key,
    key_text,
    locate_key,
    reported_location,
    reported_prefix,
)
from etcdscope.clients.etcd.mvcc import KeyMetadata
from etcdscope.model.records import replace
from etcdscope.model.values.keyspace import (
    OTHER,
    Cell,
    Helm,
    KeySize,
    Orphan,
    sum_by,
    sum_by_namespace,
)

TOP_KEYS = 20
# Beyond this many (resource, namespace) pairs, the smaller half is added to the totals of its
# resources and namespaces, and forgotten.
MAX_CELLS = 50_000
# No API server has this many resources, but other programs can write anything under /registry/.
MAX_RESOURCES = 20_000
# The number of top-level names outside Kubernetes that are counted separately.
MAX_OTHER_PREFIXES = 500
MAX_HELM_RELEASES = 100_000
MAX_LEASES = 1_000_000
DEFINITIONS = "apiextensions.k8s.io/customresourcedefinitions"
SERVICES = "apiregistration.k8s.io/apiservices"
# The API server's own groups, whose objects are stored where custom resources are.
BUILT_IN = frozenset({"apiextensions.k8s.io", "apiregistration.k8s.io"})
_KUBE_APISERVER_RESOURCES = frozenset({DEFINITIONS, SERVICES, "namespaces", "pods"})
_HELM = re.compile(rb"/sh\.helm\.release\.v1\.([^/]+)\.v(\d+)$")
_INVERT_BYTES = bytes(range(255, -1, -1))

# A heap item: the weight, the key inverted so that it sorts in descending order, and the entry.
Ranked = tuple[int, bytes, KeyMetadata]


@dataclass(slots=True)
class _Row:
    """A mutable Cell. ``revisions``, ``tombstones`` and ``kept_bytes`` include old revisions."""

    place: KeyLocation
    keys: int = 0
    key_bytes: int = 0
    value_bytes: int = 0
    largest: int = 0
    writes: int = 0
    changed: int = 0
    leased: int = 0
    revisions: int = 0
    tombstones: int = 0
    kept_bytes: int = 0


@dataclass(slots=True)
class KeyspaceTally:
    """The running totals of a scan.

    ``since``: keys written after this revision count as changed.
    ``hashed``: whether the names of Secrets are hashed.
    ``for_incidents``: whether keys outside Kubernetes are named only by their prefixes.
    ``with_history``: whether old revisions are counted too.
    """

    since: int = 0
    hashed: bool = False
    for_incidents: bool = False
    with_history: bool = False
    revision: int = 0
    seen: int = 0
    leases: set[int] = field(default_factory=set)
    _rows: dict[tuple[bytes, str], _Row] = field(default_factory=dict)
    _by_parent: dict[bytes, _Row] = field(default_factory=dict)
    _resources: set[bytes] = field(default_factory=set)
    _other_prefixes: set[bytes] = field(default_factory=set)
    _pairs: int = 0
    _merged_by_resource: tuple[Cell, ...] = ()
    _merged_by_namespace: tuple[Cell, ...] = ()
    _encodings: Counter[str] = field(default_factory=Counter)
    _largest: list[Ranked] = field(default_factory=list)
    _rewritten: list[Ranked] = field(default_factory=list)
    _helm_revisions_by_release: Counter[bytes] = field(default_factory=Counter)
    _helm_keys_and_bytes: list[int] = field(default_factory=lambda: [0, 0])
    _crd_names: set[str] = field(default_factory=set)
    _api_service_groups: set[str] = field(default_factory=set)

    # ---- counting

    def add_live_key(self, key: KeyMetadata) -> None:
        row = self._row_for_key(key.key)
        self.seen += 1
        row.keys += 1
        row.key_bytes += len(key.key)
        row.value_bytes += key.value_bytes
        row.writes += key.version
        row.largest = max(row.largest, key.value_bytes)
        if key.mod_revision > self.since:
            row.changed += 1
        if key.lease:
            row.leased += 1
            if len(self.leases) < MAX_LEASES:
                self.leases.add(key.lease)
        self._encodings[detect_encoding(key.start)] += 1
        _keep_top(self._largest, key.value_bytes, key)
        if key.version > 1:
            _keep_top(self._rewritten, key.version, key)
        resource = row.place.resource
        if resource == "secrets":
            self._count_helm_release(key)
        elif resource == DEFINITIONS:
            self._crd_names.add(key_text(key.key.rpartition(b"/")[2]))
        elif resource == SERVICES:  # v1.example.org
            self._api_service_groups.add(key_text(key.key.rpartition(b"/")[2]).partition(".")[2])

    def add_revision(self, key: bytes, value_bytes: int, tombstone: bool) -> None:
        row = self._row_for_key(key)
        row.revisions += 1
        row.kept_bytes += value_bytes
        row.tombstones += tombstone

    def add_count(self, location: KeyLocation, keys: int) -> None:
        """Count keys whose sizes are unknown."""
        self.seen += keys
        self._row_for_location(location).keys += keys

    def named(self, location: KeyLocation) -> KeyLocation:
        return reported_location(location) if self.for_incidents else location

    def _row_for_key(self, key: bytes) -> _Row:
        parent = key[: key.rfind(b"/") + 1]
        row = self._by_parent.get(parent)
        if row is None:
            location = locate_key(key)
            row = self._row_for_location(self.named(location))
            if location.shared and len(self._by_parent) < MAX_CELLS:
                self._by_parent[parent] = row
        return row

    def _row_for_location(self, location: KeyLocation) -> _Row:
        row = self._rows.get((location.prefix, location.namespace))
        if row is not None:
            return row
        if not self._admits(location.prefix):
            location = KeyLocation(OTHER.encode(), OTHER, "", False)
        if location.namespace:
            if self._pairs >= MAX_CELLS:
                self._merge_small_pairs()
            self._pairs += 1
        return self._rows.setdefault((location.prefix, location.namespace), _Row(location))

    def _admits(self, prefix: bytes) -> bool:
        """Return whether the prefix is counted separately."""
        if is_kubernetes_key(prefix):
            known, most = self._resources, MAX_RESOURCES
        else:
            known, most = self._other_prefixes, MAX_OTHER_PREFIXES
        if len(known) < most:
            known.add(prefix)
        return prefix in known

    def _merge_small_pairs(self) -> None:
        pairs = [row for row in self._rows.values() if row.place.namespace]
        pairs.sort(key=lambda row: row.key_bytes + row.value_bytes + row.kept_bytes)
        small = [
            self._cell(self._rows.pop((row.place.prefix, row.place.namespace)))
            for row in pairs[: len(pairs) // 2]
        ]
        self._pairs -= len(small)
        self._by_parent.clear()
        by_resource = sum_by([*self._merged_by_resource, *small], "prefix")
        self._merged_by_resource = tuple(replace(cell, namespace=OTHER) for cell in by_resource)
        self._merged_by_namespace = sum_by_namespace([*self._merged_by_namespace, *small])

    def _count_helm_release(self, key: KeyMetadata) -> None:
        match = _HELM.search(key.key)
        if match is None:
            return
        self._helm_keys_and_bytes[0] += 1
        self._helm_keys_and_bytes[1] += key.value_bytes
        release = key.key[: match.end(1)]
        if (
            release in self._helm_revisions_by_release
            or len(self._helm_revisions_by_release) < MAX_HELM_RELEASES
        ):
            self._helm_revisions_by_release[release] += 1

    # ---- results

    def cells(self) -> tuple[Cell, ...]:
        return (*map(self._cell, self._rows.values()), *self._merged_by_resource)

    def namespaces(self) -> tuple[Cell, ...]:
        """Return the total of each namespace, unless the cells have every pair."""
        if not self._merged_by_namespace:
            return ()
        return sum_by_namespace([*self._merged_by_namespace, *map(self._cell, self._rows.values())])

    @property
    def notes(self) -> tuple[str, ...]:
        if not self._merged_by_namespace:
            return ()
        note = (
            f"There are over {MAX_CELLS:,} pairs of resource and namespace. The totals of each"
            " resource and each namespace are exact. Single pairs are lower bounds, and their rest"
            f" is listed under the namespace {OTHER}."
        )
        return (note,)

    def _cell(self, row: _Row) -> Cell:
        history = (row.revisions, row.tombstones, row.kept_bytes)
        revisions, tombstones, kept = history if self.with_history else (None, None, None)
        return Cell(
            key_text(row.place.prefix),
            row.place.resource,
            row.place.namespace,
            row.keys,
            row.key_bytes,
            row.value_bytes,
            row.largest,
            row.writes,
            row.changed,
            row.leased,
            revisions,
            tombstones,
            kept,
        )

    @property
    def kinds(self) -> tuple[tuple[str, int], ...]:
        """Return how many values each encoding has, the most frequent first."""
        return tuple(self._encodings.most_common())

    @property
    def helm(self) -> Helm:
        longest = max(self._helm_revisions_by_release.values(), default=0)
        return Helm(
            self._helm_keys_and_bytes[0],
            self._helm_keys_and_bytes[1],
            len(self._helm_revisions_by_release),
            longest,
        )

    @property
    def largest(self) -> tuple[KeySize, ...]:
        return tuple(self._key_size(key) for key in _descending(self._largest))

    @property
    def rewritten(self) -> tuple[KeySize, ...]:
        """Return the keys with the most writes since they were created."""
        return tuple(self._key_size(key) for key in _descending(self._rewritten))

    def _key_size(self, key: KeyMetadata) -> KeySize:
        location = self.named(locate_key(key.key))
        return KeySize(
            key=self._display_name(key.key),
            resource=location.resource,
            namespace=location.namespace,
            value_bytes=key.value_bytes,
            key_bytes=len(key.key),
            version=key.version,
            create_revision=key.create_revision,
            mod_revision=key.mod_revision,
        )

    def _display_name(self, key: bytes) -> str:
        if self.for_incidents and not is_object_key(key):
            return f"{key_text(reported_prefix(key))}…"
        return hashed_text(key) if self.hashed else key_text(key)

    def orphans(self) -> tuple[Orphan, ...]:
        """Return the custom resources that have keys but no CustomResourceDefinition (CRD).

        A group with an APIService but no CRDs is skipped, because an aggregated API server may
        store its objects here. An etcd without kube-apiserver's resources is skipped for the same
        reason.
        """
        resources = list(sum_by(self.cells(), "prefix"))
        if not any(row.resource in _KUBE_APISERVER_RESOURCES for row in resources):
            return ()
        groups = {name.partition(".")[2] for name in self._crd_names}
        totals: dict[str, list[int]] = {}
        for row in resources:
            custom = group_and_plural(row.resource)
            if custom is None or not row.keys or custom[0] in BUILT_IN:
                continue
            group, plural = custom
            if f"{plural}.{group}" in self._crd_names:
                continue
            if group in self._api_service_groups and group not in groups:
                continue
            total = totals.setdefault(row.resource, [0, 0])
            total[0] += row.keys
            total[1] += row.key_bytes + row.value_bytes
        rows = [Orphan(name, keys, size) for name, (keys, size) in totals.items()]
        return tuple(sorted(rows, key=lambda o: (-o.bytes, -o.keys, o.resource)))


def _keep_top(heap: list[Ranked], weight: int, key: KeyMetadata) -> None:
    """Keep the entries with the highest weights. The first key by name wins a tie."""
    if len(heap) == TOP_KEYS and weight < heap[0][0]:
        return
    ranked = (weight, key.key.translate(_INVERT_BYTES) + b"\xff", key)
    if len(heap) < TOP_KEYS:
        heapq.heappush(heap, ranked)
    elif ranked > heap[0]:
        heapq.heapreplace(heap, ranked)


def _descending(heap: list[Ranked]) -> list[KeyMetadata]:
    return [key for _, _, key in sorted(heap, reverse=True)]
