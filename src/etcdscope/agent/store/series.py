"""Aggregates samples to the points of a chart."""

from dataclasses import dataclass
from typing import Final, Literal

import numpy as np

from etcdscope.agent.store.chunks import Floats

How = Literal["last", "mean", "min", "max", "rate", "p50", "p90", "p99"]
# The default scrape interval of Prometheus.
_LONGEST_GAP_SECONDS: Final = 60.0


@dataclass(frozen=True, slots=True)
class Points:
    """A series. ``at``: the end of each step, unix seconds. ``value``: NaN without data."""

    at: Floats
    value: Floats


@dataclass(frozen=True, slots=True)
class Run:
    """A period in which a state signal had the same value."""

    begin: float
    end: float
    word: str


def reduced(samples: Floats, slots: int, how: How, seconds: float) -> Floats:
    """Aggregate every ``slots`` samples of a gauge or counter. ``seconds``: length of a step."""
    if how == "rate":
        return summed(grown(samples), slots) / _spanned(samples, slots, seconds)
    rows = samples.reshape(-1, slots)
    if how == "max":
        return np.asarray(np.fmax.reduce(rows, axis=1), np.float64)
    if how == "min":
        return np.asarray(np.fmin.reduce(rows, axis=1), np.float64)
    if how == "last":
        place = slots - 1 - np.argmax(~np.isnan(rows[:, ::-1]), axis=1)
        return np.asarray(rows[np.arange(len(rows)), place], np.float64)
    counts = np.count_nonzero(~np.isnan(rows), axis=1)
    return np.asarray(np.nansum(rows, axis=1) / np.where(counts, counts, np.nan), np.float64)


def grown(samples: Floats) -> Floats:
    """Return the increase since the previous sample; after a counter reset, the new value."""
    growth = np.full(samples.shape, np.nan)
    seen = np.flatnonzero(~np.isnan(samples if samples.ndim == 1 else samples[:, 0]))
    if len(seen) < 2:
        return growth
    steps = np.diff(samples[seen], axis=0)
    fell = steps < 0 if steps.ndim == 1 else (steps[:, :-1] < 0).any(axis=1)
    steps[fell] = samples[seen[1:]][fell]
    growth[seen[1:]] = steps
    return growth


def _spanned(samples: Floats, slots: int, seconds: float) -> Floats:
    """Return for each step the seconds over which its samples grew, which may begin before it."""
    seen = np.flatnonzero(~np.isnan(samples))
    spans = np.full(samples.shape, np.nan)
    spans[seen[1:]] = np.diff(seen) * seconds / slots
    return summed(spans, slots)


def summed(growth: Floats, slots: int) -> Floats:
    rows = growth.reshape(-1, slots, *growth.shape[1:])
    none = np.isnan(rows).all(axis=1)
    total: Floats = np.nansum(rows, axis=1)
    total[none] = np.nan
    return total


def of_histogram(
    samples: Floats, slots: int, how: How, seconds: float, bounds: tuple[float, ...]
) -> Floats:
    """Aggregate every ``slots`` samples of a histogram: rate, mean or quantile per step.

    ``samples``: cumulative counts by bound and, in the last column, the sum.
    """
    growth = summed(grown(samples), slots)
    return of_increases(growth, _spanned(samples[:, 0], slots, seconds), how, bounds)


def of_increases(growth: Floats, seconds: Floats, how: How, bounds: tuple[float, ...]) -> Floats:
    """``growth``: for each step, the increase of the buckets and of the sum in ``seconds``."""
    counts, total = growth[:, :-1], growth[:, -1]
    number = counts[:, -1]
    if how == "rate":
        return number / seconds
    some = np.where(number > 0, number, np.nan)
    if how in {"mean", "last"}:
        return total / some
    shares = {"min": 0.0, "p50": 0.5, "p90": 0.9, "p99": 0.99, "max": 1.0}
    return _quantile(counts, some * shares[how], np.array(bounds))


def _quantile(counts: Floats, wanted: Floats, bounds: Floats) -> Floats:
    inside = np.argmax(counts >= np.nan_to_num(wanted)[:, None], axis=1)
    rows = np.arange(len(counts))
    upper = bounds[inside]
    lower = np.where(inside > 0, bounds[np.maximum(inside - 1, 0)], 0.0)
    below = np.where(inside > 0, counts[rows, np.maximum(inside - 1, 0)], 0.0)
    width = counts[rows, inside] - below
    share = np.where(width > 0, (wanted - below) / np.where(width > 0, width, 1.0), 1.0)
    value = np.where(
        np.isinf(upper), lower, lower + (np.where(np.isinf(upper), 0, upper) - lower) * share
    )
    return np.where(np.isnan(wanted), np.nan, value)


def longest_gap_seconds(times: Floats) -> float:
    """Return how far apart two samples of one run may be: one sample may be missing, not two."""
    usual = float(np.median(np.diff(times))) if len(times) > 1 else 0.0
    return min(2 * usual, _LONGEST_GAP_SECONDS)


def runs(samples: Floats, begin: int, slot: float, words: dict[int, str]) -> list[Run]:
    """Return the periods with the same word. A member that stopped answering has none."""
    seen = np.flatnonzero(~np.isnan(samples))
    if not len(seen):
        return []
    codes = samples[seen].astype(int)
    times = seen * np.float64(slot)
    interrupted = np.diff(times) > longest_gap_seconds(times)
    edges = np.flatnonzero((np.diff(codes) != 0) | interrupted) + 1
    found = []
    for part in np.split(np.arange(len(seen)), edges):
        first, last = int(seen[part[0]]), int(seen[part[-1]])
        word = words.get(int(codes[part[0]]), "?")
        found.append(Run((begin + first) * slot, (begin + last + 1) * slot, word))
    return found
