"""Rates, bursts and quantiles of one member or API server, or the reason why there are none.

Three problems are solved here, so that no detector has to know about them:

- A counter starts at 0 with each process. After a reset, its new value counts as the increase.
  A histogram's samples from before a reset are ignored.
- Scrapes are between one second and minutes apart. A span always includes the last two.
- A series that is absent until its first increment counts from 0.
"""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import pairwise
from math import inf
from typing import Final, Literal, NamedTuple, cast

from msgspec import Struct

from etcdscope.model.reading import Histogram, Value, quantile
from etcdscope.model.signal import HAS_LEADER, METRICS_SECONDS, Kind, Signal
from etcdscope.model.signal_kubernetes import APISERVER_START
from etcdscope.model.source import DEFAULT_SCRAPE_SECONDS, SourceName
from etcdscope.model.timeseries.window import STALE_AFTER_SCRAPES, Sample, Window, cached_per_window

# Growth must last this long, over at least two scrapes. Shorter bursts end before anybody can act.
SUSTAINED_GROWTH_SECONDS: Final = 7.0
# Scrapes that are closer together are merged. If calls arrive at random, one per second on average,
# a third of all one-second intervals contain none.
_MIN_STEP_SECONDS: Final = 3.5
# A rate uses no scrapes that are older than its span plus this many intervals.
_MAX_AGE_SCRAPES: Final = 4.6
# A scrape of the agent ends within this time after it is due.
_SCRAPE_DELAY_SECONDS: Final = 1.5


class Unknown(Struct, frozen=True):
    """Stands for a value that cannot be known. It is false, but it is not a number."""

    reason: str

    def __bool__(self) -> Literal[False]:
        return False


MISSING: Final = Unknown("the scrapes lack this series")
STALE: Final = Unknown("there is no recent scrape")
TOO_FEW_SCRAPES: Final = Unknown("there are too few scrapes")
NO_SAMPLES: Final = Unknown("nothing was measured between the scrapes")


def or_none(value: float | Unknown) -> float | None:
    """Return None for an unknown value, as the public JSON has it."""
    return None if isinstance(value, Unknown) else value


class Quantile(Struct, frozen=True):
    """A quantile or mean: its value, the number of samples, and the time span in seconds."""

    value: float
    count: float
    span: float


class Growth(NamedTuple):
    """The increase of a counter from one scrape to a later one."""

    start: float
    end: float
    increase: float

    @property
    def seconds(self) -> float:
        return self.end - self.start

    @property
    def rate(self) -> float:
        return self.increase / self.seconds


class HistogramGrowth(NamedTuple):
    """The samples that a histogram counted from one scrape to a later one."""

    start: float
    end: float
    samples: Histogram


class Spike(NamedTuple):
    """A step of a counter, and the highest rate that it may have had within that step."""

    growth: Growth
    peak_rate: float


class Measurements(Struct, frozen=True, gc=False):
    """The counters, histograms and scraped gauges of one subject. ``over`` is in seconds."""

    window: Window
    id: str

    # --- counters --------------------------------------------------------------------------------

    def growth(self, signal: Signal, key: str = "", *, over: float) -> Growth | Unknown:
        """Return the growth in a span, which starts at the scrape just before it."""
        times, values = _span(self.window, self.id, signal, key, over)
        if len(times) < 2 or times[-1] <= times[0]:
            return TOO_FEW_SCRAPES if times else MISSING
        if values.count(values[0]) == len(values):  # fast path: most error counters are constant
            return Growth(times[0], times[-1], 0.0)
        return Growth(times[0], times[-1], sum(map(_increase, values, values[1:])))

    def increase(self, signal: Signal, key: str = "", *, over: float) -> float | Unknown:
        growth = self.growth(signal, key, over=over)
        return growth if isinstance(growth, Unknown) else growth.increase

    def rate(self, signal: Signal, key: str = "", *, over: float) -> float | Unknown:
        growth = self.growth(signal, key, over=over)
        return growth if isinstance(growth, Unknown) else growth.rate

    def steps(self, signal: Signal, key: str = "", *, over: float = inf) -> list[Growth]:
        """Return the growth from each scrape to the next within a span, oldest first."""
        return [*self.steps_back(signal, key, over=over)][::-1]

    def steps_back(self, signal: Signal, key: str = "", *, over: float = inf) -> Iterator[Growth]:
        """Yield the same steps, newest first. Only those that are taken are computed."""
        since = self.window.now - over
        times, values = _span(self.window, self.id, signal, key, over)
        for last in range(len(times) - 1, 0, -1):
            if since <= (start := times[last - 1]) < times[last]:
                yield Growth(start, times[last], _increase(values[last - 1], values[last]))

    def increases(self, signal: Signal, key: str = "", *, over: float = inf) -> list[Growth]:
        """Return the steps in which the counter grew. Most counters of rare events have none."""
        if not self.increase(signal, key, over=over):
            return []
        return [step for step in self.steps(signal, key, over=over) if step.increase]

    def recent_steps(self, signal: Signal, key: str = "") -> tuple[Growth, ...] | Unknown:
        """Return at least two steps that cover ``SUSTAINED_GROWTH_SECONDS``, newest first."""
        return _recent_steps(self.window, self.id, signal, key)

    def sustained_rate(self, signal: Signal, key: str = "") -> float | Unknown:
        """Return the lowest rate of the recent steps, which a single burst does not raise."""
        steps = self.recent_steps(signal, key)
        return steps if isinstance(steps, Unknown) else min(step.rate for step in steps)

    def batched_rate(self, signal: Signal, key: str = "") -> float:
        """Return the rate of a counter that grows in regular batches, and 0 if it does not.

        Scrapes at the default interval show such growth as sustained. Faster ones must not hide it.
        """
        steps = self.steps(signal, key, over=4 * DEFAULT_SCRAPE_SECONDS)
        batches = [step for step in steps if step.increase]
        pauses = [after.start - before.end for before, after in pairwise(batches)]
        if len(batches) < 3 or max(pauses) < _MIN_STEP_SECONDS:
            return 0.0
        if max(*pauses, self.window.now - batches[-1].end) > DEFAULT_SCRAPE_SECONDS:
            return 0.0
        growth = _joined(batches)
        return growth.rate if growth.seconds >= SUSTAINED_GROWTH_SECONDS else 0.0

    def mean_rate(self, signal: Signal, key: str = "") -> float | Unknown:
        steps = self.recent_steps(signal, key)
        return steps if isinstance(steps, Unknown) else _joined(steps).rate

    def latest_rate(self, signal: Signal, key: str = "") -> float | Unknown:
        """Return the rate between the last two scrapes. It drops as soon as a burst ends."""
        newest = self.window.columns(self.id, signal, key).newest.at
        if newest < max(self.scrape_times, default=inf):
            return MISSING
        return self.rate(signal, key, over=self.window.now - newest + 1e-6)

    def earlier_rate(
        self, signal: Signal, key: str = "", *, ago: float, cover: float = inf
    ) -> float | Unknown:
        """Return the mean rate until ``ago`` seconds ago: over ``cover`` seconds, or all along."""
        over = ago + cover + _MAX_AGE_SCRAPES * self.scrape_interval
        steps = [s for s in self.steps(signal, key, over=over) if s.end <= self.window.now - ago]
        for number in range(len(steps), 0, -1):
            if steps[-1].end - steps[number - 1].start >= cover:
                return _joined(steps[number - 1 :]).rate
        if cover == inf and steps and (all_steps := _joined(steps)).seconds >= _MIN_STEP_SECONDS:
            return all_steps.rate
        return TOO_FEW_SCRAPES

    def burst(self, signal: Signal, key: str = "") -> Spike | Unknown:
        """Return the newest step. A long step does not dilute what exceeds the rate before it."""
        steps = self.recent_steps(signal, key)
        if isinstance(steps, Unknown):
            return steps
        newest, usual = steps[0], steps[1].rate
        excess = newest.increase - usual * newest.seconds
        peak_rate = usual + excess / min(newest.seconds, DEFAULT_SCRAPE_SECONDS)
        return Spike(newest, max(peak_rate, newest.rate))

    # --- histograms ------------------------------------------------------------------------------

    def histogram(self, signal: Signal, key: str = "", *, over: float) -> Histogram | Unknown:
        """Return the samples of a span, which starts at the scrape just before it."""
        growth = _histogram_growth(self.window, self.id, signal, key, over)
        return growth if isinstance(growth, Unknown) else growth.samples

    def quantile(
        self, signal: Signal, q: float, key: str = "", *, over: float
    ) -> Quantile | Unknown:
        """Return a quantile, interpolated like Prometheus' ``histogram_quantile``."""
        growth = _histogram_growth(self.window, self.id, signal, key, over)
        if isinstance(growth, Unknown):
            return growth
        start, end, samples = growth
        if samples.count <= 0:
            return NO_SAMPLES
        return Quantile(quantile(samples, q), samples.count, end - start)

    def mean(self, signal: Signal, key: str = "", *, over: float) -> Quantile | Unknown:
        growth = _histogram_growth(self.window, self.id, signal, key, over)
        if isinstance(growth, Unknown):
            return growth
        start, end, samples = growth
        if samples.count <= 0:
            return NO_SAMPLES
        return Quantile(samples.total / samples.count, samples.count, end - start)

    def histogram_steps(self, signal: Signal, *, over: float = inf) -> list[HistogramGrowth]:
        """Return the samples from each scrape to the next, oldest first."""
        return [*self.histogram_steps_back(signal, over=over)][::-1]

    def histogram_steps_back(
        self, signal: Signal, *, over: float = inf
    ) -> Iterator[HistogramGrowth]:
        """Yield the same steps, newest first. Only those that are taken are computed."""
        since = self.window.now - max(over, self.scrape_interval)
        times, values = _span(self.window, self.id, signal, "", over)
        for last in range(len(times) - 1, 0, -1):
            before, after = values[last - 1], values[last]
            if (
                times[last] >= since
                and isinstance(before, Histogram)
                and isinstance(after, Histogram)
                and after.follows(before)
            ):
                yield HistogramGrowth(times[last - 1], times[last], after.since(before))

    # --- gauges ----------------------------------------------------------------------------------

    def scraped(self, signal: Signal) -> Iterator[Sample]:
        """Yield a gauge's values from now back to the last gap in the scrapes."""
        window, max_gap = self.window, STALE_AFTER_SCRAPES * self.scrape_interval
        series = window.columns(self.id, signal)
        max_age = max_gap if window.interval else self.scrape_interval + _SCRAPE_DELAY_SECONDS
        if (later := series.newest.at) < window.now - max_age:
            return
        for at, value in reversed(series):
            if later - at > max_gap or not isinstance(value, (int, float)):
                return
            yield Sample(later := at, value)

    def recent_values(self, signal: Signal, *, cover: float) -> list[float] | Unknown:
        """Return a gauge's values in the last scrapes that span ``cover`` seconds, newest first."""
        samples: list[Sample] = []
        for sample in self.scraped(signal):
            samples.append(sample)
            if samples[0].at - sample.at >= cover:
                return [sample.value for sample in samples]
        return TOO_FEW_SCRAPES

    # --- scrapes ---------------------------------------------------------------------------------

    @property
    def scrape_interval(self) -> float:
        """Return the seconds between two scrapes while all is healthy."""
        window = self.window
        configured = window.interval or window.scrape_interval(self.id, METRICS_SECONDS)
        return max(configured, DEFAULT_SCRAPE_SECONDS)

    @property
    def scrape_times(self) -> Sequence[float]:
        """Return the times of the scrapes, oldest first."""
        return _scrape_times(self.window, self.id)

    def why_unknown(self, signal: Signal) -> Unknown | None:
        """Return why a signal has no fresh value under any key, or None if it has one."""
        if self.window.fresh(self.id, signal):
            return None
        scraped = (self.window.fresh(self.id, other) for other in (HAS_LEADER, METRICS_SECONDS))
        return MISSING if any(scraped) else STALE


def _span(
    window: Window, subject: str, signal: Signal, key: str, over: float
) -> tuple[Sequence[float], Sequence[Value]]:
    """Return times and values of the span, and of the point before it."""
    series, since = window.columns(subject, signal, key), window.now - over
    first = series.first_from(since)
    if first == len(series.times) and (
        window.interval or series.newest.at > window.now - window.scrape_interval(subject, signal)
    ):
        first -= 1  # include at least two scrapes
    if first > 0 or not _starts_at_zero(signal):
        first = max(first - 1, 0)
        return series.times[first:], series.values[first:]
    appeared_at = series.times[0] if series else inf
    scrapes = _scrape_times(window, subject)
    kept = bisect_left(scrapes, window.now - signal.keep)
    absent = scrapes[kept : bisect_left(scrapes, appeared_at)]
    first = min(bisect_left(absent, since), len(absent) + len(series) - 1)
    absent = absent[max(first - 1, 0) :]
    return [*absent, *series.times], [*[0.0] * len(absent), *series.values]


def _starts_at_zero(signal: Signal) -> bool:
    return signal.sparse or (signal.read_by is SourceName.APISERVER and signal.kind is Kind.COUNTER)


def _increase(before: Value, after: Value) -> float:
    if not isinstance(before, (int, float)) or not isinstance(after, (int, float)):
        return 0.0
    return after - before if after >= before else after


def _joined(steps: Sequence[Growth]) -> Growth:
    return Growth(
        min(step.start for step in steps),
        max(step.end for step in steps),
        sum(step.increase for step in steps),
    )


@cached_per_window
def _scrape_times(window: Window, subject: str) -> list[float]:
    # A late agent discards the duration of a scrape, so that alone does not suffice.
    signals = (METRICS_SECONDS, HAS_LEADER, APISERVER_START)
    return sorted({at for signal in signals for at in window.columns(subject, signal).times})


@cached_per_window
def _recent_steps(
    window: Window, subject: str, signal: Signal, key: str
) -> tuple[Growth, ...] | Unknown:
    measurements = Measurements(window, subject)
    unknown = measurements.why_unknown(signal)
    if unknown is not None and not (signal.sparse and unknown is MISSING):
        return unknown
    over = SUSTAINED_GROWTH_SECONDS + _MAX_AGE_SCRAPES * measurements.scrape_interval
    merged: list[Growth] = []
    for step in measurements.steps_back(signal, key, over=over):
        if merged and merged[-1].seconds < _MIN_STEP_SECONDS:
            merged[-1] = Growth(step.start, merged[-1].end, merged[-1].increase + step.increase)
        else:
            merged.append(step)
        enough = len(merged) > 1 and merged[-1].seconds >= _MIN_STEP_SECONDS
        if enough and merged[0].end - step.start >= SUSTAINED_GROWTH_SECONDS:
            return tuple(merged)
    return TOO_FEW_SCRAPES


@cached_per_window
def _histogram_growth(
    window: Window, subject: str, signal: Signal, key: str, over: float
) -> HistogramGrowth | Unknown:
    times, values = _span(window, subject, signal, key, over)
    if not all(isinstance(value, Histogram) for value in values):
        return MISSING
    histograms = cast("Sequence[Histogram]", values)
    first = len(times) - 1
    while first > 0 and histograms[first].follows(histograms[first - 1]):
        first -= 1
    if len(times) - first < 2 or not times:
        return TOO_FEW_SCRAPES
    return HistogramGrowth(times[first], times[-1], histograms[-1].since(histograms[first]))
