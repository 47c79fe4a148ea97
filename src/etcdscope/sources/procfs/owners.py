"""Finds the pod, container or systemd unit of a process in its cgroup paths."""

from functools import cached_property
from typing import Final

from etcdscope.model.text.printable import one_line
from etcdscope.model.text.regex import regex
from etcdscope.model.usage import CONTAINER, POD, PROGRAM, UNIT, UsageOwner
from etcdscope.sources.procfs.files import Files

# The kubelet has a directory NAMESPACE_NAME_UID there for each pod.
POD_LOGS: Final = "/var/log/pods"
# "podUID" with cgroupfs. With systemd, the dashes of the UID are underscores.
_POD: Final = regex(r"[/-]pod([0-9a-f][0-9a-f_-]{31,35})")
_DOCKER: Final = regex(r"docker[-/]([0-9a-f]{12})[0-9a-f]{52}")
_SERVICE: Final = regex(r"(?m)/([\w@.:-]+\.service)$")
# What these run is somebody's command, which says more than the unit's name.
_LAUNCHERS: Final = ("cron.", "crond.", "atd.", "ssh.", "sshd.", "ssh@", "sshd@")


class Owners:
    """Names the owners of processes beside one member. ``member_cgroup``: its /proc/PID/cgroup."""

    def __init__(self, files: Files, member_cgroup: bytes, pod_logs: str = POD_LOGS) -> None:
        self._files = files
        self._member_cgroup = member_cgroup.decode(errors="replace")
        self._pod_logs = pod_logs

    def of(self, pid: int, program: str) -> UsageOwner:
        """Return the program itself if it runs with etcd, which a limit of the owner would hit."""
        owner = self._in(self._files.of(pid, "cgroup").decode(errors="replace"))
        if owner is None or owner == self._of_member:
            return UsageOwner(PROGRAM, one_line(program) or "without a name")
        return owner

    def _in(self, cgroup: str) -> UsageOwner | None:
        if "kubepods" in cgroup and (pod := _POD.search(cgroup)):
            return self._pods.get(pod[1].replace("_", "-"))
        if container := _DOCKER.search(cgroup):
            return UsageOwner(CONTAINER, container[1])
        service = _SERVICE.search(cgroup)
        if service and "/user@" not in cgroup and not service[1].startswith(_LAUNCHERS):
            return UsageOwner(UNIT, service[1])
        return None

    @cached_property
    def _of_member(self) -> UsageOwner | None:
        return self._in(self._member_cgroup)

    @cached_property
    def _pods(self) -> dict[str, UsageOwner]:
        names = (name.split("_") for name in self._files.names(self._pod_logs))
        return {
            parts[2]: UsageOwner(POD, one_line(parts[1]), one_line(parts[0]))
            for parts in names
            if len(parts) == 3
        }
