"""Reads what a step must know about a local process: its unit, directories, platform and pid."""

import re
from posixpath import basename

from etcdscope.agent.sources.procfs.command import command_line, is_proxy, known_directories
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.model.knowledge.control_plane import is_distribution_unit
from etcdscope.model.knowledge.place import (
    BITNAMI,
    DOCKER,
    KUBEADM,
    SYSTEMD,
    platform_from_command,
    platform_from_flags,
)
from etcdscope.model.values.location import ProcessSetup

# "/docker/ID" with cgroupfs, "docker-ID.scope" with systemd.
_DOCKER = re.compile(rb"docker[-/]([0-9a-f]{64})")
_SERVICE = re.compile(r"/([\w@.:-]+)\.service$")
# What may run in a unit beside etcd without being a job of its own.
_WRAPPERS = frozenset({b"sh", b"bash", b"dash", b"sudo", b"runuser", b"su", b"tee", b"logger"})
_MAX_PROCESSES = 16
_INITIAL_PID_NAMESPACE = "pid:[4026531836]"  # PROC_PID_INIT_INO in include/linux/proc_ns.h


def read_setup(files: Files, pid: int) -> ProcessSetup | None:
    """Return None for a gateway or proxy, which is not the member that responds through it."""
    argv = [word for word in command_line(files, pid) if word]
    if is_proxy(argv):
        return None
    files = type(files)(files.proc, files.sys)  # what is denied here is no blind spot
    unit, directories = _unit(files, pid), known_directories(files, pid)
    platform = platform_from_flags([*argv, directories.data_dir]) or platform_from_command(argv)
    if unit and platform in ("", KUBEADM, BITNAMI):  # only their paths or their build
        platform = SYSTEMD
    elif platform in ("", BITNAMI) and _in_docker(files, pid):  # Bitnami's image, not its chart
        platform = DOCKER
    host_pid = pid if _has_pid_of_host(files, pid, has_unit=bool(unit)) else 0
    return ProcessSetup(unit, directories.data_dir, directories.wal_dir, platform, host_pid)


def _unit(files: Files, pid: int) -> str:
    """Return the system service whose job is this etcd, and not one that it merely runs under."""
    hierarchy, path = _service_cgroup(files.of(pid, "cgroup").decode(errors="replace"))
    service = _SERVICE.search(path)
    if service is None or "/user@" in path:
        return ""
    if is_distribution_unit(service[1]):
        return service[1]
    pids = files.read(f"{files.sys}/fs/cgroup{hierarchy}{path}/cgroup.procs").split()
    if b"%d" % pid not in pids:  # etcdscope runs in a container, and sees only the name
        return service[1] if re.match(r"etcd(?!scope)", basename(path)) else ""
    others = [int(other) for other in pids[:_MAX_PROCESSES] if int(other) != pid]
    is_alone = all(files.of(other, "comm").strip() in _WRAPPERS for other in others)
    return service[1] if is_alone and not service[1].startswith(("ssh", "cron")) else ""


def _service_cgroup(proc_cgroup: str) -> tuple[str, str]:
    """Return the directory of a hierarchy below /sys/fs/cgroup, and the service's path in it."""
    paths = dict(line.split(":", 2)[1:] for line in proc_cgroup.splitlines())
    if _SERVICE.search(path := paths.get("name=systemd", "")):  # with v1, systemd has its own
        return "/systemd", path
    return "/unified" if len(paths) > 1 else "", paths.get("", "")


def _in_docker(files: Files, pid: int) -> bool:
    """A pod is the kubelet's, and a container that etcdscope shares is only their machine."""
    cgroup = files.of(pid, "cgroup")
    found = _DOCKER.search(cgroup)
    if found is None or b"kubepods" in cgroup:
        return False
    return found[1] not in files.read(f"{files.proc}/self/cgroup")


def _has_pid_of_host(files: Files, pid: int, *, has_unit: bool) -> bool:
    """Return whether a shell on the member's host sees the pid that etcdscope sees.

    A process with a unit and a pid namespace of its own runs on a host that is itself a container.
    """
    on_host = (
        files.link(f"{files.proc}/self/ns/pid") == _INITIAL_PID_NAMESPACE
        or files.of(1, "comm").strip() == b"systemd"
    )
    pids = re.search(rb"^NSpid:(.*)", files.of(pid, "status"), re.MULTILINE)
    depth = len(pids[1].split()) - 1 if pids else 0
    return on_host and depth <= (0 if has_unit else 1)
