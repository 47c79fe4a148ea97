"""Reduces the samples of a series to one row for each hour, and such rows to a line of a chart.

An hour without samples is a row of NaN. The row of a histogram has the increase of each bucket and
of the sum, and then the seconds over which they grew. That of a number has the columns below.
"""

from typing import Final

import numpy as np

from etcdscope.agent.store.chunks import LENGTH, Floats
from etcdscope.agent.store.sampler import SLOT
from etcdscope.agent.store.series import How, grown, of_increases, reduced, summed
from etcdscope.inputs import zstd

HOURS_A_DAY: Final = 24
_COUNT, _SUM, _MIN, _MAX, _LAST, _INCREASE, _SECONDS = range(7)
_COLUMN_OF: Final = {"min": _MIN, "max": _MAX, "last": _LAST}


def row_width(bounds: str) -> int:
    """``bounds``: those of a histogram, as in the table of series; empty for a number."""
    return len(bounds.split()) + 2 if bounds else _SECONDS + 1


def summarize(samples: Floats) -> Floats:
    """Return a row for each hour but the first, which only shows where counters began.

    What a counter gained during a gap of over an hour belongs to no hour.
    """
    seen = np.flatnonzero(~np.isnan(samples if samples.ndim == 1 else samples[:, 0]))
    gaps = np.full(len(samples), np.nan)
    gaps[seen[1:]] = np.diff(seen)
    increases = np.column_stack((grown(samples), gaps * SLOT))
    increases[gaps > LENGTH] = np.nan
    hourly = summed(increases[LENGTH:], LENGTH)
    if samples.ndim == 2:
        return hourly
    own = samples[LENGTH:]
    counts = summed(np.where(np.isnan(own), np.nan, 1.0), LENGTH)
    lowest, highest, last = (reduced(own, LENGTH, how, 0.0) for how in ("min", "max", "last"))
    return np.column_stack((counts, summed(own, LENGTH), lowest, highest, last, hourly))


def line_of(rows: Floats, hours: int, how: How, bounds: str) -> Floats:
    """Aggregate every ``hours`` rows to the value that their samples would give."""
    totals = summed(rows, hours)
    if bounds:
        return of_increases(totals[:, :-1], totals[:, -1], how, tuple(map(float, bounds.split())))
    if how in _COLUMN_OF:
        return reduced(rows[:, _COLUMN_OF[how]], hours, how, 0.0)
    if how == "rate":
        return totals[:, _INCREASE] / totals[:, _SECONDS]
    return totals[:, _SUM] / totals[:, _COUNT]


def sampling_of(rows: Floats) -> tuple[Floats, Floats, Floats]:
    """Return for each hour of a number its samples, the seconds that they span, and the lowest."""
    return rows[:, _COUNT], rows[:, _SECONDS], rows[:, _MIN]


def pack_day(rows: Floats) -> bytes:
    """Encode the rows of a day. The same bytes of neighbouring hours compress well together."""
    planes = np.ascontiguousarray(rows, "<f8").view(np.uint8).T
    return zstd.compress(planes.tobytes(), options=zstd.WITH_CHECKSUM)


def unpack_day(data: bytes, width: int) -> Floats:
    """Decode the rows of a day. Errors: ``ValueError``."""
    try:
        if zstd.get_frame_info(data).decompressed_size != 8 * width * HOURS_A_DAY:
            raise ValueError("a summary of the wrong length")
        planes = np.frombuffer(zstd.decompress_frame(data), np.uint8)
    except zstd.ZstdError as error:
        raise ValueError(f"a damaged summary: {error}") from error
    return np.ascontiguousarray(planes.reshape(-1, HOURS_A_DAY).T).view("<f8")
