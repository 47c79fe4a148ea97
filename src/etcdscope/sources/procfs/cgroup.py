"""Reads the resource limits and usage of a process from cgroup v1 and v2."""

from collections.abc import Iterator, Mapping
from pathlib import PurePath

from etcdscope.model import signal as signals
from etcdscope.model.reading import Observation
from etcdscope.sources.procfs.files import Files, parse_counters
from etcdscope.sources.procfs.pressure import stall_seconds

CGROUP = "cgroup"
UNIFIED = ""
# cgroup v1 reports "no limit" as the largest possible number of whole pages, which is above this.
_NO_LIMIT_BYTES = 1 << 60
# The files with the limit and the usage, and the reclaimable parts in memory.stat.
_MEMORY_V1 = (
    "memory.limit_in_bytes",
    "memory.usage_in_bytes",
    ("total_active_file", "total_inactive_file"),
)
_MEMORY_V2 = ("memory.max", "memory.current", ("active_file", "inactive_file", "slab_reclaimable"))


def cgroup_directories(files: Files, proc_cgroup: bytes) -> dict[str, str]:
    """Map each controller in /proc/PID/cgroup to its directory. The key for v2 is UNIFIED."""
    mounts = _mounts(files.read(f"{files.proc}/self/mountinfo"))  # in etcdscope's namespace
    directories: dict[str, str] = {}
    for line in proc_cgroup.decode(errors="replace").splitlines():
        _, controllers, path = line.split(":", 2)
        if path == "/":
            continue  # the root cgroup has no limits, and its pressure equals the machine's
        for controller in controllers.split(","):
            if controller in mounts:
                directories[controller] = _directory(*mounts[controller], path)
    return directories


def own_throttled_seconds(files: Files) -> float:
    """Return for how long the CPU limits of the agent's cgroup and its parents have held it."""
    mounts, seconds = _mounts(files.read(f"{files.proc}/self/mountinfo")), 0.0
    for line in files.read(f"{files.proc}/self/cgroup").decode(errors="replace").splitlines():
        _, controllers, path = line.split(":", 2)
        for controller in {"cpu", UNIFIED}.intersection(controllers.split(","), mounts):
            root, mount = mounts[controller]
            own = PurePath(_directory(root, mount, path))
            for directory in (d for d in (own, *own.parents) if d.is_relative_to(mount)):
                stat = dict(parse_counters(files.read(f"{directory}/cpu.stat")))
                seconds += stat.get("throttled_usec", 0) / 1e6 + stat.get("throttled_time", 0) / 1e9
    return seconds


def _directory(root: str, mount: str, path: str) -> str:
    """Return a cgroup's directory, allowing for a mount of only part of the hierarchy."""
    relative = path.removeprefix(root) if root != "/" else path
    return mount + ("" if relative == "/" else relative)


def _mounts(mountinfo: bytes) -> dict[str, tuple[str, str]]:
    """Return root and mount point of each controller's tree (proc_pid_mountinfo(5))."""
    mounts: dict[str, tuple[str, str]] = {}
    for line in mountinfo.decode(errors="replace").splitlines():
        before, _, after = line.partition(" - ")
        mount_fields, fs_fields = before.split(), after.split()
        if len(mount_fields) < 5 or len(fs_fields) < 3:
            continue
        if fs_fields[0] == "cgroup2":
            mounts.setdefault(UNIFIED, (mount_fields[3], mount_fields[4]))
        elif fs_fields[0] == "cgroup":
            for option in fs_fields[2].split(","):
                mounts.setdefault(option, (mount_fields[3], mount_fields[4]))
    return mounts


def cgroup_observations(files: Files, directories: Mapping[str, str]) -> Iterator[Observation]:
    """Yield limits, throttling, memory, OOM kills and pressure."""
    if v2_directory := directories.get(UNIFIED):
        yield from _cpu_v2(files, v2_directory)
        yield from _memory_v2(files, v2_directory)
        for resource in ("cpu", "io", "memory"):
            if (
                seconds := stall_seconds(files.read(f"{v2_directory}/{resource}.pressure"))
            ) is not None:
                yield Observation(signals.CGROUP_PRESSURE, seconds, resource)
    if v1_directory := directories.get("cpu"):
        yield from _cpu_v1(files, v1_directory)
    if v1_directory := directories.get("memory"):
        yield from _memory_v1(files, v1_directory)


def _cpu_v2(files: Files, directory: str) -> Iterator[Observation]:
    quota, _, period = files.read(f"{directory}/cpu.max").partition(b" ")
    if quota.isdigit():
        yield Observation(signals.CPU_LIMIT, int(quota) / int(period))
        stat = dict(parse_counters(files.read(f"{directory}/cpu.stat")))
        yield from _throttling(stat, stat.get("throttled_usec", 0) / 1e6)


def _cpu_v1(files: Files, directory: str) -> Iterator[Observation]:
    quota = _parse_int(files.read(f"{directory}/cpu.cfs_quota_us"))
    period = _parse_int(files.read(f"{directory}/cpu.cfs_period_us"))
    if quota > 0 and period > 0:
        yield Observation(signals.CPU_LIMIT, quota / period)
        stat = dict(parse_counters(files.read(f"{directory}/cpu.stat")))
        yield from _throttling(stat, stat.get("throttled_time", 0) / 1e9)


def _throttling(stat: Mapping[str, int], seconds: float) -> Iterator[Observation]:
    yield Observation(signals.CPU_THROTTLED, seconds)
    yield Observation(signals.CPU_PERIODS, float(stat.get("nr_periods", 0)))
    yield Observation(signals.CPU_PERIODS_THROTTLED, float(stat.get("nr_throttled", 0)))


def _memory_v2(files: Files, directory: str) -> Iterator[Observation]:
    events = dict(parse_counters(files.read(f"{directory}/memory.events")))
    if "oom_kill" in events:
        yield Observation(signals.OOM_KILLS, float(events["oom_kill"]), CGROUP)
    yield from _memory(memory_of(files, directory, is_v1=False))


def _memory_v1(files: Files, directory: str) -> Iterator[Observation]:
    events = dict(parse_counters(files.read(f"{directory}/memory.oom_control")))
    if "oom_kill" in events:
        yield Observation(signals.OOM_KILLS, float(events["oom_kill"]), CGROUP)
    yield from _memory(memory_of(files, directory, is_v1=True, inherits=True))


def memory_of(
    files: Files, directory: str, *, is_v1: bool, inherits: bool = False
) -> tuple[float, float] | None:
    """Return usage and limit if there is a limit, without cached files, which can be reclaimed.

    ``inherits``: in v1, a lower limit of a parent counts too.
    """
    limit_file, usage_file, cached = _MEMORY_V1 if is_v1 else _MEMORY_V2
    limit = _parse_int(files.read(f"{directory}/{limit_file}"))
    if not (inherits or 0 < limit < _NO_LIMIT_BYTES):
        return None
    stat = dict(parse_counters(files.read(f"{directory}/memory.stat")))
    if inherits:
        limit = min(limit, stat.get("hierarchical_memory_limit", limit))
    used = _parse_int(files.read(f"{directory}/{usage_file}"))
    used -= sum(stat.get(name, 0) for name in cached)
    return (float(used), float(limit)) if 0 < limit < _NO_LIMIT_BYTES and used >= 0 else None


def _memory(usage: tuple[float, float] | None) -> Iterator[Observation]:
    if usage:
        yield Observation(signals.MEMORY_USED, usage[0], CGROUP)
        yield Observation(signals.MEMORY_LIMIT, usage[1], CGROUP)


def _parse_int(text: bytes) -> int:
    text = text.strip()
    return int(text) if text.lstrip(b"-").isdigit() else 0
