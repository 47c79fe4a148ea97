"""An etcd that was configured or discovered, while only its API servers can be read."""

from etcdscope.core.detect.facts.apiservers import kubernetes_only_reasons
from etcdscope.core.detect.facts.nodes import nodes, pods
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import APISERVER, ETCD


def why_unreadable(window: Window) -> str:
    """Return why no member is read; empty if one is, or if no etcd is shown, as by a provider."""
    reasons = kubernetes_only_reasons(window)
    if reasons is None:
        return ""
    if reasons:
        return reasons[0].rstrip(".")
    if pods(window, ETCD):
        return "no pod has answered, and an API server reaches none while its etcd is down"
    all_nodes = nodes(window)
    by_role = all_nodes and any("etcd" in node.roles for node in all_nodes.servers)
    by_flag = any(pod.flag("etcd-servers").startswith("http") for pod in pods(window, APISERVER))
    return "it needs --cacert, --cert and --key, or --debug-pod" if by_role or by_flag else ""


def missing_from_etcd(window: Window) -> str:
    """Return what is missing to call such a cluster healthy, even if writes succeed."""
    reason = why_unreadable(window)
    return reason and f"etcd itself cannot be read: {reason}"
