"""The client and the sources of one Kubernetes cluster.

A source is an object that the agent polls. Each poll returns a reading, which holds the observed
values or the reason for a failure.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping
from contextlib import asynccontextmanager
from typing import Self

from etcdscope.agent.sources.kubernetes.apiserver import ApiserverSource, read_health
from etcdscope.agent.sources.kubernetes.beside_etcd import place_debug_pods, through_debug_pods
from etcdscope.agent.sources.kubernetes.discovery import (
    DiscoveredEtcd,
    discover_etcd,
    discover_in_namespace,
    pods_by_endpoint,
)
from etcdscope.agent.sources.kubernetes.kubelet import KubeletAccess
from etcdscope.agent.sources.kubernetes.source import KubernetesSource
from etcdscope.agent.sources.kubernetes.through_pods import PodAccess
from etcdscope.clients.kubernetes import objects
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings, credentials
from etcdscope.model.protocols import Source
from etcdscope.model.reading import Failure
from etcdscope.model.signal_kubernetes import APISERVER_PREFIX, KUBERNETES
from etcdscope.model.text.addresses import host_port, split_url
from etcdscope.model.values.kubernetes import (
    APISERVER,
    CONTROL_PLANE_NAMESPACES,
    OPENSHIFT_ETCD,
    Health,
    StaticPod,
)

REQUEST_TIMEOUT_SECONDS = 5.0
_SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"
_MAX_APISERVERS = 32


class Kubernetes:
    """The connection to one Kubernetes cluster. Errors on open: SettingsError, KubernetesError."""

    def __init__(
        self, settings: KubernetesSettings, now: Callable[[], float], *, only_pods: bool = False
    ) -> None:
        self._settings = settings
        self._login = login = credentials(settings)
        self._client = KubernetesClient(login)
        # The CA certificate of the API servers, in PEM.
        self.authority = login.authority()
        self._source = KubernetesSource(self._client, now, only_pods=only_pods)
        if settings.namespace:
            self._source.add_namespace(settings.namespace)
        self._servers: dict[str, ApiserverSource] = {}
        self._service_urls: dict[str, str] | None = None  # until they are known

    @property
    def client(self) -> KubernetesClient:
        return self._client

    @property
    def server(self) -> str:
        return self._client.server

    @property
    def other_namespace(self) -> str:
        """Return the namespace that the user has named, unless it is the control plane's."""
        namespace = self._settings.namespace
        return "" if namespace in CONTROL_PLANE_NAMESPACES else namespace

    async def __aenter__(self) -> Self:
        try:
            await self._client.log_in()
        except BaseException:
            await self._client.aclose()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._source.aclose()
        await self._client.aclose()

    async def find(self, max_seconds: float) -> DiscoveredEtcd:
        """Discover etcd. For a managed control plane, the result has no endpoints.

        Errors: KubernetesError if the API does not respond in time. An API server without etcd
            accepts connections and hangs, which must not be mistaken for a managed control plane.
        """
        try:
            async with asyncio.timeout(max_seconds):
                items = await self._source.pods()
                servers = await self._source.servers()
                if await self._source.is_openshift():
                    self._source.add_namespace(OPENSHIFT_ETCD)
                    items = await self._source.pods()
        except TimeoutError:
            raise KubernetesError(
                Failure.TIMEOUT,
                f"{self.server} returned no pods and nodes in {max_seconds:.0f} s; check whether"
                " the API server and its etcd run.",
            ) from None
        pods = [pod for item in items if (pod := objects.static_pod(item))]
        if namespace := self.other_namespace:
            discovered = discover_in_namespace(pods, namespace)
            if discovered.endpoints:
                return discovered
            if not self._settings.debug_image:  # --debug-pod creates its pods in that namespace
                raise self._source.failure_in(namespace) or _no_pods_error(namespace)
        failure = self._source.failure
        # An account without any list permission can still read /readyz.
        denied = failure is not None and failure.failure is Failure.PERMISSION_DENIED
        if not items and not servers and failure and not (denied and await self._health()):
            raise failure
        discovered = discover_etcd(pods, [objects.node(n) for n in servers])
        if not any(pod.kind == APISERVER for pod in pods):
            self._service_urls = await self._endpoints()
        return discovered

    @asynccontextmanager
    async def through_debug_pods(
        self, endpoints: tuple[str, ...]
    ) -> AsyncGenerator[PodAccess, None]:
        """Run debug pods for the duration of the context. Errors: KubernetesError."""
        pods = [pod for item in await self._source.pods() if (pod := objects.static_pod(item))]
        placement = place_debug_pods(
            endpoints, pods, [objects.node(n) for n in await self._source.servers()]
        )
        settings = self._settings
        async with through_debug_pods(
            self._client, placement, settings.debug_image, settings.namespace
        ) as access:
            yield access

    def etcd_pods(self, like: Iterable[StaticPod]) -> Mapping[str, StaticPod]:
        """Return the current pods of the cluster to which these belong, by endpoint."""
        groups = {pod.group for pod in like}
        return pods_by_endpoint(pod for pod in self._source.static_pods() if pod.group in groups)

    async def uses_etcd(self) -> bool:
        """Return False only if the API server reports that its etcd check fails."""
        health = await self._health()
        return health is None or "etcd" not in health.failing

    async def _health(self) -> Health | None:
        """Return the API server's /readyz, which every account may read by default."""
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_SECONDS):
                return await read_health(self._client)
        except (KubernetesError, TimeoutError):
            return None

    def sources(self) -> Mapping[str, Source]:
        """Return the sources by endpoint, with one for each current API server.

        If TLS verification is off, credentials are sent only to the server in the kubeconfig,
        because any pod could claim to be an API server.
        """
        listed = self._source.apiservers() or self._service_urls
        wanted = listed if listed and self._client.verifies else {}
        wanted = dict(list(wanted.items())[:_MAX_APISERVERS])
        known = [s for key in wanted if (s := self._servers.get(f"{APISERVER_PREFIX}{key}"))]
        if len(known) == len(wanted) and all(source.unreachable for source in known):
            # No API server is known, or none is directly reachable from outside the cluster, so use
            # the address in the kubeconfig.
            wanted[split_url(self.server).netloc] = self.server
        for name, url in wanted.items():
            key = f"{APISERVER_PREFIX}{name}"
            if key not in self._servers or self._servers[key].server != url:
                # The address in the kubeconfig may lead to any of several API servers.
                is_one = listed is not None and (name in listed or len(listed) <= 1)
                self._servers[key] = ApiserverSource(self._client, url, name if is_one else "")
        for key in set(self._servers) - {f"{APISERVER_PREFIX}{name}" for name in wanted}:
            del self._servers[key]
        return {KUBERNETES: self._source, **self._servers}

    def apiserver_urls(self) -> list[str]:
        """Return the addresses at which the API servers are polled, and have responded."""
        return [source.server for source in self._servers.values() if not source.unreachable]

    def kubelet(self, node: str) -> KubeletAccess | None:
        """Return None if the node is unknown, or has reported no kubelet."""
        if not (url := self._source.kubelet_url(node)):
            return None
        insecure = self._settings.kubelet_insecure_tls
        return KubeletAccess(self._client, self._login, node, url, insecure=insecure)

    async def _endpoints(self) -> dict[str, str] | None:
        """Return the URLs behind the service ``kubernetes`` by address, or None if unknown."""
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_SECONDS):
                _, body = await self._client.get(_SLICES)
            endpoint_slice = objects.decode_slice(body)
        except KubernetesError as error:
            if error.failure is Failure.PERMISSION_DENIED:
                self._source.denied["endpointslices"] = error.detail
            return {} if error.failure is Failure.UNSUPPORTED else None
        except (TimeoutError, ValueError, RecursionError):
            return None
        port = next((p.port for p in endpoint_slice.ports or () if p.port), 443)
        hosts = [a for e in endpoint_slice.endpoints or () for a in e.addresses or ()]
        addresses = [host_port(host, port) for host in hosts]
        return {name: f"https://{name}" for name in addresses}


def _no_pods_error(namespace: str) -> KubernetesError:
    return KubernetesError(
        Failure.UNSUPPORTED,
        f"The namespace {namespace} has no pod with a container named etcd. Use --endpoints, or"
        " leave out --namespace for the etcd of the control plane.",
    )
