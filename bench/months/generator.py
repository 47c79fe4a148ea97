"""Draws a month of a database from a seed, with a value for each minute.

Sizes are shares of the quota. The size in use is the live data plus the history since the last
compaction. The file grows when no page is free, and only a defragmentation shrinks it.
"""

from dataclasses import dataclass

import numpy as np
from numpy.random import Generator

from etcdscope.agent.store.chunks import Floats

HOUR, DAY, WEEK = 60, 1440, 10_080
# The month begins after this many minutes, which a history may or may not have.
BEGIN = 2 * WEEK
END = BEGIN + 30 * DAY
MINUTES = np.arange(END)
# A month without a leak stays below the 80 % at which quota-near rightly warns.
HIGHEST_HARMLESS = 0.78


@dataclass(frozen=True)
class Month:
    """``full``: the minute in which a leak fills the quota. NaN: the agent or etcd is down."""

    size: Floats
    in_use: Floats
    leak_begins: int | None
    full: int | None


def draw(seed: int) -> Month:
    """Odd seeds have a leak, which takes 7 to 25 days."""
    random = np.random.default_rng(seed)
    clock = (MINUTES + random.integers(WEEK)).astype(np.float64)  # since the start of a Monday
    patterns = (_working_hours, _batches, _weekly_clean_up, _loads_and_deletions, _history, _drift)
    in_use = random.uniform(0.1, 0.5) + np.sum([pattern(random, clock) for pattern in patterns], 0)
    in_use = np.maximum(in_use * min(HIGHEST_HARMLESS / np.max(in_use), 1.0), 0.01)
    begins = full = None
    if seed % 2:
        takes = int(DAY * 7 * (25 / 7) ** random.random())
        begins = int(random.integers(BEGIN, END - takes - 3 * DAY))
        leak = np.cumsum(_leak_rate(random, clock) * (begins < MINUTES))
        during = slice(begins + 1, begins + takes)
        in_use = in_use + 0.9999 * leak * np.min((1 - in_use[during]) / leak[during])
        if in_use.max() < 1:  # the next peak comes after the month
            return draw(seed + 2**32)
        full = int(np.argmax(in_use >= 1))
    size = _file_size(random, in_use)
    for start in random.integers(END, size=random.integers(2, 9)):
        down = slice(start, start + random.choice([2, 5, 30, 6 * HOUR]))
        size[down] = in_use[down] = np.nan
    return Month(size, in_use, begins, full)


def _activity(clock: Floats) -> Floats:
    """Return 1 at noon of a working day, 0 at night, and little at weekends."""
    by_day = np.maximum(-np.cos(2 * np.pi * clock / DAY) + 0.3, 0) / 1.3
    return np.asarray(by_day * np.where(clock % WEEK < 5 * DAY, 1.0, 0.2))


def _daily_factor(random: Generator, clock: Floats, spread: float) -> Floats:
    factors = random.lognormal(0, spread, (END + WEEK) // DAY + 1)
    return np.asarray(factors[(clock // DAY).astype(int)])


def _working_hours(random: Generator, clock: Floats) -> Floats:
    """Objects of the day, and environments that are removed for the weekend."""
    by_day = random.uniform(0.01, 0.12) * _activity(clock) * _daily_factor(random, clock, 0.15)
    on_weekdays = np.interp(clock % WEEK / DAY, [0.3, 0.6, 4.7, 5], [0, 1, 1, 0])
    return np.asarray(by_day + random.uniform(0, 0.08) * on_weekdays)


def _batches(random: Generator, clock: Floats) -> Floats:
    total = np.zeros(END)
    for period, chance in ((DAY, 0.5), (WEEK, 0.25)):
        if random.random() < chance:
            own = clock + random.integers(period) - clock[0]
            edges = np.cumsum([0, random.uniform(10, 60), random.uniform(10, 240), 10])
            shape = np.interp(own % period, edges, [0, 1, 1, 0])
            total += random.uniform(0.05, 0.3) * shape * _daily_factor(random, own, 0.08)
    return total


def _weekly_clean_up(random: Generator, clock: Floats) -> Floats:
    return (random.random() < 0.3) * random.uniform(0.05, 0.25) * (clock % WEEK) / WEEK


def _loads_and_deletions(random: Generator, _: Floats) -> Floats:
    total = np.zeros(END)
    for start in random.integers(END, size=random.integers(4)):
        done = np.clip((MINUTES - start) / random.uniform(10, 600), 0, 1)
        total += random.uniform(-0.05, 0.08) * done
    return total


def _history(random: Generator, clock: Floats) -> Floats:
    interval = int(random.choice([5, 5, 5, HOUR, 8 * HOUR]))
    written = np.cumsum((0.5 + _activity(clock)) * random.lognormal(0, 0.3, END))
    kept = written - written[MINUTES - MINUTES % interval]
    return np.asarray(random.uniform(0.005, 0.06) * kept / interval)


def _drift(random: Generator, _: Floats) -> Floats:
    """A random walk of 0.4 % a day, and ordinary growth of up to 0.2 % a day."""
    return np.cumsum(random.normal(random.uniform(0, 0.002) / DAY, 0.004 / DAY**0.5, END))


def _leak_rate(random: Generator, clock: Floats) -> Floats:
    steady, with_work, nightly = np.ones(END), 0.1 + _activity(clock), 1e-3 + (clock % DAY < HOUR)
    shape = (steady, steady, with_work, nightly)[random.integers(4)]
    return np.asarray(shape * _daily_factor(random, clock, 0.2))


def _file_size(random: Generator, in_use: Floats) -> Floats:
    interval = int(random.choice([DAY, WEEK, END]))
    parts = np.split(in_use, range(random.integers(1, interval), END, interval))
    return np.concatenate([np.maximum.accumulate(part) for part in parts])
