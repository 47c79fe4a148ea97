"""Reads the memory and the pressure of a process's cgroup, in v1 and v2."""

from collections.abc import Iterator, Sequence

from etcdscope.agent.sources.procfs.cgroup_paths import UNIFIED, Cgroups, directories_of
from etcdscope.agent.sources.procfs.files import Files, parse_counters
from etcdscope.agent.sources.procfs.pressure import stall_seconds
from etcdscope.model import signal as signals
from etcdscope.model.reading import Observation

CGROUP = "cgroup"
# cgroup v1 reports "no limit" as the largest possible number of whole pages, which is above this.
_NO_LIMIT_BYTES = 1 << 60
# The file with the usage, and the reclaimable parts in memory.stat.
_USAGE_V1 = ("memory.usage_in_bytes", ("total_active_file", "total_inactive_file"))
_USAGE_V2 = ("memory.current", ("active_file", "inactive_file", "slab_reclaimable"))


def cgroup_observations(files: Files, cgroups: Cgroups) -> Iterator[Observation]:
    """Yield memory, OOM kills and pressure, and note a cgroup that cannot be found."""
    if any(cgroups.get(name, cgroups.get(UNIFIED)) == () for name in ("cpu", "memory")):
        files.denied.add(CGROUP)
    if unified := cgroups.get(UNIFIED):
        for resource in ("cpu", "io", "memory"):
            seconds = stall_seconds(files.read(f"{unified[0]}/{resource}.pressure"))
            if seconds is not None:
                yield Observation(signals.CGROUP_PRESSURE, seconds, resource)
    if directories := directories_of(cgroups, "memory"):
        yield from _memory(files, directories, is_v1="memory" in cgroups)


def _memory(files: Files, directories: Sequence[str], *, is_v1: bool) -> Iterator[Observation]:
    """The lowest limit counts, also if it is a parent's."""
    own = directories[0]
    events = _counters(files, own, "memory.oom_control" if is_v1 else "memory.events")
    if "oom_kill" in events:
        yield Observation(signals.OOM_KILLS, float(events["oom_kill"]), CGROUP)
    if is_v1:  # this includes the parents that are not visible
        inherited = _counters(files, own, "memory.stat").get("hierarchical_memory_limit", 0)
        limit = _lowest(memory_limit(files, own, is_v1=True), inherited)
    else:
        limit = _lowest(*(memory_limit(files, one, is_v1=False) for one in directories))
    if limit and (used := memory_used(files, own, is_v1=is_v1)) is not None:
        yield Observation(signals.MEMORY_USED, used, CGROUP)
        yield Observation(signals.MEMORY_LIMIT, limit, CGROUP)


def memory_limit(files: Files, directory: str, *, is_v1: bool) -> float:
    """Return the limit of one cgroup, or 0.

    Above memory.high, Linux stalls the processes instead of killing one, so they hardly reach
    memory.max. It is the limit once the cgroup has run into it.
    """
    if is_v1:
        return _lowest(_number(files, directory, "memory.limit_in_bytes"))
    high = _number(files, directory, "memory.high")
    has_throttled = high and _counters(files, directory, "memory.events").get("high")
    return _lowest(_number(files, directory, "memory.max"), high if has_throttled else 0)


def memory_used(files: Files, directory: str, *, is_v1: bool) -> float | None:
    """Return the usage without cached files, which can be reclaimed."""
    usage_file, cached = _USAGE_V1 if is_v1 else _USAGE_V2
    stat = _counters(files, directory, "memory.stat")
    used = _number(files, directory, usage_file) - sum(stat.get(name, 0) for name in cached)
    return float(used) if used >= 0 else None


def _lowest(*limits: float) -> float:
    return float(min((limit for limit in limits if 0 < limit < _NO_LIMIT_BYTES), default=0))


def _counters(files: Files, directory: str, name: str) -> dict[str, int]:
    return dict(parse_counters(files.read(f"{directory}/{name}")))


def _number(files: Files, directory: str, name: str) -> int:
    text = files.read(f"{directory}/{name}").strip()
    return int(text) if text.isdigit() else 0
