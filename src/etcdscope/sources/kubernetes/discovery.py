"""Finds etcd's endpoints and certificates by the command lines of static pods."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from etcdscope.etcd.settings import Security
from etcdscope.model.addresses import host_of, host_port, is_loopback, is_unspecified, split_url
from etcdscope.model.kubernetes import APISERVER, ETCD, Node, StaticPod
from etcdscope.model.place import K3S
from etcdscope.model.records import replace
from etcdscope.net.endpoint import is_endpoint
from etcdscope.sources.discover import normalised
from etcdscope.sources.logs.stopped import MemberLog

# kubeadm's certificate for etcd's probes has the fewest permissions.
_PROBES = "healthcheck-client"
MANAGED = (
    "Kubernetes shows no etcd, as in a managed control plane or without permission to list its"
    " pods. etcdscope reads only the API servers; use --endpoints if etcd is yours."
)
KINE = (
    "There is no etcd here: k3s keeps its objects in SQLite or another database. etcdscope reads"
    " only the API servers; use --endpoints if --datastore-endpoint is an etcd."
)


@dataclass(frozen=True, slots=True)
class Found:
    """What the static pods show.

    ``security``: readable certificate files; None if there are none, or none are needed.
    ``metrics``, ``pages``: other URLs of an endpoint's metrics and its other HTTP pages.
    ``pods``: the pod of each endpoint, through which etcd can be asked as well.
    ``logs``: of each endpoint, where etcd runs on this machine, and ``place``: how it runs there.
    ``peers``: members that this one knew when it was created, where only one could be found.
    ``locked``: why this machine cannot connect, although etcd's port may be reachable.
    ``notices``: how etcd was found. ``missing``: the setting without which it cannot be judged.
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


def find(pods: Sequence[StaticPod], servers: Sequence[Node]) -> Found:
    """Find etcd by its own pods, else by the API servers' --etcd-servers, else by node roles."""
    members = [p for p in pods if p.kind == ETCD]
    urls = [url for p in members for url in _advertised(p)]
    how = f"{len(members)} static pods of etcd"
    if not urls:
        urls = [url for p in pods if p.kind == APISERVER for url in _etcd_servers(p)]
        how = "--etcd-servers of the API servers"
    if not urls:
        urls = _by_role(servers)
        how = "nodes with the role etcd"
    endpoints = tuple(dict.fromkeys(normalised(url) for url in urls))
    if not endpoints:
        return Found(missing=KINE if any(n.place == K3S for n in servers) else MANAGED)
    metrics, pages = _other_listeners(members)
    notices = [f"found etcd by {how}: {', '.join(endpoints)}"]
    behind = pods_by_endpoint(members)
    found = Found(endpoints, None, metrics, pages, behind, notices=tuple(notices))
    if not any(url.startswith("https:") for url in endpoints):
        return found
    candidates = _candidates(pods)
    security = next((s for s in candidates if _readable(s)), None)
    if security:
        notices.append(f"using the client certificate {security.cert}")
        return replace(found, security=security, notices=tuple(notices))
    named = f" ({candidates[-1].cert})" if candidates else ""
    missing = (
        f"cannot read etcd's certificates{named}: use --debug-pod, which asks etcd from a pod on"
        " its node, or run on a control-plane node, or use --cacert, --cert and --key."
    )
    locked = f"its certificates{named} are not here"
    return replace(found, locked=locked, missing="" if behind else missing)


def pods_by_endpoint(pods: Iterable[StaticPod]) -> dict[str, StaticPod]:
    """Return the pods of etcd by the client URLs that they advertise."""
    return {normalised(url): pod for pod in pods if pod.kind == ETCD for url in _advertised(pod)}


def _advertised(pod: StaticPod) -> list[str]:
    urls = [u for u in pod.flag("advertise-client-urls").split(",") if is_endpoint(u)]
    if urls:
        return [u for u in urls if not is_loopback(host_of(u))] or urls
    return [
        u
        for u in pod.flag("listen-client-urls").split(",")
        if is_endpoint(u) and not is_loopback(host_of(u))
    ]


def _etcd_servers(pod: StaticPod) -> list[str]:
    """Return the URLs that an API server uses, with its node's address instead of loopback."""
    found = []
    for url in pod.flag("etcd-servers").split(","):
        split = split_url(url.strip())
        if not split.hostname:
            continue
        host = pod.address if is_loopback(host_of(url)) and pod.address else split.hostname
        found.append(f"{split.scheme}://{host_port(host, split.port or 2379)}")
    return [*filter(is_endpoint, found)]


def _by_role(servers: Sequence[Node]) -> list[str]:
    """Return the etcd endpoints of k3s and RKE2, which keep etcd's flags in a file."""
    members = (node for node in servers if "etcd" in node.roles and node.addresses)
    found = (f"https://{host_port(node.addresses[0], 2379)}" for node in members)
    return [*filter(is_endpoint, found)]


def _other_listeners(members: Iterable[StaticPod]) -> tuple[dict[str, str], dict[str, str]]:
    metrics: dict[str, str] = {}
    pages: dict[str, str] = {}
    for pod in members:
        for url in _advertised(pod):
            at = normalised(url)
            for flag, into in (
                ("listen-metrics-urls", metrics),
                ("listen-client-http-urls", pages),
            ):
                urls = [u for u in pod.flag(flag).split(",") if is_endpoint(u)]
                # Only the node's kubelet can use a loopback listener.
                usable = [u for u in urls if _reaches(u, url)]
                if usable:
                    into[at] = usable[0]
    return metrics, pages


def _reaches(listener: str, endpoint: str) -> bool:
    if not is_loopback(host_of(listener)):
        return not is_unspecified(host_of(listener))
    return host_of(listener) == host_of(endpoint)


def _candidates(pods: Sequence[StaticPod]) -> list[Security]:
    """Return the client certificates that etcd accepts: for probes, the API server's, its own."""
    etcds = [p for p in pods if p.kind == ETCD]
    found: list[Security] = []
    for pod in etcds[:1]:
        ca, cert = pod.flag("trusted-ca-file"), pod.flag("cert-file")
        if ca and cert:
            folder = PurePosixPath(cert).parent
            found.append(_files(ca, f"{folder}/{_PROBES}.crt", f"{folder}/{_PROBES}.key"))
    for pod in [p for p in pods if p.kind == APISERVER][:1]:
        ca, cert = pod.flag("etcd-cafile"), pod.flag("etcd-certfile")
        if ca and cert:
            found.append(_files(ca, cert, pod.flag("etcd-keyfile")))
    for pod in etcds[:1]:
        ca, cert = pod.flag("trusted-ca-file"), pod.flag("cert-file")
        if ca and cert:
            found.append(_files(ca, cert, pod.flag("key-file")))
    return found


def _files(ca: str, cert: str, key: str) -> Security:
    return Security(Path(ca), Path(cert), Path(key))


def _readable(security: Security) -> bool:
    for path in security.files:
        try:
            with path.open("rb"):
                pass
        except OSError:
            return False
    return True
