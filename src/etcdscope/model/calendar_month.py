"""A month of the calendar, whose days begin at midnight in a time zone."""

from calendar import month_name, monthrange
from datetime import date, datetime, time, timedelta, tzinfo
from typing import NamedTuple

from etcdscope.model.disruption import Interval
from etcdscope.model.text.formatting import moment


class CalendarMonth(NamedTuple):
    year: int
    number: int
    zone: tzinfo

    @classmethod
    def at(cls, when: float, zone: tzinfo) -> "CalendarMonth":
        local = moment(when, zone)
        return cls(local.year, local.month, zone)

    @property
    def key(self) -> str:
        return f"{self.year:04}-{self.number:02}"

    @property
    def name(self) -> str:
        return f"{month_name[self.number]} {self.year}"

    @property
    def span(self) -> Interval:
        days = self.days
        return days[0][1][0], days[-1][1][1]

    @property
    def days(self) -> list[tuple[date, Interval]]:
        """A day has 23 or 25 hours when daylight saving time begins or ends."""
        length = monthrange(self.year, self.number)[1]
        dates = [date(self.year, self.number, day) for day in range(1, length + 1)]
        return [(one, (self._start(one), self._start(one + timedelta(days=1)))) for one in dates]

    def _start(self, day: date) -> float:
        return datetime.combine(day, time(), self.zone).timestamp()
