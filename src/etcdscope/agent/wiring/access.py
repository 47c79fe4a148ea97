"""How etcd is reached: by the user's settings, completed from DNS or Kubernetes."""

import asyncio
import logging
import os
from collections.abc import Callable, Iterable, Mapping
from contextlib import AsyncExitStack, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from msgspec import Struct

from etcdscope.agent.sources.listeners import ListenerSearch
from etcdscope.agent.sources.pages import PageFetcher, UrlLookup, UrlTemplates
from etcdscope.agent.sources.peer_names import look_up
from etcdscope.agent.sources.tcp_probe import probe_port
from etcdscope.agent.store.locations import EtcdLocations
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError, SettingsError
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.clients.etcd.password_policy import PasswordPolicy
from etcdscope.clients.etcd.settings import DEFAULT_ENDPOINTS, Access, Security
from etcdscope.clients.etcd.tls import client_context
from etcdscope.clients.net.endpoint import parse_endpoint
from etcdscope.model.persisted import EtcdLocation
from etcdscope.model.protocols import Clock
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import host_of, is_loopback
from etcdscope.model.values.kubernetes import ETCD, StaticPod

if TYPE_CHECKING:
    from etcdscope.agent.sources.kubernetes.discovery import DiscoveredEtcd
    from etcdscope.agent.sources.kubernetes.opened import Kubernetes
    from etcdscope.agent.sources.kubernetes.through_pods import PodAccess
    from etcdscope.agent.sources.logs.stopped import MemberLog
    from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings

log = logging.getLogger(__name__)
# Of a first connection; from far away it takes a third of it.
CONNECTS_WITHIN: Final = 1.0
# To find etcd; first for a moment, since an API server without etcd may never answer.
FIND_SECONDS: Final = 15.0
KNOWN_SECONDS: Final = 3.0
_DEFAULT: Final = f"http://{DEFAULT_ENDPOINTS}"
# A control-plane node has one of these.
_NODE_FOLDERS: Final = ("/etc/kubernetes/manifests", "/var/lib/rancher")
_ELSEWHERE: Final = (
    "If etcd is the reason, run etcdscope as root on a control-plane node, or use --endpoints,"
    " --cacert, --cert and --key."
)


class EtcdRoute(Struct, frozen=True):
    """How etcd is reached. ``found``: by Kubernetes. ``through``: by its pods only.

    ``logs``: returns those of the members by endpoint, where they can be read. ``place``: how etcd
    runs on this machine, as in ``model/knowledge/place.py``. ``local``: what its files say.
    ``resolver``: looks up the members' peer names, if it can be the members' own resolver.
    """

    access: Access
    kubernetes: "Kubernetes | None" = None
    found: "DiscoveredEtcd | None" = None
    through: "PodAccess | None" = None
    logs: "Callable[[], Mapping[str, MemberLog]] | None" = None
    place: str = ""
    local: "DiscoveredEtcd | None" = None
    resolver: Callable[[str], str] | None = None

    @property
    def http_urls(self) -> UrlLookup:
        """The members' HTTP listeners, where settings or discovery name one."""
        found = self.found or self.local
        return UrlTemplates(self.access.http_urls, found.pages if found else {})

    @property
    def metrics_urls(self) -> UrlLookup:
        found = self.found or self.local
        otherwise = UrlTemplates(self.access.http_urls, found.metrics if found else {})
        return UrlTemplates(self.access.metrics_urls, otherwise)

    @property
    def overrides(self) -> "Mapping[str, DiscoveredEtcd] | None":
        """The API servers' other etcd clusters by resource; None if their flags were not read."""
        found = self.found or self.local
        return found.overrides if found else None

    def page_fetcher(
        self, stack: AsyncExitStack, member_at: Callable[[str], str] = lambda _: ""
    ) -> PageFetcher:
        """Return a client of the members' HTTP pages, which the stack closes."""
        security = self.access.security
        search = ListenerSearch(stack.push_async_exit(HttpClient(security)), security, member_at)
        stack.push_async_callback(search.aclose)
        return search

    def clients(
        self, given: Iterable[str], seconds: float = 1.0, members: Iterable[str] = ()
    ) -> Clients:
        """Return the members' clients, with the policy of who gets the password.

        ``given``: the endpoints, looked up. ``seconds``: the longest deadline of a call.
        ``members``: their hex ids, if they are known from before.
        """
        found = bool(self.found or self.local or self.access.discovery_srv)
        tls = found and bool(self.access.security.files)
        policy = PasswordPolicy(given, found=found, members=members, needs_tls=tls)
        calls = self.through.calls if self.through else None
        return Clients(self.access, policy, seconds, through=calls)


async def route_to(
    settings: Settings, clock: Clock, stack: AsyncExitStack, locations: EtcdLocations | None = None
) -> EtcdRoute:
    """Return how to reach etcd: by the user's settings, completed from Kubernetes.

    ``locations``: where it was before. Errors: KubernetesError, if nothing says where etcd is.
    """
    route = await _find_route(settings, clock, stack, locations)
    return route if route.through else replace(route, resolver=look_up)


async def _find_route(
    settings: Settings, clock: Clock, stack: AsyncExitStack, locations: EtcdLocations | None
) -> EtcdRoute:
    if settings.kubernetes is None:
        route = await _of_this_node(settings.access, settings.override)
        if settings.override and not route.local:
            raise _no_override_error(settings.override)
        return route
    from etcdscope.agent.sources.kubernetes.opened import Kubernetes

    kubernetes = await stack.enter_async_context(
        Kubernetes(settings.kubernetes, clock.now, only_pods=bool(settings.override))
    )
    if settings.access.endpoints and not settings.override:
        await _list_apiservers(settings.kubernetes, kubernetes)
        return EtcdRoute(settings.access, kubernetes)
    locations = locations or EtcdLocations()
    found = await _find(kubernetes, locations, settings.override)
    for notice in found.notices:
        log.info("%s", notice)
    for notice in found.left_out:
        log.warning("%s", notice)
    if found.missing and not (found.locked and settings.kubernetes.debug_image):
        log.warning("%s", found.missing)
    access = _completed(settings.access, found)
    if not (why := await _no_connection(access, found, kubernetes)):
        if found.endpoints:
            files = found.security.files if found.security else ()
            locations.keep(
                _location_key(kubernetes, settings.override),
                EtcdLocation(found.endpoints, tuple(map(str, files))),
            )
        return EtcdRoute(
            access, kubernetes, found, logs=partial(_logs, kubernetes, found, found.pods)
        )
    through = await _through_pods(settings.kubernetes, kubernetes, found, stack)
    if through is None:  # the API servers are all there is
        return EtcdRoute(replace(access, endpoints=()), kubernetes, found)
    log.info("asking etcd through pods, since %s", why)
    return EtcdRoute(
        access, kubernetes, found, through, partial(_logs, kubernetes, found, through.pods)
    )


async def _list_apiservers(settings: "KubernetesSettings", kubernetes: "Kubernetes") -> None:
    """Those that are no static pods become known only by a search for etcd."""
    from etcdscope.clients.kubernetes.errors import KubernetesError

    if settings.each_apiserver:
        with suppress(KubernetesError):  # the polls report it
            await kubernetes.find(KNOWN_SECONDS)


async def _through_pods(
    settings: "KubernetesSettings",
    kubernetes: "Kubernetes",
    found: "DiscoveredEtcd",
    stack: AsyncExitStack,
) -> "PodAccess | None":
    """Return how etcd's own pods are asked, or pods that are created for that."""
    from etcdscope.agent.sources.kubernetes.through_pods import PodAccess, have_etcdctl

    if settings.debug_image and not await have_etcdctl(kubernetes.client, found.pods.values()):
        return await stack.enter_async_context(kubernetes.through_debug_pods(found.endpoints))
    if not found.pods:
        return None
    through = PodAccess(
        kubernetes.client,
        found.pods,
        current_pods=partial(kubernetes.etcd_pods, found.pods.values()),
    )
    return await stack.enter_async_context(through)


def _logs(
    kubernetes: "Kubernetes", found: "DiscoveredEtcd", pods: "Mapping[str, StaticPod]"
) -> "Mapping[str, MemberLog]":
    """Return the members' logs: on this node, else through Kubernetes."""
    from etcdscope.agent.sources.kubernetes.pod_logs import PodLines
    from etcdscope.agent.sources.logs.stopped import MemberLog

    return found.logs or {
        endpoint: MemberLog(pod.flag("name") or pod.name, partial(PodLines, kubernetes.client, pod))
        for endpoint, pod in pods.items()
        if pod.kind == ETCD
    }


async def _of_this_node(access: Access, override: str) -> EtcdRoute:
    """Return the way to the etcd of this control-plane node, if the user named none."""
    given = access.discovery_srv or access.security.cert or access.endpoints != (_DEFAULT,)
    if given or not any(map(os.path.exists, _NODE_FOLDERS)):
        return EtcdRoute(access)
    found = await _found_here(override)
    if found and found.missing:
        log.warning("%s", found.missing)
    if not found or not found.endpoints:
        return EtcdRoute(access)
    return EtcdRoute(
        _completed(access, found), logs=lambda: found.logs, place=found.place, local=found
    )


async def _found_here(override: str) -> "DiscoveredEtcd | None":
    """Return the etcd of this machine; its peers as well, if it does not run."""
    from etcdscope.agent.sources.kubernetes.own_node import discover_local_etcd

    found = discover_local_etcd()
    if found and override:
        return (found.overrides or {}).get(override)
    if found is None or not found.endpoints:
        return found
    if "open" in await _port_states(found.endpoints, found.security or Security()):
        return found
    return replace(found, endpoints=(*found.endpoints, *found.peers))


async def _find(
    kubernetes: "Kubernetes", locations: EtcdLocations, override: str
) -> "DiscoveredEtcd":
    """Return where Kubernetes says that etcd is, else where it was: its API needs etcd."""
    from etcdscope.agent.sources.kubernetes.discovery import DiscoveredEtcd
    from etcdscope.agent.sources.kubernetes.own_node import is_local_cluster
    from etcdscope.clients.kubernetes.errors import KubernetesError

    known = await locations.recall(_location_key(kubernetes, override))
    if known and known.endpoints and all(os.access(file, os.R_OK) for file in known.files):
        otherwise: DiscoveredEtcd | None = DiscoveredEtcd(known.endpoints, _security(known.files))
    else:
        is_here = not kubernetes.other_namespace and is_local_cluster(kubernetes.authority)
        otherwise = await _found_here(override) if is_here else None
    try:
        return _chosen(await kubernetes.find(KNOWN_SECONDS), override)
    except KubernetesError as error:
        if otherwise and otherwise.endpoints:
            log.warning(
                "%s Using the last known endpoints: %s", error, ", ".join(otherwise.endpoints)
            )
            return otherwise
        if error.failure is Failure.UNSUPPORTED:  # the namespace has no etcd
            raise
    # An API server that restarted without etcd knows no pod, but says so.
    if not (override or kubernetes.other_namespace or await kubernetes.uses_etcd()):
        return DiscoveredEtcd()
    try:
        return _chosen(await kubernetes.find(FIND_SECONDS), override)
    except KubernetesError as error:
        raise error.with_advice(_ELSEWHERE) from None


def _chosen(found: "DiscoveredEtcd", override: str) -> "DiscoveredEtcd":
    chosen = (found.overrides or {}).get(override) if override else found
    if chosen is None:
        raise _no_override_error(override)
    return chosen


def _no_override_error(override: str) -> SettingsError:
    return SettingsError(f"No API server has a separate etcd for {override} any more.")


def _location_key(kubernetes: "Kubernetes", override: str) -> str:
    parts = kubernetes.server, kubernetes.other_namespace, override and f"#{override}"
    return " ".join(filter(None, parts))


def _security(files: tuple[str, ...]) -> Security | None:
    if not files:
        return None
    cacert, cert, key = map(Path, files)
    return Security(cacert, cert, key)


async def _no_connection(access: Access, found: "DiscoveredEtcd", kubernetes: "Kubernetes") -> str:
    """Return why etcd must be asked through pods; empty if a connection is possible."""
    if found.locked and not access.security.files:
        return found.locked
    if _on_another_loopback(found.endpoints, kubernetes):
        return "it listens only on the loopback interface of its node"
    if not found.pods:
        return ""
    states = await _port_states(access.endpoints, access.security)
    if "open" in states:
        return ""
    if "refused" in states and not await kubernetes.uses_etcd():
        return ""  # no member runs: a connection will be possible
    return "its client ports are unreachable from here"


def _on_another_loopback(endpoints: tuple[str, ...], kubernetes: "Kubernetes") -> bool:
    """Return whether these addresses would lead to an etcd of this machine, not of that cluster."""
    from etcdscope.agent.sources.kubernetes.own_node import is_local_cluster

    return (
        bool(endpoints)
        and all(is_loopback(host_of(url)) for url in endpoints)
        and not is_loopback(host_of(kubernetes.server))
        and not is_local_cluster(kubernetes.authority)
        and "KUBERNETES_SERVICE_HOST" not in os.environ  # a pod may share the node's network
    )


async def _port_states(urls: Iterable[str], security: Security) -> set[str]:
    """Return the states of the ports; the first that is open is enough."""
    context = None
    if security.files:  # etcd logs a connection without a TLS handshake
        with suppress(EtcdError):
            context = client_context(security, verify=False, alpn=("h2",))
    ports = [parse_endpoint(url) for url in urls]
    probes = [
        asyncio.create_task(probe_port(port, CONNECTS_WITHIN, context if port.tls else None))
        for port in ports
    ]
    states = set[str]()
    try:
        for probe in asyncio.as_completed(probes):
            states.add((await probe).state)
            if "open" in states:
                break
        return states
    finally:
        for task in probes:
            task.cancel()
        await asyncio.gather(*probes, return_exceptions=True)


def _completed(given: Access, found: "DiscoveredEtcd") -> Access:
    """Return the access with what was found, and the user's certificates if there are any."""
    own, other = given.security, found.security
    if other and not own.files:
        own = replace(own, cacert=other.cacert, cert=other.cert, key=other.key)
    return replace(given, endpoints=found.endpoints, security=own)


async def endpoints_of(access: Access) -> tuple[str, ...]:
    if not access.discovery_srv:
        return access.endpoints
    from etcdscope.clients.etcd.discovery import endpoints

    return await endpoints(access)
