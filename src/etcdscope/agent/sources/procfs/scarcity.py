"""Reads the few counters that show whether the cores, memory or disk of a member are used up."""

import os
import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from etcdscope.agent.sources.procfs.cgroup import memory_limit, memory_used
from etcdscope.agent.sources.procfs.cgroup_paths import Cgroups, directories_of
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.process import MAX_THREADS, ticks_per_second
from etcdscope.agent.sources.procfs.process_table import stat_fields

_PROCESSOR_FIELD: Final = 36
_MAJOR_FAULTS_FIELD: Final = 9


# --- cores -------------------------------------------------------------------------------------


def idle_seconds(files: Files) -> dict[int, float]:
    """Return for how long each core has had nothing to run."""
    lines = (line.split() for line in files.read(f"{files.proc}/stat").splitlines()[1:])
    return {
        int(fields[0][3:]): (int(fields[4]) + int(fields[5])) / ticks_per_second()
        for fields in lines
        if len(fields) > 5 and fields[0].startswith(b"cpu")
    }


def allowed_cores(files: Files, pid: int) -> frozenset[int]:
    listed = re.search(rb"^Cpus_allowed_list:\s*([0-9,-]+)", files.of(pid, "status"), re.MULTILINE)
    spans = (span.split(b"-") for span in listed[1].split(b",")) if listed else ()
    return frozenset(core for span in spans for core in range(int(span[0]), int(span[-1]) + 1))


def run_queue_seconds(files: Files, pid: int) -> float | None:
    """Return for how long the threads of a process have waited for a core, if Linux counts it."""
    counters = (files.read(f"{thread}/schedstat").split() for thread in _threads(files, pid))
    waits = [int(fields[1]) for fields in counters if len(fields) > 2 and fields[0] != b"0"]
    return sum(waits) / 1e9 if waits else None


def runnable_threads(files: Files, pid: int) -> frozenset[tuple[str, bytes]]:
    """Return the threads that run or wait for a core, each with its counters.

    Linux counts a wait only when it ends. A thread that is in two results has waited all the time.
    """
    states = {thread: stat_fields(files, thread)[1][:1] for thread in _threads(files, pid)}
    runnable = (thread for thread, state in states.items() if state == [b"R"])
    counters = ((thread, files.read(f"{thread}/schedstat")) for thread in runnable)
    return frozenset(one for one in counters if one[1].split()[:1] not in ([], [b"0"]))


def share_on_cores(files: Files, pid: int, cores: frozenset[int]) -> float:
    """Return the share of a process's running threads that are on these cores."""
    stats = (stat_fields(files, thread)[1] for thread in _threads(files, pid))
    threads = [fields for fields in stats if len(fields) > _PROCESSOR_FIELD]
    running = [fields for fields in threads if fields[0] == b"R"] or threads
    there = sum(int(fields[_PROCESSOR_FIELD]) in cores for fields in running)
    return there / len(running) if running else 0.0


def _threads(files: Files, pid: int) -> Iterator[str]:
    directory = f"{files.proc}/{pid}/task"
    return (f"{directory}/{name}" for name in files.names(directory, limit=MAX_THREADS))


# --- memory ------------------------------------------------------------------------------------


class MemoryPool(NamedTuple):
    """Memory that a member shares. ``cgroup``: its directory, or "" for the whole host."""

    used: float
    capacity: float
    cgroup: str = ""


def memory_pools(files: Files, cgroups: Cgroups) -> Iterator[MemoryPool]:
    """Yield the member's cgroup and those above it, as far as they limit memory."""
    is_v1 = "memory" in cgroups
    for directory in directories_of(cgroups, "memory"):
        limit = memory_limit(files, directory, is_v1=is_v1)
        if limit and (used := memory_used(files, directory, is_v1=is_v1)) is not None:
            yield MemoryPool(used, limit, directory)


def pids_below(files: Files, cgroup: str) -> Iterator[int]:
    """Yield the processes of a cgroup's directory and of those below it."""
    for directory, _, _ in os.walk(cgroup):
        yield from map(int, files.read(f"{directory}/cgroup.procs").split())


def major_faults(files: Files, pid: int) -> float:
    _, fields = stat_fields(files, f"{files.proc}/{pid}")
    return float(fields[_MAJOR_FAULTS_FIELD]) if len(fields) > _MAJOR_FAULTS_FIELD else 0.0


def private_bytes(files: Files, pid: int, resident_bytes: int) -> float:
    """Return the resident memory without mapped files, which processes share and Linux reclaims."""
    pages = files.of(pid, "statm").split()
    resident, shared = (int(pages[1]), int(pages[2])) if len(pages) > 2 else (0, 0)
    return resident_bytes * (resident - shared) / resident if resident else 0.0


# --- disks -------------------------------------------------------------------------------------


class WriteLimit(NamedTuple):
    """A cgroup's limit a second, and its counter, both in bytes or both in writes."""

    limit: float
    total: float
    counts_writes: bool


def write_limits(files: Files, cgroups: Cgroups, disks: Iterable[str]) -> Iterator[WriteLimit]:
    """Yield the limits on the member's writes to these devices."""
    directories = directories_of(cgroups, "blkio")
    for disk in disks if directories else ():
        device = files.read(f"{files.sys}/block/{disk}/dev").strip()
        if "blkio" in cgroups:  # in v1, the limit of a parent does not apply
            yield from _write_limits_v1(files, directories[0], device)
        else:
            for directory in directories:
                yield from _write_limits_v2(files, directory, device)


def _write_limits_v1(files: Files, directory: str, device: bytes) -> Iterator[WriteLimit]:
    prefix = f"{directory}/blkio.throttle"
    for limits, totals in (("bps", "service_bytes"), ("iops", "serviced")):
        if limit := _number(files.read(f"{prefix}.write_{limits}_device"), device, b" "):
            total = _number(files.read(f"{prefix}.io_{totals}"), device, b" Write ")
            yield WriteLimit(limit, total, counts_writes=limits == "iops")


def _write_limits_v2(files: Files, directory: str, device: bytes) -> Iterator[WriteLimit]:
    maxima = files.read(f"{directory}/io.max")
    for key, counter in ((b"wbps", b"wbytes"), (b"wiops", b"wios")):
        if limit := _number(maxima, device, b" .*%b=" % key):
            total = _number(files.read(f"{directory}/io.stat"), device, b" .*%b=" % counter)
            yield WriteLimit(limit, total, counts_writes=key == b"wiops")


def _number(text: bytes, device: bytes, prefix: bytes) -> float:
    """Return the number in the device's line that follows the prefix, or 0."""
    found = text and re.search(b"^%b%b([0-9]+)" % (re.escape(device), prefix), text, re.MULTILINE)
    return float(found[1]) if found else 0.0
