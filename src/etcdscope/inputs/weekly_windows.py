"""Windows that recur every week by the clock of a time zone, such as `Sun 22:00-06:00`.

A change of daylight saving time never shortens a window that touches the changed hour: it opens
when the clock first reaches its start, and closes when the clock last shows its end.
"""

from bisect import bisect_left
from collections.abc import Iterator
from datetime import date, datetime, time, timedelta, tzinfo
from functools import lru_cache
from typing import Final, NamedTuple

from msgspec import Struct

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.urls import without_invisible
from etcdscope.inputs.zones import parse_zone
from etcdscope.model.text.printable import one_line
from etcdscope.model.text.regex import regex

MAX_CHARACTERS: Final = 100
_DAY_MINUTES, _DAY_SECONDS = 1_440, 86_400
_WEEKDAYS: Final = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_EVERY_DAY: Final = ("", "day", "daily")
_DASH: Final = regex(r" ?[-\u2010-\u2015\u2212] ?| to ")
_FORM: Final = regex(
    r"(?:(?P<days>[a-z][a-z, -]*?),? ?)?"
    r"(?:(?P<start>[0-9]{1,2}:[0-9]{2})-(?P<end>[0-9]{1,2}:[0-9]{2}))?"
)
_EXAMPLES: Final = "'Sun 22:00-06:00', 'Mon-Fri 02:00-03:00', 'Sat,Sun' or 'day 01:00-01:30'"


class WindowSpan(NamedTuple):
    """One window, in unix seconds."""

    start: float
    end: float


class WeeklyWindows(Struct, frozen=True):
    """``days``: on which a window opens; Monday is 0. ``start``, ``end``: minutes from 00:00.

    The end of a window over midnight is more than a day's minutes.
    """

    days: frozenset[int]
    start: int
    end: int
    zone: tzinfo

    def current_or_next(self, at: float) -> WindowSpan:
        return next(one for one in _around(self, int(at // _DAY_SECONDS)) if one.end > at)


@lru_cache(maxsize=2_048)
def parse_weekly_windows(every: str, timezone: str) -> WeeklyWindows:
    """Errors: SettingsError."""
    days, start, end = parse_days_and_times(every)
    return WeeklyWindows(days, start, end, parse_regional_zone(timezone))


def parse_days_and_times(every: str) -> tuple[frozenset[int], int, int]:
    """Errors: SettingsError."""
    text = " ".join(without_invisible(every).lower().split())
    form = _FORM.fullmatch(_DASH.sub("-", text)) if 0 < len(text) <= MAX_CHARACTERS else None
    if not form:
        raise SettingsError(
            f"'{one_line(every, MAX_CHARACTERS)}' is not a recurring window; write days, a start"
            f" and an end, as in {_EXAMPLES}."
        )
    days = frozenset(_days(form["days"] or ""))
    if not form["start"]:
        return days, 0, _DAY_MINUTES
    start = _minutes(form["start"], latest=_DAY_MINUTES - 1)
    end = _minutes(form["end"], latest=_DAY_MINUTES)
    if start == end:
        raise SettingsError(
            f"The window starts and ends at {form['end']}; for whole days, leave the times out."
        )
    return days, start, end if end > start else end + _DAY_MINUTES


def parse_regional_zone(timezone: str) -> tzinfo:
    """Refuse EST, which has no summer time, and localtime, which differs between agents."""
    if not timezone.strip():
        raise SettingsError("A recurring window needs a timezone, such as Europe/Berlin or UTC.")
    name = one_line(timezone, MAX_CHARACTERS)
    zone = parse_zone(name, "The timezone")
    if "/" not in str(zone) and str(zone) != "UTC":
        raise SettingsError(
            f"The timezone {name} names no region; write UTC or a name such as Europe/Berlin."
        )
    return zone


def _days(text: str) -> Iterator[int]:
    if text in _EVERY_DAY:
        yield from range(7)
        return
    for part in text.replace(",", " ").split():
        first, dash, last = part.partition("-")
        begin = _weekday(first)
        length = (_weekday(last) - begin) % 7 if dash else 0
        yield from ((begin + days) % 7 for days in range(length + 1))


def _weekday(word: str) -> int:
    for number, name in enumerate(_WEEKDAYS):
        if len(word) >= len("mon") and f"{name}s".startswith(word):
            return number
    raise SettingsError(f"'{word}' is not a day of the week; write it as in {_EXAMPLES}.")


def _minutes(text: str, latest: int) -> int:
    hours, minutes = map(int, text.split(":"))
    if minutes >= 60 or 60 * hours + minutes > latest:
        raise SettingsError(f"{text} is not a time of day; write 00:00 to 23:59, or end at 24:00.")
    return 60 * hours + minutes


@lru_cache(maxsize=2_048)
def _around(windows: WeeklyWindows, unix_day: int) -> tuple[WindowSpan, ...]:
    """Return the windows that may touch that day in UTC, and those of the week after it."""
    days = (date(1970, 1, 1) + timedelta(unix_day + offset) for offset in range(-3, 10))
    return tuple(_on(windows, day) for day in days if day.weekday() in windows.days)


def _on(windows: WeeklyWindows, day: date) -> WindowSpan:
    midnight = datetime.combine(day, time(), windows.zone)
    start, end = (midnight + timedelta(minutes=one) for one in (windows.start, windows.end))
    opens, closes = start.timestamp(), max(end.timestamp(), end.replace(fold=1).timestamp())
    if (earlier := start.replace(fold=1).timestamp()) < opens:  # the clock skips the start
        opens = _clock_change(windows.zone, int(earlier), int(opens))
        closes = max(closes, opens + 60 * (windows.end - windows.start))
    return WindowSpan(opens, closes)


def _clock_change(zone: tzinfo, before: int, after: int) -> float:
    def offset(at: int) -> timedelta | None:
        return datetime.fromtimestamp(at, zone).utcoffset()

    seconds = range(before, after + 1)
    return float(seconds[bisect_left(seconds, True, key=lambda at: offset(at) != offset(before))])
