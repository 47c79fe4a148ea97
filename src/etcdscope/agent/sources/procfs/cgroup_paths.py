"""Finds the directories of a process's cgroups, also from within a cgroup namespace.

Linux shows both the path of a cgroup and the root of a mount relative to the reader's namespace
(cgroup_namespaces(7)). "/" can thus be a container with limits, and a path can begin with "/..".
"""

import glob
from collections.abc import Mapping
from pathlib import PurePath
from typing import Final, NamedTuple

from etcdscope.agent.sources.procfs.files import Files

UNIFIED: Final = ""
_CONTROLLERS: Final = (UNIFIED, "cpu", "memory", "blkio")

# For each controller, or UNIFIED for v2: the cgroup's directory, and then those of its visible
# parents. There are none if the cgroup cannot be found. The machine's root is left out, because it
# has no limits, and its pressure is the machine's.
Cgroups = Mapping[str, tuple[str, ...]]


class _Mount(NamedTuple):
    """``root``: the cgroup that is at the mount point."""

    point: str
    root: str
    controllers: tuple[str, ...]


def cgroup_directories(files: Files, pid: int, proc_cgroup: bytes) -> Cgroups:
    """Of etcdscope's mounts and those of the process, the one that shows most parents counts."""
    mounts = [*_mounts(files, "self"), *_mounts(files, pid, f"{files.proc}/{pid}/root")]
    cgroups: dict[str, tuple[str, ...]] = {}
    for controller, path in _paths(proc_cgroup).items():
        views = (
            _with_parents(files, directory, mount)
            for mount in mounts
            if controller in mount.controllers
            for directory in _named(mount, path) or _unnamed(mount, path)
            if b"%d" % pid in files.read(f"{directory}/cgroup.procs").split()
        )
        if (view := max(views, key=len, default=())) or path != "/":
            cgroups[controller] = view
    return cgroups


def directories_of(cgroups: Cgroups, controller: str) -> tuple[str, ...]:
    """A controller is in the hierarchy of v2 unless it has one of v1."""
    return cgroups.get(controller, cgroups.get(UNIFIED, ()))


def _paths(proc_cgroup: bytes) -> dict[str, str]:
    lines = (line.split(":", 2) for line in proc_cgroup.decode(errors="replace").splitlines())
    return {
        controller: path
        for _, controllers, path in lines
        for controller in controllers.split(",")
        if controller in _CONTROLLERS
    }


def _mounts(files: Files, pid: int | str, prefix: str = "") -> list[_Mount]:
    """Return the mounts of cgroups that no later one hides (proc_pid_mountinfo(5))."""
    mounts: dict[str, _Mount] = {}
    for line in files.read(f"{files.proc}/{pid}/mountinfo").decode(errors="replace").splitlines():
        before, _, after = line.partition(" - ")
        mount_fields, fs_fields = before.split(), after.split()
        if len(mount_fields) > 4 and len(fs_fields) > 2 and fs_fields[0] in ("cgroup", "cgroup2"):
            root, point = mount_fields[3:5]
            controllers = fs_fields[2].split(",") if fs_fields[0] == "cgroup" else [UNIFIED]
            mounts[point] = _Mount(prefix + point, root, tuple(controllers))
    return [*mounts.values()]


def _named(mount: _Mount, path: str) -> list[str]:
    """Return the directory of a path, if that leads down from the root of the mount."""
    if not PurePath(path).is_relative_to(mount.root):
        return []
    below = PurePath(path).relative_to(mount.root)
    return [] if ".." in below.parts else [str(mount.point / below)]


def _unnamed(mount: _Mount, path: str) -> list[str]:
    """Return the candidates in a mount from above the namespace, whose parents have no names."""
    root, parts = PurePath(mount.root).parts[1:], PurePath(path).parts[1:]
    levels = len(root) - parts.count("..")
    if set(root) != {".."} or levels <= 0:
        return []
    names = (glob.escape(name) for name in parts if name != "..")
    pattern = PurePath(glob.escape(mount.point), *["*"] * levels, *names)
    return [directory.rstrip("/") for directory in glob.glob(f"{pattern}/")]


def _up_to(mount: _Mount, directory: str) -> tuple[str, ...]:
    own = PurePath(directory)
    return tuple(str(one) for one in (own, *own.parents) if one.is_relative_to(mount.point))


def _with_parents(files: Files, directory: str, mount: _Mount) -> tuple[str, ...]:
    """In v2, only the machine's root lacks cgroup.events. In v1, only it has the other file."""
    if UNIFIED in mount.controllers:
        is_root = not files.read(f"{mount.point}/cgroup.events")
    else:
        is_root = bool(files.read(f"{mount.point}/cgroup.sane_behavior"))
    return _up_to(mount, directory)[: -1 if is_root else None]
