"""Turns the series of a target back into its scrapes, and each scrape into a reading.

Prometheus gives all samples of one scrape the same time, so nothing is interpolated or guessed.
"""

from bisect import bisect
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby, pairwise, zip_longest
from math import inf, isnan, nan
from operator import itemgetter
from statistics import median
from typing import Final

from msgspec import Struct

from etcdscope.model.reading import Failure, Histogram, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    HAS_LEADER,
    IS_LEADER,
    METRICS_SECONDS,
    PROCESS_START,
    SCRAPED,
    SCRAPED_BESIDE,
    SERVER_ID,
    SERVER_VERSION,
    UP,
    VERSION,
)
from etcdscope.model.source import SourceName
from etcdscope.prometheus.client import Series
from etcdscope.sources.series import Found, SeriesGroup, SeriesNames, join, key_of, selects, settled

# A port that nothing listens on refuses at once; a scrape without answer takes its whole timeout.
REFUSED_WITHIN: Final = 1.0
NAMES: Final = SeriesNames(SCRAPED, SCRAPED_BESIDE)
# Share of the interval after which the next scrape is expected: they come more or less in time.
EARLY: Final = 0.8


class Scrape(Struct, frozen=True):
    """One scrape. ``samples``: how many series of it were read. ``labels``: of its target."""

    reading: Reading
    samples: int
    labels: Mapping[str, str]

    @staticmethod
    def without_unfinished(new: "list[Scrape]", before: "Scrape | None" = None) -> "list[Scrape]":
        """Return the scrapes without the last ones, if those lack series that may still arrive."""
        for end in range(len(new), 0, -1):
            if new[end - 1].is_complete(new[end - 2] if end > 1 else before):
                return new[:end]
        return []

    def is_complete(self, before: "Scrape | None") -> bool:
        if self.reading.failure:
            return self.samples > 0  # its duration shows whether it was refused
        values = {o.signal: o.value for o in self.reading.observations}
        if not (self.reading.member and HAS_LEADER in values and IS_LEADER in values):
            return False
        if before is None or self.samples >= before.samples:
            return True
        # A process that has restarted has fewer series.
        started = (o.value for o in before.reading.observations if o.signal is PROCESS_START)
        return any(values.get(PROCESS_START, one) != one for one in started)


class Scrapes:
    """All scrapes of one target in a span of time. ``series``: those of the target."""

    def __init__(self, instance: str, series: Iterable[Series]) -> None:
        by_name: dict[str, list[Series]] = {}
        for one in series:
            by_name.setdefault(one.metric.get("__name__", ""), []).append(one)
        self._instance = instance
        ups = by_name.pop(UP, [])
        self._ups = dict(ups[0].values) if ups else {}
        self.labels = {k: v for up in ups[:1] for k, v in up.metric.items() if k != "__name__"}
        self._at = {at: i for i, at in enumerate(self._ups)}
        self._ids = self._words(by_name.pop(SERVER_ID, ()), "server_id")
        self._versions = self._words(by_name.pop(SERVER_VERSION, ()), "server_version")
        self._columns: list[Sequence[float]] = []
        self._groups = self._grouped(by_name)

    @property
    def interval(self) -> float:
        """Return the usual seconds between two scrapes; 0 with fewer than two."""
        return median([b - a for a, b in pairwise(self._ups)]) if len(self._ups) > 1 else 0.0

    def readings(self) -> Iterator[Reading]:
        """Yield a reading for each scrape, in order; what was not scraped is a failure."""
        return (scrape.reading for scrape in self)

    def __iter__(self) -> Iterator[Scrape]:
        rows = list(zip(*self._columns, strict=True)) if self._columns else []
        for row, reading in zip_longest(rows, self._readings(rows)):
            yield Scrape(reading, len(row) - row.count(nan) if row else 0, self.labels)

    def _readings(self, rows: Sequence[Sequence[float]]) -> Iterator[Reading]:
        scrapes = zip(*(_observed(group, rows) for group in self._groups), strict=True)
        for at, up in self._ups.items():
            seen = tuple(filter(None, next(scrapes, ())))
            took = next((o.value for o in seen if o.signal is METRICS_SECONDS), 0.0)
            seconds = took if isinstance(took, float) else 0.0
            if not up:
                yield _failed(self._instance, at, seconds)
                continue
            if version := self._versions.get(at):
                seen = (*seen, Observation(VERSION, version))
            member = self._ids.get(at, "")
            yield Reading(SourceName.METRICS, self._instance, at, seconds, member, seen)

    def _grouped(self, by_name: Mapping[str, Sequence[Series]]) -> list[SeriesGroup]:
        found: Found = {}
        for name, series in by_name.items():
            for part in NAMES.parts.get(name.encode(), ()):
                for one in series:
                    if not selects(part.signal, one.metric) or not one.values:
                        continue
                    bound = None
                    if part.bucket and (bound := _bound(one.metric.get("le", ""))) is None:
                        continue
                    join(found, part, key_of(part.signal, one.metric), bound, len(self._columns))
                    self._columns.append(self._column(one.values))
        return list(settled(found))

    def _column(self, values: Sequence[tuple[float, float]]) -> Sequence[float]:
        """Return one value a scrape, NaN where the series has none."""
        if len(values) == len(self._at) and values[0][0] in self._at and values[-1][0] in self._at:
            return [value for _, value in values]
        column = [nan] * len(self._at)
        for at, value in values:
            if (i := self._at.get(at)) is not None:
                column[i] = value
        return column

    def _words(self, series: Iterable[Series], label: str) -> Mapping[float, str]:
        """Return by time the value that a label had."""
        return {at: one.metric.get(label, "") for one in series for at, _ in one.values}


def joined(instance: str, label_sets: Sequence[Scrapes]) -> list[Scrape]:
    """Return one member's scrapes in order. Later label sets only fill the gaps of earlier ones."""
    found: list[Scrape] = []
    apart = EARLY * (next((one.interval for one in label_sets if one.interval), 0.0) or inf)
    for scrapes in label_sets:
        times = [one.reading.at for one in found]
        for scrape in scrapes:
            at = scrape.reading.at
            if bisect(times, at - apart) == bisect(times, at + apart):
                found.append(replace(scrape, reading=replace(scrape.reading, endpoint=instance)))
        found.sort(key=lambda one: one.reading.at)
    return found


def _bound(text: str) -> float | None:
    """Return the upper bound of a bucket; members may write anything there."""
    try:
        return float(text)
    except ValueError:
        return None


def _observed(group: SeriesGroup, rows: Sequence[Sequence[float]]) -> list[Observation | None]:
    """Return the group's observation in each scrape. Most stay the same, and are made once."""
    found: list[Observation | None] = []
    for _, run in groupby(rows, itemgetter(*group.lines()) if len(rows) > 1 else None):
        same = [*run]
        seen = group.observe(same[0])
        value = seen.value
        number = value.total + value.count if isinstance(value, Histogram) else value
        known = isinstance(number, float) and not isnan(number) and seen.in_bounds
        wanted = known and (number != 0.0 or not group.signal.sparse)
        found += [seen if wanted else None] * len(same)
    return found


def _failed(instance: str, at: float, took: float) -> Reading:
    refused = took < REFUSED_WITHIN
    return Reading.failed(
        SourceName.METRICS,
        instance,
        at,
        Failure.REFUSED if refused else Failure.TIMEOUT,
        f"Prometheus cannot scrape {instance}: "
        + ("refused at once" if refused else f"no answer for {took:.0f} s"),
        took,
    )
