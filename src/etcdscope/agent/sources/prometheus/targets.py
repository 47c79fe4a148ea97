"""Scrape targets, and which of them a series belongs to."""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

LabelSet = frozenset[tuple[str, str]]

# Jobs such as etcd-backup, etcd-operator and etcdscope scrape other programs.
_ETCD_JOB: Final = re.compile(
    r"etcd3?([-_](main|events|k8s|metrics|cluster|server|client|headless))?$", re.IGNORECASE
)
# Any other prefix may name a program on etcd's hosts, as in node-etcd.
_PLAIN_ETCD_JOB: Final = re.compile(rf"(.*/|.*kube-)?{_ETCD_JOB.pattern}", re.IGNORECASE)
_ETCD_PORTS: Final = (":2379", ":2381")


@dataclass(frozen=True, slots=True)
class Target:
    """The labels of an ``up`` series, and what is known about the process behind it.

    ``ids``, ``peers``: the member's own ids and those of its peers, if its series have them.
    ``aliases``: the label sets of the member's other targets: replicas, jobs, former addresses.
    ``recent``: it was scraped in the time that was asked for, and not only in the day before.
    ``answered``: some scrape succeeded. ``failing``: the last one failed.
    ``proven``: it has series that only a running etcd has.
    ``peers_dropped``: it seems to have peers, but a keep list has dropped their series.
    ``starts``: start times of its processes. ``first_at``, ``last_at``: of its scrapes, or 0.
    ``dropped``: the labels of ``up`` that its other series lack.
    ``key``: identifies the member in its cluster, if the label ``instance`` does not.
    """

    labels: Mapping[str, str] = field(hash=False)
    ids: frozenset[str] = frozenset()
    peers: frozenset[str] = frozenset()
    aliases: tuple[Mapping[str, str], ...] = field(default=(), hash=False)
    recent: bool = field(default=True, compare=False)
    answered: bool = True
    failing: bool = field(default=False, compare=False)
    proven: bool = True
    peers_dropped: bool = field(default=False, compare=False)
    starts: frozenset[float] = field(default=frozenset(), compare=False)
    first_at: float = field(default=0.0, compare=False)
    last_at: float = field(default=0.0, compare=False)
    dropped: frozenset[str] = frozenset()
    key: str = ""

    @property
    def label_sets(self) -> tuple[Mapping[str, str], ...]:
        return self.labels, *self.aliases

    def label(self, name: str) -> str:
        return self.labels.get(name, "")

    @property
    def instance(self) -> str:
        """Return the endpoint of the member's readings, which is unique in its cluster."""
        return self.key or self.label("instance")

    @property
    def host(self) -> str:
        host, _, port = self.label("instance").rpartition(":")
        return host.strip("[]") if host and port.isdecimal() else self.label("instance")

    @property
    def meant_for_etcd(self) -> bool:
        job, instance = self.label("job"), self.label("instance")
        return bool(_ETCD_JOB.search(job)) or instance.endswith(_ETCD_PORTS)

    @property
    def clearly_etcd(self) -> bool:
        job, instance = self.label("job"), self.label("instance")
        return self.proven or bool(_PLAIN_ETCD_JOB.match(job)) or instance.endswith(_ETCD_PORTS)


def label_set(labels: Mapping[str, str]) -> LabelSet:
    return frozenset(pair for pair in labels.items() if pair[0] != "__name__")


class TargetIndex:
    """Finds the targets of a series.

    A series has the labels of its target's ``up`` and its own. However, `metric_relabel_configs`
    can drop labels from every series but ``up``, as Gardener does with ``instance``.
    """

    def __init__(self, targets: Iterable[LabelSet]) -> None:
        self._by_names: defaultdict[frozenset[str], list[LabelSet]] = defaultdict(list)
        for target in targets:
            self._by_names[frozenset(name for name, _ in target)].append(target)
        self._names = sorted(frozenset().union(*self._by_names))
        self._tables: dict[tuple[frozenset[str], ...], dict[LabelSet, list[LabelSet]]] = {}
        self._found: dict[tuple[str | None, ...], Sequence[LabelSet]] = {}

    def targets_of(self, series: Mapping[str, str]) -> Sequence[LabelSet]:
        """Return the targets that fit best. Several fit if they differ only in dropped labels."""
        values = tuple(map(series.get, self._names))
        if values not in self._found:
            self._found[values] = self._search(series)
        return self._found[values]

    def _search(self, series: Mapping[str, str]) -> Sequence[LabelSet]:
        for names in sorted(self._by_names, key=lambda n: (len(n - series.keys()), -len(n))):
            kept = names.intersection(series)
            if kept != names and kept.isdisjoint(("instance", "pod")):
                continue
            if found := self._table(names, kept).get(frozenset((n, series[n]) for n in kept)):
                return found
        return ()

    def _table(self, names: frozenset[str], kept: frozenset[str]) -> dict[LabelSet, list[LabelSet]]:
        """Return the targets with these label names, by their ``kept`` labels."""
        if (names, kept) not in self._tables:
            table = self._tables[names, kept] = {}
            for target in self._by_names[names]:
                key = target if kept == names else frozenset(p for p in target if p[0] in kept)
                table.setdefault(key, []).append(target)
        return self._tables[names, kept]
