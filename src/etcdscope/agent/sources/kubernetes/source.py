"""Reads nodes, Leases, static pods, namespaces, APIServices and CronJobs from Kubernetes."""

import asyncio
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from etcdscope.agent.sources.kubernetes.controllers import ControllerLeases
from etcdscope.agent.sources.poll import Poll
from etcdscope.clients.kubernetes import objects
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.reflector import Reflector
from etcdscope.clients.net.deadline import Deadline
from etcdscope.model.knowledge.place import OPENSHIFT
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal_kubernetes import (
    KUBE_APIS,
    KUBE_ASKED,
    KUBE_BACKUP_JOBS,
    KUBE_CONTROLLERS,
    KUBE_DENIED,
    KUBE_LEASES,
    KUBE_NAMESPACES,
    KUBE_NODES,
    KUBE_PODS,
    KUBE_RENEWALS,
    KUBE_UNSEEN,
)
from etcdscope.model.source import SourceName
from etcdscope.model.values.kubernetes import (
    APISERVER,
    KUBE_SYSTEM,
    Apis,
    Leases,
    Namespaces,
    NodeLease,
    Nodes,
    StaticPod,
)

if TYPE_CHECKING:
    from etcdscope.model.signal import Signal

_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
# A kubelet renews its 40 s lease every 10 s.
RENEWAL_OVERDUE_SECONDS = 15.0
# How often a lease is read directly while the watch shows no renewal.
LEASE_CHECK_INTERVAL_SECONDS = 5.0
# One lease is not enough: a failed control-plane node stops both its own lease renewals and the
# watch that it served.
LEASES_PER_CHECK = 3
# An API server responds within milliseconds, or never if etcd is down.
LEASE_TIMEOUT_SECONDS = 1.5
# A kind whose initial list takes longer is reported as unavailable, so as not to delay the others.
INITIAL_LIST_SECONDS = 3.0
_MAX_LISTED_OBJECTS = 50
_DEFAULT_LEASE_SECONDS = 40.0
_DENIED = {Failure.PERMISSION_DENIED, Failure.UNAUTHENTICATED}
# kubeadm, RKE2 and Talos put this label on static pods. kube-system may have thousands of other
# pods.
STATIC_PODS = "tier=control-plane"


class KubernetesSource:
    """Watches the objects of one Kubernetes cluster.

    ``now`` returns the Unix time on the clock that is used for readings. ``only_pods``: for
    a cluster beside the main etcd, whose source watches the other objects.

    Returns: a Reading of all known objects, and the reason for each kind that cannot be read.
    Errors: never raised; the reading fails only if no kind can be read.
    """

    name = SourceName.KUBERNETES
    schedule = Schedule(interval=5.0, timeout=12.0, fast_interval=2.0)

    def __init__(
        self, client: KubernetesClient, now: Callable[[], float], *, only_pods: bool = False
    ) -> None:
        # The permission errors of the kinds that are read only at startup.
        self.denied: dict[str, str] = {}
        self._client = client
        self._now = now
        # When the watch delivered each node's last lease renewal.
        self._renewal_seen_at: dict[str, float] = {}
        self._renewals = 0
        self._leases_checked_at = 0.0
        self._watching_since = 0.0
        self._nodes = Reflector(client, "/api/v1/nodes", objects.NodeObject)
        self._leases = Reflector(
            client, _LEASES, objects.LeaseObject, on_update=self._on_lease_update
        )
        self._pods = Reflector(
            client,
            f"/api/v1/namespaces/{KUBE_SYSTEM}/pods",
            objects.PodObject,
            params={"labelSelector": STATIC_PODS},
        )
        self._extra_pods: dict[str, Reflector[objects.PodObject]] = {}
        self._namespaces = Reflector(client, "/api/v1/namespaces", objects.KubernetesNamespace)
        self._api_services = Reflector(
            client, "/apis/apiregistration.k8s.io/v1/apiservices", objects.ApiServiceObject
        )
        self._cron_jobs = Reflector(client, "/apis/batch/v1/cronjobs", objects.CronObject)
        self._controllers = ControllerLeases(client, now)
        self._reflectors: dict[str, Reflector[Any]] = {
            "nodes": self._nodes,
            "leases": self._leases,
            "pods": self._pods,
            "namespaces": self._namespaces,
            "apiservices": self._api_services,
            "cronjobs": self._cron_jobs,
            **self._controllers.reflectors,
        }
        if only_pods:
            self._reflectors = {"pods": self._pods}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._knows_platform = False

    async def read(self, endpoint: str, at: float) -> Reading:
        """Return the cached state. The first read waits for the initial lists."""
        poll = Poll(self.name, endpoint, at)
        self._start_reflectors(self._reflectors)
        with suppress(TimeoutError):
            async with asyncio.timeout(INITIAL_LIST_SECONDS):
                await asyncio.gather(
                    *(reflector.tried.wait() for reflector in self._reflectors.values())
                )
                await self._follow_platform()
        availability = tuple(self._availability())
        failures = [reflector.failure for reflector in self._reflectors.values()]
        if (first_failure := failures[0]) and all(failures):
            return poll.failure(first_failure.failure, first_failure.detail, availability)
        lease_check = await self._check_leases(at)
        return poll.result((*availability, *lease_check, *self._facts(at)))

    async def _follow_platform(self) -> None:
        """Watch the scheduler's Lease elsewhere if the first list of nodes shows OpenShift."""
        if self._knows_platform or not self._nodes.known:
            return
        self._knows_platform = True
        if await self.is_openshift():
            kind = self._controllers.use_openshift()
            self._reflectors[kind] = self._controllers.reflectors[kind]
            (replaced := self._tasks.pop(kind)).cancel()
            self._start_reflectors((kind,))
            await asyncio.wait([replaced])
            await self._reflectors[kind].tried.wait()

    async def is_openshift(self) -> bool:
        return any(objects.node(node).place == OPENSHIFT for node in await self.servers())

    async def pods(self) -> tuple[objects.PodObject, ...]:
        """Wait for the initial list, and return the static pods, or none if it failed."""
        # A command that only looks for etcd, as in a CronJob, may read no other kinds.
        self._start_reflectors(("nodes", "pods", *(f"pods in {name}" for name in self._extra_pods)))
        await asyncio.gather(*(r.tried.wait() for r in (self._pods, *self._extra_pods.values())))
        return tuple(self._pod_items())

    def add_namespace(self, name: str) -> None:
        """Also watch the pods in this namespace."""
        if name != KUBE_SYSTEM and name not in self._extra_pods:
            path = f"/api/v1/namespaces/{name}/pods"
            self._extra_pods[name] = Reflector(self._client, path, objects.PodObject)
            self._reflectors[f"pods in {name}"] = self._extra_pods[name]

    def _pod_items(self) -> Iterator[objects.PodObject]:
        for reflector in (self._pods, *self._extra_pods.values()):
            yield from reflector.items.values()

    async def servers(self) -> tuple[objects.NodeObject, ...]:
        """Wait for the initial list, and return the control-plane nodes."""
        self._start_reflectors(("nodes",))
        if "nodes" in self._reflectors:
            await self._nodes.tried.wait()
        return tuple(n for n in self._nodes.items.values() if objects.is_server(n))

    @property
    def failure(self) -> KubernetesError | None:
        """Return why the static pods cannot be read."""
        return self._pods.failure

    def failure_in(self, namespace: str) -> KubernetesError | None:
        """Return why the pods of an added namespace cannot be read."""
        return self._extra_pods[namespace].failure

    def static_pods(self) -> list[StaticPod]:
        """Return the currently cached static pods."""
        return [pod for item in self._pod_items() if (pod := objects.static_pod(item))]

    def apiservers(self) -> Mapping[str, str]:
        """Return the URLs of the API servers that run as static pods, by node."""
        pods = filter(None, map(objects.static_pod, self._pods.items.values()))
        return {p.node: p.apiserver_url for p in pods if p.kind == APISERVER and p.apiserver_url}

    def kubelet_url(self, node: str) -> str:
        """Return the last known address of a node's kubelet, or ""."""
        item = self._nodes.items.get(node)
        return objects.kubelet_url(item) if item else ""

    async def aclose(self) -> None:
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    def _start_reflectors(self, kinds: Collection[str]) -> None:
        """Start these reflectors, and re-raise the exception of any that has crashed."""
        for kind, reflector in self._reflectors.items():
            if kind not in kinds:
                continue
            task = self._tasks.get(kind)
            if task is None or task.done():
                self._tasks[kind] = asyncio.create_task(reflector.run())
            if task is not None and task.done():
                task.result()

    # --- facts ---------------------------------------------------------------------------------

    def _availability(self) -> Iterator[Observation]:
        for kind, reflector in self._reflectors.items():
            pending = "" if reflector.known else "no answer yet"
            reason = reflector.failure.detail if reflector.failure else pending
            denied = reflector.failure is not None and reflector.failure.failure in _DENIED
            yield Observation(KUBE_UNSEEN, reason, kind)
            yield Observation(KUBE_DENIED, float(denied), kind)
        for kind, reason in self.denied.items():
            yield Observation(KUBE_UNSEEN, reason, kind)
            yield Observation(KUBE_DENIED, 1.0, kind)

    def _facts(self, now: float) -> Iterator[Observation]:
        """Yield a fact for every kind that is up to date."""
        ready = {n.metadata.name: objects.ready(n) for n in self._nodes.items.values()}
        facts: tuple[tuple[Reflector[Any], Signal, Callable[[], Any]], ...] = (
            (self._nodes, KUBE_NODES, self._all_nodes),
            (self._leases, KUBE_LEASES, lambda: self._node_leases(now, ready)),
            (self._pods, KUBE_PODS, self._static_pods),
            (self._namespaces, KUBE_NAMESPACES, self._all_namespaces),
            (self._api_services, KUBE_APIS, self._apis),
            (self._cron_jobs, KUBE_BACKUP_JOBS, self._backup_jobs),
        )
        if self._leases.failure:
            self._watching_since = 0.0
        for reflector, signal, fact in facts:
            if reflector.known and reflector.failure is None:
                yield Observation(signal, fact())
        if controllers := self._controllers.leases():
            yield Observation(KUBE_CONTROLLERS, controllers)
        yield Observation(KUBE_RENEWALS, float(self._renewals))

    def _all_nodes(self) -> Nodes:
        hosts = {p.spec.node_name for p in self._pods.items.values()}
        return summarize_nodes(self._nodes.items.values(), hosts)

    def _static_pods(self) -> object:
        return tuple(sorted(self.static_pods(), key=lambda p: p.name))

    def _all_namespaces(self) -> Namespaces:
        items = self._namespaces.items.values()
        terminating = sorted(
            (namespace for n in items if (namespace := objects.leaving(n))),
            key=lambda namespace: namespace.since,
        )
        return Namespaces(len(items), tuple(terminating[:_MAX_LISTED_OBJECTS]))

    def _apis(self) -> Apis:
        unavailable = (objects.unavailable(a) for a in self._api_services.items.values())
        return Apis(tuple(sorted(u for u in unavailable if u)))

    def _backup_jobs(self) -> object:
        jobs = (objects.backup_job(c) for c in self._cron_jobs.items.values())
        return tuple(sorted((j for j in jobs if j), key=lambda j: (j.namespace, j.name)))

    # --- leases --------------------------------------------------------------------------------

    def _on_lease_update(
        self, lease: objects.LeaseObject, previous: objects.LeaseObject | None
    ) -> None:
        if previous is not None and lease.spec.renew_time != previous.spec.renew_time:
            self._renewal_seen_at[lease.metadata.name] = self._now()
            self._renewals += 1

    def _node_leases(self, now: float, ready: Mapping[str, str]) -> Leases:
        self._watching_since = self._watching_since or now
        leases = [
            NodeLease(
                lease.metadata.name,
                objects.moment(lease.spec.renew_time) + self._client.clock_ahead,
                lease.spec.lease_duration_seconds or _DEFAULT_LEASE_SECONDS,
                self._renewal_seen_at.get(lease.metadata.name, 0.0),
                ready.get(lease.metadata.name, ""),
            )
            for lease in self._leases.items.values()
        ]
        stale = sorted(
            (lease for lease in leases if lease.age(now) > lease.duration),
            key=lambda lease: -lease.age(now),
        )
        newest = max((now - lease.age(now) for lease in leases), default=0.0)
        return Leases(
            len(leases),
            len(stale),
            newest,
            self._watching_since,
            tuple(stale[:_MAX_LISTED_OBJECTS]),
        )

    async def _check_leases(self, now: float) -> tuple[Observation, ...]:
        """If the watch shows no renewals, read leases to see whether the watch lags."""
        leases = self._leases
        if (
            not leases.items
            or leases.failure
            or now - self._leases_checked_at < LEASE_CHECK_INTERVAL_SECONDS
        ):
            return ()
        if now - self._node_leases(now, {}).newest <= RENEWAL_OVERDUE_SECONDS:
            return ()
        self._leases_checked_at = now
        newest = sorted(leases.items.values(), key=lambda lease: lease.spec.renew_time or "")
        results = await asyncio.gather(*map(self._read_lease, newest[-LEASES_PER_CHECK:]))
        if "newer" in results:
            leases.relist()
        best = next((result for result in ("newer", "same") if result in results), results[-1])
        return (Observation(KUBE_ASKED, best),)

    async def _read_lease(self, cached: objects.LeaseObject) -> str:
        """Return "same", "newer", or why the lease cannot be read."""
        try:
            async with Deadline(LEASE_TIMEOUT_SECONDS):
                _, body = await self._client.get(f"{_LEASES}/{cached.metadata.name}")
        except KubernetesError as error:
            return error.detail
        except TimeoutError:
            return f"{self._client.server} returned no lease in {LEASE_TIMEOUT_SECONDS} s"
        return "same" if objects.lease_renewed(body) == (cached.spec.renew_time or "") else "newer"


def summarize_nodes(items: Iterable[objects.NodeObject], hosts: Collection[str] = ()) -> Nodes:
    """Count the nodes, and list the control-plane nodes and the nodes that are not ready.

    ``hosts`` are the nodes that run control-plane static pods, regardless of their labels.
    """
    nodes = list(items)
    ready = sum(objects.ready(n) == "True" for n in nodes)
    servers = [n for n in nodes if objects.is_server(n) or n.metadata.name in hosts]
    server_names = {n.metadata.name for n in servers}
    unready = [
        n for n in nodes if objects.ready(n) != "True" and n.metadata.name not in server_names
    ]
    return Nodes(
        len(nodes),
        ready,
        tuple(objects.node(n) for n in sorted(servers, key=lambda n: n.key)),
        tuple(objects.node(n) for n in sorted(unready, key=lambda n: n.key)[:_MAX_LISTED_OBJECTS]),
    )
