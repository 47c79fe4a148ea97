"""Polls etcd's members from within their pods, where its certificates are not at hand."""

from collections.abc import Callable, Iterable, Mapping
from contextlib import AsyncExitStack
from functools import partial
from typing import Final, Self
from urllib.parse import SplitResult, urlsplit

from msgspec import Struct

from etcdscope.etcd.clients import Clients
from etcdscope.etcd.http import HttpClient
from etcdscope.kubernetes.client import KubernetesClient
from etcdscope.kubernetes.errors import KubernetesError
from etcdscope.kubernetes.etcdctl import EtcdctlCaller
from etcdscope.kubernetes.pods import Forwarder, Pod, execute, port_refuses
from etcdscope.model.addresses import split_url
from etcdscope.model.kubernetes import ETCD, StaticPod
from etcdscope.model.protocols import KeepsConnections, Schedule, Source
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import ASKED_EVERY, PORT_STATE
from etcdscope.model.source import SourceName
from etcdscope.sources.members import MembersSource
from etcdscope.sources.metrics import MetricsSource
from etcdscope.sources.poll import Poll
from etcdscope.sources.status import StatusSource

CLIENT_PORT: Final = 2379
# Each command starts a process in the member's pod: 50 ms of its CPU.
COMMAND: Final = Schedule(interval=2.0, timeout=5.0)
COMMAND_SECONDS: Final = 1.0  # that one takes at most, as a rule
MEMBERS: Final = Schedule(interval=10.0, timeout=6.0, fast_interval=3.0)
PORT: Final = Schedule(interval=2.0, timeout=5.0)
PAGE: Final = Schedule(interval=2.0, timeout=4.0)
# Only two pages show how fast a disk is, and `check` waits for that.
FIRST_PAGES: Final = Schedule(interval=1.0, timeout=4.0)
# The kubelet refuses at once; a port that accepts stays silent.
REFUSES_WITHIN: Final = 0.5


class Paced(Struct, frozen=True):
    """A source on another schedule, which its readings mention."""

    source: Source
    schedule: Schedule

    @property
    def name(self) -> SourceName:
        return self.source.name

    async def read(self, endpoint: str, at: float) -> Reading:
        reading = await self.source.read(endpoint, at)
        seldom = Observation(ASKED_EVERY, COMMAND.interval + COMMAND_SECONDS)
        return replace(reading, observations=(*reading.observations, seldom))

    def leave(self, endpoint: str) -> None:
        if isinstance(self.source, KeepsConnections):
            self.source.leave(endpoint)


class PodPortsSource:
    """Asks the kubelet whether something listens on a member's client port. Errors: none leave."""

    name = SourceName.PORTS
    schedule = PORT

    def __init__(self, client: KubernetesClient, pod: Callable[[str], StaticPod | None]) -> None:
        self._client = client
        self._pod = pod

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        if (pod := self._pod(endpoint)) is None:
            return poll.failure(Failure.UNSUPPORTED, f"{endpoint} belongs to no pod.")
        port = urlsplit(endpoint).port or CLIENT_PORT
        try:
            refuses = await port_refuses(self._client, Pod.of(pod), port, REFUSES_WITHIN)
        except KubernetesError as error:
            return poll.failure(error.failure, error.detail)
        state = "refused" if refuses else "open"
        return poll.result([Observation(PORT_STATE, state, "client")])


def _metrics_url(pod: StaticPod) -> SplitResult:
    return split_url(pod.flag("listen-metrics-urls").partition(",")[0])


class PodMetricsSource:
    """Reads a member's metrics through a forwarded port. Errors: none leave."""

    name = SourceName.METRICS

    def __init__(self, http: HttpClient, through: "ThroughPods") -> None:
        self._through = through
        self._read = 0
        self._urls: dict[str, str] = {}
        self._source = MetricsSource(http, self._urls)

    @property
    def schedule(self) -> Schedule:
        return PAGE if self._read > len(self._through.pods) else FIRST_PAGES

    async def read(self, endpoint: str, at: float) -> Reading:
        self._read += 1
        if (port := await self._through.metrics_port(endpoint)) is None:
            return Poll(self.name, endpoint, at).failure(
                Failure.UNSUPPORTED, f"no pod can read the metrics of {endpoint}."
            )
        self._urls[endpoint] = port.url
        reading = await self._source.read(endpoint, at)
        if reading.failure and (why := port.failure):
            return replace(reading, failure=why.failure, detail=why.detail)
        return reading

    def leave(self, endpoint: str) -> None:
        self._source.leave(endpoint)


class ThroughPods:
    """Sources and clients that reach each member through a pod.

    ``pods``: by endpoint, those on the members' own nodes. ``all_pods``: every one that can ask.
    ``present``: returns by endpoint the pods that there are now, since nodes join later.
    """

    def __init__(
        self,
        client: KubernetesClient,
        pods: Mapping[str, StaticPod],
        all_pods: Iterable[StaticPod] = (),
        present: Callable[[], Mapping[str, StaticPod]] = dict,
    ) -> None:
        self._client = client
        self.pods = dict(pods)
        self._all = tuple(all_pods)
        self._present = present
        self._metrics: dict[tuple[Pod, int], Forwarder] = {}
        self._stack = AsyncExitStack()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._stack.aclose()

    def pod(self, endpoint: str) -> StaticPod | None:
        """Return a member's pod; the last one while its manifest is being replaced."""
        self.pods.update(self._present())
        return self.pods.get(endpoint)

    async def metrics_port(self, endpoint: str) -> Forwarder | None:
        """Return the way to a member's metrics; None unless they are served as plain HTTP."""
        pod = self.pods.get(endpoint)
        if pod is None or (url := _metrics_url(pod)).scheme != "http" or not url.port:
            return None
        if (key := (Pod.of(pod), url.port)) not in self._metrics:
            forwarder = Forwarder(self._client, *key)
            self._metrics[key] = await self._stack.enter_async_context(forwarder)
        return self._metrics[key]

    def calls(self, endpoint: str) -> EtcdctlCaller:
        return EtcdctlCaller(self._client, endpoint, partial(self._askers, endpoint))

    def _askers(self, endpoint: str) -> tuple[StaticPod | None, list[StaticPod]]:
        """Return the member's own pod, and the others with the nearest first."""
        pod = self.pods.get(endpoint)
        own = pod if pod and pod.kind == ETCD else None
        others = (one for one in self._all or self.pods.values() if one is not own)
        return own, sorted(others, key=lambda one: one is not pod)

    def sources(self, clients: Clients, http: HttpClient) -> tuple[Source, ...]:
        """Return what can be asked there: less than over a connection, and more slowly."""
        plain = any(_metrics_url(pod).scheme == "http" for pod in self.pods.values())
        return (
            Paced(StatusSource(clients), COMMAND),
            Paced(MembersSource(clients), MEMBERS),
            Paced(PodPortsSource(self._client, self.pod), PORT),
            *((PodMetricsSource(http, self),) if plain else ()),
        )


async def have_etcdctl(client: KubernetesClient, pods: Iterable[StaticPod]) -> bool:
    """Return whether etcd's own pods can be asked; a pod that cannot be reached says nothing."""
    for pod in pods:
        try:
            await execute(client, Pod.of(pod), ("etcdctl", "version"))
        except KubernetesError as error:
            if error.failure is Failure.UNSUPPORTED:
                return False
        else:
            return True
    return False
