"""Reads the schedule of a Kubernetes CronJob."""

from datetime import UTC, datetime, timedelta
from functools import lru_cache
from itertools import islice, pairwise, takewhile
from typing import Final

from cronsim import CronSim, CronSimError

from etcdscope.model.text.regex import regex

_MACROS: Final = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_INTERVAL: Final = regex(r"(?:([0-9]{1,6})h)?(?:([0-9]{1,6})m)?(?:([0-9]{1,9})s)?")
_DAY: Final = timedelta(days=1)
_BEFORE_MIDNIGHT: Final = datetime(2023, 12, 31, 23, 59, 59, tzinfo=UTC)
# So many days with a run cover more than a year, and so months of every length.
_RUN_DAYS: Final = 400


@lru_cache(maxsize=256)
def longest_gap_seconds(schedule: str) -> float | None:
    """Return the longest time between two runs; None if the schedule is unreadable or never due.

    It is the same in every time zone, apart from the hour of daylight saving time.
    """
    words = [word for word in schedule.split() if not word.startswith(("TZ=", "CRON_TZ="))]
    match _MACROS.get(" ".join(words), " ".join(words)).replace("?", "*").split():
        case ["@every", interval] if found := _INTERVAL.fullmatch(interval):
            hours, minutes, seconds = (float(part or 0) for part in found.groups())
            return 3600 * hours + 60 * minutes + seconds
        case [minute, hour, day, month, weekday]:
            day, weekday = _day_field(day, "1-31"), _day_field(weekday, "0-6")
            try:
                return _longest_gap(f"{minute} {hour} * * *", f"0 0 {day} {month} {weekday}")
            except (CronSimError, ValueError):
                return None
    return None


def _day_field(field: str, whole_range: str) -> str:
    """Write a day of the month or of the week so that cronsim reads it as Kubernetes does.

    A job runs when either field matches, unless one of them is unrestricted. For cronsim, that is
    a field that begins with *. For Kubernetes (robfig/cron), it is one with a * that has no step.
    Kubernetes also ends "N/step" on Saturday, and cronsim on the Sunday after it.
    """
    parts, last = field.split(","), whole_range.partition("-")[2]
    if {"*", "*/1"}.intersection(parts):
        return "*"
    ranges = (part.replace("*", whole_range) for part in parts)
    return ",".join(one if "-" in one else one.replace("/", f"-{last}/") for one in ranges)


def _longest_gap(of_times: str, of_days: str) -> float:
    """Take times and days separately, since a year can have half a million runs."""
    times = [
        *takewhile(lambda at: at <= _BEFORE_MIDNIGHT + _DAY, CronSim(of_times, _BEFORE_MIDNIGHT))
    ]
    days = islice(CronSim(of_days, _BEFORE_MIDNIGHT), _RUN_DAYS)
    overnight = max(later - day for day, later in pairwise(days)) - (times[-1] - times[0])
    return max([overnight, *(later - at for at, later in pairwise(times))]).total_seconds()
