"""Who uses a resource that a member needs: its host's CPU, memory or disk, or the API servers."""

import re
from typing import Final

from msgspec import Struct

CPU, MEMORY, DISK, LISTS = "cpu", "memory", "disk", "lists"
POD, UNIT, CONTAINER, PROGRAM, CLIENT = "pod", "unit", "container", "program", "client"
WRITER: Final = "writer"
# The sources as they are shown with evidence, and the endpoints of all but the host in a window.
HOST, KUBELET, CADVISOR, REQUESTS = "host", "kubelet", "cAdvisor", "API server requests"
NEIGHBOURS_PREFIX: Final = "neighbours:"
LISTS_ENDPOINT: Final = "neighbours:lists"
MAX_CONSUMERS: Final = 3
# The names of the priority levels that stop the lists of a client begin with this.
HOLD_LISTS: Final = "hold-lists-"

# What ties an owner to etcd or to the control plane. None: that could not be examined.
Ties = tuple[str, ...] | None
WITH_ETCD: Final = "with-etcd"  # it contains a member, has started one, or shares its cgroup
STATIC_POD: Final = "static-pod"
SYSTEM_PROGRAM: Final = "system-program"  # it contains a part of the control plane or of the node
PRIORITY: Final = "priority"  # the OOM killer spares it, as it does system-node-critical pods
HOST_NETWORK: Final = "host-network"

# Kubernetes generates suffixes without vowels (SafeEncodeString in apimachinery's util/rand).
_RANDOM: Final = "[bcdfghjklmnpqrstvwxz2456789]"
_DAEMON_SET_OR_JOB: Final = "DaemonSet or Job"
_WORKLOADS: Final = (
    ("CronJob", rf"(.+)-[0-9]{{8}}-{_RANDOM}{{5}}"),
    ("Deployment", rf"(.+)-{_RANDOM}{{6,10}}-{_RANDOM}{{5}}"),
    (_DAEMON_SET_OR_JOB, rf"(.+)-{_RANDOM}{{5}}"),
)


class UsageOwner(Struct, frozen=True, order=True):
    """A pod, a systemd unit, a container, a program, a user of the API server, or a writer."""

    kind: str
    name: str
    namespace: str = ""

    @property
    def label(self) -> str:
        """Return how a sentence names it: "pod shop/web-0", "backup.service", "program dd"."""
        if self.kind == UNIT:
            return self.name
        kind = self.kind
        if kind == CLIENT:
            kind = "service account" if self.namespace else "user"
        return f"{kind} {self.namespace}{'/' * bool(self.namespace)}{self.name}"

    @property
    def workload(self) -> str:
        """Return the workload that a pod's generated name shows, such as "Deployment web"."""
        if self.kind != POD:
            return ""
        matches = ((kind, re.fullmatch(pattern, self.name)) for kind, pattern in _WORKLOADS)
        return next((f"{kind} {match[1]}" for kind, match in matches if match), "")

    @property
    def may_be_of_daemon_set(self) -> bool:
        return self.workload.startswith(_DAEMON_SET_OR_JOB)


class Consumer(Struct, frozen=True):
    """The use of one owner, with its processes, or the pods of its workload, summed.

    ``amount``: cores, bytes of memory, written bytes a second, or lists in progress.
    ``growth``: the bytes of memory that it has taken since memory was last plentiful.
    ``seconds``: for how long it is known to have used about that much.
    ``parts``: the number of its busy processes or pods.
    ``pids``: of the busiest processes, if a shell on the host sees the same ones.
    ``target``: the resource that a client lists most, or that a writer writes most.
    ``ties``: of all its parts.
    """

    owner: UsageOwner
    amount: float
    growth: float = 0.0
    seconds: float = 0.0
    parts: int = 1
    pids: tuple[int, ...] = ()
    target: str = ""
    ties: Ties = None


class ResourceUse(Struct, frozen=True):
    """One resource of a member while it is scarce. Amounts are as in ``Consumer``.

    ``used``: by everyone, and ``own`` by etcd.
    ``capacity``: the cores or the memory that the member competes for; 0 for other resources.
    ``consumers``: the largest users other than etcd, the largest first.
    ``distribution``: the use of the unit of k3s or another distribution that contains etcd. It
        counts as etcd's own, and is never a culprit.
    ``stalls``: for CPU, the seconds a second that the member's threads waited for a core. For
        memory, its major page faults a second. None if that is not known.
    ``limit``: the member's own limit, if it has reached it. ``limit_counts_writes``: that of a disk
        is in writes a second, and not in bytes.
    ``source``: as shown with evidence. ``age``: the seconds since the source measured it.
    """

    used: float
    capacity: float = 0.0
    own: float = 0.0
    consumers: tuple[Consumer, ...] = ()
    stalls: float | None = None
    limit: float = 0.0
    limit_counts_writes: bool = False
    source: str = HOST
    age: float = 0.0
    distribution: Consumer | None = None
