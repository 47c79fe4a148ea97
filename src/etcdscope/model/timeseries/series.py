"""Compact, immutable storage for the time series of a window."""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import repeat
from math import inf
from typing import Any, Final, NamedTuple, TypeAlias, cast, overload

from etcdscope.model.reading import Value


class Point(NamedTuple):
    """A timestamp and a value of any type."""

    at: float
    value: Value


Series = Sequence[Point]
Values: TypeAlias = "array[float] | tuple[Value, ...]"
# Deduplicates timestamp arrays and whole series. A key consists of the id() of the old object, the
# number of dropped points and the new data, so it is valid only while the old object is alive.
SeriesCache: TypeAlias = dict[tuple[Hashable, ...], Any]
_ARRAY_TYPECODES: Final[Mapping[type, str]] = {float: "d", int: "q"}
# Creates a Point three times as fast as its constructor.
_new_tuple: Final[Callable[[type[Point], tuple[float, Value]], Point]] = tuple.__new__


@dataclass(slots=True)
class Columns(Sequence[Point]):
    """The points of one series in columnar form, oldest first. Treat it as immutable.

    A point takes 8 to 16 bytes instead of about 100 as an object, and the garbage collector does
    not track it. ``values`` is an array if all values are floats or all are integers. ``newest``
    caches the last point, which is read most often.
    """

    times: "array[float]"
    values: Values
    newest: Point

    @classmethod
    def of(cls, points: Iterable[Point]) -> "Columns":
        columns = [*zip(*points, strict=True)]
        return NO_POINTS.extended(columns[0], columns[1], -inf, {}) if columns else NO_POINTS

    def extended(
        self, times: Sequence[float], values: Sequence[Value], oldest: float, cache: SeriesCache
    ) -> "Columns":
        """Return a copy with the new points appended and the points before ``oldest`` dropped.

        The last expired point is kept as the start of a rate over the whole span. Through
        ``cache``, series from the same readings share one timestamp array, and identical series
        share one object. This matters because half of a member's metrics stay at 0.
        """
        first = (bisect_left(self.times, oldest) or 1) - 1
        series_key = None
        # Frequently polled series are rarely identical.
        if type(values[0]) is float and len(values) < 4:
            series_key = (id(self), first, *times, *values, *map(type, values))
            cached: Columns | None = cache.get(series_key)
            if cached is not None:
                return cached
        times_key = (id(self.times), first, *times)
        if (all_times := cache.get(times_key)) is None:
            all_times = cache[times_key] = self.times[first:] + array("d", times)
        joined = _concatenate(self.values[first:], values)
        series = Columns(all_times, joined, _new_tuple(Point, (times[-1], joined[-1])))
        if series_key:
            cache[series_key] = series
        return series

    def first_from(self, time: float) -> int:
        """Return the index of the first point at that time or later."""
        return bisect_left(self.times, time)

    def numbers(self, end: int) -> Sequence[float]:
        """Return the numeric values before that index."""
        if isinstance(self.values, array):
            return self.values[:end]
        return [value for value in self.values[:end] if isinstance(value, (int, float))]

    def values_at(self, time: float) -> Values:
        """Return the values of the points that have exactly this time."""
        return self.values[bisect_left(self.times, time) : bisect_right(self.times, time)]

    def tail(self, first: int) -> tuple[Point, ...]:
        """Return the points from that index on."""
        return tuple(_points(self.times[first:], self.values[first:]))

    def __len__(self) -> int:
        return len(self.times)

    @overload
    def __getitem__(self, index: int) -> Point: ...
    @overload
    def __getitem__(self, index: slice) -> tuple[Point, ...]: ...
    def __getitem__(self, index: int | slice) -> Point | tuple[Point, ...]:
        if isinstance(index, slice):
            return tuple(_points(self.times[index], self.values[index]))
        return _new_tuple(Point, (self.times[index], self.values[index]))

    def __iter__(self) -> Iterator[Point]:
        return _points(self.times, self.values)

    def __reversed__(self) -> Iterator[Point]:
        return _points(reversed(self.times), reversed(self.values))


NO_POINTS: Final = Columns(array("d"), array("d"), Point(-inf, None))


def _concatenate(old: Values, new: Sequence[Value]) -> Values:
    """Return an array if all values fit into one, else a tuple."""
    typecode = _ARRAY_TYPECODES.get(type(new[0]))
    if typecode and (len(new) == 1 or len({*map(type, new)}) == 1):
        try:
            numbers = array(typecode, cast("Sequence[float]", new))
        except OverflowError:  # an unsigned 64-bit index
            return (*old, *new)
        if not old:
            return numbers
        if isinstance(old, array) and old.typecode == typecode:
            return old + numbers
    last, kept = old[-1] if old else None, []
    for value in new:  # consecutive equal values share one object
        last = last if type(value) is type(last) and value == last else value
        kept.append(last)
    return (*old, *kept)


def _points(times: Iterable[float], values: Iterable[Value]) -> Iterator[Point]:
    return map(_new_tuple, repeat(Point), zip(times, values))  # noqa: B905
