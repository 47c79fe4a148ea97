"""A neighbour of etcd: `python -I -S neighbour_process.py NAME cpu|disk|memory ARGUMENT…`.

It imports only the standard library.
"""

import mmap
import os
import sys
import time
from itertools import count
from pathlib import Path

MIB = 1 << 20
FILE_MIB = 16


def spin() -> None:
    for _ in count():
        pass


def write(path: str) -> None:
    """Write past the page cache, as `dd oflag=direct` does."""
    block = mmap.mmap(-1, MIB)
    file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_DIRECT, 0o600)
    for number in count():
        os.pwrite(file, block, number % FILE_MIB * MIB)


def keep_filling(*arguments: str) -> None:
    """Start again after each kill by the kernel, as a service does."""
    parent = os.getpid()
    while os.fork():
        os.wait()
    fill(parent, *arguments)


def fill(parent: int, stat_file: str, limit: str, spare: str) -> None:
    """Hold so much memory that only ``spare`` bytes of the cgroup are left for cached files."""
    Path("/proc/self/oom_score_adj").write_text("1000")
    held: list[mmap.mmap] = []
    with Path(stat_file).open() as stat:
        while os.getppid() == parent:
            stat.seek(0)
            counters = dict(line.split() for line in stat)
            free = int(limit) - int(counters.get("total_rss") or counters["anon"]) - int(spare)
            if free > MIB:
                size = max(free // 4 // MIB, 1) * MIB
                held.append(mmap.mmap(-1, size, mmap.MAP_PRIVATE | mmap.MAP_POPULATE))
            elif free < -MIB and held:
                held.pop().close()
            time.sleep(0.05)


if __name__ == "__main__":
    _, name, work, *arguments = sys.argv
    Path("/proc/self/comm").write_text(name)
    if work == "cpu":
        spin()
    elif work == "disk":
        write(*arguments)
    else:
        keep_filling(*arguments)
