"""Finds the pods and units in the labels of cAdvisor's series, and which of them contains etcd."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Final

from etcdscope.agent.sources.consumers import is_of_static_pod
from etcdscope.model.knowledge.control_plane import is_distribution_unit, is_system_name
from etcdscope.model.text.printable import one_line
from etcdscope.model.usage import POD, STATIC_POD, SYSTEM_PROGRAM, UNIT, Ties, UsageOwner

# The label of a container's series that the runtime's sandbox has.
_SANDBOX: Final = "POD"
_MAX_NAME_CHARS: Final = 253
# By default, a kubelet exports only its own unit and the runtime's.
_UNITS_OF_A_KUBELET: Final = 2


class CgroupOwners:
    """The owners of the series of one node."""

    def __init__(self, series: Iterable[Mapping[str, str]]) -> None:
        self._containers = defaultdict[UsageOwner, set[str]](set)
        self._static: set[UsageOwner] = set()
        for labels in series:
            if owner := owner_of(labels):
                self._containers[owner].add(labels.get("container", ""))
                if is_of_static_pod(labels.get("id", "")):
                    self._static.add(owner)
        self._units = [owner for owner in self._containers if owner.kind == UNIT]

    def etcd(self) -> UsageOwner | None:
        """Return where the node's own etcd runs, or else the pod of another one."""
        pods = [owner for owner, names in self._containers.items() if "etcd" in names]
        candidates = (
            *(pod for pod in pods if pod in self._static),
            *(unit for unit in self._units if unit.name == "etcd.service"),
            *(unit for unit in self._units if is_distribution_unit(unit.name)),
            *pods,
        )
        return next(iter(candidates), None)

    def ties(self, owner: UsageOwner, etcd: UsageOwner | None) -> Ties:
        """cAdvisor shows neither the processes of a unit, nor the priority or network of a pod."""
        if owner in self._static:
            return (STATIC_POD,)
        if any(map(is_system_name, self._containers[owner])):
            return (SYSTEM_PROGRAM,)
        if owner.kind == POD:
            return None if owner.may_be_of_daemon_set else ()
        return () if etcd and len(self._units) > _UNITS_OF_A_KUBELET else None


def owner_of(labels: Mapping[str, str]) -> UsageOwner | None:
    """Return None for the cgroups that sum up others, such as a pod's own and the root."""
    if pod := labels.get("pod"):
        namespace = one_line(labels.get("namespace", ""), _MAX_NAME_CHARS)
        is_container = labels.get("container", "") not in ("", _SANDBOX)
        return UsageOwner(POD, one_line(pod, _MAX_NAME_CHARS), namespace) if is_container else None
    parent, _, name = labels.get("id", "").rpartition("/")
    is_unit = parent == "/system.slice" and name.endswith(".service")
    return UsageOwner(UNIT, one_line(name, _MAX_NAME_CHARS)) if is_unit else None
