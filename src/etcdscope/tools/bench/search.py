"""Chooses the rates of --find-max: upwards until one fails, then by bisection."""

from collections.abc import Sequence
from math import sqrt
from typing import Final

from etcdscope.tools.bench.results import ADVERTISED_WRITES_PER_SECOND, BenchStep

FIRST_RATE: Final = 100.0
LOWEST_RATE: Final = 10.0
_LADDER: Final = (FIRST_RATE, 400.0, 1_250.0, 2_500.0, 5_000.0, float(ADVERTISED_WRITES_PER_SECOND))
PRECISION: Final = 1.1


def best_step(steps: Sequence[BenchStep]) -> BenchStep | None:
    """Return the fastest step that passed."""
    passed = (step for step in steps if step.verdict == "pass")
    return max(passed, key=lambda step: step.target_rate, default=None)


def limiting_step(steps: Sequence[BenchStep]) -> BenchStep | None:
    """Return the slowest step above the best one."""
    floor = best.target_rate if (best := best_step(steps)) else 0.0
    above = (step for step in reversed(steps) if step.target_rate > floor)
    return min(above, key=lambda step: step.target_rate, default=None)


def next_rate(steps: Sequence[BenchStep]) -> float | None:
    """Return the rate to try next, or None once the limit is known to within 10 %."""
    best, limit = best_step(steps), limiting_step(steps)
    low = best.target_rate if best else 0.0
    if limit is None:
        return next((rate for rate in _LADDER if rate > low), 2 * low)
    high = limit.target_rate
    if sum(step.target_rate >= high for step in steps) == 1:
        return high  # one hiccup must not end the climb
    if not low:
        return LOWEST_RATE if high > LOWEST_RATE else None
    middle = float(f"{sqrt(low * high):.2g}")
    return middle if high > PRECISION * low and low < middle < high else None
