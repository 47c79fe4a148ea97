"""Finds what ties a process of this machine to etcd, to the control plane or to the node."""

from collections.abc import Collection, Iterable, Iterator
from functools import cached_property
from typing import Final

from etcdscope.agent.sources.consumers import is_of_static_pod
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.owners import Owners
from etcdscope.agent.sources.procfs.process_table import ProcessTable
from etcdscope.model.knowledge.control_plane import is_system_name
from etcdscope.model.usage import (
    HOST_NETWORK,
    POD,
    PRIORITY,
    PROGRAM,
    STATIC_POD,
    SYSTEM_PROGRAM,
    WITH_ETCD,
    Ties,
    UsageOwner,
)

# The kubelet gives this to the containers of system-node-critical and of Guaranteed pods
# (pkg/kubelet/qos/policy.go).
_CRITICAL_OOM_SCORE: Final = -997
_NOT_GUARANTEED: Final = ("burstable", "besteffort")
_INIT: Final = 1


class HostTies:
    """Examines the processes of one table. ``members``: the pids of all local members."""

    def __init__(
        self, files: Files, table: ProcessTable, owners: Owners, members: Collection[int]
    ) -> None:
        self._files, self._processes = files, table.processes
        self._owners, self._members = owners, members

    def of(self, pid: int, owner: UsageOwner) -> Ties:
        cgroup = self._owners.cgroup(pid)
        adjustment = self._files.of(pid, "oom_score_adj").strip()
        if not cgroup or not adjustment.lstrip(b"-").isdigit():
            return None
        # A signal to a program also harms the unit or the container whose work it does.
        group = next(iter(self._owners.around(cgroup)), owner) if owner.kind == PROGRAM else owner
        facts = {
            WITH_ETCD: group in self._around_etcd or self._runs_with_etcd(pid, cgroup),
            STATIC_POD: is_of_static_pod(cgroup),
            SYSTEM_PROGRAM: pid in self._system or group in self._around_system,
            PRIORITY: _has_priority(owner, cgroup, int(adjustment)),
            HOST_NETWORK: owner.kind == POD and self._has_network_of_host(pid),
        }
        if ties := tuple(tie for tie, holds in facts.items() if holds):
            return ties
        is_in_unnamed_pod = owner.kind != POD and "kubepods" in cgroup
        may_be_node_agent = facts[HOST_NETWORK] is None and owner.may_be_of_daemon_set
        return None if is_in_unnamed_pod or may_be_node_agent else ()

    def _runs_with_etcd(self, pid: int, cgroup: str) -> bool:
        """Without a cgroup manager all processes are in the root, which then shows nothing."""
        if pid in self._etcd_and_ancestors:
            return True
        if any(cgroup == self._owners.cgroup(member) for member in self._members):
            is_root = all(line.endswith(":/") for line in cgroup.splitlines())
            sessions = {self._processes[m].session for m in self._members if m in self._processes}
            return not is_root or self._processes[pid].session in sessions
        return False

    def _has_network_of_host(self, pid: int) -> bool | None:
        own, host = (self._files.link(f"{self._files.proc}/{one}/ns/net") for one in (pid, _INIT))
        return own == host if own and host else None

    @cached_property
    def _etcd_and_ancestors(self) -> frozenset[int]:
        return frozenset(self._with_ancestors(self._members)) - {_INIT}

    @cached_property
    def _system(self) -> frozenset[int]:
        named = (pid for pid, process in self._processes.items() if is_system_name(process.name))
        etcdscope = int(self._files.link(f"{self._files.proc}/self") or 0)
        return frozenset((_INIT, *named, *self._with_ancestors([etcdscope])))

    @cached_property
    def _around_etcd(self) -> frozenset[UsageOwner]:
        return self._around(self._etcd_and_ancestors)

    @cached_property
    def _around_system(self) -> frozenset[UsageOwner]:
        return self._around(self._system)

    def _around(self, pids: Iterable[int]) -> frozenset[UsageOwner]:
        cgroups = {self._owners.cgroup(pid) for pid in pids}
        return frozenset(owner for cgroup in cgroups for owner in self._owners.around(cgroup))

    def _with_ancestors(self, pids: Iterable[int]) -> Iterator[int]:
        """The table is not read at one moment, so a reused pid may close a cycle."""
        seen, waiting = set[int](), [*pids]
        while waiting:
            if (pid := waiting.pop()) and pid not in seen:
                seen.add(pid)
                yield pid
                waiting += [self._processes[pid].parent] if pid in self._processes else []


def _has_priority(owner: UsageOwner, cgroup: str, oom_score_adjustment: int) -> bool:
    """Return whether the process is protected from the OOM killer because the node needs it."""
    if owner.kind != POD:
        return oom_score_adjustment < 0
    is_guaranteed = not any(name in cgroup for name in _NOT_GUARANTEED)
    return oom_score_adjustment == _CRITICAL_OOM_SCORE and not is_guaranteed
