"""Points in time, and how a window keeps them."""

from array import array
from bisect import bisect_left
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import repeat
from math import inf
from typing import Any, Final, NamedTuple, TypeAlias, cast, overload

from etcdscope.model.reading import Value


class Point(NamedTuple):
    """One value of any type."""

    at: float
    value: Value


Series = Sequence[Point]
Values: TypeAlias = "array[float] | tuple[Value, ...]"
# Times and whole series, by the id of the old one, how many points leave, and what is new. Valid
# while the old ones exist.
Shared: TypeAlias = dict[tuple[Hashable, ...], Any]
_CODES: Final[Mapping[type, str]] = {float: "d", int: "q"}
# Makes a Point in a third of the time of its own constructor.
_new: Final = tuple.__new__


@dataclass(slots=True)
class Columns(Sequence[Point]):
    """The points of one series, oldest first. Never changed once it is made.

    A point takes 8 to 16 bytes, as an object about 100, and the garbage collector does not visit
    it. ``values``: an array while all are floats, or all integers. ``newest``: the last point,
    which is asked for most.
    """

    times: "array[float]"
    values: Values
    newest: Point

    @classmethod
    def of(cls, points: Iterable[Point]) -> "Columns":
        columns = [*zip(*points, strict=True)]
        return NO_POINTS.extended(columns[0], columns[1], -inf, {}) if columns else NO_POINTS

    def extended(
        self, times: Sequence[float], values: Sequence[Value], oldest: float, shared: Shared
    ) -> "Columns":
        """Return the series with further points, and without its own before ``oldest``.

        One of those stays: a rate over the whole span starts there. With ``shared``, series of
        the same readings have one array of times, and those with the same numbers all along are one
        object: half of a member's metrics stay at 0.
        """
        first = (bisect_left(self.times, oldest) or 1) - 1
        whole = None
        if type(values[0]) is float and len(values) < 4:  # what is polled more often differs
            whole = (id(self), first, *times, *values, *map(type, values))
            if (same := shared.get(whole)) is not None:
                return cast("Columns", same)
        key = (id(self.times), first, *times)
        if (all_times := shared.get(key)) is None:
            all_times = shared[key] = self.times[first:] + array("d", times)
        joined = _joined(self.values[first:], values)
        series = Columns(all_times, joined, _new(Point, (times[-1], joined[-1])))
        if whole:
            shared[whole] = series
        return series

    def first_from(self, time: float) -> int:
        """Return the index of the first point at that time or later."""
        return bisect_left(self.times, time)

    def __len__(self) -> int:
        return len(self.times)

    @overload
    def __getitem__(self, at: int) -> Point: ...
    @overload
    def __getitem__(self, at: slice) -> tuple[Point, ...]: ...
    def __getitem__(self, at: int | slice) -> Point | tuple[Point, ...]:
        if isinstance(at, slice):
            return tuple(_points(self.times[at], self.values[at]))
        return _new(Point, (self.times[at], self.values[at]))

    def __iter__(self) -> Iterator[Point]:
        return _points(self.times, self.values)

    def __reversed__(self) -> Iterator[Point]:
        return _points(reversed(self.times), reversed(self.values))


NO_POINTS: Final = Columns(array("d"), array("d"), Point(-inf, None))


def _joined(old: Values, new: Sequence[Value]) -> Values:
    """Return an array if all values fit into one, else a tuple."""
    code = _CODES.get(type(new[0]))
    if code and (len(new) == 1 or len({*map(type, new)}) == 1):
        try:
            numbers = array(code, cast("Sequence[float]", new))
        except OverflowError:  # an index of 64 bits
            return (*old, *new)
        if not old:
            return numbers
        if isinstance(old, array) and old.typecode == code:
            return old + numbers
    last, kept = old[-1] if old else None, []
    for value in new:  # one object while it stays the same
        last = last if type(value) is type(last) and value == last else value
        kept.append(last)
    return (*old, *kept)


def _points(times: Iterable[float], values: Iterable[Value]) -> Iterator[Point]:
    return cast("Iterator[Point]", map(_new, repeat(Point), zip(times, values)))  # noqa: B905
