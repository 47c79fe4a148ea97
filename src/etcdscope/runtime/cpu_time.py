"""What the kernel's scheduler has counted for one of the agent's threads."""

import os
from typing import NamedTuple


class CpuTime(NamedTuple):
    """Seconds on a CPU, and seconds of waiting for one, which includes throttling."""

    running: float
    waiting: float


def cpu_time(task: str = "/proc/thread-self") -> CpuTime | None:
    """Return the totals of a thread, or None if the system does not keep them."""
    try:
        file = os.open(f"{task}/schedstat", os.O_RDONLY | os.O_CLOEXEC)
        try:
            running, waiting, _ = os.read(file, 128).split()
        finally:
            os.close(file)
        return CpuTime(int(running) / 1e9, int(waiting) / 1e9)
    except (OSError, ValueError):
        return None
