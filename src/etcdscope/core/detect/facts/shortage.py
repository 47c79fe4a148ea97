"""Why a member lacks CPU, memory or disk: its own limit, a neighbour, or the device.

These functions do not decide that a member is slow. They explain one that a detector found slow.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from etcdscope.core.detect.facts.agent_lag import longest_lag
from etcdscope.core.detect.facts.host import (
    HIGH_STEAL_RATIO,
    HOST_LOOKBACK_SECONDS,
    PERIOD_SECONDS,
    host_rate,
    is_disk_idle,
    throttled_ratio,
)
from etcdscope.model.culprit import ResourceShortage, ShortageReason
from etcdscope.model.finding import CLUSTER, BlindSpot, Subject
from etcdscope.model.reading import Failure
from etcdscope.model.signal import (
    CPU_LIMIT,
    CPU_PERIODS,
    CPU_PERIODS_THROTTLED,
    CPU_STOLEN,
    CPUS,
    DISK_BUSY,
    DISK_NAME,
    DISK_WRITTEN,
    HOST_VIEW,
    NEIGHBOURS_UNSEEN,
    PROC_CPU,
    PROCESS_SETUP,
    RESOURCE_USE,
    UNIT_UNSEEN,
    WRITER,
    WRITER_RATE,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import STALE_AFTER_SCRAPES, Window, cached_per_window
from etcdscope.model.usage import (
    CPU,
    DISK,
    LISTS,
    LISTS_ENDPOINT,
    MEMORY,
    PROGRAM,
    Consumer,
    ResourceUse,
    UsageOwner,
)
from etcdscope.model.values.location import ProcessSetup

# A host is read at least this often while a member is slow, apart from the agent's own lag.
HOST_FRESH_SECONDS: Final = 15.0
# The reason is that of most of so many readings, so that a short burst of another process is none.
DECIDING_READINGS: Final = 3
# A user stands out with this share of all use, and this multiple of the next one's.
CULPRIT_SHARE, CULPRIT_FACTOR = 0.4, 2.0
# Growth by this share of the memory explains why it has run out.
CULPRIT_GROWTH_SHARE: Final = 0.1
# A member that is throttled in this share of the periods is slow for that reason.
THROTTLED_RATIO: Final = 0.25
# A CPU limit is etcd's own if etcd has this share of the use that has reached it.
OWN_LIMIT_SHARE: Final = 0.6
# The kernel rounds a process's user and system time down to hundredths of a second.
_ROUNDING_SECONDS: Final = 0.02
BUSY_DISK_RATIO: Final = 0.5
# Ordinary logging writes less than this. More is needed if the disk's utilisation is not known.
HARMFUL_BYTES_PER_SECOND, HARMFUL_UNMEASURED_BYTES_PER_SECOND = 2e6, 10e6
TIMES_OWN_WRITES: Final = 3.0
# A healthy member has no major page faults, since its program and its database stay in memory.
THRASHING_FAULTS_PER_SECOND: Final = 5.0
FULL_MEMORY_RATIO: Final = 0.95
# A client of a storm has a list in progress most of the time.
MIN_LISTS_IN_PROGRESS: Final = 0.7

Verdict = tuple[ShortageReason, Consumer | None]


def recent_uses(window: Window, subject: str, resource: str) -> list[tuple[float, ResourceUse]]:
    """Return the latest records of a resource with their ages, the newest first."""
    fresh = max(HOST_FRESH_SECONDS, STALE_AFTER_SCRAPES * window.interval)
    fresh += longest_lag(window, HOST_FRESH_SECONDS)
    points = window.points(subject, RESOURCE_USE, resource, over=fresh)
    return [
        (window.now - point.at + point.value.age, point.value)
        for point in reversed(points[-DECIDING_READINGS:])
        if isinstance(point.value, ResourceUse)
    ]


def unnamed_processes(window: Window) -> list[str]:
    """Return the URLs at which etcd has never responded, but whose host may show why."""
    hosts = (t for t in window.targets.values() if t.source is SourceName.HOST and not t.member)
    silent = {
        target.endpoint
        for target in window.targets.values()
        if target.source is SourceName.STATUS and target.failure is Failure.TIMEOUT
    }
    return sorted(target.endpoint for target in hosts if target.endpoint in silent)


def standing_out(use: ResourceUse) -> Consumer | None:
    """Return the user that takes much more than any other, and more than etcd."""
    if not use.consumers:
        return None
    largest, *others = use.consumers
    rival = max((other.amount for other in others), default=0.0)
    own = use.distribution.amount if use.distribution else use.own
    is_clear = largest.amount >= max(CULPRIT_SHARE * use.used, CULPRIT_FACTOR * rival, own)
    return largest if is_clear else None


def decided(
    window: Window, subject: str, resource: str, judge: Callable[[ResourceUse], Verdict]
) -> ResourceShortage | None:
    """Return the newest of the shortages that most of the latest records show."""
    setup = window.typed_value(subject, PROCESS_SETUP, ProcessSetup)
    shortages = [
        ResourceShortage(
            resource,
            reason,
            use,
            culprit,
            subject,
            age,
            device=window.string(subject, DISK_NAME) or "",
            unit=setup.unit if setup else "",
        )
        for age, use in recent_uses(window, subject, resource)
        for reason, culprit in (judge(use),)
    ]
    blamed = [one.blames for one in shortages]
    return shortages[blamed.index(max(blamed, key=blamed.count))] if shortages else None


def neighbours_unseen(window: Window) -> Iterator[BlindSpot]:
    """Yield why the kubelet of a slow member, or the requests of a storm, cannot be read."""
    for subject in (*(member.id for member in window.members), LISTS_ENDPOINT):
        if why := window.string(subject, NEIGHBOURS_UNSEEN):
            about = CLUSTER if subject == LISTS_ENDPOINT else Subject.member(subject)
            yield BlindSpot(SourceName.NEIGHBOURS, about, f"no culprit can be named: {why}")
        if window.number(subject, UNIT_UNSEEN):
            what = "the kubelet does not show etcd's unit, so its disk and its waits are unknown"
            remedy = "set its systemCgroups: /system.slice and cgroupRoot: /, and use etcd.service"
            yield BlindSpot(SourceName.NEIGHBOURS, Subject.member(subject), what, remedy)


def neighbour_or_nobody(use: ResourceUse) -> Verdict:
    culprit = standing_out(use)
    return ShortageReason.NEIGHBOUR if culprit else ShortageReason.NOBODY, culprit


# --- CPU ---------------------------------------------------------------------------------------


@cached_per_window
def cpu_shortage(window: Window, member: str) -> ResourceShortage | None:
    """A limit comes first: a throttled member is slow however idle its neighbours are."""
    limit = window.number(member, CPU_LIMIT)
    if limit and (throttled_ratio(window, member) or 0.0) > THROTTLED_RATIO:
        setup = window.typed_value(member, PROCESS_SETUP, ProcessSetup)
        use, unit = ResourceUse(limit, limit=limit), setup.unit if setup else ""
        reason = _whose_limit(window, member, limit)
        return ResourceShortage(CPU, reason, use, member=member, unit=unit)
    cores = window.number(member, CPUS) or 1.0
    stolen = host_rate(window, member, CPU_STOLEN) or 0.0
    shortage = decided(window, member, CPU, _judge_cpu)
    if stolen > (CULPRIT_SHARE if shortage else HIGH_STEAL_RATIO) * cores:
        return ResourceShortage(
            CPU, ShortageReason.DEVICE, ResourceUse(stolen, cores), member=member
        )
    return shortage


def _whose_limit(window: Window, member: str, limit: float) -> ShortageReason:
    """A cgroup has used its whole limit in each throttled period. Idle periods are not counted."""
    own, throttled = (
        Measurements(window, member).increase(signal, over=HOST_LOOKBACK_SECONDS)
        for signal in (PROC_CPU, CPU_PERIODS_THROTTLED)
    )
    period = min(PERIOD_SECONDS, 1 / (host_rate(window, member, CPU_PERIODS) or 1.0))
    used = limit * period * (throttled or 0.0)
    is_shared = isinstance(own, float) and own + _ROUNDING_SECONDS < OWN_LIMIT_SHARE * used
    return ShortageReason.SHARED_LIMIT if is_shared else ShortageReason.OWN_LIMIT


def _judge_cpu(use: ResourceUse) -> Verdict:
    return (ShortageReason.OWN_LIMIT, None) if use.limit else neighbour_or_nobody(use)


# --- memory ------------------------------------------------------------------------------------


@cached_per_window
def memory_shortage(window: Window, member: str) -> ResourceShortage | None:
    return decided(window, member, MEMORY, _judge_memory)


def _judge_memory(use: ResourceUse) -> Verdict:
    """Who has taken the memory matters more than who has always had much of it."""
    if use.limit:
        return ShortageReason.OWN_LIMIT, None
    users = (*use.consumers, *filter(None, [use.distribution]))
    growth = sorted((0.0, 0.0, *(one.growth for one in users)))
    if sum(growth) < CULPRIT_GROWTH_SHARE * use.capacity:
        return neighbour_or_nobody(use)
    grown = max(users, key=lambda one: one.growth, default=None)
    is_clear = growth[-1] >= max(CULPRIT_GROWTH_SHARE * use.capacity, CULPRIT_FACTOR * growth[-2])
    if is_clear and grown is not use.distribution:
        return ShortageReason.NEIGHBOUR, grown
    return ShortageReason.NOBODY, None


def thrashing(window: Window, member: str) -> ResourceShortage | None:
    """Return the shortage if memory is so full that the member reads its own pages back."""
    uses: Sequence[ResourceUse] = [use for _, use in recent_uses(window, member, MEMORY)]
    is_full = bool(uses) and uses[0].used > FULL_MEMORY_RATIO * uses[0].capacity
    faults = [use.stalls for use in uses if use.stalls is not None]
    is_thrashing = is_full and sum(faults) > THRASHING_FAULTS_PER_SECOND * len(faults)
    return memory_shortage(window, member) if is_thrashing else None


# --- the disk ----------------------------------------------------------------------------------


@cached_per_window
def disk_shortage(window: Window, member: str) -> ResourceShortage | None:
    """Return None for an idle disk, unless the member's own limit keeps it idle."""
    busy = host_rate(window, member, DISK_BUSY)
    is_measured = isinstance(busy, float)
    is_busy = not isinstance(busy, float) or busy >= BUSY_DISK_RATIO
    harmful = HARMFUL_BYTES_PER_SECOND if is_measured else HARMFUL_UNMEASURED_BYTES_PER_SECOND

    def others_write_much(use: ResourceUse) -> bool:
        return use.used - use.own >= max(harmful, TIMES_OWN_WRITES * use.own)

    def judge(use: ResourceUse) -> Verdict:
        if use.limit:
            return ShortageReason.OWN_LIMIT, None
        if is_busy and others_write_much(use):
            return neighbour_or_nobody(use)
        return ShortageReason.DEVICE, None

    shortage = decided(window, member, DISK, judge)
    if shortage and shortage.reason is ShortageReason.DEVICE:
        is_local = window.string(member, HOST_VIEW) == "proc"
        is_unclear = is_disk_idle(window, member) or others_write_much(shortage.use)
        return shortage if is_local and not is_unclear else None
    return shortage


def largest_writer(window: Window, member: str) -> ResourceShortage | None:
    """Return who stands out among the writers to the member's disk, however little that is."""
    shortage = decided(window, member, DISK, neighbour_or_nobody)
    if shortage:
        return shortage if shortage.culprit else None
    writer, rate = window.string(member, WRITER, "1"), window.number(member, WRITER_RATE, "1")
    if writer is None or rate is None:
        return None
    name, _, pid = writer.rpartition("/")
    culprit = Consumer(UsageOwner(PROGRAM, name), rate, pids=(int(pid),) if pid.isdecimal() else ())
    use = ResourceUse(max(host_rate(window, member, DISK_WRITTEN) or 0.0, rate))
    device = window.string(member, DISK_NAME) or ""
    return ResourceShortage(DISK, ShortageReason.NEIGHBOUR, use, culprit, member, device=device)


# --- the API servers ---------------------------------------------------------------------------


def list_shortage(window: Window) -> ResourceShortage | None:
    """Return whose lists the API servers work on, if they are seen to work on any."""

    def judge(use: ResourceUse) -> Verdict:
        is_busy = use.used >= MIN_LISTS_IN_PROGRESS
        return neighbour_or_nobody(use) if is_busy else (ShortageReason.NOBODY, None)

    shortage = decided(window, LISTS_ENDPOINT, LISTS, judge)
    return shortage if shortage and shortage.use.used >= MIN_LISTS_IN_PROGRESS else None
