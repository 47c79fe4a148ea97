"""Condenses the past weeks once an hour, so that detectors only compare a few numbers."""

from math import isnan
from statistics import median, median_low

from etcdscope.model.timeseries.hourly import DAY_HOURS, WEEK_DAYS, Hourly, PastHours, by_day, known
from etcdscope.model.timeseries.slow_growth import slow_growth
from etcdscope.model.values.baseline import Baseline, DiskLatency

# A weekly batch is seen twice in this time, so that one of its runs may be missed.
PEAK_DAYS = 2 * WEEK_DAYS + 1
# The newest hours may hold the very growth that is compared with earlier peaks.
ONGOING_HOURS = 12
# The present level is the highest of so many days, so that a weekend does not lower it.
LEVEL_DAYS = 4
# A batch is not equally large each time.
BURST_TOLERANCE = 1.25
# A backup or a defragmentation slows a disk for less than this.
LATENCY_LASTS_HOURS = 3


def baseline_of(past: PastHours) -> Baseline:
    disks = (_disk_latency(member, past.fsyncs[member]) for member in sorted(past.fsyncs))
    return Baseline(slow_growth(past), _usual_peak(past), tuple(filter(None, disks)))


def _usual_peak(past: PastHours) -> float:
    """Return the present level plus the largest burst that came and went on an earlier day."""
    levels = by_day(past.lows, median_low, PEAK_DAYS + 1)
    bursts = []
    for day in range(PEAK_DAYS):
        highs = known(past.highs[max(day * DAY_HOURS, ONGOING_HOURS) : (day + 1) * DAY_HOURS])
        around = known(levels[max(day - 1, 0) : day + 2])
        if highs and around:
            bursts.append(max(highs) - max(around))
    if not bursts:
        return 0.0
    return max(known(levels)[:LEVEL_DAYS]) + BURST_TOLERANCE * max(0.0, *bursts)


def _disk_latency(member: str, p99s: Hourly) -> DiskLatency | None:
    """Compare with the same hours a week ago, or on the oldest day of a shorter history."""
    recent = known(p99s[: 2 * LATENCY_LASTS_HOURS])[:LATENCY_LASTS_HOURS]
    if len(recent) < LATENCY_LASTS_HOURS:
        return None
    for days in range(WEEK_DAYS, 0, -1):
        before = p99s[days * DAY_HOURS :][:LATENCY_LASTS_HOURS]
        if before and not any(map(isnan, before)):
            return DiskLatency(member, min(recent), median(before), days)
    return None
