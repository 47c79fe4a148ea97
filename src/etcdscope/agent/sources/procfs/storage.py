"""Reads the free space, disk and leftover files of a member's data directory."""

import os
import stat
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from msgspec import Struct

from etcdscope.agent.sources.procfs.command import ConfiguredDirectories
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.model.reading import Observation
from etcdscope.model.signal import (
    DATA_MISSING,
    FS_BYTES,
    FS_FREE,
    FS_INODES,
    FS_INODES_FREE,
    FS_READ_ONLY,
    LEFTOVER_BYTES,
    LEFTOVER_FILES,
)

DATA, WAL = "data", "wal"
DIRECTORY = "data directory"
DEVICE = "block device"  # tmpfs and overlays have none
# Even large snapshot transfers and defragmentations take only minutes, so older temporary files are
# abandoned.
LEFTOVER_AGE_SECONDS = 600.0
# etcd keeps only five snapshots. If there are thousands of files anyway, the count is partial.
_MAX_FILES = 2_000


class DataPaths(Struct, frozen=True):
    """The paths at which etcdscope can read the data and WAL (or ""), and the WAL's disk."""

    data: str = ""
    wal: str = ""
    disk: str = ""


def resolve_data_paths(files: Files, pid: int, paths: ConfiguredDirectories) -> DataPaths:
    """Return where etcdscope can read a process's directories."""
    data = _readable_path(files, pid, paths.data_dir)
    wal = _readable_path(files, pid, paths.wal_dir) or data
    if not data:
        return DataPaths()
    wal_stat = files.stat(wal)
    disk = disk_of(files, wal_stat.st_dev) if wal_stat else ""
    return DataPaths(data, wal, disk)


def _readable_path(files: Files, pid: int, path: str) -> str:
    """Return the path at which etcdscope can read a directory of the process.

    The plain path is preferred because it outlives the process. If it means a different directory
    in the process's mount namespace, the path through /proc/PID/root is used. If the two cannot be
    compared, the plain path is trusted only for a process outside a container.
    """
    if not path:
        return ""
    proc_path = f"{files.proc}/{pid}/root{path}"
    via_proc, direct = files.stat(proc_path), files.stat(path)
    if via_proc is None:
        return path if direct and not _is_container(files.of(pid, "cgroup")) else ""
    same = direct and (direct.st_dev, direct.st_ino) == (via_proc.st_dev, via_proc.st_ino)
    return path if same else proc_path


def _is_container(cgroup: bytes) -> bool:
    markers = (b"kubepods", b"docker", b"containerd", b"libpod", b"crio", b"lxc")
    return any(marker in cgroup for marker in markers)


def disk_of(files: Files, device: int) -> str:
    """Return the whole disk or the volume of a file system, empty if it has none."""
    link = f"{files.sys}/dev/block/{os.major(device)}:{os.minor(device)}"
    return _whole_disk(files, link) or _disk_of_mount_source(files, device)


def _whole_disk(files: Files, link: str) -> str:
    parent, _, name = files.link(link).rpartition("/")
    return parent.rpartition("/")[2] if files.read(f"{link}/partition") else name


class DiskStack(NamedTuple):
    """``devices``: a device and all below it. ``physical``: the lowest of them."""

    devices: tuple[str, ...]
    physical: frozenset[str]


def disk_stack(files: Files, disk: str) -> DiskStack:
    """Follow a volume of LVM, dm-crypt, multipath or software RAID down to its disks."""
    devices, physical = [disk] if disk else [], set()
    for device in devices:  # the list grows meanwhile
        slaves = files.names(f"{files.sys}/block/{device}/slaves")
        below = {_whole_disk(files, f"{files.sys}/class/block/{name}") for name in slaves} - {""}
        devices += sorted(below.difference(devices))
        if not below:
            physical.add(device)
    return DiskStack(tuple(devices), frozenset(physical))


def _disk_of_mount_source(files: Files, device: int) -> str:
    """Return the disk of a file system with its own device number, such as btrfs."""
    wanted = f"{os.major(device)}:{os.minor(device)}"
    for line in files.read(f"{files.proc}/self/mountinfo").decode(errors="replace").splitlines():
        before, _, after = line.partition(" - ")
        mount_fields, fs_fields = before.split(), after.split()
        if (
            len(mount_fields) > 2
            and mount_fields[2] == wanted
            and len(fs_fields) > 1
            and fs_fields[1][:5] == "/dev/"
        ):
            source = files.stat(fs_fields[1])
            if source and stat.S_ISBLK(source.st_mode) and os.major(source.st_rdev):
                return disk_of(files, source.st_rdev)
    return ""


# --- free space --------------------------------------------------------------------------------


def space_observations(paths: DataPaths) -> Iterator[Observation]:
    """Yield the size and free space of the data file system, and of a separate WAL file system."""
    data = _statvfs(paths.data) if paths.data else None
    if data is None:
        return
    yield from _file_system_usage(data, DATA)
    wal = _statvfs(paths.wal) if paths.wal else None
    if wal and wal.f_fsid != data.f_fsid:
        yield from _file_system_usage(wal, WAL)


def _statvfs(path: str) -> os.statvfs_result | None:
    with suppress(OSError):  # /proc/PID/root disappears with the process
        return os.statvfs(path)
    return None


def _file_system_usage(usage: os.statvfs_result, key: str) -> Iterator[Observation]:
    if not usage.f_blocks:
        return
    yield Observation(FS_FREE, float(usage.f_bavail * usage.f_frsize), key)
    yield Observation(FS_BYTES, float(usage.f_blocks * usage.f_frsize), key)
    yield Observation(FS_READ_ONLY, float(bool(usage.f_flag & os.ST_RDONLY)), key)
    if usage.f_files:  # btrfs has no fixed number of inodes
        yield Observation(FS_INODES_FREE, float(usage.f_favail), key)
        yield Observation(FS_INODES, float(usage.f_files), key)


def wal_missing(files: Files, paths: DataPaths) -> Iterator[Observation]:
    """Yield whether an exited process's WAL is missing, as on an empty or wrong volume.

    Nothing is yielded for a container, whose files are visible only while its process runs.
    """
    if not paths.data or paths.wal.startswith(files.proc):
        return
    names = files.names(
        f"{paths.data}/member/wal" if paths.wal == paths.data else paths.wal, DIRECTORY
    )
    if DIRECTORY not in files.denied:
        yield Observation(DATA_MISSING, float(not any(name.endswith(".wal") for name in names)))


# --- leftover files ----------------------------------------------------------------------------

_KINDS = ("db.tmp", "snap.db", "broken", "tmp")


def leftover_observations(files: Files, data: str, now: float) -> Iterator[Observation]:
    """Yield the number and size of files left by failed snapshot transfers or defragmentations."""
    directory = f"{data}/member/snap"
    totals = {kind: [0.0, 0.0] for kind in _KINDS}
    names = files.names(directory, DIRECTORY, limit=_MAX_FILES)
    if not names:
        return
    for name in names:
        kind = leftover_kind(name)
        if (
            kind
            and (file_stat := files.stat(f"{directory}/{name}"))
            and _is_abandoned(file_stat, now)
        ):
            totals[kind][0] += file_stat.st_size
            totals[kind][1] += 1
    for kind, (size, count) in totals.items():
        yield Observation(LEFTOVER_BYTES, size, kind)
        yield Observation(LEFTOVER_FILES, count, kind)


def leftover_kind(name: str) -> str:
    """Return the kind of a leftover file, or an empty string for a file that etcd uses.

    The names come from server/storage/backend (db.tmp.*) and server/etcdserver/api/snap (*.snap.db,
    tmp*, *.broken).
    """
    if name.startswith("db.tmp."):
        return "db.tmp"
    if name.endswith(".snap.db"):
        return "snap.db"
    if name.endswith(".broken"):
        return "broken"
    return "tmp" if name.startswith("tmp") else ""


def _is_abandoned(file_stat: os.stat_result, now: float) -> bool:
    return now - file_stat.st_mtime > LEFTOVER_AGE_SECONDS
