"""Judges the steps of a load test, and sums them up."""

from collections.abc import Sequence
from typing import Final

from msgspec import UNSET, UnsetType
from msgspec.structs import asdict

from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count, duration, share
from etcdscope.tools.bench.bottleneck import StepEvidence, bottleneck_of
from etcdscope.tools.bench.generator import MOST_IN_FLIGHT
from etcdscope.tools.bench.results import (
    ADVERTISED_WRITES_PER_SECOND,
    BenchBaseline,
    BenchResult,
    BenchStep,
    Bottleneck,
    unit_of,
)
from etcdscope.tools.bench.search import best_step, limiting_step

# The generator has one thread.
SATURATED_CPU: Final = 0.9
MOST_RATE: Final = 100_000


def judge_step(
    step: BenchStep, seen: StepEvidence, target_p99: float, *, complete: bool
) -> BenchStep:
    """Return the step with its verdict and bottleneck. One that was stopped cannot pass."""
    slow = step.latency.p99 > target_p99 or (complete and step.unsent > 0)
    mostly_errors = step.errors > step.requests  # which a late generator does not cause
    if slow and not mostly_errors and (why := _generator_limit(step, seen, target_p99)):
        return replace(step, verdict="inconclusive", bottleneck=Bottleneck("client", summary=why))
    if not slow and (step.errors or not complete):
        return replace(step, verdict="fail" if step.errors else "inconclusive")
    step = replace(step, verdict="fail" if slow else "pass")
    return replace(step, bottleneck=bottleneck_of(step, seen, target_p99))


def _generator_limit(step: BenchStep, seen: StepEvidence, target_p99: float) -> str:
    """Return why the generator may be the reason for a missed target, or ""."""
    if step.target_rate > MOST_RATE:
        return f"The load generator cannot sustain more than {count(MOST_RATE)} requests/s."
    distance = max(reads.linearizable for reads in seen.idle.values())
    if distance < target_p99 and step.target_rate * distance > MOST_IN_FLIGHT / 2:
        return f"At this distance the rate needs over {count(MOST_IN_FLIGHT)} requests in flight."
    lag = step.client_lag
    # Its lag delays both the sending of a request and the reading of the response.
    decides = lag > target_p99 / 10 and step.latency.p99 - 2 * lag <= target_p99
    if decides or lag > max(target_p99 / 2, 0.02) or step.client_cpu > SATURATED_CPU:
        cpu = share(step.client_cpu, 1)
        return f"The load generator ran {duration(lag)} late (p99) and used {cpu} of a core."
    return ""


def conclude(run: BenchResult, steps: Sequence[BenchStep]) -> BenchResult:
    """Fill a result with the steps, the figures of the deciding one, and a summary."""
    if not steps:
        return replace(run, summary=f"The load test did not start. {run.stopped}")
    best, limit = best_step(steps), limiting_step(steps)
    result = replace(run, **asdict(best or steps[-1]), steps=tuple(steps))
    if best and limit:
        known = limit.verdict == "fail" and not run.stopped
        result = replace(
            result, verdict="pass" if known else "inconclusive", bottleneck=limit.bottleneck
        )
    elif best and run.find_max:
        result = replace(result, verdict="inconclusive")
    if run.workload == "put":
        result = replace(result, reaches_10000=_reaches_advertised_rate(steps))
    return replace(result, summary=_summary(result, passed=best is not None))


def _reaches_advertised_rate(steps: Sequence[BenchStep]) -> bool | UnsetType:
    highest = best.target_rate if (best := best_step(steps)) else 0.0
    if highest >= ADVERTISED_WRITES_PER_SECOND:
        return True
    failed = (step.target_rate for step in steps if step.verdict == "fail")
    return (
        False if any(highest < rate <= ADVERTISED_WRITES_PER_SECOND for rate in failed) else UNSET
    )


def _summary(result: BenchResult, *, passed: bool) -> str:
    rate = f"{count(result.target_rate)} {unit_of(result.workload)}/s"
    p99 = f"a p99 of {duration(result.latency.p99)} (target {duration(result.target_p99)})"
    if passed:
        bound = "up to " if result.verdict == "pass" else "at least "
        return f"etcd handles {bound if result.find_max else ''}{rate} with {p99}."
    if result.bottleneck.kind == "client":
        return f"The load generator could not keep up with {rate}, so etcd cannot be evaluated."
    if result.verdict == "inconclusive":
        return f"The test of {rate} stopped after {duration(result.duration)}."
    errors = (
        f" and {count(result.errors)} error{'s' * (result.errors > 1)}" if result.errors else ""
    )
    return f"etcd fails at {rate}: it completed {count(round(result.rate))}/s with {p99}{errors}."


def compared(result: BenchResult, earlier: BenchResult) -> BenchResult:
    """Return the result with an earlier one as its baseline."""
    settings = {
        "cluster": result.cluster_id == earlier.cluster_id,
        "etcd version": result.version == earlier.version,
        "set of members": result.members == earlier.members,
        "value size": result.value_bytes == earlier.value_bytes,
        "latency target": result.target_p99 == earlier.target_p99,
        "rate": (result.find_max and earlier.find_max) or result.target_rate == earlier.target_rate,
    }
    differences = tuple(name for name, same in settings.items() if not same)
    return replace(
        result, baseline=BenchBaseline(earlier.at, earlier.rate, earlier.latency, differences)
    )
