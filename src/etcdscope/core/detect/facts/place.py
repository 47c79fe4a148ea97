"""The platform that runs the members. Every command that observes a cluster asks here."""

from collections.abc import Iterator

from etcdscope.core.detect.facts.kubernetes_use import may_serve_kubernetes
from etcdscope.core.detect.facts.locations import process_setup
from etcdscope.core.detect.facts.member_pods import cluster_pods
from etcdscope.core.detect.facts.nodes import bindings, is_stacked
from etcdscope.model.cluster import Member
from etcdscope.model.knowledge.place import (
    CONTROL_PLANE_PLATFORMS,
    DOCKER,
    KOPS,
    KOPS_CLIENT_PORTS,
    KUBEADM,
    PEER_PORT,
    STATEFULSET,
    SYSTEMD,
    is_service_name,
)
from etcdscope.model.signal import FLAGS, PLACE, RETENTION_15M_SECONDS
from etcdscope.model.text.addresses import hosts, split_url
from etcdscope.model.timeseries.window import Window, cached_per_window


def detect_platform(window: Window) -> str:
    """Return the platform's name from ``knowledge/place.py``, or an empty string if unknown."""
    return window.runs_in or current_platform(window, window.persisted.platform)


def current_platform(window: Window, last_known: str) -> str:
    """An outage hides the platform, so the last known one holds until all members show none."""
    return _platform(window, last_known, may_serve_kubernetes(window))


@cached_per_window
def _platform(window: Window, last_known: str, may_be_control_plane: bool) -> str:
    all_seen = window.members and all(window.fresh(m.id, FLAGS) for m in window.members)
    remembered = "" if all_seen else last_known
    candidates = (*_observed_platforms(window), remembered, _by_urls(window))
    if not may_be_control_plane:
        candidates = tuple(name for name in candidates if name not in CONTROL_PLANE_PLATFORMS)
    return next(filter(None, candidates), "")


@cached_per_window
def _observed_platforms(window: Window) -> tuple[str, ...]:
    """Return what the nodes, pods and processes of the members show, the best evidence first."""
    nodes = (match.node for match in bindings(window) if is_stacked(window))
    return (
        *(node.place for node in nodes if node),
        *(pod.platform for pod in cluster_pods(window)),
        *_of_processes(window),
        # The empty name is the agent's own machine, if its files have led to this cluster.
        window.string("", PLACE, within=RETENTION_15M_SECONDS) or "",
    )


def _of_processes(window: Window) -> Iterator[str]:
    """A member's own host shows more than its command line, such as variables and containers."""
    for member in window.members:
        setup = process_setup(window, member.id)
        if setup and _fits(setup.platform, member):
            yield setup.platform
        elif setup and setup.unit:
            yield SYSTEMD
    for member in window.members:
        platform = window.string(member.id, PLACE, within=RETENTION_15M_SECONDS) or ""
        if _fits(platform, member):
            yield platform


def _fits(platform: str, member: Member) -> bool:
    """A second etcd on a node may use kubeadm's certificates, but cannot have its port."""
    if platform == KUBEADM:
        return any(split_url(url).port == PEER_PORT for url in member.peer_urls)
    if platform == KOPS:
        return any(split_url(url).port in KOPS_CLIENT_PORTS for url in member.client_urls)
    if platform == DOCKER:
        return not any(map(is_service_name, hosts(member.peer_urls)))
    return bool(platform)


def _by_urls(window: Window) -> str:
    urls = (url for member in window.members for url in (*member.peer_urls, *member.client_urls))
    return STATEFULSET if any(map(is_service_name, hosts(urls))) else ""
