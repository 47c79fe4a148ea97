"""What the kernel has counted of a member's wait for a CPU, and what etcd spends its CPU on."""

from math import inf
from statistics import fmean
from typing import Final, NamedTuple

from etcdscope.core.detect.facts.host import (
    HIGH_STEAL_RATIO,
    PERIOD_SECONDS,
    host_rate,
    throttled_ratio,
)
from etcdscope.core.detect.facts.shortage import THROTTLED_RATIO, recent_uses
from etcdscope.model.signal import CPU_STOLEN, CPUS, GRPC_STARTED, HOST_VIEW, PRESSURE, PROCESS_CPU
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.usage import CPU, DISK, HOST

# etcd needs about this much CPU time for a small request. If its threads wait fifty times as long
# as they run, such a request therefore waits 50 ms.
WORK_SECONDS: Final = 0.001
# The kernel counts CPU time in hundredths of a second, so less than this cannot be measured.
MIN_CORES: Final = 0.005
# From this pressure on, the cores of a host count as used up.
USED_UP_PRESSURE: Final = 0.5
# At a pressure of 1, any number of threads may be waiting.
_MAX_PRESSURE: Final = 0.95

LOGIN: Final = "Authenticate"
# A login costs a bcrypt hash, which takes 50 to 100 ms at etcd's default cost.
HASH_SECONDS: Final = 0.05
# An idle member uses a few hundredths of a core.
NOTABLE_CORES: Final = 0.2
# The scrapes of a member that is very busy often time out.
_WORK_LOOKBACK_SECONDS: Final = 10.0


class KernelWait(NamedTuple):
    """``seconds``: what a small request waits for a CPU, by the counters of the member's host.

    It is None if the cores are used up, and the member's own wait is not counted.
    ``waiting_threads``: their mean number. ``source``: as shown with evidence.
    """

    seconds: float | None
    waiting_threads: float = 0.0
    source: str = HOST


@cached_per_window
def kernel_wait(window: Window, subject: str) -> KernelWait | None:
    """Return None if no host, kubelet or cAdvisor shows whether the member gets a CPU."""
    held = _held_back(window, subject)
    uses = [use for _, use in recent_uses(window, subject, CPU)]
    if not uses:
        if held or _would_show_a_wait(window, subject):
            return KernelWait(held)
        is_used_up = (host_rate(window, subject, PRESSURE, CPU) or 0.0) > USED_UP_PRESSURE
        return KernelWait(None) if is_used_up else None
    source = uses[0].source
    if uses[0].limit:
        return KernelWait(PERIOD_SECONDS, source=source)
    # Linux adds a wait when it ends, so the records differ much.
    if not (stalls := [use.stalls for use in uses if use.stalls is not None]):
        return KernelWait(held or None, source=source)
    threads = fmean(stalls) if source == HOST else _threads_under(fmean(stalls))
    # A host counts all members on it as etcd, and the last scrape may be from before the wait.
    cores = min(_cores_used(window, subject) or inf, fmean(use.own for use in uses))
    return KernelWait(max(held, WORK_SECONDS * threads / max(cores, MIN_CORES)), threads, source)


def _held_back(window: Window, member: str) -> float:
    """Return what a request waits for the member's CPU limit, or for the hypervisor."""
    throttled = throttled_ratio(window, member) or 0.0
    stolen = (host_rate(window, member, CPU_STOLEN) or 0.0) / (window.number(member, CPUS) or 1.0)
    share = throttled * (throttled > THROTTLED_RATIO) + stolen * (stolen > HIGH_STEAL_RATIO)
    return share * PERIOD_SECONDS


def _would_show_a_wait(window: Window, member: str) -> bool:
    """A host, from its third poll on, and a kubelet report the use of the CPU if it is scarce."""
    if window.string(member, HOST_VIEW) == "proc":
        return len(window.points(member, HOST_VIEW, over=inf)) > 2
    return any(use.source != HOST for _, use in recent_uses(window, member, DISK))


def _threads_under(pressure: float) -> float:
    """cAdvisor has only the share of time in which any thread waits. That is a queue's load."""
    load = min(pressure, _MAX_PRESSURE)
    return load / (1 - load)


def _cores_used(window: Window, member: str) -> float:
    return Measurements(window, member).rate(PROCESS_CPU, over=_WORK_LOOKBACK_SECONDS) or 0.0


class OwnWork(NamedTuple):
    """The cores that etcd uses, and the gRPC method with the most calls or, for logins, work."""

    cores: float
    method: str
    calls_per_second: float


@cached_per_window
def own_work(window: Window, member: str) -> OwnWork | None:
    """Return what etcd spends its CPU on, if that is much, or if logins alone ask for much."""
    measured, cores = Measurements(window, member), _cores_used(window, member)
    rates = {
        key.rpartition("/")[2]: measured.rate(GRPC_STARTED, key, over=_WORK_LOOKBACK_SECONDS) or 0.0
        for key in window.keys(member, GRPC_STARTED)
    }
    if rates.get(LOGIN, 0.0) * HASH_SECONDS >= max(NOTABLE_CORES, cores / 2):
        return OwnWork(cores, LOGIN, rates[LOGIN])
    busiest = max(rates.keys() - {LOGIN}, key=lambda method: (rates[method], method), default="")
    is_notable = cores >= NOTABLE_CORES and rates.get(busiest, 0.0) >= 1.0
    return OwnWork(cores, busiest, rates[busiest]) if is_notable else None
