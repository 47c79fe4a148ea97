"""What the API and the API servers of a simulated Kubernetes report."""

from collections.abc import Iterator

from tests.simulation.kubernetes import OPERATIONS, SimKubernetes, SimNode, SimServer
from tests.virtual_time import T0

from etcdscope.model.cluster import Certificate
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal_kubernetes import (
    APISERVER_CACHE_READS,
    APISERVER_CACHE_REVISION,
    APISERVER_CERTIFICATE,
    APISERVER_DB_BYTES,
    APISERVER_DECRYPT_FAILURES,
    APISERVER_ETCD_ERRORS,
    APISERVER_ETCD_REQUESTS,
    APISERVER_ETCD_SECONDS,
    APISERVER_EVENTS_SECONDS,
    APISERVER_FAILED_LISTS,
    APISERVER_HEALTH,
    APISERVER_NODE,
    APISERVER_OBJECTS,
    APISERVER_OTHERS_SECONDS,
    APISERVER_PREFIX,
    APISERVER_REFUSED_WATCHES,
    APISERVER_REQUESTS,
    APISERVER_START,
    CERTIFICATE_PREFIX,
    KUBE_APIS,
    KUBE_ASKED,
    KUBE_BACKUP_JOBS,
    KUBE_CONTROLLERS,
    KUBE_DENIED,
    KUBE_LEASES,
    KUBE_NAMESPACES,
    KUBE_NODES,
    KUBE_PODS,
    KUBE_UNSEEN,
)
from etcdscope.model.source import SourceName
from etcdscope.model.values.kubernetes import Apis, Health, Leases, Namespaces, NodeLease, Nodes

# If no lease is renewed for this long, the agent reads one directly.
STALL_SECONDS = 15.0
LEASE_SECONDS = 40.0
KINDS = {
    "nodes": KUBE_NODES,
    "leases": KUBE_LEASES,
    "pods": KUBE_PODS,
    "namespaces": KUBE_NAMESPACES,
    "apiservices": KUBE_APIS,
    "cronjobs": KUBE_BACKUP_JOBS,
}


class KubernetesResponses:
    """The readings of one run of the agent."""

    def __init__(self, kubernetes: SimKubernetes) -> None:
        self._kubernetes = kubernetes
        self._watched: float | None = None
        self._servers: dict[str, SimServer] = {}

    def apiservers(self) -> list[str]:
        """Return the endpoints of the API servers: their nodes, or their addresses if managed."""
        sim, endpoints = self._kubernetes, []
        for server in sim.servers.values():
            if server.has_apiserver and (node := sim.nodes.get(server.node)):
                name = f"{node.address}:6443" if sim.managed else node.name
                endpoints.append(APISERVER_PREFIX + name)
                self._servers[endpoints[-1]] = server
        return endpoints

    # --- the API -------------------------------------------------------------------------------

    def of_api(self, endpoint: str, at: float) -> Reading:
        sim = self._kubernetes
        if not any(s.running and not sim.is_lost(s.node) for s in sim.servers.values()):
            why = "https://10.0.0.100:6443 refuses connections."
            return Reading.failed(SourceName.KUBERNETES, endpoint, at, Failure.REFUSED, why, 0.01)
        if self._watched is None:
            self._watched = at
        seen = [o for o in self._facts(at) if not self._is_hidden(o)]
        for kind in KINDS:
            why = sim.unseen.get(kind, "")
            seen.append(Observation(KUBE_UNSEEN, why and f"10.0.0.100 denies {kind}", kind))
            seen.append(Observation(KUBE_DENIED, float(bool(why)), kind))
        return Reading(SourceName.KUBERNETES, endpoint, at, 0.01, observations=tuple(seen))

    def _is_hidden(self, seen: Observation) -> bool:
        return any(KINDS[kind] is seen.signal for kind in self._kubernetes.unseen)

    def _facts(self, at: float) -> Iterator[Observation]:
        sim = self._kubernetes
        nodes = [n for n in sim.nodes.values() if not (n.server and sim.managed)]
        reported = {n.name: sim.node(n) for n in nodes}
        yield Observation(
            KUBE_NODES,
            Nodes(
                len(nodes),
                sum(n.ready == "True" for n in nodes),
                tuple(reported[n.name] for n in nodes if n.server),
                tuple(reported[n.name] for n in nodes if not n.server and n.ready != "True"),
            ),
        )
        leases = self._leases(nodes, at)
        yield Observation(KUBE_LEASES, leases)
        if at - leases.newest > STALL_SECONDS:
            writes = any(sim.writes_through(s) for s in sim.servers.values())
            yield Observation(KUBE_ASKED, "same" if writes else "10.0.0.100 gave no lease in 5 s")
        if sim.controllers:
            since = self._watched - T0
            yield Observation(KUBE_CONTROLLERS, tuple(c.lease(since) for c in sim.controllers))
        yield Observation(KUBE_PODS, tuple(sorted(sim.pods(), key=lambda p: p.name)))
        yield Observation(KUBE_NAMESPACES, Namespaces(30, tuple(sim.leaving.values())))
        yield Observation(KUBE_APIS, Apis(tuple(sim.unavailable.items())))
        yield Observation(KUBE_BACKUP_JOBS, (sim.job,) if sim.job else ())

    def _leases(self, nodes: list[SimNode], at: float) -> Leases:
        found = [
            NodeLease(
                n.name,
                T0 + n.renewed,
                LEASE_SECONDS,
                T0 + n.renewed if n.renewed > 0 else 0.0,
                n.ready,
            )
            for n in nodes
        ]
        stale = sorted((x for x in found if x.age(at) > LEASE_SECONDS), key=lambda x: -x.age(at))
        newest = max((x.renewed for x in found), default=0.0)
        return Leases(len(found), len(stale), newest, self._watched or at, tuple(stale))

    # --- an API server -------------------------------------------------------------------------

    def of_apiserver(self, endpoint: str, at: float) -> Reading:
        server = self._servers[endpoint]
        if self._kubernetes.is_lost(server.node):
            why = f"https://{server.node}:6443 does not answer."
            return Reading.failed(SourceName.APISERVER, endpoint, at, Failure.TIMEOUT, why, 5.0)
        if not server.running:
            why = f"https://{server.node}:6443 refuses connections."
            return Reading.failed(SourceName.APISERVER, endpoint, at, Failure.REFUSED, why, 0.01)
        seen = tuple(self._metrics(server))
        own = tuple(Observation(s, v, key) for (s, key), v in server.overrides.items())
        kept = tuple(o for o in seen if (o.signal, o.key) not in server.overrides)
        return Reading(SourceName.APISERVER, endpoint, at, 0.2, observations=(*kept, *own))

    def waits_for_etcd(self, endpoint: str) -> bool:
        server, sim = self._servers[endpoint], self._kubernetes
        return server.running and not sim.is_lost(server.node) and not sim.reads_through(server)

    def certificates(self) -> list[str]:
        """Return the endpoints of the client certificates that the agent can read."""
        servers = self._kubernetes.servers.values()
        return [CERTIFICATE_PREFIX + one.node for one in servers if one.certificate_end is not None]

    def of_certificate(self, endpoint: str, at: float) -> Reading:
        server = self._kubernetes.servers[endpoint.removeprefix(CERTIFICATE_PREFIX)]
        end = T0 + server.certificate_end
        certificate = Certificate(
            str(end), "1", "client", "etcd-ca", "etcd-ca", (), end, False, 0.0
        )
        seen = (Observation(APISERVER_CERTIFICATE, certificate, "apiserver-etcd-client.crt"),)
        return Reading(SourceName.APISERVER_CERTIFICATE, endpoint, at, 0.01, observations=seen)

    def _metrics(self, server: SimServer) -> Iterator[Observation]:
        sim = self._kubernetes
        failing = () if sim.reads_through(server) else ("etcd",)
        yield Observation(APISERVER_HEALTH, Health(not failing, failing, checks=50))
        if not sim.managed:
            yield Observation(APISERVER_NODE, server.node)
        if failing:  # /metrics would hang, so the source does not ask for it
            return
        yield Observation(APISERVER_START, T0 + server.began)
        yield Observation(APISERVER_OBJECTS, 3000.0, "pods")
        yield Observation(
            APISERVER_CACHE_REVISION, float(int(server.cached + server.ahead)), "/pods"
        )
        if failed := float(int(server.failed_lists)):
            yield Observation(APISERVER_FAILED_LISTS, failed, "secrets")
            yield Observation(APISERVER_REFUSED_WATCHES, failed, "secrets")
            if server.encrypts:
                yield Observation(APISERVER_DECRYPT_FAILURES, 2 * failed, "secrets")
        for fallback, times in server.reads.items():
            yield Observation(APISERVER_CACHE_READS, float(int(times)), fallback)
        if size := sim.database(server):
            yield Observation(APISERVER_DB_BYTES, size, "etcd-0")
        for operation, verb in OPERATIONS.items():
            asked, refused = server.asked.get(operation, 0.0), server.refused.get(operation, 0.0)
            yield Observation(APISERVER_ETCD_REQUESTS, float(int(asked)), operation)
            yield Observation(APISERVER_ETCD_ERRORS, float(int(refused)), operation)
            yield Observation(APISERVER_REQUESTS, float(int(asked - refused)), f"{verb}/200")
            yield Observation(APISERVER_REQUESTS, float(int(refused)), f"{verb}/500")
            if operation in server.took:
                took = server.took[operation].histogram()
                yield Observation(APISERVER_ETCD_SECONDS, took, operation)
        yield Observation(APISERVER_EVENTS_SECONDS, server.events.histogram())
        yield Observation(APISERVER_OTHERS_SECONDS, server.others.histogram())
