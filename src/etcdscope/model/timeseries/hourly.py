"""Series with one value for each hour, the newest first. NaN is an hour without data.

A day is 24 values, counted back from the newest one, so day 0 is always complete.
"""

from array import array
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import filterfalse
from math import isnan, nan

from msgspec import Struct, field

HOUR_SECONDS = 3600.0
DAY_SECONDS = 86_400.0
DAY_HOURS = 24
WEEK_DAYS = 7
SIZE_HOURS = 4 * WEEK_DAYS * DAY_HOURS
LATENCY_HOURS = (WEEK_DAYS + 1) * DAY_HOURS
# Fewer hours do not show what is usual for a day.
MIN_HOURS_A_DAY = 8

Hourly = Sequence[float]


class PastHours(Struct, frozen=True):
    """The hours of one cluster before the time ``until``.

    ``lows``, ``highs``: the lowest and highest size in use of the largest member.
    ``fsyncs``: by member, the p99 of WAL fsyncs.
    """

    until: float = 0.0
    lows: Hourly = ()
    highs: Hourly = ()
    fsyncs: Mapping[str, Hourly] = field(default_factory=dict)

    def extended(self, new: "PastHours") -> "PastHours":
        """Add newer hours, and drop those that are no longer needed."""
        shift = round((new.until - self.until) / HOUR_SECONDS)

        def joined(newer: Hourly, older: Hourly, length: int) -> Hourly:
            values = [nan] * min(shift, length) + [*older]
            values[: len(newer)] = newer
            return array("d", values[:length])

        fsyncs = {
            member: joined(new.fsyncs.get(member, ()), self.fsyncs.get(member, ()), LATENCY_HOURS)
            for member in {*self.fsyncs, *new.fsyncs}
        }
        return PastHours(
            new.until,
            joined(new.lows, self.lows, SIZE_HOURS),
            joined(new.highs, self.highs, SIZE_HOURS),
            {member: values for member, values in fsyncs.items() if known(values)},
        )


def known(values: Iterable[float]) -> list[float]:
    return [*filterfalse(isnan, values)]


def highest_of(series: Iterable[Hourly]) -> Hourly:
    return [max(known(values), default=nan) for values in zip(*series, strict=True)]


def by_day(values: Hourly, aggregate: Callable[[list[float]], float], days: int) -> list[float]:
    """Return one value for each of the last days; NaN for a day with too few hours."""
    parts = (known(values[day * DAY_HOURS : (day + 1) * DAY_HOURS]) for day in range(days))
    return [aggregate(part) if len(part) >= MIN_HOURS_A_DAY else nan for part in parts]
