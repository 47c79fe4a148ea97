"""Writes the times of an answer, with as much of date and zone as keeps them unambiguous."""

from datetime import tzinfo

from etcdscope.model.disruption import Interval
from etcdscope.model.text.formatting import clock, day, moment, zone_name


class Times:
    def __init__(self, period: Interval, zone: tzinfo) -> None:
        self._period, self._zone = period, zone
        self._days = {day(period[0], zone), day(max(period[1] - 1.0, period[0]), zone)}
        self._offsets = {self._offset(at) for at in period}

    def period(self) -> str:
        """Return the period for a reader in any time zone."""
        begin, end = self._period
        first, last = (f"{day(at, self._zone)} {clock(at, self._zone)}" for at in self._period)
        if day(begin, self._zone) == day(end, self._zone):
            last = clock(end, self._zone)
        if len(self._offsets) > 1:
            first += f" {self._zone_at(begin)}"
        return f"{first} to {last} {self._zone_at(end)}"

    def at(self, at: float) -> str:
        date = day(at, self._zone)
        parts = (
            "" if self._days == {date} else date,
            clock(at, self._zone),
            "" if self._offsets == {self._offset(at)} else self._offset(at),
        )
        return " ".join(filter(None, parts))

    def span(self, span: Interval, word: str = "to") -> str:
        return f"{self.at(span[0])} {word} {self.at(span[1])}"

    def between(self, span: Interval) -> str:
        return f"between {self.span(span, 'and')}"

    def _offset(self, at: float) -> str:
        digits = f"{moment(at, self._zone):%z}"
        return f"UTC{digits[:3]}:{digits[3:5]}"

    def _zone_at(self, at: float) -> str:
        """A name such as CST is ambiguous, and some zones have none."""
        name = zone_name(at, self._zone)
        if name == "UTC":
            return name
        return f"{name} ({self._offset(at)})" if name.isalpha() else self._offset(at)
