"""Reads the state, CPU time, file descriptors and written bytes of one process."""

import os
from collections.abc import Iterator
from functools import cache

from msgspec import Struct

from etcdscope.agent.sources.procfs.files import Files, parse_counters
from etcdscope.model.reading import Observation
from etcdscope.model.signal import (
    PROC_CPU,
    PROC_FDS,
    PROC_FDS_LIMIT,
    PROC_PID,
    PROC_STATE,
    PROC_WRITTEN,
    THREADS_BLOCKED,
)

OPEN_FILES = "open files"
WRITTEN = "bytes written"
# A Go program has a thread for each core, and a few more.
MAX_THREADS = 64
KERNEL_THREAD_FLAG = 0x00200000  # PF_KTHREAD in include/linux/sched.h


class Stat(Struct, frozen=True):
    """Fields of /proc/PID/stat. ``started`` is in clock ticks since boot."""

    state: str
    started: int
    kernel: bool  # whether the process is a kernel thread
    cpu_ticks: int


def read_stat(files: Files, path: str) -> Stat | None:
    fields = files.read(f"{path}/stat").rpartition(b")")[2].split()
    if len(fields) < 20 or fields[0] in (b"Z", b"X"):
        return None
    is_kernel = bool(int(fields[6]) & KERNEL_THREAD_FLAG)
    return Stat(fields[0].decode(), int(fields[19]), is_kernel, int(fields[11]) + int(fields[12]))


def process_observations(files: Files, pid: int, state: str) -> Iterator[Observation]:
    yield Observation(PROC_PID, float(pid))
    yield Observation(PROC_STATE, state)
    yield Observation(THREADS_BLOCKED, float(_count_blocked_threads(files, pid)))
    if stat := read_stat(files, f"{files.proc}/{pid}"):
        yield Observation(PROC_CPU, stat.cpu_ticks / ticks_per_second())
    limit = _open_files_limit(files.of(pid, "limits", OPEN_FILES))
    if open_count := count_descriptors(files, pid) or _list_descriptors(files, pid, limit):
        yield Observation(PROC_FDS, float(open_count))
    if limit:
        yield Observation(PROC_FDS_LIMIT, limit)
    if (written := bytes_written(files, pid, WRITTEN)) is not None:
        yield Observation(PROC_WRITTEN, float(written))


def _count_blocked_threads(files: Files, pid: int) -> int:
    directory = f"{files.proc}/{pid}/task"
    threads = files.names(directory, limit=MAX_THREADS)
    stats = (read_stat(files, f"{directory}/{name}") for name in threads)
    return sum(1 for thread in stats if thread and thread.state == "D")


def count_descriptors(files: Files, pid: int) -> int | None:
    """Return the number of open descriptors, which Linux 6.2 and later report as a size."""
    directory = files.stat(f"{files.proc}/{pid}/fd", OPEN_FILES)
    return directory.st_size or None if directory else None


def _list_descriptors(files: Files, pid: int, limit: float) -> int:
    """Count them one by one on an older kernel, but only if their table is nearly at the limit."""
    table_size = dict(parse_counters(files.of(pid, "status"), colon=True)).get("FDSize", 0)
    return len(files.names(f"{files.proc}/{pid}/fd")) if 0 < limit / 2 < table_size else 0


def _open_files_limit(limits: bytes) -> float:
    for line in limits.splitlines():
        if line.startswith(b"Max open files"):
            soft = line.split()[3]
            return float(soft) if soft.isdigit() else 0.0
    return 0.0


def bytes_written(files: Files, pid: int, description: str = "") -> int | None:
    """Return the bytes that the process has written to disk, or None without permission."""
    return dict(parse_counters(files.of(pid, "io", description), colon=True)).get("write_bytes")


@cache
def ticks_per_second() -> int:
    return os.sysconf("SC_CLK_TCK")
