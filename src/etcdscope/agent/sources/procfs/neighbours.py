"""Finds who uses the cores, the memory or the disk of a local member, while they are scarce.

A poll reads a few counters. Only if they show a shortage does it read the other processes.
"""

import stat
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from math import inf
from operator import attrgetter
from threading import Lock
from typing import Final, NamedTuple

from etcdscope.agent.sources.consumers import ConsumerRanking, Usage, total_of, use_observations
from etcdscope.agent.sources.procfs import scarcity
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.machine import Disk
from etcdscope.agent.sources.procfs.matches import ProcessMatch
from etcdscope.agent.sources.procfs.owners import POD_LOGS, Owners
from etcdscope.agent.sources.procfs.process_table import ProcessTable, rates, read_table
from etcdscope.agent.sources.procfs.scarcity import MemoryPool, WriteLimit
from etcdscope.agent.sources.procfs.storage import disk_of, disk_stack
from etcdscope.agent.sources.procfs.ties import HostTies
from etcdscope.model.reading import Observation
from etcdscope.model.records import replace
from etcdscope.model.usage import CPU, DISK, MEMORY, ResourceUse

# The cores are scarce if they are this busy, and etcd's threads wait for this share of the time.
BUSY_CORES_RATIO, WAITING_RATIO = 0.8, 0.1
FULL_MEMORY_RATIO: Final = 0.85
# A disk counts as busy above this utilisation or this write rate, which equals a few thousand puts
# per second.
BUSY_DISK_RATIO, BUSY_BYTES_PER_SECOND = 0.2, 4 << 20
# A throttled cgroup cannot use what is left of each time slice.
REACHED_LIMIT_RATIO: Final = 0.7
# The minimum time between the samples of a rate. Each so many processes add a second to it, which
# keeps the scans below 1 % of a core, or 2 % with the written bytes.
MIN_GAP_SECONDS, PROCESSES_PER_SECOND = 0.8, 600
# While memory is plentiful, its use is noted this often, to show later who has grown. Without such
# a baseline, the processes that are younger than this have.
BASELINE_SECONDS: Final = 600.0
# Only the largest processes are matched with their cgroup, cores and open files.
MAX_EXAMINED: Final = 200
_MAX_DESCRIPTORS: Final = 64


class HostPoll(NamedTuple):
    """What a poll knows already. ``members``: the pids of all local members."""

    files: Files
    now: float
    members: frozenset[int]
    memory: MemoryPool | None
    disks: Mapping[str, Disk]
    pod_logs: str = POD_LOGS


class _Counters(NamedTuple):
    at: float
    idle: Mapping[int, float]
    disks: Mapping[str, Disk]
    write_limits: tuple[WriteLimit, ...]
    waited: float | None = None
    runnable: frozenset[tuple[str, bytes]] = frozenset()
    faults: float | None = None
    table: ProcessTable | None = None


@dataclass
class _Member:
    """What is remembered of one member's process."""

    before: _Counters | None = None
    baseline: ProcessTable | None = None
    rankings: defaultdict[str, ConsumerRanking] = field(
        default_factory=lambda: defaultdict(ConsumerRanking)
    )


class Neighbours:
    """Observes the neighbours of the members on this machine. It is thread-safe."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._members: dict[int, _Member] = {}
        self._table = ProcessTable(-inf, 0.0, {})

    def read(self, host: HostPoll, match: ProcessMatch) -> list[Observation]:
        """Return the use of each scarce resource since the member's previous poll."""
        with self._lock:
            self._members = {pid: m for pid, m in self._members.items() if pid in host.members}
            member = self._members.setdefault(match.pid, _Member())
            table = member.before.table if member.before else None
            gap = max(MIN_GAP_SECONDS, len(table.processes) / PROCESSES_PER_SECOND if table else 0)
            if member.before and 0 <= host.now - member.before.at < gap:
                return []
            uses = _Poll(host, match, member, self._current_table).uses()
        return [one for resource, use in uses.items() for one in use_observations(resource, use)]

    def _current_table(self, host: HostPoll, with_writes: bool) -> ProcessTable:
        """The members of one machine are polled together, and share a scan."""
        is_recent = 0 <= host.now - self._table.at < MIN_GAP_SECONDS / 2
        if not is_recent or with_writes > self._table.has_writes:
            self._table = read_table(host.files, host.now, with_writes=with_writes)
        return self._table


class _Poll:
    """Compares the counters of one poll with those of the one before."""

    def __init__(
        self,
        host: HostPoll,
        match: ProcessMatch,
        member: _Member,
        read_processes: Callable[[HostPoll, bool], ProcessTable],
    ) -> None:
        self._host, self._files, self._match, self._member = host, host.files, match, member
        self._read_processes = read_processes
        self._stack = disk_stack(host.files, match.place.disk)
        disks = {name: host.disks[name] for name in self._stack.devices if name in host.disks}
        limits = scarcity.write_limits(host.files, match.cgroups, disks)
        self._now = _Counters(host.now, scarcity.idle_seconds(host.files), disks, tuple(limits))
        self._before = member.before or self._now
        self._seconds = host.now - self._before.at
        self._cores = scarcity.allowed_cores(host.files, match.pid).intersection(self._now.idle)
        pools = (host.memory, *scarcity.memory_pools(host.files, match.cgroups))
        self._pool = max(filter(None, pools), key=lambda p: p.used / p.capacity, default=None)

    def uses(self) -> dict[str, ResourceUse]:
        # `check` polls only briefly, so the first poll reads all that the second may need.
        is_first = self._seconds <= 0
        busy_cores = 0.0 if is_first else self._busy_cores()
        lacks_cores = busy_cores > BUSY_CORES_RATIO * len(self._cores)
        if is_first or lacks_cores:
            waited = scarcity.run_queue_seconds(self._files, self._match.pid)
            runnable = scarcity.runnable_threads(self._files, self._match.pid)
            self._now = self._now._replace(waited=waited, runnable=runnable)
        if (waiting := self._rate(attrgetter("waited"))) is not None:
            waiting += len(self._before.runnable & self._now.runnable)
        lacks_cores &= waiting is None or waiting > WAITING_RATIO
        lacks_disk = not is_first and self._is_disk_busy()
        pool = self._pool
        lacks_memory = pool is not None and pool.used > FULL_MEMORY_RATIO * pool.capacity
        baseline = self._member.baseline
        renews = not lacks_memory and (
            baseline is None or self._now.at - baseline.at > BASELINE_SECONDS
        )
        if is_first or lacks_cores or lacks_disk or lacks_memory or renews:
            table = self._read_processes(self._host, is_first or lacks_disk)
            faults = scarcity.major_faults(self._files, self._match.pid)
            self._now = self._now._replace(table=table, faults=faults)
            self._member.baseline = table if renews else baseline
        self._member.before = self._now
        uses = {
            CPU: self._cpu_use(busy_cores, waiting) if lacks_cores else None,
            DISK: self._reached_write_limit() or (self._disk_use() if lacks_disk else None),
            MEMORY: self._memory_use(pool) if pool and lacks_memory else None,
        }
        return {resource: use for resource, use in uses.items() if use}

    def _rate(self, counter: Callable[[_Counters], float | None]) -> float | None:
        before, now = counter(self._before), counter(self._now)
        if before is None or now is None or self._seconds <= 0:
            return None
        return max(now - before, 0.0) / self._seconds

    def _process_rates(self, counter: str) -> dict[int, float] | None:
        before, now = self._before.table, self._now.table
        if before is None or now is None or now.at <= before.at:
            return None
        is_known = counter != "written_bytes" or (before.has_writes and now.has_writes)
        return rates(before, now, attrgetter(counter)) if is_known else None

    def _largest(self, amounts: Mapping[int, float]) -> list[int]:
        others = (pid for pid in amounts if pid not in self._host.members)
        return sorted(others, key=lambda pid: -amounts[pid])[:MAX_EXAMINED]

    def _own(self, amounts: Mapping[int, float]) -> float:
        return sum(amounts.get(pid, 0.0) for pid in self._host.members)

    def _with_users(
        self,
        resource: str,
        use: ResourceUse,
        amounts: Mapping[int, float],
        growth: Mapping[int, float] | None = None,
    ) -> ResourceUse:
        """``amounts``: of the processes other than members."""
        table, setup = self._now.table, self._match.setup
        assert table is not None
        owners = Owners(self._files, self._match.proc_cgroup, self._host.pod_logs)
        ties = HostTies(self._files, table, owners, self._host.members)
        sees_host_pids = setup is not None and bool(setup.pid)
        usages = [
            Usage(
                owner,
                amount,
                growth[pid] if growth else 0.0,
                pid if sees_host_pids and pid != 1 else 0,
                table.age(pid),
                ties=ties.of(pid, owner),
            )
            for pid, amount in amounts.items()
            if amount > 0
            for owner in (owners.of(pid, table.processes[pid].name),)
        ]
        others = (one for one in usages if one.owner != owners.distribution)
        consumers = self._member.rankings[resource].largest(others, self._now.at, self._seconds)
        if unit := total_of(owners.distribution, usages):
            unit = replace(unit, amount=unit.amount + use.own)
        return replace(use, consumers=consumers, distribution=unit)

    # --- cores ---------------------------------------------------------------------------------

    def _busy_cores(self) -> float:
        idle = sum(self._now.idle[core] - self._before.idle.get(core, 0.0) for core in self._cores)
        return max(len(self._cores) - idle / self._seconds, 0.0)

    def _cpu_use(self, busy_cores: float, waiting: float | None) -> ResourceUse | None:
        if (cores := self._process_rates("cpu_seconds")) is None:
            return None
        amounts = {pid: cores[pid] for pid in self._largest(cores)}
        if len(self._cores) < len(self._now.idle):  # what runs on the other cores takes nothing
            for pid in amounts:
                amounts[pid] *= scarcity.share_on_cores(self._files, pid, self._cores)
        own = cores.get(self._match.pid, 0.0)
        use = ResourceUse(busy_cores, float(len(self._cores)), own, stalls=waiting)
        return self._with_users(CPU, use, amounts)

    # --- the disk ------------------------------------------------------------------------------

    def _disk_rate(self, disk: str, counter: str) -> float:
        return self._rate(lambda counters: getattr(counters.disks.get(disk), counter, None)) or 0.0

    def _is_disk_busy(self) -> bool:
        return any(
            self._disk_rate(disk, "busy_seconds") > BUSY_DISK_RATIO
            or self._disk_rate(disk, "written") > BUSY_BYTES_PER_SECOND
            for disk in self._stack.devices
        )

    def _reached_write_limit(self) -> ResourceUse | None:
        for before, now in zip(self._before.write_limits, self._now.write_limits, strict=False):
            allowed = now.limit * self._seconds
            if (
                before.limit == now.limit
                and now.total - before.total > REACHED_LIMIT_RATIO * allowed
            ):
                written = self._disk_rate(self._match.place.disk, "written")
                return ResourceUse(written, limit=now.limit, limit_counts_writes=now.counts_writes)
        return None

    def _disk_use(self) -> ResourceUse | None:
        if (written := self._process_rates("written_bytes")) is None:
            return None
        amounts = {pid: written[pid] for pid in self._largest(written) if self._may_use_disk(pid)}
        own, total = self._own(written), sum(amounts.values())
        # Mirrors repeat each write and stripes divide it, so the processes' sum decides in between.
        disks = [self._disk_rate(disk, "written") for disk in self._stack.physical]
        used = min(max(own + total, *disks), sum(disks))
        # Processes may fill the page cache much faster than the disk empties it.
        scale = min(used / total, 1.0) if total else 1.0
        scaled = {pid: scale * rate for pid, rate in amounts.items()}
        return self._with_users(DISK, ResourceUse(used, own=own), scaled)

    def _may_use_disk(self, pid: int) -> bool:
        """Return False if the process has files open, and all are on other physical disks."""
        directory = f"{self._files.proc}/{pid}/fd"
        names = self._files.names(directory, limit=_MAX_DESCRIPTORS)
        opened = filter(None, (self._files.stat(f"{directory}/{name}") for name in names))
        devices = {one.st_dev for one in opened if stat.S_ISREG(one.st_mode)}
        disks = {disk_of(self._files, device) for device in devices} - {""}
        stacks = (disk_stack(self._files, disk) for disk in disks)
        return not disks or any(stack.physical & self._stack.physical for stack in stacks)

    # --- memory --------------------------------------------------------------------------------

    def _memory_use(self, pool: MemoryPool) -> ResourceUse:
        table, pid = self._now.table, self._match.pid
        assert table is not None
        resident = {p: process.resident_bytes for p, process in table.processes.items()}
        sharing = scarcity.pids_below(self._files, pool.cgroup) if pool.cgroup else resident
        inside = self._largest({p: resident[p] for p in sharing if p in resident})
        amounts = {p: scarcity.private_bytes(self._files, p, resident[p]) for p in inside}
        growth = {p: min(self._growth(table, p), amounts[p]) for p in inside}
        own = scarcity.private_bytes(self._files, pid, resident.get(pid, 0))
        is_own_limit = bool(pool.cgroup) and sum(amounts.values()) < own / 2
        faults, limit = self._rate(attrgetter("faults")), pool.capacity if is_own_limit else 0.0
        use = ResourceUse(pool.used, pool.capacity, own, stalls=faults, limit=limit)
        return self._with_users(MEMORY, use, amounts, growth)

    def _growth(self, table: ProcessTable, pid: int) -> float:
        resident, baseline = table.processes[pid].resident_bytes, self._member.baseline
        if baseline is None:
            return resident if table.age(pid) < BASELINE_SECONDS else 0.0
        earlier = table.same(pid, baseline)
        return max(resident - (earlier.resident_bytes if earlier else 0), 0.0)
