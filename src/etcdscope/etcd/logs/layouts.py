"""Where support bundles and nodes keep etcd's files, and which member a path names."""

from typing import Final, NamedTuple

from etcdscope.model.text.regex import regex

_NAMESPACE, _POD = r"(?P<namespace>[^/_]++)", r"(?P<member>[^/_]++)"
# The end of a path, and the platform that it implies.
_LOGS: Final = {
    # must-gather and `oc adm inspect`
    regex(
        rf"/{_NAMESPACE}/pods/{_POD}/etcd(?:-member)?/[^/]++/logs/(?:rotated/)?\w++\.[^/]++$"
    ): "",
    # `talosctl support`
    regex(r"/(?P<member>[^/]++)/service-logs/etcd\.log$"): "talos",
    # /var/log/pods and /var/log/containers, both also in `kind export logs`
    regex(rf"/{_NAMESPACE}_{_POD}_[^/_]++/etcd/\d++\.log[^/]*+$"): "",
    regex(rf"/{_POD}_{_NAMESPACE}_etcd-[0-9a-f]{{64}}\.log$"): "",
    # `kubectl cluster-info dump --output-directory`
    regex(r"/(?P<namespace>kube-system)/(?P<member>etcd-[^/]++)/logs\.txt$"): "",
}
_STATUSES: Final = {
    regex(r"/(?P<member>etcd_info)/(?:alarm_list|endpoint_\w++|member_list)\.json$"): "openshift",
    regex(r"/(?P<member>[^/]++)/service-logs/etcd\.state$"): "talos",
}
_CONTROL_PLANES: Final = {"kube-system": "", "openshift-etcd": "openshift"}


class Location(NamedTuple):
    """What a path says about a file of etcd.

    ``namespace`` is empty for the etcd of the control plane. ``is_status``: the file is the output
    of a command, not a log.
    """

    member: str
    platform: str = ""
    namespace: str = ""
    is_status: bool = False


def location_of(path: str) -> Location | None:
    """Return None unless a known layout has a file of etcd at this absolute path."""
    if "etcd" not in path:
        return None
    for layouts in (_LOGS, _STATUSES):
        for pattern, platform in layouts.items():
            if not (found := pattern.search(path)):
                continue
            namespace = found.groupdict().get("namespace", "")
            if namespace in _CONTROL_PLANES:  # a static pod is named after its node
                return Location(found["member"].removeprefix("etcd-"), _CONTROL_PLANES[namespace])
            return Location(found["member"], platform, namespace, layouts is _STATUSES)
    return None
