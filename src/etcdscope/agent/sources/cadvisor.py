"""Finds the users of a node's CPU, memory and disk in cAdvisor's series.

They come from a kubelet or a Prometheus. A Prometheus may also have the totals of a node_exporter,
which stand in where it has dropped the series of the root cgroup.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from math import isfinite
from typing import Final, NamedTuple

from etcdscope.agent.sources.cadvisor_owners import CgroupOwners, owner_of
from etcdscope.agent.sources.consumers import ConsumerRanking, Usage, total_of, use_observations
from etcdscope.model.knowledge.control_plane import is_distribution_unit
from etcdscope.model.reading import Observation
from etcdscope.model.records import replace
from etcdscope.model.signal import UNIT_UNSEEN
from etcdscope.model.usage import CPU, DISK, MEMORY, UNIT, ResourceUse, UsageOwner

CPU_SECONDS: Final = "container_cpu_usage_seconds_total"
CPU_WAITING: Final = "container_pressure_cpu_waiting_seconds_total"
PERIODS: Final = "container_cpu_cfs_periods_total"
THROTTLED_PERIODS: Final = "container_cpu_cfs_throttled_periods_total"
WORKING_SET: Final = "container_memory_working_set_bytes"
PAGE_FAULTS: Final = "container_memory_failures_total"
WRITTEN: Final = "container_fs_writes_bytes_total"
CORES, MEMORY_BYTES = "machine_cpu_cores", "machine_memory_bytes"
CADVISOR_METRICS: Final = (
    *(CPU_SECONDS, CPU_WAITING, PERIODS, THROTTLED_PERIODS),
    *(WORKING_SET, PAGE_FAULTS, WRITTEN, CORES, MEMORY_BYTES),
)
NODE_CPU: Final = "node_cpu_seconds_total"
NODE_MEMORY, NODE_AVAILABLE = "node_memory_MemTotal_bytes", "node_memory_MemAvailable_bytes"
NODE_WRITTEN: Final = "node_disk_written_bytes_total"
NODE_METRICS: Final = (NODE_CPU, NODE_MEMORY, NODE_AVAILABLE, NODE_WRITTEN)

BUSY_CORES_RATIO, FULL_MEMORY_RATIO, THROTTLED_RATIO = 0.85, 0.85, 0.25
# The volumes of the device mapper and of software RAID. Their writes count for the disks below too.
_VOLUMES: Final = ("/dev/dm-", "/dev/mapper/", "/dev/md")
# A disk below etcd's volume has at least this share of its writes, even as one of several stripes.
_MIN_DISK_SHARE: Final = 0.1


class NodeSample(NamedTuple):
    """``at``: when cAdvisor measured it, which it does every 10 to 20 s for each cgroup."""

    metric: str
    labels: Mapping[str, str]
    at: float
    value: float


class _Series(NamedTuple):
    """``rate``: None until the series has had two samples."""

    last: NodeSample
    rate: float | None = None
    period: float = 0.0


class NodeUsage:
    """The latest rates of one node. ``source``: as shown with evidence."""

    def __init__(self, source: str) -> None:
        self._source = source
        self._series: dict[tuple[object, ...], _Series] = {}
        self._owners = CgroupOwners(())
        self._plentiful_memory: dict[UsageOwner, float] | None = None
        self._rankings = defaultdict[str, ConsumerRanking](ConsumerRanking)

    def update(self, samples: Iterable[NodeSample]) -> None:
        """Take the samples of one read, the oldest first. Series without a sample are forgotten."""
        series: dict[tuple[object, ...], _Series] = {}
        for sample in samples:
            if not (isfinite(sample.value) and isfinite(sample.at) and sample.value >= 0):
                continue
            key = sample.metric, *sorted(sample.labels.items())
            before = series.get(key) or self._series.get(key)
            if before is None or sample.value < before.last.value:
                series[key] = _Series(sample)
            elif (period := sample.at - before.last.at) > 0:
                series[key] = _Series(sample, (sample.value - before.last.value) / period, period)
            else:
                series[key] = before
        self._series = series
        self._owners = CgroupOwners(one.last.labels for one in series.values())

    def uses(self, etcd_pod: UsageOwner | None, now: float) -> dict[str, ResourceUse]:
        """Return the scarce resources. Without ``etcd_pod``, etcd is found by its name."""
        own = etcd_pod or self._owners.etcd()
        uses = {
            CPU: self._cpu(own, now),
            MEMORY: self._memory(own, now),
            DISK: self._disk(own, now),
        }
        return {name: replace(use, source=self._source) for name, use in uses.items() if use}

    def observations(
        self, uses: Mapping[str, ResourceUse], etcd_pod: UsageOwner | None
    ) -> Iterator[Observation]:
        """Yield the result of ``uses``, and whether etcd is missing from the series."""
        if not (etcd_pod or self._owners.etcd()):
            yield Observation(UNIT_UNSEEN, 1.0)
        for resource, use in uses.items():
            yield from use_observations(resource, use)

    def _of(self, metric: str, **labels: str) -> list[_Series]:
        return [
            one
            for one in self._series.values()
            if one.last.metric == metric and labels.items() <= one.last.labels.items()
        ]

    def _of_owner(self, metric: str, owner: UsageOwner | None) -> list[_Series]:
        return [one for one in self._of(metric) if owner and owner_of(one.last.labels) == owner]

    def _value(self, metric: str, **labels: str) -> float:
        return max((one.last.value for one in self._of(metric, **labels)), default=0.0)

    def _rate(self, metric: str, **labels: str) -> float:
        return sum(one.rate or 0.0 for one in self._of(metric, **labels))

    def _rates(self, metric: str, **labels: str) -> dict[UsageOwner | None, float]:
        rates = defaultdict[UsageOwner | None, float](float)
        for one in self._of(metric, **labels):
            if one.rate is not None and (owner := owner_of(one.last.labels)):
                rates[owner] += one.rate
        return dict(rates)

    def _use(
        self,
        resource: str,
        use: ResourceUse,
        amounts: Mapping[UsageOwner | None, float],
        own: UsageOwner | None,
        now: float,
    ) -> ResourceUse:
        before = self._plentiful_memory if resource == MEMORY else None
        usages = [
            Usage(
                owner,
                amount,
                0.0 if before is None else max(amount - before.get(owner, 0), 0),
                ties=self._owners.ties(owner, own),
            )
            for owner, amount in amounts.items()
            if owner and amount > 0
        ]
        period = min((one.period for one in self._of(CPU_SECONDS) if one.period), default=0.0)
        others = (one for one in usages if one.owner != own)
        consumers = self._rankings[resource].largest(others, now, period)
        is_distribution = own and own.kind == UNIT and is_distribution_unit(own.name)
        unit = total_of(own, usages) if is_distribution else None
        return replace(use, own=amounts.get(own, 0.0), consumers=consumers, distribution=unit)

    def _cpu(self, own: UsageOwner | None, now: float) -> ResourceUse | None:
        cores = self._rates(CPU_SECONDS)
        periods = self._rates(PERIODS).get(own)
        if periods and self._rates(THROTTLED_PERIODS).get(own, 0.0) > THROTTLED_RATIO * periods:
            # A throttled container uses about its limit, whose own series is often dropped.
            return ResourceUse(limit, limit=limit) if (limit := cores.get(own)) else None
        idle = [one.rate for one in self._of(NODE_CPU, mode="idle") if one.rate is not None]
        capacity = self._value(CORES) or float(len(idle))
        used = max(self._rate(CPU_SECONDS, id="/"), len(idle) - sum(idle), sum(cores.values()))
        if not capacity or used < BUSY_CORES_RATIO * capacity:
            return None
        # Kubelets 1.34 and 1.35 export zeros if the kernel does not measure pressure.
        is_measured = any(one.last.value for one in self._of_owner(CPU_WAITING, own))
        stalls = self._rates(CPU_WAITING).get(own) if is_measured else None
        use = ResourceUse(used, capacity, stalls=stalls)
        return self._use(CPU, use, cores, own, now)

    def _memory(self, own: UsageOwner | None, now: float) -> ResourceUse | None:
        held = defaultdict[UsageOwner | None, float](float)
        for one in self._of(WORKING_SET):
            if owner := owner_of(one.last.labels):
                held[owner] += one.last.value
        total, available = self._value(NODE_MEMORY), self._value(NODE_AVAILABLE)
        capacity = self._value(MEMORY_BYTES) or total
        used = total - available if available else self._value(WORKING_SET, id="/")
        if not capacity or used < FULL_MEMORY_RATIO * capacity:
            self._plentiful_memory = {owner: size for owner, size in held.items() if owner}
            return None
        faults = self._rates(PAGE_FAULTS, failure_type="pgmajfault", scope="container").get(own)
        return self._use(MEMORY, ResourceUse(used, capacity, stalls=faults), held, own, now)

    def _disk(self, own: UsageOwner | None, now: float) -> ResourceUse | None:
        """etcd's disk is the one to which it has written most, or the one below that volume."""
        totals = defaultdict[str, float](float)
        for one in self._of_owner(WRITTEN, own):
            totals[one.last.labels.get("device", "")] += one.last.value
        if not (most := max(totals.values(), default=0.0)):
            return None
        large = (name for name, total in totals.items() if total >= _MIN_DISK_SHARE * most)
        device = max(large, key=lambda name: (not name.startswith(_VOLUMES), totals[name]))
        written = self._rates(WRITTEN, device=device)
        used = max(
            self._rate(WRITTEN, device=device, id="/"),
            self._rate(NODE_WRITTEN, device=device.removeprefix("/dev/")),
            sum(written.values()),
        )
        return self._use(DISK, ResourceUse(used), written, own, now) if used else None
