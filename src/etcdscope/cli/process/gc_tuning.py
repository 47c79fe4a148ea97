"""Garbage collection that costs a calm agent nothing, and bounds the memory of a troubled one.

The windows of many clusters are large, always young, and hold no cycles: a collection stops the
agent for 2 ms a cluster, and in calm finds nothing. But a TLS connection that fails can leave a
cycle of few objects with large buffers, and an outage brings many of them.
"""

import asyncio
import gc
import resource
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

# Young objects are collected when there are so many more of them.
YOUNG: Final = 20_000
NEVER: Final = 1_000_000
# All objects are collected after so many seconds, at least and at most.
OFTEN, SELDOM = 5.0, 600.0
# Early, if the memory has grown by this factor; and again, if that found more objects than this.
# An outage also fills the windows, so a fleet's long collection waits for more growth.
GROWN, GROWN_PER_SECOND = 1.15, 1.0
WORTHWHILE: Final = 500
# But only after so many times its duration: a long collection makes polls fail, which leaves more.
PAUSE: Final = 100


def collect() -> None:
    """Collect garbage from now on; needs a running event loop."""
    gc.set_threshold(YOUNG, NEVER)
    gc.enable()
    collect_all(_collect_and_release, _resident)
    _keep_young_few()


def _keep_young_few() -> None:
    """Let objects grow old unsearched, or the first collection of an outage would search all."""
    gc.freeze()
    asyncio.get_running_loop().call_later(OFTEN, _keep_young_few)


def _collect_and_release() -> int:
    """Collect all garbage, return its memory to the system, and return the number of objects.

    glibc keeps freed pages. They would count towards the next threshold, which would then rise with
    every collection.
    """
    gc.unfreeze()
    found = gc.collect()
    with suppress(ImportError, AttributeError, OSError):  # only glibc has malloc_trim
        import ctypes

        ctypes.CDLL(None).malloc_trim(0)
    return found


def collect_all(run: Callable[[], int], memory: Callable[[], int]) -> None:
    """Call `run`, which returns how many objects it found, whenever that is due."""
    loop = asyncio.get_running_loop()

    def look(due: float, most_memory: float) -> None:
        if loop.time() >= due or memory() > most_memory:
            began, found = loop.time(), run()
            took = loop.time() - began
            due = began + (PAUSE * took if found > WORTHWHILE else SELDOM)
            most_memory = (GROWN + GROWN_PER_SECOND * took) * memory()
        loop.call_later(OFTEN, look, due, most_memory)

    look(loop.time() + SELDOM, GROWN * memory())


def _resident() -> int:
    """Return the resident memory in any unit; without /proc its peak, maybe the parent's."""
    try:
        return int(Path("/proc/self/statm").read_bytes().split()[1])
    except OSError:
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
