"""Discovers etcd's endpoints and certificates from the command lines of static pods."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from etcdscope.agent.sources.discover import normalise_url
from etcdscope.agent.sources.logs.stopped import MemberLog
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.endpoint import is_endpoint
from etcdscope.model.knowledge.place import K3S
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import (
    host_of,
    host_port,
    is_address,
    is_loopback,
    is_unspecified,
    sockets,
    split_url,
)
from etcdscope.model.values.kubernetes import APISERVER, ETCD, Node, StaticPod

# kubeadm's certificate for etcd's probes has the fewest permissions.
_HEALTHCHECK_CERT_NAME = "healthcheck-client"
_RESOURCE = re.compile(r"[a-z][a-z0-9-]{0,62}")
_HTTP_URLS = "listen-client-http-urls"
MANAGED_NOTICE = (
    "Kubernetes shows no etcd, as in a managed control plane or without permission to list its"
    " pods. etcdscope reads only the API servers; use --endpoints if etcd is yours."
)
KINE_NOTICE = (
    "There is no etcd here: k3s keeps its objects in SQLite or another database. etcdscope reads"
    " only the API servers; use --endpoints if --datastore-endpoint is an etcd."
)


@dataclass(frozen=True, slots=True)
class DiscoveredEtcd:
    """The result of discovering etcd in a Kubernetes cluster.

    ``security``: readable certificate files, or None if there are none or none are needed.
    ``metrics``: the URLs of separate metrics listeners, by endpoint.
    ``pages``: the URLs of separate HTTP listeners, by endpoint.
    ``pods``: the pod of each endpoint, through which etcd can also be reached.
    ``logs``: the logs of members on this machine, by endpoint.
    ``place``: the platform that runs etcd on this machine.
    ``peers``: the URLs of the other initial members, if only the local member was discovered.
    ``locked``: the reason why this machine cannot connect even if etcd's port is reachable.
    ``notices``: messages that describe how etcd was found.
    ``missing``: a message about what the user must provide before etcd can be evaluated.
    ``left_out``: a message about each other etcd that was found.
    ``overrides``: the clusters in --etcd-servers-overrides, by their first resource, such as
        events. None if no API server's flags were read.
    """

    endpoints: tuple[str, ...] = ()
    security: Security | None = None
    metrics: dict[str, str] = field(default_factory=dict)
    pages: dict[str, str] = field(default_factory=dict)
    pods: dict[str, StaticPod] = field(default_factory=dict)
    logs: dict[str, MemberLog] = field(default_factory=dict)
    place: str = ""
    peers: tuple[str, ...] = ()
    locked: str = ""
    notices: tuple[str, ...] = ()
    missing: str = ""
    left_out: tuple[str, ...] = ()
    overrides: "dict[str, DiscoveredEtcd] | None" = None


def discover_etcd(
    pods: Sequence[StaticPod], servers: Sequence[Node], *, local: bool = False
) -> DiscoveredEtcd:
    """Discover etcd from its pods, the API servers' --etcd-servers, or node roles, in order.

    ``local``: the pods run on this machine, so that their loopback listeners can be used.
    """
    members = main_etcd_pods(pods)
    apiservers = _in_control_plane(pods, APISERVER)
    urls = [*pods_by_endpoint(members)]
    method = f"{len(members)} static pods of etcd"
    if not urls:
        urls = [url for pod in apiservers for url in _on_node(pod, pod.etcd_servers)]
        method = "--etcd-servers of the API servers"
    if not urls:
        urls = _endpoints_by_role(servers)
        method = "nodes with the role etcd"
    endpoints = tuple(dict.fromkeys(normalise_url(url) for url in urls))
    if not endpoints:
        return DiscoveredEtcd(
            missing=KINE_NOTICE if any(n.place == K3S for n in servers) else MANAGED_NOTICE
        )
    main = _discovered(endpoints, members, [*members, *apiservers], method, local=local)
    return replace(main, overrides=_overrides(pods, main, local=local) if apiservers else None)


def _overrides(
    pods: Sequence[StaticPod], main: DiscoveredEtcd, *, local: bool
) -> dict[str, DiscoveredEtcd]:
    """Return the other etcd clusters of the API servers. Several resources may share one."""
    apiservers = _in_control_plane(pods, APISERVER)
    urls: dict[str, list[str]] = {}
    for pod in apiservers:
        for resource, servers in pod.etcd_overrides.items():
            name = resource.rpartition("/")[2]
            if _RESOURCE.fullmatch(name):
                urls.setdefault(name, []).extend(_on_node(pod, servers))
    main_urls = [*main.endpoints, *(u for p in apiservers for u in _on_node(p, p.etcd_servers))]
    taken = set(sockets(main_urls, "localhost"))
    clusters = {}
    for name in sorted(urls, key=lambda name: name != "events"):
        addresses = sockets(urls[name], "localhost")
        if addresses and taken.isdisjoint(addresses):
            taken |= addresses
            clusters[name] = _override(urls[name], pods, main, local=local)
    return clusters


def _override(
    urls: Sequence[str], pods: Sequence[StaticPod], main: DiscoveredEtcd, *, local: bool
) -> DiscoveredEtcd:
    others = [pod for pod in _in_control_plane(pods, ETCD) if not pod.is_main_etcd]
    groups = {pod.group for pod in others if pod.sockets & sockets(urls)}
    members = [pod for pod in others if pod.group in groups]
    endpoints = tuple(pods_by_endpoint(members) or dict.fromkeys(map(normalise_url, urls)))
    with_certificates = [*members, *_in_control_plane(pods, APISERVER)]
    method = "--etcd-servers-overrides of the API servers"
    found = _discovered(endpoints, members, with_certificates, method, local=local)
    if found.locked and main.security:  # an API server has one CA and certificate for all
        return replace(found, security=main.security, locked="", missing="")
    return found


def _in_control_plane(pods: Iterable[StaticPod], kind: str) -> list[StaticPod]:
    return [pod for pod in pods if pod.kind == kind and pod.is_in_control_plane]


def main_etcd_pods(pods: Sequence[StaticPod]) -> list[StaticPod]:
    """Return the pods of the control plane's own etcd, without those of an etcd for Events."""
    members = _in_control_plane(pods, ETCD)
    used = {one for pod in pods for one in sockets(pod.etcd_servers, pod.address)}
    return [pod for pod in members if pod.is_main_etcd] or [
        pod for pod in members if not used.isdisjoint(pod.sockets)
    ]


def discover_in_namespace(pods: Sequence[StaticPod], namespace: str) -> DiscoveredEtcd:
    """Discover the etcd whose pods are in that namespace. Of several, return the first by name."""
    groups: dict[tuple[str, str], list[StaticPod]] = {}
    for pod in sorted(pods, key=lambda pod: pod.group):
        if pod.kind == ETCD and pod.namespace == namespace and _client_urls(pod):
            groups.setdefault(pod.group, []).append(pod)
    if not groups:
        return DiscoveredEtcd()
    members, *others = groups.values()
    method = f"{len(members)} pods in the namespace {namespace}"
    found = _discovered(tuple(pods_by_endpoint(members)), members, members, method, local=False)
    left_out = (
        f"The namespace {namespace} has another etcd, which is not included. For that one, use"
        f" --endpoints {','.join(pods_by_endpoint(other))}."
        for other in others
    )
    return replace(found, left_out=tuple(left_out))


def _discovered(
    endpoints: tuple[str, ...],
    members: Sequence[StaticPod],
    pods: Sequence[StaticPod],
    method: str,
    *,
    local: bool,
) -> DiscoveredEtcd:
    """Add the listeners of the ``members``, and a certificate that one of the ``pods`` names."""
    metrics, pages = _other_listeners(members, local=local)
    notices = [f"found etcd by {method}: {', '.join(endpoints)}"]
    member_pods = pods_by_endpoint(members)
    result = DiscoveredEtcd(endpoints, None, metrics, pages, member_pods, notices=tuple(notices))
    if not any(url.startswith("https:") for url in endpoints):
        return result
    candidates = _candidate_certificates(pods)
    security = next((s for s in candidates if _is_readable(s)), None)
    if security:
        notices.append(f"using the client certificate {security.cert}")
        return replace(result, security=security, notices=tuple(notices))
    hint = f" ({candidates[-1].cert})" if candidates else ""
    missing = (
        f"cannot read etcd's certificates{hint}: use --debug-pod, which asks etcd from a pod on"
        " its node, or run on a control-plane node, or use --cacert, --cert and --key."
    )
    locked = f"its certificates{hint} are not here"
    return replace(result, locked=locked, missing="" if member_pods else missing)


def pods_by_endpoint(pods: Iterable[StaticPod]) -> dict[str, StaticPod]:
    """Return the pods of etcd by the client URLs that they advertise, except that of a Service."""
    members = [pod for pod in pods if pod.kind == ETCD]
    return {normalise_url(url): pod for pod in members for url in _client_urls(pod)}


def _client_urls(pod: StaticPod) -> list[str]:
    urls = [u for u in pod.flag("advertise-client-urls").split(",") if is_endpoint(u)]
    if not pod.is_in_control_plane:
        return _own_urls(pod, urls)
    if urls:
        return [u for u in urls if not is_loopback(host_of(u))] or urls
    return [
        u
        for u in pod.flag("listen-client-urls").split(",")
        if is_endpoint(u) and not is_loopback(host_of(u))
    ]


def _own_urls(pod: StaticPod, advertised: Sequence[str]) -> list[str]:
    """Return the URLs that lead to this pod, and not to all pods or to the caller's own host."""
    usable = [url for url in advertised if sockets([url])]
    own = [url for url in usable if host_of(url).partition(".")[0] == pod.name]
    own = own or [url for url in usable if is_address(host_of(url))]
    if own or not pod.address:
        return own
    listener = split_url((*advertised, pod.flag("listen-client-urls").partition(",")[0])[0])
    return [f"{listener.scheme or 'http'}://{host_port(pod.address, listener.port or 2379)}"]


def _on_node(pod: StaticPod, servers: Iterable[str]) -> list[str]:
    """Return the URLs that an API server uses, with its node's address instead of loopback."""
    urls = []
    for url in servers:
        split = split_url(url.strip())
        if not split.hostname:
            continue
        host = pod.address if is_loopback(host_of(url)) and pod.address else split.hostname
        urls.append(f"{split.scheme}://{host_port(host, split.port or 2379)}")
    return [*filter(is_endpoint, urls)]


def _endpoints_by_role(servers: Sequence[Node]) -> list[str]:
    """Return the etcd endpoints of k3s and RKE2, which keep etcd's flags in a file."""
    members = (node for node in servers if "etcd" in node.roles and node.addresses)
    urls = (f"https://{host_port(node.addresses[0], 2379)}" for node in members)
    return [*filter(is_endpoint, urls)]


def _other_listeners(
    members: Iterable[StaticPod], *, local: bool
) -> tuple[dict[str, str], dict[str, str]]:
    metrics: dict[str, str] = {}
    pages: dict[str, str] = {}
    for endpoint, pod in pods_by_endpoint(members).items():
        host = host_of(endpoint)
        if http := _listener(pod, _HTTP_URLS, host, local=local):
            pages[endpoint] = http
            metrics[endpoint] = http
        listener = _listener(pod, "listen-metrics-urls", host, local=local)
        # With TLS, it drops a client whose certificate does not name the client's address.
        only_way = pod.flag(_HTTP_URLS) and not http
        if listener.startswith("http:") or (listener and only_way):
            metrics[endpoint] = listener
    return metrics, pages


def _listener(pod: StaticPod, flag: str, host: str, *, local: bool) -> str:
    """Return the flag's first URL that can be used from here. ``host``: of the member."""
    for url in filter(is_endpoint, pod.flag(flag).split(",")):
        address = host_of(url)
        if is_unspecified(address):
            # If the client port has the metrics too, it is more likely to pass a firewall.
            if pod.flag(_HTTP_URLS):
                return f"{split_url(url).scheme}://{host_port(host, split_url(url).port)}"
        elif local or address == host or not is_loopback(address):
            return url
    return ""


def _candidate_certificates(pods: Sequence[StaticPod]) -> list[Security]:
    """Return the certificates to try: the health check's, the API server's, then etcd's own."""
    etcd_pods = [p for p in pods if p.kind == ETCD]
    candidates: list[Security] = []
    for pod in etcd_pods[:1]:
        ca, cert = pod.flag("trusted-ca-file"), pod.flag("cert-file")
        if ca and cert:
            directory = PurePosixPath(cert).parent
            candidates.append(
                _security(
                    ca,
                    f"{directory}/{_HEALTHCHECK_CERT_NAME}.crt",
                    f"{directory}/{_HEALTHCHECK_CERT_NAME}.key",
                )
            )
    for pod in [p for p in pods if p.kind == APISERVER][:1]:
        ca, cert = pod.flag("etcd-cafile"), pod.flag("etcd-certfile")
        if ca and cert:
            candidates.append(_security(ca, cert, pod.flag("etcd-keyfile")))
    for pod in etcd_pods[:1]:
        ca, cert = pod.flag("trusted-ca-file"), pod.flag("cert-file")
        if ca and cert:
            candidates.append(_security(ca, cert, pod.flag("key-file")))
    return candidates


def _security(ca: str, cert: str, key: str) -> Security:
    return Security(Path(ca), Path(cert), Path(key))


def _is_readable(security: Security) -> bool:
    for path in security.files:
        try:
            with path.open("rb"):
                pass
        except OSError:
            return False
    return True
