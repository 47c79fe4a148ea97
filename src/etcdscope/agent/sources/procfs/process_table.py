"""Reads what all processes of this machine have used. It never reads a command line."""

import os
from collections import defaultdict
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.process import (
    KERNEL_THREAD_FLAG,
    bytes_written,
    ticks_per_second,
)

# A process takes 15 µs to read. On a larger machine, the newest ones are read.
MAX_PROCESSES: Final = 5_000
_MAX_DEPTH: Final = 64


class Process(NamedTuple):
    """``started``: in seconds since boot. The counters include the children that have exited."""

    name: str
    parent: int
    session: int
    started: float
    cpu_seconds: float
    resident_bytes: int
    written_bytes: int


class ProcessTable(NamedTuple):
    """All processes but the kernel's, by pid. ``has_writes``: their written bytes were read."""

    at: float
    uptime: float
    processes: Mapping[int, Process]
    has_writes: bool = False

    def age(self, pid: int) -> float:
        return max(self.uptime - self.processes[pid].started, 0.0)

    def same(self, pid: int, other: "ProcessTable") -> Process | None:
        """Return the process as the other table has it. Pids are reused."""
        found = other.processes.get(pid)
        return found if found and found.started == self.processes[pid].started else None


def stat_fields(files: Files, directory: str) -> tuple[str, list[bytes]]:
    """Return the name in a stat file, and its fields from the state on (proc_pid_stat(5))."""
    start, _, rest = files.read(f"{directory}/stat").rpartition(b")")
    return start.partition(b"(")[2].decode(errors="replace"), rest.split()


def read_table(files: Files, now: float, *, with_writes: bool) -> ProcessTable:
    ticks, page_bytes, processes = ticks_per_second(), os.sysconf("SC_PAGE_SIZE"), {}
    for pid in sorted(files.pids())[-MAX_PROCESSES:]:
        name, fields = stat_fields(files, f"{files.proc}/{pid}")
        if len(fields) > 21 and not int(fields[6]) & KERNEL_THREAD_FLAG:
            processes[pid] = Process(
                name,
                parent=int(fields[1]),
                session=int(fields[3]),
                started=int(fields[19]) / ticks,
                cpu_seconds=sum(map(int, fields[11:15])) / ticks,
                resident_bytes=int(fields[21]) * page_bytes,
                written_bytes=(bytes_written(files, pid) or 0) if with_writes else 0,
            )
    uptime = float(next(iter(files.read(f"{files.proc}/uptime").split()), 0))
    return ProcessTable(now, uptime, processes, with_writes)


def rates(
    before: ProcessTable, after: ProcessTable, counter: Callable[[Process], float]
) -> dict[int, float]:
    """Return by how much the counter of each process has grown a second, if it has.

    Linux adds the lifetime total of a child to its parent when it exits. The part that was counted
    before is subtracted, so short-lived children count for their parent, and nothing counts twice.
    """
    counted = defaultdict[int, float](float)
    for pid, process in before.processes.items():
        if not before.same(pid, after):
            counted[_surviving_ancestor(pid, before, after)] += counter(process)
    increases = {}
    for pid, process in after.processes.items():
        earlier = after.same(pid, before)
        if earlier or process.started >= before.uptime - 1.0:
            increases[pid] = counter(process) - (counter(earlier) if earlier else 0) - counted[pid]
    return {pid: grown / (after.at - before.at) for pid, grown in increases.items() if grown > 0}


def _surviving_ancestor(pid: int, before: ProcessTable, after: ProcessTable) -> int:
    for _ in range(_MAX_DEPTH):
        pid = before.processes[pid].parent
        if pid not in before.processes or before.same(pid, after):
            return pid
    return 0
