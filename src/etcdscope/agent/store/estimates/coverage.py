"""Reads when a cluster was sampled: from its hourly summaries, or from the samples."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

import apsw
import numpy as np
from numpy.typing import NDArray

from etcdscope.agent.store import summaries
from etcdscope.agent.store.charts import Wanted, draw, fresh_rows, known_series
from etcdscope.agent.store.chunks import LENGTH, Floats
from etcdscope.agent.store.database import rows
from etcdscope.agent.store.hours import HOURS_A_DAY, sampling_of
from etcdscope.agent.store.sampler import SLOT
from etcdscope.agent.store.series import Points
from etcdscope.model.disruption import Interval

Flags = NDArray[np.bool_]
# The usual number of samples in an hour is taken from so many further hours on each side.
_CONTEXT_HOURS: Final = 3 * HOURS_A_DAY


@dataclass(frozen=True, slots=True)
class Coverage:
    """For each hour, whether any series has a sample, has all, and has all without a zero."""

    sampled: Flags
    complete: Flags
    never_zero: Flags


def read(
    connection: apsw.Connection, cluster: int, signals: Collection[str], hours: range
) -> dict[str, Coverage]:
    """Return the coverage of each signal. Hours count from 1970."""
    wider = range(hours.start - _CONTEXT_HOURS, hours.stop + _CONTEXT_HOURS)
    own = slice(_CONTEXT_HOURS, -_CONTEXT_HOURS)
    fresh = fresh_rows(connection, cluster, hours.start * LENGTH, hours.stop * LENGTH)
    due = summaries.due_hours(connection, cluster, hours, fresh)
    found = {}
    for signal in signals:
        sampled, complete, never_zero = np.zeros((3, len(hours)), np.bool_)
        query = "SELECT id FROM series WHERE cluster = ? AND signal = ? AND bounds = ''"
        for (series,) in rows(connection, query, (cluster, signal)):
            summary = summaries.load(connection, series, "", wider, due, fresh)
            counts, seconds, lowest = sampling_of(summary)
            has_all = _has_all_samples(counts, seconds)[own]
            sampled |= counts[own] > 0
            complete |= has_all
            never_zero |= has_all & (lowest[own] > 0)
        found[signal] = Coverage(sampled, complete, never_zero)
    return found


def highest(
    connection: apsw.Connection,
    clusters: Sequence[int],
    signals: Collection[str],
    span: Interval,
    step: float,
) -> Iterator[tuple[str, Points]]:
    """Yield each series of these signals, as its signal and its highest value in each step."""
    for cluster in clusters:
        known = (one for one in known_series(connection, cluster) if one.signal in signals)
        wanted = [Wanted(one.member, one.signal, one.key, "max") for one in known]
        lines = draw(connection, cluster, wanted, span, step)
        yield from zip((one.signal for one in wanted), lines, strict=True)


def _has_all_samples(counts: Floats, seconds: Floats) -> Flags:
    """A Prometheus fills only some slots, and one of its scrapes may slip into the next hour."""
    spans_the_hour = seconds >= (LENGTH - 2) * SLOT
    whole_hours = counts[spans_the_hour]
    usual = float(np.median(whole_hours)) if len(whole_hours) >= HOURS_A_DAY else LENGTH
    return spans_the_hour & (counts >= (LENGTH if usual == LENGTH else usual - 1))
