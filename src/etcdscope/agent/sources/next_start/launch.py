"""A member's running process, and the command with which it would be started next."""

import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from posixpath import basename
from typing import Final

from msgspec import Struct

from etcdscope.agent.sources.next_start.files import FileUser, StartFiles
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.model.restart import RestartProblem, RestartTopic

NO_START: Final = "would not start again"
_MAX_ANCESTORS: Final = 8
_DAC_OVERRIDE: Final = 1 << 1  # include/uapi/linux/capability.h


class StartFault(Struct, frozen=True):
    """A problem of one member. ``effect`` follows its name, and ``reason`` is a clause."""

    topic: RestartTopic
    reason: str
    repair: str
    effect: str = NO_START
    certain: bool = True

    def problem(self, member: str, label: str) -> RestartProblem:
        summary = f"{label} {self.effect}: {self.reason}."
        return RestartProblem(member, self.topic, summary, self.repair, self.certain)


class RunningEtcd(Struct, frozen=True):
    """A process. ``supervisor``: the name of the program that has started it.

    ``opened``: what its descriptors point to, each with its path below /proc.
    """

    pid: int
    argv: Sequence[str]
    environ: Mapping[str, str]
    files: StartFiles
    host: StartFiles
    opened: Mapping[str, str]
    in_pod: bool
    supervisor: str
    memory_bytes: int

    @property
    def program(self) -> str:
        return f"/proc/{self.pid}/exe"


class Launch(Struct, frozen=True):
    """How a member would be started.

    ``origin``: the files that say so, in words. ``read``: their paths.
    ``program``: where etcdscope finds the binary; empty if that is in an image that does not run.
    ``minor``: the minor version of that image. ``probe_ports``: those that a kubelet probes.
    ``adopts_data``: the data directory is given to the user before the start.
    """

    argv: Sequence[str]
    environ: Mapping[str, str]
    files: StartFiles
    origin: str
    program: str
    read: tuple[str, ...] = ()
    unseen: tuple[str, ...] = ()
    minor: int = 0
    memory_limit: float = float("inf")
    descriptor_limit: float = float("inf")
    probe_ports: tuple[int, ...] = ()
    adopts_data: bool = False


def is_etcd(program: str) -> bool:
    """Return whether a program is named like the server, and not like a script or a client."""
    return bool(re.fullmatch(r"etcd(?:[-_.]?v?[0-9][-\w.]*)?", basename(program)))


def is_script(path: str) -> bool:
    if not Path(path).is_file():
        return False
    with Path(path).open("rb") as file:
        return file.read(2) == b"#!"


def running_etcd(pid: int) -> RunningEtcd:
    """Read the process. Errors: OSError, if it has exited or etcdscope may not read it."""
    proc, files = f"/proc/{pid}", Files()
    status = _status(files, pid)
    if "Uid" not in status:
        raise ProcessLookupError(pid)
    groups = frozenset(map(int, (status["Gid"][3], *status.get("Groups", ()))))
    may_do_all = int(status["CapEff"][0], 16) & _DAC_OVERRIDE
    user = FileUser(0 if may_do_all else int(status["Uid"][3]), groups)
    own = StartFiles(f"{proc}/root", str(Path(f"{proc}/cwd").readlink()), user)
    opened = {files.link(path): path for path in map(str, Path(proc, "fd").iterdir())}
    cgroup = files.of(pid, "cgroup")
    supervisor = _supervisor(files, pid, cgroup)
    root = f"/proc/{supervisor}/root"
    return RunningEtcd(
        pid,
        _words(files, pid, "cmdline"),
        dict(word.partition("=")[::2] for word in _words(files, pid, "environ")),
        own,
        StartFiles(root if files.stat(f"{root}/.") else "", stamps=own.stamps),
        opened,
        b"kubepods" in cgroup,
        files.of(supervisor, "comm").decode(errors="replace").strip(),
        int(status.get("RssAnon", ["0"])[0]) << 10,
    )


def as_it_runs(running: RunningEtcd, unseen: str) -> Launch:
    """Return the present command, for a process whose supervisor cannot be read."""
    path = str(Path(running.program).readlink()).removesuffix(" (deleted)")
    found = running.files.find(path)
    program = found if found and not is_script(found) else running.program
    return Launch(
        running.argv, running.environ, running.files, "its command", program, unseen=(unseen,)
    )


def _words(files: Files, pid: int, name: str) -> list[str]:
    return os.fsdecode(files.of(pid, name, limit=1 << 20)).removesuffix("\0").split("\0")


def _status(files: Files, pid: int) -> dict[str, list[str]]:
    lines = files.of(pid, "status").decode(errors="replace").splitlines()
    return {name: rest.split() for name, _, rest in (line.partition(":") for line in lines)}


def _supervisor(files: Files, pid: int, cgroup: bytes) -> int:
    """Return systemd or the container runtime: the first ancestor in another cgroup, or 0."""
    for _ in range(_MAX_ANCESTORS):
        pid = int(_status(files, pid).get("PPid", ["0"])[0])
        if not pid or files.of(pid, "cgroup") != cgroup:
            return pid
    return 0
