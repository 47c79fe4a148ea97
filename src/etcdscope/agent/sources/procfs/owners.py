"""Finds the pod, container or systemd unit of a process in its cgroup paths."""

from functools import cached_property
from typing import Final

from etcdscope.agent.sources.procfs.files import Files
from etcdscope.model.knowledge.control_plane import is_distribution_unit
from etcdscope.model.text.printable import one_line
from etcdscope.model.text.regex import regex
from etcdscope.model.usage import CONTAINER, POD, PROGRAM, UNIT, UsageOwner

# The kubelet has a directory NAMESPACE_NAME_UID there for each pod.
POD_LOGS: Final = "/var/log/pods"
# "podUID" with cgroupfs. With systemd, the dashes of the UID are underscores.
_POD: Final = regex(r"[/-]pod([0-9a-f][0-9a-f_-]{31,35})")
_DOCKER: Final = regex(r"docker[-/]([0-9a-f]{12})[0-9a-f]{52}")
# A unit may have cgroups below its own.
_SERVICE: Final = regex(r"/([\w@.:-]+\.service)(?=/|$)")
# What these run is somebody's command, which says more than the unit's name.
_LAUNCHERS: Final = ("cron.", "crond.", "atd.", "ssh.", "sshd.", "ssh@", "sshd@", "user@")


class Owners:
    """Names the owners of processes beside one member. ``member_cgroup``: its /proc/PID/cgroup."""

    def __init__(self, files: Files, member_cgroup: bytes, pod_logs: str = POD_LOGS) -> None:
        self._files = files
        self._member_cgroup = member_cgroup.decode(errors="replace")
        self._pod_logs = pod_logs
        self._cgroups: dict[int, str] = {}

    def of(self, pid: int, program: str) -> UsageOwner:
        """Return the program itself if it runs with etcd, unless both are a distribution's."""
        owner = self._in(self.cgroup(pid))
        if owner is None or (owner in self._around_member and owner != self.distribution):
            return UsageOwner(PROGRAM, one_line(program) or "without a name")
        return owner

    def cgroup(self, pid: int) -> str:
        if pid not in self._cgroups:
            self._cgroups[pid] = self._files.of(pid, "cgroup").decode(errors="replace")
        return self._cgroups[pid]

    @cached_property
    def distribution(self) -> UsageOwner | None:
        """Return the unit of k3s or another distribution, if the member runs in one."""
        owner = self._in(self._member_cgroup)
        return owner if owner and owner.kind == UNIT and is_distribution_unit(owner.name) else None

    def around(self, cgroup: str) -> list[UsageOwner]:
        """Return all whose limit would apply to a cgroup, the innermost first."""
        pods = [self._pod(cgroup)] if "kubepods" in cgroup else []
        containers = [UsageOwner(CONTAINER, name) for name in _DOCKER.findall(cgroup)]
        names = (name for line in cgroup.splitlines() for name in reversed(_SERVICE.findall(line)))
        units = [UsageOwner(UNIT, name) for name in names if not name.startswith(_LAUNCHERS)]
        return [*filter(None, pods), *reversed(containers), *units]

    def _in(self, cgroup: str) -> UsageOwner | None:
        if "kubepods" in cgroup and _POD.search(cgroup):
            return self._pod(cgroup)
        innermost = next(iter(self.around(cgroup)), None)
        return None if innermost and innermost.kind == UNIT and "/user@" in cgroup else innermost

    def _pod(self, cgroup: str) -> UsageOwner | None:
        uid = _POD.search(cgroup)
        return self._pods.get(uid[1].replace("_", "-")) if uid else None

    @cached_property
    def _around_member(self) -> list[UsageOwner]:
        return self.around(self._member_cgroup)

    @cached_property
    def _pods(self) -> dict[str, UsageOwner]:
        names = (name.split("_") for name in self._files.names(self._pod_logs))
        return {
            parts[2]: UsageOwner(POD, one_line(parts[1]), one_line(parts[0]))
            for parts in names
            if len(parts) == 3
        }
