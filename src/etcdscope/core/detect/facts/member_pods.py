"""The pods of the members. Kubernetes may show those of other etcd clusters too."""

from collections.abc import Iterable, Iterator
from math import inf

from etcdscope.model.cluster import Member
from etcdscope.model.signal_kubernetes import KUBE_PODS, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.text.addresses import Socket, hosts, sockets, split_url
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.values.kubernetes import ETCD, StaticPod


@cached_per_window
def last_seen_pods(window: Window, kind: str) -> tuple[StaticPod, ...]:
    """Return all pods of that kind as they were last seen, because an outage hides them."""
    known = window.typed_value(KUBERNETES, KUBE_PODS, tuple, within=inf) or ()
    return tuple(pod for pod in known if isinstance(pod, StaticPod) and pod.kind == kind)


def pod_history(window: Window, over: float | None = None) -> Iterator[tuple[float, StaticPod]]:
    """Yield every pod of every poll of Kubernetes with the poll's time, oldest first."""
    for at, value in window.points(KUBERNETES, KUBE_PODS, over=over):
        all_pods = value if isinstance(value, tuple) else ()
        yield from ((at, pod) for pod in all_pods if isinstance(pod, StaticPod))


@cached_per_window
def cluster_sockets(window: Window) -> frozenset[Socket]:
    """Return the addresses of the members; while none is known, those that are polled."""
    if window.members:
        return frozenset().union(*(_member_sockets(window, m) for m in window.members))
    return sockets(url for source, url in window.targets if source is SourceName.STATUS)


def _member_sockets(window: Window, member: Member) -> frozenset[Socket]:
    """A member that advertises localhost to its clients runs at the host of its peer URL."""
    polled = (url for url, owner in window.endpoints.items() if owner == member.id)
    peer_host = min(hosts(member.peer_urls), default="")
    return sockets((*member.peer_urls, *member.client_urls), peer_host) | sockets(polled)


@cached_per_window
def cluster_pods(window: Window) -> tuple[StaticPod, ...]:
    """Return the last seen pods of this cluster, including those whose member is missing."""
    known = last_seen_pods(window, ETCD)
    if not (window.members or cluster_sockets(window)):
        return known
    groups = {
        pod.group
        for pod in known
        if not pod.sockets.isdisjoint(cluster_sockets(window))
        or any(_is_named_in(pod, member.peer_urls) for member in window.members)
    }
    return tuple(pod for pod in known if pod.group in groups)


@cached_per_window
def pod_of(window: Window, member: Member) -> StaticPod | None:
    """Return a member's last seen pod. A name counts only within a cluster that is proven."""
    candidates = cluster_pods(window)
    own = _member_sockets(window, member)
    matches = (
        [pod for pod in candidates if _is_named_in(pod, member.peer_urls)],
        [pod for pod in candidates if not own.isdisjoint(pod.sockets)],
        [pod for pod in candidates if member.name and pod.flag("name") == member.name],
    )
    return next((pods[0] for pods in matches if len(pods) == 1), None)


def _is_named_in(pod: StaticPod, urls: Iterable[str]) -> bool:
    """Return whether a URL has the pod's name in a StatefulSet: POD.SERVICE[.NAMESPACE...]."""
    names = ((split_url(url).hostname or "").split(".") for url in urls if pod.statefulset)
    return any(name[0] == pod.name and name[2:3] in ([], [pod.namespace]) for name in names)
