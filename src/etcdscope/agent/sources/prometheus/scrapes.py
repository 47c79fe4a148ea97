"""Turns the series of a target back into its scrapes, and each scrape into a reading.

Prometheus gives all samples of one scrape the same time, so nothing is interpolated or guessed.

A reading holds the values of one scrape of one member, in the form that the detectors use.
"""

from bisect import bisect
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby, pairwise, zip_longest
from math import inf, isnan, nan
from operator import itemgetter
from statistics import median
from typing import Final

from msgspec import Struct

from etcdscope.agent.sources.series import (
    GroupIndexes,
    SeriesGroup,
    SeriesNames,
    add_to_group,
    complete_groups,
    matches_labels,
    observation_key,
)
from etcdscope.clients.prometheus.client import Series
from etcdscope.model.reading import Failure, Histogram, Observation, Reading, Value
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    HAS_LEADER,
    IS_LEADER,
    METRICS_SECONDS,
    PROCESS_START,
    SCRAPED,
    SECONDARY_SCRAPED_SIGNALS,
    SERVER_ID,
    SERVER_VERSION,
    UP,
    VERSION,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import STALE_AFTER_SCRAPES

# A failed scrape that is shorter than this was refused. An unresponsive target takes the whole
# scrape timeout.
REFUSED_WITHIN_SECONDS: Final = 1.0
SERIES_NAMES: Final = SeriesNames(SCRAPED, SECONDARY_SCRAPED_SIGNALS)
# Scrape times jitter, so the next scrape is expected after this fraction of the interval.
MIN_INTERVAL_RATIO: Final = 0.8
# VictoriaMetrics rounds a value differently from one answer to the next. A start time is also
# computed from the boot time, which moves by a second when the clock is adjusted.
_START_TOLERANCE_SECONDS: Final = 1.001
# A scrape is expected to have the essential series of this many scrapes before it.
_COMPARED_SCRAPES: Final = 8


class Scrape(Struct, frozen=True):
    """One scrape, with the number of samples read from it and the labels of its target."""

    reading: Reading
    samples: int
    labels: Mapping[str, str]

    @staticmethod
    def without_unfinished(new: "list[Scrape]", previous: "Scrape | None" = None) -> "list[Scrape]":
        """Drop the trailing scrapes that lack series which may still arrive."""
        recent = (*([previous] if previous else ()), *new[-_COMPARED_SCRAPES:])
        expected = frozenset().union(*(scrape.essentials for scrape in recent))
        for end in range(len(new), 0, -1):
            if new[end - 1].is_complete(new[end - 2] if end > 1 else previous, expected):
                return new[:end]
        return []

    @property
    def essentials(self) -> frozenset[Signal | str]:
        """Return which of the series that identify a member and its role this scrape has."""
        signals = {o.signal for o in self.reading.observations} & {HAS_LEADER, IS_LEADER}
        return frozenset({*signals, SERVER_ID} if self.reading.member else signals)

    def is_complete(self, previous: "Scrape | None", expected: frozenset[Signal | str]) -> bool:
        """``expected``: the essentials of other scrapes. A keep list may drop any of them."""
        if self.reading.failure:
            return self.samples > 0  # the scrape duration is needed to classify the failure
        values = {o.signal: o.value for o in self.reading.observations}
        if values.keys() <= {METRICS_SECONDS} or not self.essentials >= expected:
            return False
        if previous is None or self.samples >= previous.samples:
            return True
        # A process that has restarted has fewer series.
        previous_starts = (
            o.value for o in previous.reading.observations if o.signal is PROCESS_START
        )
        return any(not same_start(values.get(PROCESS_START, s), s) for s in previous_starts)


def same_start(a: Value, b: Value) -> bool:
    """Return whether two values of process_start_time_seconds are of one process."""
    return isinstance(a, float) and isinstance(b, float) and abs(a - b) <= _START_TOLERANCE_SECONDS


class Scrapes:
    """All scrapes of one target in a time range, reconstructed from its series."""

    def __init__(self, instance: str, series: Iterable[Series]) -> None:
        by_name: dict[str, list[Series]] = {}
        for item in series:
            by_name.setdefault(item.metric.get("__name__", ""), []).append(item)
        self._instance = instance
        up_series = by_name.pop(UP, [])
        # VictoriaMetrics returns the marker of a vanished target as a sample with the value NaN.
        self._up_by_time = {at: up for s in up_series[:1] for at, up in s.values if not isnan(up)}
        self.metrics = len(by_name)
        self.labels = {
            k: v for up in up_series[:1] for k, v in up.metric.items() if k != "__name__"
        }
        self._row_by_time = {at: i for i, at in enumerate(self._up_by_time)}
        self._ids = self._label_by_time(by_name.pop(SERVER_ID, ()), "server_id")
        self._versions = self._label_by_time(by_name.pop(SERVER_VERSION, ()), "server_version")
        self._columns: list[Sequence[float]] = []
        self._groups = self._build_groups(by_name)

    @property
    def interval(self) -> float:
        """Return the median seconds between scrapes, or 0 if there are fewer than two."""
        return (
            median([b - a for a, b in pairwise(self._up_by_time)])
            if len(self._up_by_time) > 1
            else 0.0
        )

    def readings(self) -> Iterator[Reading]:
        """Yield a reading for each scrape, in order. A failed scrape becomes a failed reading."""
        return (scrape.reading for scrape in self)

    def __iter__(self) -> Iterator[Scrape]:
        rows = list(zip(*self._columns, strict=True)) if self._columns else []
        for row, reading in zip_longest(rows, self._readings(rows)):
            yield Scrape(reading, len(row) - sum(map(isnan, row)) if row else 0, self.labels)

    def _readings(self, rows: Sequence[Sequence[float]]) -> Iterator[Reading]:
        scrapes = zip(*(_observe_rows(group, rows) for group in self._groups), strict=True)
        for at, up in self._up_by_time.items():
            observations = tuple(filter(None, next(scrapes, ())))
            duration = next((o.value for o in observations if o.signal is METRICS_SECONDS), 0.0)
            seconds = duration if isinstance(duration, float) else 0.0
            if not up:
                yield _failed_reading(self._instance, at, seconds)
                continue
            if version := self._versions.get(at):
                observations = (*observations, Observation(VERSION, version))
            member = self._ids.get(at, "")
            yield Reading(SourceName.METRICS, self._instance, at, seconds, member, observations)

    def _build_groups(self, by_name: Mapping[str, Sequence[Series]]) -> list[SeriesGroup]:
        groups: GroupIndexes = {}
        for name, series in by_name.items():
            for part in SERIES_NAMES.parts.get(name.encode(), ()):
                for item in series:
                    if not matches_labels(part.signal, item.metric) or not item.values:
                        continue
                    bound = None
                    if part.bucket and (bound := _parse_bound(item.metric.get("le", ""))) is None:
                        continue
                    add_to_group(
                        groups,
                        part,
                        observation_key(part.signal, item.metric),
                        bound,
                        len(self._columns),
                    )
                    self._columns.append(self._column(item.values))
        for indexes in groups.values():
            if None not in indexes and len(indexes) > 1:
                self._columns.append(self._least_sum(indexes))
                indexes[None] = [len(self._columns) - 1]
        return list(complete_groups(groups))

    def _least_sum(self, buckets: Mapping[float | None, Sequence[int]]) -> Sequence[float]:
        """Return a lower bound of a histogram's sum, since keep lists often have only buckets."""
        bounds = sorted(bound for bound in buckets if bound is not None)

        def count(bound: float, row: int) -> float:
            return sum(self._columns[index][row] for index in buckets[bound])

        return [
            sum(low * (count(high, row) - count(low, row)) for low, high in pairwise(bounds))
            for row in range(len(self._row_by_time))
        ]

    def _column(self, values: Sequence[tuple[float, float]]) -> Sequence[float]:
        """Return one value per scrape, with NaN where the series has no sample."""
        if (
            len(values) == len(self._row_by_time)
            and values[0][0] in self._row_by_time
            and values[-1][0] in self._row_by_time
        ):
            return [value for _, value in values]
        column = [nan] * len(self._row_by_time)
        for at, value in values:
            if (i := self._row_by_time.get(at)) is not None:
                column[i] = value
        return column

    def _label_by_time(self, series: Iterable[Series], label: str) -> Mapping[float, str]:
        """Return the label's value at each timestamp."""
        return {
            at: item.metric.get(label, "")
            for item in series
            for at, value in item.values
            if not isnan(value)
        }


def _richest_first(label_sets: Sequence[Scrapes]) -> list[Scrapes]:
    return sorted(label_sets, key=lambda scrapes: -scrapes.metrics)


def scrape_interval(label_sets: Sequence[Scrapes]) -> float:
    """Return the seconds between a member's merged scrapes, or 0 if unknown."""
    return next(filter(None, (scrapes.interval for scrapes in _richest_first(label_sets))), 0.0)


def merge_scrapes(instance: str, label_sets: Sequence[Scrapes]) -> list[Scrape]:
    """Return one member's scrapes in order. Further label sets only fill the gaps of the first.

    A failed scrape counts only if no other replica or job reaches the member.
    """
    interval = scrape_interval(label_sets) or inf
    replicas = [[*scrapes] for scrapes in _richest_first(label_sets)]
    succeeded = [[scrape for scrape in own if not scrape.reading.failure] for own in replicas]
    failed = [
        [
            scrape
            for scrape in own
            if scrape.reading.failure
            and not any(_reaches(other, _time(scrape), interval) for other in replicas)
        ]
        for own in replicas
    ]
    merged: list[Scrape] = []
    min_gap = MIN_INTERVAL_RATIO * interval
    for scrapes in replicas if len(replicas) == 1 else (*succeeded, *failed):
        times = [*map(_time, merged)]
        for scrape in scrapes:
            at = scrape.reading.at
            if bisect(times, at - min_gap) == bisect(times, at + min_gap):
                merged.append(replace(scrape, reading=replace(scrape.reading, endpoint=instance)))
        merged.sort(key=_time)
    return merged


def _time(scrape: Scrape) -> float:
    return scrape.reading.at


def _reaches(scrapes: Sequence[Scrape], at: float, interval: float) -> bool:
    """Return whether the latest of these scrapes at that time was recent and successful."""
    if not (position := bisect(scrapes, at, key=_time)):
        return False
    latest = scrapes[position - 1].reading
    return not latest.failure and at - latest.at < STALE_AFTER_SCRAPES * interval


def _parse_bound(text: str) -> float | None:
    """Parse a bucket's ``le`` label, or return None if it is not a number."""
    try:
        return float(text)
    except ValueError:
        return None


def _observe_rows(group: SeriesGroup, rows: Sequence[Sequence[float]]) -> list[Observation | None]:
    """Return the group's observation in each scrape. Runs of equal values share one object."""
    observations: list[Observation | None] = []
    for _, run in groupby(rows, itemgetter(*group.lines()) if len(rows) > 1 else None):
        equal_rows = [*run]
        observation = group.observe(equal_rows[0])
        value = observation.value
        number = value.total + value.count if isinstance(value, Histogram) else value
        valid = isinstance(number, float) and not isnan(number) and observation.in_bounds
        wanted = valid and (number != 0.0 or not group.signal.sparse)
        observations += [observation if wanted else None] * len(equal_rows)
    return observations


def _failed_reading(instance: str, at: float, duration: float) -> Reading:
    refused = duration < REFUSED_WITHIN_SECONDS
    how = "refused at once" if refused else f"no answer for {duration:.0f} s"
    return Reading.failed(
        SourceName.METRICS,
        instance,
        at,
        Failure.REFUSED if refused else Failure.TIMEOUT,
        f"Prometheus cannot scrape {instance}" + (f": {how}" if duration else ""),
        duration,
    )
