"""What the clients of a simulation really got. It shares no code with the service record."""

from collections import defaultdict
from collections.abc import Iterator
from math import inf

from tests.simulation.cluster import SimCluster
from tests.simulation.kubernetes import SimKubernetes

ETCD, KUBERNETES = "etcd", "Kubernetes"
CLIENT_TIMEOUT_SECONDS = 5.0


class ServiceTruth:
    """The periods in which no write could complete, in seconds of the scenario.

    They are kept by the name of a member, of an API server's node, or of the whole service.
    """

    def __init__(self, cluster: SimCluster, kubernetes: SimKubernetes | None) -> None:
        self.stops = defaultdict[str, list[tuple[float, float]]](list)
        self._cluster, self._kubernetes = cluster, kubernetes
        self._stopped = set[str]()

    @property
    def exits(self) -> list[tuple[float, str]]:
        """Return when a controller exited because it could not renew its Lease, and its name."""
        controllers = self._kubernetes.controllers if self._kubernetes else ()
        return sorted((at, one.name) for one in controllers for at in one.exits)

    def observe(self) -> None:
        stopped, now = {*self._without_writes()}, self._cluster.now
        for name in stopped - self._stopped:
            self.stops[name].append((now, inf))
        for name in self._stopped - stopped:
            self.stops[name][-1] = self.stops[name][-1][0], now
        self._stopped = stopped

    def during(self, name: str, start: float, end: float) -> list[tuple[float, float]]:
        """Return the whole periods that overlap a span, up to its end."""
        return [(a, min(b, end)) for a, b in self.stops[name] if a <= end and start <= b]

    def seconds(self, name: str, start: float, end: float) -> float:
        return sum(b - a for a, b in self.during(name, start, end))

    def _without_writes(self) -> Iterator[str]:
        cluster, now, leader = self._cluster, self._cluster.now, self._cluster.leader
        commits = leader is not None and leader.heard_quorum == now and not leader.alarms
        stopped = [
            m.name
            for m in cluster.voters
            if not (commits and m.serving(now) and cluster.connected(m, leader))
        ]
        yield from stopped
        # Reads that only one member delays so long wait for it to apply, and so do its writes.
        yield from (m.name for m in cluster.voters if m.conditions.reads >= CLIENT_TIMEOUT_SECONDS)
        if len(stopped) == len(cluster.voters):
            yield ETCD
        if kubernetes := self._kubernetes:
            writing = kubernetes.writing_servers()
            yield from kubernetes.servers.keys() - writing
            if not writing:
                yield KUBERNETES
