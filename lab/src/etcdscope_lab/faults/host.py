"""Faults of the host: file descriptors, memory, full and busy disks."""

import asyncio
import contextlib
import os
import resource
import shutil
import sys
from asyncio import StreamWriter
from pathlib import Path
from typing import Final

from etcdscope_lab.children import end, run, spawn, which
from etcdscope_lab.faults.machine import CGROUPS, cgroup_home, release
from etcdscope_lab.gateway import after, encoded
from etcdscope_lab.injection import Injection, fault
from etcdscope_lab.member import LabMember
from etcdscope_lab.network import CLIENT_PORT
from etcdscope_lab.spec import MIB, HostUnsupported, LabError

# ---- file descriptors

# Connections beyond the limit: the kernel accepts them although the process has no descriptors.
EXTRA: Final = 20


@fault("descriptors", target="follower", limit=200, share=1.0)
async def descriptors(on: Injection) -> None:
    """Lower the descriptor limit of the target, and open connections until `share` of it is used.

    etcd exits at its next purge of old files (every 30 s) if it cannot open a directory; heal
    starts it.
    """
    for member in on.targets:
        if not member.pid:
            raise LabError(f"{member.name} is not running: heal it first")
        await _use_up(on, member, member.pid)
    on.begins()


async def _use_up(on: Injection, member: LabMember, pid: int) -> None:
    limit, share = int(on.number("limit")), on.number("share")
    before = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (limit, before[1]))
    on.undo.push_async_callback(member.start)
    on.undo.callback(_restore, pid, before)
    held: list[StreamWriter] = []
    on.undo.callback(_close, held)
    wanted = int(share * limit) - _open_files(pid) + (EXTRA if share >= 1 else 0)
    for _ in range(wanted):
        _, writer = await asyncio.open_connection(member.address, CLIENT_PORT)
        held.append(writer)


def _open_files(pid: int) -> int:
    return len(os.listdir(f"/proc/{pid}/fd"))  # noqa: PTH208 (names alone are counted)


def _restore(pid: int, before: tuple[int, int]) -> None:
    with contextlib.suppress(ProcessLookupError):
        resource.prlimit(pid, resource.RLIMIT_NOFILE, before)


def _close(held: list[StreamWriter]) -> None:
    for writer in held:
        writer.close()


# ---- memory

LARGE: Final = b"/lab/large/"
VALUE_BYTES: Final = MIB // 2
AT_A_TIME: Final = 8
ROUNDS: Final = 40


@fault("memory-limit", target="follower", needs="cgroup", bytes=160 * MIB, values=32)
async def memory_limit(on: Injection) -> None:
    """Limit the target's memory, and read large ranges from it until the OOM killer ends it.

    This writes `values` values of 512 KiB first. Heal starts the member and deletes them.
    """
    on.undo.push_async_callback(_delete_large, on)
    for key in range(int(on.number("values"))):
        await _put_large(on, key)
    for member in on.targets:
        if member.pid:
            on.undo.push_async_callback(member.start)
            await asyncio.to_thread(_limit_memory, on, member, member.pid)
    on.begins()
    for member in on.targets:
        await _read_until_killed(on, member)


def _limit_memory(on: Injection, member: LabMember, pid: int) -> None:
    group = CGROUPS / "memory" / f"etcdscope-lab-{on.lab.lab_id}-{member.name}"
    one = (CGROUPS / "memory" / "memory.limit_in_bytes").exists()
    if not one:
        group = CGROUPS / group.name
    on.lab.cleanup.add_cgroup(group)
    try:
        home = group.parent / cgroup_home(pid, "memory" if one else "")
        if not one:
            with contextlib.suppress(OSError):
                (group.parent / "cgroup.subtree_control").write_text("+memory")
        group.mkdir()
        on.undo.callback(release, group, home)
        name = "memory.limit_in_bytes" if one else "memory.max"
        (group / name).write_text(str(int(on.number("bytes"))))
        (group / "cgroup.procs").write_text(str(pid))
    except OSError as error:
        raise HostUnsupported(
            f"memory-limit cannot create a cgroup ({error}): start the lab as root"
        ) from error


async def _read_until_killed(on: Injection, member: LabMember) -> None:
    for _ in range(ROUNDS):
        if not member.running:
            return
        reads = (_read_all(on, member) for _ in range(AT_A_TIME))
        await asyncio.gather(*reads)
    raise LabError(f"{member.name} stays within its memory limit; write fewer bytes")


async def _read_all(on: Injection, member: LabMember) -> None:
    with contextlib.suppress(LabError):  # it may be killed before it responds
        await on.lab.call(
            "kv/range",
            member=member.name,
            key=encoded(LARGE),
            range_end=encoded(after(LARGE)),
            serializable=True,
        )


async def _put_large(on: Injection, key: int) -> None:
    value = encoded(os.urandom(VALUE_BYTES))
    await on.lab.call("kv/put", key=encoded(LARGE + f"{key:04}".encode()), value=value)


async def _delete_large(on: Injection) -> None:
    await on.lab.call("kv/deleterange", key=encoded(LARGE), range_end=encoded(after(LARGE)))


# ---- disks

SEGMENTS_BYTES: Final = 3 * 64 * MIB


FILL_TRIES: Final = 10


@fault("disk-full", target="follower", needs="namespaces", bytes=320 * MIB, left=0, ends=False)
async def disk_full(on: Injection) -> None:
    """Move the target's data to a file system of `bytes` bytes, and fill all but `left` of it.

    This restarts the target. On a full disk, etcd runs until its WAL or database needs more space
    than it has allocated; `ends` writes keys until then. Heal moves the data back.
    """
    for member in on.targets:
        if not member.running:
            raise LabError(f"{member.name} is not running: heal it first")
        await _move_to_small_disk(on, member)
    await on.lab.ready()
    on.begins()
    for member in on.targets:
        await asyncio.to_thread(_fill, member.data_dir / "filler", int(on.number("left")))
    if on.options["ends"]:
        on.undo.push_async_callback(_delete_large, on)
        await _write_until_exit(on)


@fault(
    "disk-filling",
    target="follower",
    needs="namespaces",
    bytes=4_096 * MIB,
    left=2_400 * MIB,
    bytes_per_s=9 * MIB,
)
async def disk_filling(on: Injection) -> None:
    """Like disk-full, then use up the `left` bytes at bytes_per_s. The disk is held in memory."""
    for member in on.targets:
        await _move_to_small_disk(on, member)
    await on.lab.ready()
    for member in on.targets:
        filler = member.data_dir / "filler"
        await asyncio.to_thread(_fill, filler, int(on.number("left")))
        on.background(_grow(filler, int(on.number("bytes_per_s"))))
    on.begins()


async def _grow(filler: Path, bytes_per_s: int) -> None:
    loop = asyncio.get_running_loop()
    due = loop.time()
    with filler.open("ab") as file, contextlib.suppress(OSError):  # until the disk is full
        while True:
            os.posix_fallocate(file.fileno(), file.seek(0, os.SEEK_END), bytes_per_s)
            due += 1.0  # a busy machine must not lower the rate
            await asyncio.sleep(due - loop.time())


async def _write_until_exit(on: Injection) -> None:
    """Fill the present WAL segment and the next, which etcd has preallocated (64 MiB each)."""
    for key in range(SEGMENTS_BYTES // VALUE_BYTES):
        if not any(member.running for member in on.targets):
            return
        await _put_large(on, key)
    raise LabError("disk-full: etcd is still writing; use a smaller disk")


async def _move_to_small_disk(on: Injection, member: LabMember) -> None:
    data, aside = member.data_dir, member.data_dir.with_suffix(".aside")
    mount, size = which("mount"), int(on.number("bytes"))
    if not mount:
        raise LabError("disk-full needs the program mount (Debian: mount)")
    await member.stop()
    on.undo.push_async_callback(member.start)
    await asyncio.to_thread(data.rename, aside)
    data.mkdir(mode=0o700)
    on.lab.cleanup.add_mount(data)
    on.undo.push_async_callback(_move_back, member, aside)
    await run((mount, "-t", "tmpfs", "-o", f"size={size},mode=0700", "etcdscope-lab", str(data)))
    await asyncio.to_thread(shutil.copytree, aside, data, dirs_exist_ok=True)
    await member.start()


async def _move_back(member: LabMember, aside: Path) -> None:
    """Move the data back to the first disk: the present data, if the small disk is mounted."""
    await member.stop()
    data = member.data_dir
    (data / "filler").unlink(missing_ok=True)
    if data.is_mount():
        await asyncio.to_thread(shutil.rmtree, aside)
        await asyncio.to_thread(shutil.copytree, data, aside)
        await run((which("umount") or "umount", "--lazy", str(data)))
    await asyncio.to_thread(shutil.rmtree, data)
    await asyncio.to_thread(aside.rename, data)


def _fill(filler: Path, left: int) -> None:
    with filler.open("wb") as file:
        for _ in range(FILL_TRIES):
            room = os.statvfs(filler.parent)
            size = room.f_bavail * room.f_frsize - left
            with contextlib.suppress(OSError):  # etcd was faster: it allocates its next WAL segment
                return os.posix_fallocate(file.fileno(), 0, max(size, 1))
    raise LabError(f"disk-full: {filler} could not be allocated")


# Writes and fsyncs one block after another, in a file of limited size.
_WRITER: Final = """
import os, sys
path, piece, most = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
block = os.urandom(piece)
file = os.open(path, os.O_WRONLY | os.O_CREAT, 0o600)
at = 0
while True:
    os.pwrite(file, block, at)
    os.fsync(file)
    at = (at + piece) % most
"""


@fault("disk-neighbour", target="leader", piece=4 * MIB, file=64 * MIB, writers=4)
async def disk_neighbour(on: Injection) -> None:
    """Start other processes that write and fsync to the disk with the members' data."""
    piece, most = int(on.number("piece")), int(on.number("file"))
    for i in range(int(on.number("writers"))):
        path = on.lab.directory / f"neighbour-{i}"
        argv = (sys.executable, "-I", "-S", "-c", _WRITER, str(path), str(piece), str(most))
        on.undo.callback(path.unlink, missing_ok=True)
        writer = await spawn(argv, lab_id=on.lab.lab_id, log=on.lab.directory / "neighbour.log")
        on.undo.push_async_callback(end, writer)
    on.begins()


KINDS = (descriptors, memory_limit, disk_full, disk_filling, disk_neighbour)
