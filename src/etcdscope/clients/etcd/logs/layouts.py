"""What a path says about a file: the member or pod that wrote it, and the platform.

The content decides whether a file is etcd's. Only the log of a container or service that is
called etcd counts whatever it holds, because a crash may leave no other line.
"""

from typing import Final, NamedTuple

from etcdscope.model.text.regex import regex

_NAMESPACE, _POD = r"(?P<namespace>[^/_]++)", r"(?P<member>[^/_]++)"
_CONTAINER: Final = r"(?P<container>[^/_]+)"
_CONTAINER_LOGS: Final = (
    # must-gather and `oc adm inspect`
    regex(rf"/{_NAMESPACE}/pods/{_POD}/{_CONTAINER}/[^/]++/logs/(?:rotated/)?\w++\.[^/]++$"),
    # `talosctl support`
    regex(rf"/(?P<member>[^/]++)/service-logs/{_CONTAINER}\.log$"),
    # /var/log/pods and /var/log/containers, both also in `kind export logs`
    regex(rf"/{_NAMESPACE}_{_POD}_[^/_]++/{_CONTAINER}/\d++\.log[^/]*+$"),
    regex(rf"/{_POD}_{_NAMESPACE}_{_CONTAINER}-[0-9a-f]{{64}}\.log$"),
    # `kubectl cluster-info dump --output-directory`
    regex(r"/(?P<namespace>kube-system)/(?P<member>(?P<container>etcd)-[^/]++)/logs\.txt$"),
)
_CONTROL_PLANES: Final = ("kube-system", "openshift-etcd")
_PLATFORMS: Final = {
    "openshift": regex(r"/openshift-etcd[/_]|_openshift-etcd_|/etcd_info/[^/]++$"),
    "rke2": regex(r"/rke2/podlogs/"),
    "talos": regex(r"/service-logs/etcd\.\w++$"),
}
# These are removed from the end of a path, in this order, to name the member.
_ENDINGS: Final = (
    regex(r"(?i)\.(?:gz|xz|bz2|zst)$"),
    regex(r"(?i)\.(?:log|txt|out|err|stdout|stderr|jsonl?|ndjson)(?:[.\-][\w.\-]{1,40})?$"),
    # logrotate, Rancher's collector, and etcd's --enable-log-rotation
    regex(r"(?:(?<=[a-z])\.\d{1,3}|-\d{8}|[.\-_]previous|-\d{4}-\d\d-\d\dT[\d\-]{8}\.\d{3})$"),
    regex(r"(?:/var/log)?(?:/etcd){1,2}$"),
)
_NAMED_AFTER_ETCD: Final = regex(
    r"(?i)(?:^|[/\-_])etcd(?![a-z])(?!.*(?:operator|guard|backup|snapshot|defrag))[^/]*+$"
)
_LOG_PATH: Final = regex(
    r"(?i)\.(?:log|out|err)(?:[.\-][\w.\-]{1,40})?$|(?:logs?|journald?)/[^/.]++$"
)
_SYSTEM_FOLDER: Final = regex(r"(?:^|/)(?:proc|sys|dev|etc|usr|s?bin|lib|lib64|boot|run)(?:/|$)")


class Location(NamedTuple):
    """Who wrote a log. ``container`` is empty unless the path is that of a container's log.

    ``namespace`` is empty for the control plane, and outside Kubernetes.
    """

    member: str
    namespace: str = ""
    container: str = ""

    @property
    def is_etcd(self) -> bool:
        return self.container in ("etcd", "etcd-member")


def container_at(path: str) -> Location | None:
    """Return the container whose log is at this absolute path, if a known layout has one there."""
    if "log" not in path:
        return None
    for pattern in _CONTAINER_LOGS:
        if found := pattern.search(path):
            namespace = found.groupdict().get("namespace", "")
            if namespace in _CONTROL_PLANES:  # a static pod is named after its node
                return Location(found["member"].removeprefix("etcd-"), "", found["container"])
            return Location(found["member"], namespace, found["container"])
    return None


def member_of(path: str) -> str:
    """Name a member after the path of its log, alike for the earlier and rotated files."""
    for ending in _ENDINGS:
        path = ending.sub("", path) or path
    return path


def platform_at(path: str) -> str:
    """Return the platform that a collector's folder in this path stands for, or ""."""
    return next((name for name, pattern in _PLATFORMS.items() if pattern.search(path)), "")


def is_named_like_etcd_log(path: str) -> bool:
    return bool(_LOG_PATH.search(path) and _NAMED_AFTER_ETCD.search(path))


def may_be_of_etcd(path: str) -> bool:
    """Return whether a file that cannot be read is worth naming. A host has thousands of links."""
    if container := container_at(f"/{path}"):
        return "etcd" in container.container
    in_system = _SYSTEM_FOLDER.search(path) and "/log/" not in path
    return not in_system or is_named_like_etcd_log(path)
