"""The CPU, memory and disk writes that a process has used, as the kernel counts them."""

import os
import re
import time
from collections.abc import Sequence
from math import nan
from pathlib import Path
from statistics import linear_regression

# Before a command: it sees no other process, as if it ran on another host. Needs root.
WITHOUT_PROC = ("unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "sh")
# A day at this rate is what the agent may take at all.
MOST_MB_PER_HOUR = 10.0
SETTLED_SECONDS = 1000.0  # until the agent's windows and caches are full


def cpu_seconds(pid: int) -> float:
    """Return the CPU that a process has had: user and system, of all its threads."""
    # The clock of clock_getcpuclockid(3), which Python lacks. /proc counts only hundredths.
    return time.clock_gettime(~pid << 3 | 2)


def idle_seconds() -> float:
    """Return how long the cores that this process may use have been idle, on average."""
    cores = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    lines = map(str.split, Path("/proc/stat").read_text().splitlines())
    ticks = sum(int(words[4]) + int(words[5]) for words in lines if words[0] in cores)
    return ticks / os.sysconf("SC_CLK_TCK") / len(cores)


def resident_mb(pid: int) -> float:
    """Return its resident memory in MB, 10^6 bytes."""
    return _megabytes(Path(f"/proc/{pid}/smaps_rollup").read_text(), "Rss")


def proportional_mb(pid: int) -> float:
    """Return its PSS in MB: resident memory, with each shared page divided among its users."""
    return _megabytes(Path(f"/proc/{pid}/smaps_rollup").read_text(), "Pss")


def written_mb(pid: int) -> float:
    """Return the MB that it has sent to block devices, in whole pages. A tmpfs counts nothing."""
    counters = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    return (int(counters["write_bytes"]) - int(counters["cancelled_write_bytes"])) / 1e6


def peak_mb(pid: int) -> float:
    """Return the most resident memory that it ever had, in MB, 10^6 bytes."""
    return _megabytes(Path(f"/proc/{pid}/status").read_text(), "VmHWM")


def mb_per_hour(samples: Sequence[tuple[float, float]], since: float) -> float:
    """Return the slope of the later samples, each seconds and MB; NaN if there are too few."""
    later = [(at, mb) for at, mb in samples if at > since]
    return 3600 * linear_regression(*zip(*later, strict=True)).slope if later[2:] else nan


def _megabytes(text: str, name: str) -> float:
    """Return a line ``Name: 12 kB`` in MB, 10^6 bytes."""
    found = re.search(rf"^{name}:\s+(\d+) kB", text, re.MULTILINE)
    assert found
    return int(found[1]) * 1024 / 1e6
