"""The kernel's books: what a process has used."""

import re
import time
from pathlib import Path

# Before a command: it sees no other process, as if it ran on another host. Needs root.
WITHOUT_PROC = ("unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "sh")


def cpu_seconds(pid: int) -> float:
    """Return the CPU that a process has had: user and system, of all its threads."""
    # The clock of clock_getcpuclockid(3), which Python lacks. /proc counts only hundredths.
    return time.clock_gettime(~pid << 3 | 2)


def resident_mb(pid: int) -> float:
    """Return its resident memory in MB, 10^6 bytes."""
    return kb(Path(f"/proc/{pid}/smaps_rollup").read_text(), "Rss")


def peak_mb(pid: int) -> float:
    """Return the most resident memory that it ever had, in MB, 10^6 bytes."""
    return kb(Path(f"/proc/{pid}/status").read_text(), "VmHWM")


def kb(text: str, name: str) -> float:
    """Return a line ``Name: 12 kB`` in MB, 10^6 bytes."""
    found = re.search(rf"^{name}:\s+(\d+) kB", text, re.MULTILINE)
    assert found
    return int(found[1]) * 1024 / 1e6
