"""Samples evaluations for charts: one value per series and slot of five seconds.

A slot keeps the last value, for durations the largest one, so that charts show spikes. Structured
values such as member lists are not sampled.
"""

from dataclasses import dataclass
from functools import cache
from math import isfinite
from typing import Final

from msgspec import Struct

from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Histogram, Reading, Value
from etcdscope.model.signal import TABLE, Kind, Signal, Unit
from etcdscope.model.source import SourceName

SLOT: Final = 5.0  # seconds; the scrape interval of a cluster that is viewed
# An evaluation that follows the last one later than this comes after a pause of the agent.
_MOST_SLOTS: Final = 4


class SeriesKey(Struct, frozen=True, gc=False):
    """The key of a series within a cluster. ``bounds``: only of histograms, as text."""

    member: str
    signal: str
    key: str
    bounds: str = ""


@dataclass(frozen=True, slots=True)
class SampleStep:
    """The values of one slot. ``number``: slots since 1970."""

    number: int
    numbers: dict[SeriesKey, float]
    words: dict[SeriesKey, str]
    histograms: dict[SeriesKey, Histogram]


def is_duration(signal: Signal | None) -> bool:
    return signal is not None and signal.kind is Kind.GAUGE and signal.unit is Unit.SECONDS


_DURATIONS: Final = frozenset(signal for signal in TABLE.values() if is_duration(signal))

_Values = dict[tuple[Signal, str], Value]


class Sampler:
    """Samples the evaluations of one cluster."""

    def __init__(self) -> None:
        self._members: dict[str, str] = {}
        self._number: int | None = None
        self._values: dict[str, _Values] = {}  # of the current slot, by member

    def add(self, evaluation: Evaluation) -> list[SampleStep]:
        """Add an evaluation, and return the slots that have ended before it.

        The evaluation of a steady cluster has the readings of several slots, in their order.
        """
        last, done = _slot_number(evaluation.now), []
        if self._number is None or not 0 <= last - self._number <= _MOST_SLOTS:
            done += self._begin(last)
        elif not self._values:  # the slot is written already
            self._number = min(self._number + 1, last)
        for reading in evaluation.readings:
            done += self._begin(min(max(_slot_number(reading.ended), self._number or 0), last))
            self._take(reading)
        return done + self._begin(last)

    def _begin(self, number: int) -> list[SampleStep]:
        """Make a slot the current one, and return the previous one if it has values."""
        done = None if number == self._number else self.rest()
        self._number = number
        return [done] if done else []

    def has_ended(self, now: float) -> bool:
        """Return whether the current slot has values, and its time is over."""
        return bool(self._values) and self._number is not None and now >= (self._number + 1) * SLOT

    def rest(self) -> SampleStep | None:
        """Return the current, unfinished slot, None if it is empty."""
        values, self._values = self._values, {}
        return None if self._number is None or not values else _slot(self._number, values)

    def _take(self, reading: Reading) -> None:
        if reading.source is SourceName.HISTORY:
            return  # samples of the previous run
        if reading.member:
            self._members[reading.endpoint] = reading.member
        if not reading.observations:
            return
        member = reading.member or self._members.get(reading.endpoint, reading.endpoint)
        values = self._values.setdefault(member, {})
        worse = [
            (at, before)
            for seen in reading.observations
            if seen.signal in _DURATIONS
            and isinstance(before := values.get(at := (seen.signal, seen.key)), (int, float))
            and isinstance(seen.value, (int, float))
            and abs(before) > abs(seen.value)
        ]
        values.update({(seen.signal, seen.key): seen.value for seen in reading.observations})
        values.update(worse)


def _slot_number(at: float) -> int:
    return int(at // SLOT) if isfinite(at) else 0


def _slot(number: int, by_member: dict[str, _Values]) -> SampleStep:
    slot = SampleStep(number, {}, {}, {})
    for member, values in by_member.items():
        for (signal, key), value in values.items():
            if signal.kind is Kind.FACT:
                continue
            if isinstance(value, (int, float)):
                slot.numbers[SeriesKey(member, signal.name, key)] = float(value)
            elif isinstance(value, str):
                slot.words[SeriesKey(member, signal.name, key)] = value
            elif isinstance(value, Histogram) and value.counts:
                bounds = bounds_text(value.bounds)
                slot.histograms[SeriesKey(member, signal.name, key, bounds)] = value
    return slot


@cache
def bounds_text(bounds: tuple[float, ...]) -> str:
    """Return a histogram's bounds as text for the table of series."""
    return " ".join(map(repr, bounds))
