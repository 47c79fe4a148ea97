"""Reads a time that recurs every day or every week, such as `03:00` or `Sun 03:00`, in UTC."""

import re
from typing import Final

from msgspec import Struct

from etcdscope.inputs.errors import SettingsError

_DAY_SECONDS: Final = 86_400
_WEEKDAYS: Final = ("thu", "fri", "sat", "sun", "mon", "tue", "wed")  # from 1 January 1970
_FORM: Final = re.compile(rf"(?:({'|'.join(_WEEKDAYS)}) +)?([01]?[0-9]|2[0-3]):([0-5][0-9])")


class RecurringTime(Struct, frozen=True):
    period_seconds: int
    offset_seconds: int

    def next_after(self, at: float) -> float:
        periods = (at - self.offset_seconds) // self.period_seconds + 1
        return self.offset_seconds + periods * self.period_seconds


def recurring_time(text: str, flag: str) -> RecurringTime:
    """Errors: SettingsError."""
    if not (found := _FORM.fullmatch(text.strip().lower())):
        raise SettingsError(
            f"{flag} {text!r}: write a time in UTC, as 03:00 for every day or 'Sun 03:00' for every"
            " week."
        )
    weekday, seconds = found[1], 3600 * int(found[2]) + 60 * int(found[3])
    if weekday is None:
        return RecurringTime(_DAY_SECONDS, seconds)
    return RecurringTime(7 * _DAY_SECONDS, _WEEKDAYS.index(weekday) * _DAY_SECONDS + seconds)
