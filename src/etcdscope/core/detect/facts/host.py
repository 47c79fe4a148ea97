"""Evidence from a member's host: CPU, memory, disk and process."""

from etcdscope.model.finding import Evidence
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    CGROUP_PRESSURE,
    CPU_LIMIT,
    CPU_PERIODS,
    CPU_PERIODS_THROTTLED,
    CPU_STOLEN,
    CPUS,
    DISK_BUSY,
    DISK_NAME,
    DISK_WRITE_SECONDS,
    DISK_WRITES,
    PRESSURE,
    PROC_PID,
    PROC_STATE,
    THREADS_BLOCKED,
    Signal,
)
from etcdscope.model.timeseries.measurements import (
    NO_SAMPLES,
    TOO_FEW_SCRAPES,
    Measurements,
    Unknown,
)
from etcdscope.model.timeseries.window import Window

# This covers two polls at the normal interval.
HOST_LOOKBACK_SECONDS = 6.0
# A late agent may read a host only once in this time. A limit has not gone for that reason.
RARE_POLLS_SECONDS = 20.0
# Both are fractions of time. An idle host has a pressure below 0.01, and a busy host still works
# well below 0.1.
HIGH_PRESSURE_RATIO = 0.05
HIGH_STEAL_RATIO = 0.05
MOSTLY_THROTTLED_RATIO = 0.5
# A CPU limit or a hypervisor holds a process back for up to this long (the kernel's cfs_period).
PERIOD_SECONDS = 0.1
# A disk that completes writes in less than this, and is busy for less of the time, delays nobody.
IDLE_DISK_WRITE_SECONDS, IDLE_DISK_BUSY_RATIO = 0.01, 0.2


def host_rate(window: Window, member: str, signal: Signal, key: str = "") -> float | Unknown:
    """Return the recent rate of a counter. For one that counts seconds, that is a share of time."""
    return Measurements(window, member).rate(signal, key, over=HOST_LOOKBACK_SECONDS)


def throttled_ratio(window: Window, member: str) -> float | Unknown:
    """Return the share of periods in which the kernel throttled the member's cgroup."""
    recent = _ratio(window, member, CPU_PERIODS_THROTTLED, CPU_PERIODS)
    if recent is not TOO_FEW_SCRAPES:
        return recent
    return _ratio(window, member, CPU_PERIODS_THROTTLED, CPU_PERIODS, RARE_POLLS_SECONDS)


def busy_disk_write_seconds(window: Window, member: str) -> float:
    """Return how long the kernel has seen a write take, unless the WAL's disk has time to spare."""
    is_busy = (host_rate(window, member, DISK_BUSY) or 0.0) >= IDLE_DISK_BUSY_RATIO
    return (_ratio(window, member, DISK_WRITE_SECONDS, DISK_WRITES) or 0.0) if is_busy else 0.0


def is_disk_idle(window: Window, member: str) -> bool:
    """Return whether the kernel's counters show that the WAL's disk has time to spare."""
    busy = host_rate(window, member, DISK_BUSY)
    write_seconds = _ratio(window, member, DISK_WRITE_SECONDS, DISK_WRITES)
    if isinstance(busy, Unknown) or isinstance(write_seconds, Unknown):
        return False
    return busy < IDLE_DISK_BUSY_RATIO and write_seconds < IDLE_DISK_WRITE_SECONDS


def _ratio(
    window: Window, member: str, part: Signal, whole: Signal, over: float = HOST_LOOKBACK_SECONDS
) -> float | Unknown:
    part_rate, whole_rate = (
        Measurements(window, member).rate(one, over=over) for one in (part, whole)
    )
    if isinstance(part_rate, Unknown):
        return part_rate
    return part_rate / whole_rate if whole_rate else NO_SAMPLES


def _share_evidence(
    name: str, share: float, member: str, says: str, limit: float | None = None
) -> Evidence:
    return Evidence(name, round(share, 2), "ratio", limit, CPUS.source, member, says=says)


def cpu_evidence(window: Window, member: str) -> tuple[Evidence, ...]:
    """Return throttling, steal time and CPU pressure, if they are high."""
    evidence: list[Evidence] = []
    throttling = throttled_ratio(window, member)
    if throttling and throttling > HIGH_PRESSURE_RATIO:
        cpu_limit = window.number(member, CPU_LIMIT)
        description = "of periods throttled" + (
            f", CPU limit {cpu_limit:.2g} cores" if cpu_limit else ""
        )
        evidence.append(
            _share_evidence("cpu_throttled", throttling, member, description, HIGH_PRESSURE_RATIO)
        )
    stolen, cpus = host_rate(window, member, CPU_STOLEN), window.number(member, CPUS) or 1.0
    if stolen and stolen / cpus > HIGH_STEAL_RATIO:
        description = "of CPU time stolen by other virtual machines"
        evidence.append(
            _share_evidence("cpu_stolen", stolen / cpus, member, description, HIGH_STEAL_RATIO)
        )
    return (*evidence, *_pressure(window, member, "cpu", "for CPU"))


def disk_evidence(window: Window, member: str) -> tuple[Evidence, ...]:
    """Return write latency, utilisation and I/O pressure of the WAL's disk."""
    name = window.string(member, DISK_NAME) or "its disk"
    evidence: list[Evidence] = []
    if latency := _ratio(window, member, DISK_WRITE_SECONDS, DISK_WRITES):
        description = f"average write latency of {name}"
        evidence.append(
            Evidence(
                "disk_await", round(latency, 4), "s", None, CPUS.source, member, says=description
            )
        )
    if not isinstance(busy := host_rate(window, member, DISK_BUSY), Unknown):
        description = f"utilisation of {name}"
        evidence.append(_share_evidence("disk_busy", min(busy, 1.0), member, description))
    return (*evidence, *_pressure(window, member, "io", "for I/O"))


def state_evidence(window: Window, member: str) -> tuple[Evidence, ...]:
    """Return evidence that the process is stopped or blocked in the kernel, if it is."""
    state, pid = window.string(member, PROC_STATE), window.number(member, PROC_PID) or 0.0
    if state == "T":  # "t" is a tracing stop, which ends at once
        description = f"process {pid:.0f} is stopped (SIGSTOP, or a debugger)"
        return (window.evidence(member, PROC_STATE, state, says=description),)
    blocked = window.numbers(member, THREADS_BLOCKED, over=HOST_LOOKBACK_SECONDS)
    if len(blocked) > 1 and min(blocked) > 0:
        description = f"threads of process {pid:.0f} wait in the kernel, usually for a disk"
        return (window.evidence(member, THREADS_BLOCKED, blocked[-1], says=description),)
    return ()


def _pressure(window: Window, member: str, resource: str, waited_for: str) -> tuple[Evidence, ...]:
    """Return the pressure of the member's cgroup, or else of its host, if it is high."""
    for signal, scope in ((CGROUP_PRESSURE, "its cgroup"), (PRESSURE, "its host")):
        waited = host_rate(window, member, signal, resource)
        if waited and waited > HIGH_PRESSURE_RATIO:
            name, ratio = f"{signal.name}_{resource}", min(waited, 1.0)
            description = f"of the time a task of {scope} waited {waited_for}"
            evidence = _share_evidence(name, ratio, member, description, HIGH_PRESSURE_RATIO)
            return (replace(evidence, source=signal.source),)
    return ()
