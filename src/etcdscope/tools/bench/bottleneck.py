"""Names what contributes most to the latency of a step.

Each disk, link and CPU gets an estimate of the seconds that it adds to a request. The detectors'
thresholds are those of an incident, which a bottleneck need not reach: their findings add weight
to an estimate, and cover what the estimates miss, such as packet loss.
"""

from collections.abc import Iterator, Mapping, Sequence
from statistics import fmean, median
from typing import Final

from msgspec import Struct

from etcdscope.core.detect.facts.host import MOSTLY_THROTTLED_RATIO
from etcdscope.model.finding import Finding
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    BACKEND_COMMIT,
    CPU_PERIODS,
    CPU_PERIODS_THROTTLED,
    PROCESS_CPU,
    RAFT_STATUS_SECONDS,
    WAL_FSYNC,
)
from etcdscope.model.text.formatting import duration, share
from etcdscope.model.timeseries.measurements import Measurements, Unknown
from etcdscope.model.timeseries.window import Window
from etcdscope.tools.bench.results import BenchStep, Bottleneck, BottleneckKind

KIND_OF_CAUSE: Final[Mapping[str, BottleneckKind]] = {
    "wal-fsync-slow": "disk",
    "backend-commit-slow": "disk",
    "link-slow": "network",
    "link-lossy": "network",
    "link-saturated": "network",
    "cpu-starved": "cpu",
    "member-frozen": "cpu",
}
_NOT_ESTIMATED: Final = ("link-lossy", "link-saturated")
# A write waits for the fsync that is under way, and then for its own.
FSYNCS_PER_WRITE: Final = 2
# A member is scheduled at least to receive a request, and to answer it.
WAKEUPS_PER_REQUEST: Final = 2
# What adds less is within etcd's recommendations, and is named only if a step fails.
NOTABLE_SECONDS: Final = 0.02
SMALLEST_SHARE: Final = 0.15


class IdleReads(Struct, frozen=True):
    """The fastest reads of one member before the load, in seconds."""

    serializable: float
    linearizable: float

    @property
    def peer_wait(self) -> float:
        return max(self.linearizable - self.serializable, 0.0)


class StepEvidence(Struct, frozen=True):
    """What the members showed in the last ``span`` seconds of the window.

    ``idle``: by the id of each member that got requests. ``writes``: whether the workload has any.
    """

    window: Window
    span: float
    leader: str
    idle: Mapping[str, IdleReads]
    findings: Sequence[Finding] = ()
    writes: bool = True


_Estimate = tuple[float, Bottleneck]


def bottleneck_of(step: BenchStep, seen: StepEvidence, target_p99: float) -> Bottleneck:
    estimates = [_weighted(one, seen) for one in _estimates(step, seen)]
    seconds, found = max(estimates, key=lambda one: one[0], default=(0.0, Bottleneck()))
    if step.verdict == "pass":
        return found if min(seconds, step.latency.mean) >= NOTABLE_SECONDS else Bottleneck()
    # Beyond the target, latency is mostly time in a queue, which no single delay accounts for.
    if seconds >= SMALLEST_SHARE * min(step.latency.p99, target_p99):
        return found
    cores = Measurements(seen.window, seen.leader).rate(PROCESS_CPU, over=seen.span)
    if isinstance(cores, Unknown):
        return Bottleneck(summary="The members' metrics cannot be read; see etcdscope check.")
    if step.latency.p50 > target_p99:
        name = seen.window.label(seen.leader)
        why = f"Requests queue although disks and links are fast; {name} uses {cores:.1f} cores."
        return Bottleneck("cpu", name, why)
    return Bottleneck(summary="No disk, link or CPU stands out.")


def _weighted(estimate: _Estimate, seen: StepEvidence) -> _Estimate:
    seconds, found = estimate
    for finding in seen.findings:
        names = map(seen.window.label, (finding.subject.name, finding.subject.to))
        if KIND_OF_CAUSE[finding.detector] == found.kind and found.member in names:
            return 1.5 * seconds, replace(found, cause=found.cause or finding.detector)
    return estimate


def _estimates(step: BenchStep, seen: StepEvidence) -> Iterator[_Estimate]:
    window = seen.window
    cpus = {voter.id: _cpu(seen, voter.id, step) for voter in window.voters}
    yield from _on_the_path(cpus, seen)
    if seen.writes:
        yield from _on_the_path({voter.id: _disk(seen, voter.id) for voter in window.voters}, seen)
    yield from _links(seen)
    for finding in seen.findings:
        if finding.detector in _NOT_ESTIMATED:
            name, peer = window.label(finding.subject.name), window.label(finding.subject.to)
            found = Bottleneck("network", name, f"{finding.summary}.", peer, finding.detector)
            yield step.latency.mean / 2, found


def _on_the_path(by_voter: Mapping[str, _Estimate], seen: StepEvidence) -> Iterator[_Estimate]:
    """Yield the members that requests wait for: those that get them, and the fastest quorum."""
    fastest = sorted(by_voter, key=lambda voter: by_voter[voter][0])[: seen.window.quorum]
    return (one for voter, one in by_voter.items() if voter in seen.idle or voter in fastest)


def _scheduling_delays(seen: StepEvidence, member: str) -> list[float]:
    """Return how late the responses were that need neither the disk nor a peer."""
    times = seen.window.numbers(member, RAFT_STATUS_SECONDS, over=seen.span)
    distance = seen.idle[member].serializable if member in seen.idle else min(times, default=0.0)
    return [max(seconds - distance, 0.0) for seconds in times] or [0.0]


def _cpu(seen: StepEvidence, member: str, step: BenchStep) -> _Estimate:
    window, name = seen.window, seen.window.label(member)
    periods = Measurements(window, member).increase(CPU_PERIODS, over=seen.span)
    throttled = Measurements(window, member).increase(CPU_PERIODS_THROTTLED, over=seen.span) or 0.0
    if periods and throttled / periods > MOSTLY_THROTTLED_RATIO:
        why = (
            f"{name} hits its CPU limit in {share(throttled, periods)} of the scheduler's periods."
        )
        return step.latency.p99, Bottleneck("cpu", name, why)
    delays = _scheduling_delays(seen, member)
    why = (
        f"{name} waits for CPU: responses from memory take {duration(fmean(delays))} on average"
        f" and up to {duration(max(delays))}."
    )
    return WAKEUPS_PER_REQUEST * fmean(delays), Bottleneck("cpu", name, why)


def _disk(seen: StepEvidence, member: str) -> _Estimate:
    window, name = seen.window, seen.window.label(member)
    # etcd's timing of a sync includes the wait for a CPU afterwards.
    scheduling = median(_scheduling_delays(seen, member))
    estimates = [(0.0, Bottleneck())]
    for signal, what, weight, advised in (
        (WAL_FSYNC, "WAL fsyncs", FSYNCS_PER_WRITE, "10 ms"),
        (BACKEND_COMMIT, "Backend commits", 0.5, "25 ms"),  # a request waits for half of one
    ):
        mean = Measurements(window, member).mean(signal, over=seen.span)
        p99 = Measurements(window, member).quantile(signal, 0.99, over=seen.span)
        if mean and p99:
            why = (
                f"{what} of {name} take {duration(mean.value)} on average and"
                f" {duration(p99.value)} at p99; etcd recommends a p99 below {advised}."
            )
            estimates.append((weight * (mean.value - scheduling), Bottleneck("disk", name, why)))
    return max(estimates, key=lambda one: one[0])


def _links(seen: StepEvidence) -> Iterator[_Estimate]:
    """Yield round trips: a linearizable read goes to the leader, which then asks a quorum."""
    window, leader = seen.window, seen.window.label(seen.leader)
    quorum = seen.idle[seen.leader].peer_wait
    for member, reads in seen.idle.items():
        name = window.label(member)
        why = f"A round trip from this host to {name} takes {duration(reads.serializable)}."
        yield reads.serializable, Bottleneck("network", name, why)
        # Reads also wait while raft's loop syncs the writes of other clients.
        syncs = (
            Measurements(window, one).mean(WAL_FSYNC, over=seen.span)
            for one in (member, seen.leader)
        )
        disk = max((mean.value for mean in syncs if mean), default=0.0)
        if len(window.voters) == 1 or reads.peer_wait < 2 * FSYNCS_PER_WRITE * disk:
            continue
        if (own := reads.peer_wait - quorum) > 2 * quorum:
            why = f"A round trip between {name} and the leader {leader} takes {duration(own)}."
            yield reads.peer_wait, Bottleneck("network", name, why, leader)
        else:
            why = f"A round trip between the leader {leader} and a quorum takes {duration(quorum)}."
            yield reads.peer_wait, Bottleneck("network", leader, why)
