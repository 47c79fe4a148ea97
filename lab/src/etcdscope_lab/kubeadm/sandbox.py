"""Runs a program in namespaces and cgroups of its own, and removes them afterwards.

containerd creates cgroups at the root of each hierarchy. In the sandbox, that root is a new cgroup.
The sandbox has no network but its own loopback, and all its processes end with the program.
"""

import os
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from etcdscope_lab.children import leash
from etcdscope_lab.kubeadm.cluster import CORES

CGROUPS: Final = Path("/sys/fs/cgroup")
REMOVAL_SECONDS: Final = 60.0
_JOIN: Final = 'until [ "$1" = -- ]; do echo $$ >"$1/cgroup.procs"; shift; done; shift; exec "$@"'
_NAMESPACES: Final = ("--net", "--mount", "--pid", "--mount-proc", "--kill-child")


def run_in_sandbox(argv: Sequence[str], environ: Mapping[str, str]) -> int:
    """Return the program's exit code. Needs root."""
    with ExitStack() as stack:
        cgroups = [parent / f"etcdscope-sandbox-{os.getpid()}" for parent in _parents()]
        for cgroup in cgroups:
            cgroup.mkdir()
            stack.callback(_remove, cgroup)
            _configure(cgroup)
        join = ("sh", "-ec", _JOIN, "join", *map(str, cgroups), "--")
        enter = ("unshare", "--cgroup", "bash", str(Path(__file__).with_name("sandbox.sh")))
        command = [*leash(), "unshare", *_NAMESPACES, *join, *enter, *argv]
        return subprocess.run(command, env=environ, check=False).returncode


def _parents() -> Iterator[Path]:
    """Yield a cgroup of each hierarchy: that of this process, so that its limits still apply."""
    if (CGROUPS / "cgroup.controllers").exists():
        yield CGROUPS  # in version 2, only the root can have both processes and controlled children
        return
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, own = line.split(":", 2)
        hierarchy = CGROUPS / (controllers.removeprefix("name=") or "unified")
        if hierarchy.exists():
            yield hierarchy / own.lstrip("/")


def _configure(cgroup: Path) -> None:
    for name in ("cpuset.cpus", "cpuset.mems"):  # empty at first, which admits no process
        if (cgroup.parent / name).exists():
            (cgroup / name).write_text((cgroup.parent / name).read_text())
    # By default, a whole node would get the share of one process on a busy machine.
    for name, of_one_core in (("cpu.shares", 1024), ("cpu.weight", 100)):
        if (cgroup / name).exists():
            (cgroup / name).write_text(str(of_one_core * CORES))


def _remove(cgroup: Path) -> None:
    """Remove a tree of cgroups, as soon as the kernel has ended their processes."""
    deadline = time.monotonic() + REMOVAL_SECONDS
    while cgroup.exists():
        try:
            for folder, _, _ in os.walk(cgroup, topdown=False):
                Path(folder).rmdir()
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)
