"""Polls members from inside their pods, for when etcd's certificates are not available locally.

A source is an object that the agent polls. Each poll returns a reading, which holds the observed
values or the reason for a failure.
"""

from collections.abc import Callable, Iterable, Mapping
from contextlib import AsyncExitStack
from functools import partial
from typing import Final, Self
from urllib.parse import SplitResult, urlsplit

from msgspec import Struct

from etcdscope.agent.sources.members import MembersSource
from etcdscope.agent.sources.metrics import MetricsSource
from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.status import StatusSource
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.etcdctl import EtcdctlCaller
from etcdscope.clients.kubernetes.pods import Forwarder, Pod, execute, port_refuses
from etcdscope.model.protocols import KeepsConnections, Schedule, Source
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import POD_POLL_INTERVAL, PORT_STATE
from etcdscope.model.source import SourceName
from etcdscope.model.text.addresses import split_url
from etcdscope.model.values.kubernetes import ETCD, StaticPod

CLIENT_PORT: Final = 2379
# Each command starts a process in the member's pod, which costs 50 ms of CPU there.
COMMAND_SCHEDULE: Final = Schedule(interval=2.0, timeout=5.0)
COMMAND_SECONDS: Final = 1.0  # the usual upper bound on a command's duration
MEMBERS_SCHEDULE: Final = Schedule(interval=10.0, timeout=6.0, fast_interval=3.0)
PORT_SCHEDULE: Final = Schedule(interval=2.0, timeout=5.0)
SCRAPE_SCHEDULE: Final = Schedule(interval=2.0, timeout=4.0)
# Disk latency needs two scrapes, and `check` waits for it, so the first ones come sooner.
INITIAL_SCRAPE_SCHEDULE: Final = Schedule(interval=1.0, timeout=4.0)
# The kubelet reports a refused connection immediately, and reports nothing for an open port.
REFUSAL_TIMEOUT_SECONDS: Final = 0.5


class RescheduledSource(Struct, frozen=True):
    """Runs a source on a slower schedule, and adds the poll interval to its readings."""

    source: Source
    schedule: Schedule

    @property
    def name(self) -> SourceName:
        return self.source.name

    async def read(self, endpoint: str, at: float) -> Reading:
        reading = await self.source.read(endpoint, at)
        poll_interval = Observation(POD_POLL_INTERVAL, COMMAND_SCHEDULE.interval + COMMAND_SECONDS)
        return replace(reading, observations=(*reading.observations, poll_interval))

    def leave(self, endpoint: str) -> None:
        if isinstance(self.source, KeepsConnections):
            self.source.leave(endpoint)


class PodPortsSource:
    """Probes a member's client port through the kubelet. Errors become failed readings."""

    name = SourceName.PORTS
    schedule = PORT_SCHEDULE

    def __init__(self, client: KubernetesClient, pod: Callable[[str], StaticPod | None]) -> None:
        self._client = client
        self._pod = pod

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        if (pod := self._pod(endpoint)) is None:
            return poll.failure(Failure.UNSUPPORTED, f"{endpoint} belongs to no pod.")
        port = urlsplit(endpoint).port or CLIENT_PORT
        try:
            refuses = await port_refuses(self._client, Pod.of(pod), port, REFUSAL_TIMEOUT_SECONDS)
        except KubernetesError as error:
            return poll.failure(error.failure, error.detail)
        state = "refused" if refuses else "open"
        return poll.result([Observation(PORT_STATE, state, "client")])


def _metrics_url(pod: StaticPod) -> SplitResult:
    return split_url(pod.flag("listen-metrics-urls").partition(",")[0])


class PodMetricsSource:
    """Scrapes a member's metrics through a forwarded port. Errors become failed readings."""

    name = SourceName.METRICS

    def __init__(self, http: HttpClient, access: "PodAccess") -> None:
        self._access = access
        self._scrape_count = 0
        self._urls: dict[str, str] = {}
        self._source = MetricsSource(http, self._urls)

    @property
    def schedule(self) -> Schedule:
        return (
            SCRAPE_SCHEDULE
            if self._scrape_count > len(self._access.pods)
            else INITIAL_SCRAPE_SCHEDULE
        )

    async def read(self, endpoint: str, at: float) -> Reading:
        self._scrape_count += 1
        if (port := await self._access.metrics_port(endpoint)) is None:
            return Poll(self.name, endpoint, at).failure(
                Failure.UNSUPPORTED, f"no pod can read the metrics of {endpoint}."
            )
        self._urls[endpoint] = port.url
        reading = await self._source.read(endpoint, at)
        if reading.failure and (error := port.failure):
            return replace(reading, failure=error.failure, detail=error.detail)
        return reading

    def leave(self, endpoint: str) -> None:
        self._source.leave(endpoint)


class PodAccess:
    """Provides sources and clients that reach each member through a pod.

    ``pods``: the pod on each member's own node, by endpoint.
    ``all_pods``: every pod that can run etcdctl.
    ``current_pods``: returns the current pods by endpoint, since nodes may join later.
    """

    def __init__(
        self,
        client: KubernetesClient,
        pods: Mapping[str, StaticPod],
        all_pods: Iterable[StaticPod] = (),
        current_pods: Callable[[], Mapping[str, StaticPod]] = dict,
    ) -> None:
        self._client = client
        self.pods = dict(pods)
        self._all_pods = tuple(all_pods)
        self._current_pods = current_pods
        self._forwarders: dict[tuple[Pod, int], Forwarder] = {}
        self._stack = AsyncExitStack()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._stack.aclose()

    def pod(self, endpoint: str) -> StaticPod | None:
        """Return a member's pod, or its last known pod while the manifest is being replaced."""
        self.pods.update(self._current_pods())
        return self.pods.get(endpoint)

    async def metrics_port(self, endpoint: str) -> Forwarder | None:
        """Return a port forward to a member's metrics, or None unless they use plain HTTP."""
        pod = self.pods.get(endpoint)
        if pod is None or (url := _metrics_url(pod)).scheme != "http" or not url.port:
            return None
        if (key := (Pod.of(pod), url.port)) not in self._forwarders:
            forwarder = Forwarder(self._client, *key)
            self._forwarders[key] = await self._stack.enter_async_context(forwarder)
        return self._forwarders[key]

    def calls(self, endpoint: str) -> EtcdctlCaller:
        return EtcdctlCaller(self._client, endpoint, partial(self._exec_candidates, endpoint))

    def _exec_candidates(self, endpoint: str) -> tuple[StaticPod | None, list[StaticPod]]:
        """Return the member's own pod, and the others with the nearest first."""
        pod = self.pods.get(endpoint)
        own = pod if pod and pod.kind == ETCD else None
        others = (other for other in self._all_pods or self.pods.values() if other is not own)
        return own, sorted(others, key=lambda other: other is not pod)

    def sources(self, clients: Clients, http: HttpClient) -> tuple[Source, ...]:
        """Return the sources that work through pods, which are fewer and slower than usual."""
        has_http_metrics = any(_metrics_url(pod).scheme == "http" for pod in self.pods.values())
        return (
            RescheduledSource(StatusSource(clients), COMMAND_SCHEDULE),
            RescheduledSource(MembersSource(clients), MEMBERS_SCHEDULE),
            RescheduledSource(PodPortsSource(self._client, self.pod), PORT_SCHEDULE),
            *((PodMetricsSource(http, self),) if has_http_metrics else ()),
        )


async def have_etcdctl(client: KubernetesClient, pods: Iterable[StaticPod]) -> bool:
    """Return whether etcdctl can be run in etcd's pods. Unreachable pods are skipped."""
    for pod in pods:
        try:
            await execute(client, Pod.of(pod), ("etcdctl", "version"))
        except KubernetesError as error:
            if error.failure is Failure.UNSUPPORTED:
                return False
        else:
            return True
    return False
