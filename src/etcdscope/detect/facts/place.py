"""How the members run: as static pods, inside k3s, or as a service."""

from etcdscope.detect.facts.nodes import is_stacked, nodes, pods
from etcdscope.model.knowledge.place import KUBEADM, platform_from_flags
from etcdscope.model.signal import FLAGS, PLACE, RETENTION_15M_SECONDS
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.values.kubernetes import ETCD


def detect_platform(window: Window) -> str:
    """Return the platform's name from ``knowledge/place.py``, or an empty string if unknown."""
    return current_platform(window, window.persisted.platform)


def current_platform(window: Window, last_known: str) -> str:
    """An outage hides the platform, so the last known one holds until all members show none."""
    all_seen = window.members and all(window.fresh(m.id, FLAGS) for m in window.members)
    return _observed_platform(window) or ("" if all_seen else last_known)


@cached_per_window
def _observed_platform(window: Window) -> str:
    all_nodes = nodes(window)
    if (
        all_nodes
        and is_stacked(window)
        and (platforms := [n.place for n in all_nodes.servers if n.place])
    ):
        return platforms[0]
    for pod in pods(window, ETCD):
        return platform_from_flags(value for _, value in pod.flags) or KUBEADM
    # The empty name is the agent's own machine. On a control-plane node, local files identify the
    # platform.
    reported = (
        window.string(name, PLACE, within=RETENTION_15M_SECONDS)
        for name in (*(m.id for m in window.members), "")
    )
    return next((platform for platform in reported if platform), "")
