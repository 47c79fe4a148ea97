"""The sentences and tables that the terminal and the HTML page share."""

from collections.abc import Iterator
from typing import Any, Final

from etcdscope.model.incident import Level
from etcdscope.model.public.json_schemas import schema_of
from etcdscope.model.text.formatting import count, day, duration, join_with_and
from etcdscope.tools.bench.results import (
    ADVERTISED_WRITES_PER_SECOND,
    BenchResult,
    LatencySummary,
    unit_of,
)

LEVEL_OF: Final = {"pass": Level.OK, "fail": Level.CRITICAL, "inconclusive": Level.UNKNOWN}
_ADVICE: Final = {
    "disk": "Put etcd's data on a local SSD that no other program writes to.",
    "network": "Check the link, or place the members and their clients closer together.",
    "cpu": "Give etcd more CPU: raise or remove its limit, or move other work off its host.",
    "client": "Run the test on a host with an idle core, or lower --rate.",
}
Rows = list[tuple[str, ...]]


def schema() -> dict[str, Any]:
    return schema_of("bench", "What etcdscope bench --json prints", BenchResult)


def remarks(result: BenchResult) -> Iterator[str]:
    """Yield what follows the summary."""
    if result.stopped and result.steps:
        yield f"Stopped early. {result.stopped}"
    if result.find_max and isinstance(result.reaches_10000, bool):
        verb = "reaches" if result.reaches_10000 else "does not reach"
        yield f"It {verb} the {count(ADVERTISED_WRITES_PER_SECOND)} writes/s that etcd advertises."
    found = result.bottleneck
    if found.summary:
        yield f"Bottleneck: {'unknown' if found.kind == 'none' else found.kind}. {found.summary}"
    if found.kind in _ADVICE:
        yield _ADVICE[found.kind] + (
            f" See etcdscope explain {found.cause}." if found.cause else ""
        )
    for message, times in [*result.error_messages.items()][:3]:
        yield f"Error ({count(times)}): {message}"
    if result.unsent:
        yield f"Requests that were still waiting to be sent at the end: {count(result.unsent)}."
    if result.baseline and result.baseline.differences:
        yield f"The baseline has a different {join_with_and(result.baseline.differences)}."
    yield from result.notices


def tables(result: BenchResult) -> Iterator[Rows]:
    """Yield tables, each with its heading as the first row."""
    rate, quantiles = f"{unit_of(result.workload)}/s", ("p50", "p90", "p99", "max")
    if result.operations:
        yield [
            ("operation", "count", *quantiles),
            *(
                (name, count(one.count), *_quantiles(one))
                for name, one in result.operations.items()
            ),
        ]
    if len(result.steps) > 1:
        steps = sorted(result.steps, key=lambda step: step.target_rate)
        yield [
            ("verdict", rate, "completed", *quantiles),
            *(
                (s.verdict, count(s.target_rate), count(round(s.rate)), *_quantiles(s.latency))
                for s in steps
            ),
        ]
    if (old := result.baseline) and result.latency.count:
        before, now = ((one.rate, *_seconds(one.latency)) for one in (old, result))
        yield [
            ("run", rate, *quantiles),
            (f"baseline, {day(old.at)}", count(round(old.rate)), *_quantiles(old.latency)),
            ("this run", count(round(result.rate)), *_quantiles(result.latency)),
            ("change", *map(_change, before, now)),
        ]


def _seconds(latency: LatencySummary) -> tuple[float, ...]:
    return latency.p50, latency.p90, latency.p99, latency.max


def _quantiles(latency: LatencySummary) -> tuple[str, ...]:
    return tuple(
        f"{1000 * one:.2f} ms" if one < 0.01 else duration(one) for one in _seconds(latency)
    )


def _change(before: float, now: float) -> str:
    return f"{100 * (now / before - 1):+z.0f} %" if before else "-"
