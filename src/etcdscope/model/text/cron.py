"""Reads the period of a cron schedule."""

from etcdscope.model.text.numbers import parse_uint

HOUR_SECONDS, DAY_SECONDS = 3600.0, 86_400.0
_MACRO_PERIOD_SECONDS = {
    "@hourly": HOUR_SECONDS,
    "@daily": DAY_SECONDS,
    "@midnight": DAY_SECONDS,
    "@weekly": 7 * DAY_SECONDS,
    "@monthly": 31 * DAY_SECONDS,
}


def cron_period_seconds(schedule: str) -> float:
    """Return the longest time between two runs of a cron schedule; a day if it is unreadable."""
    if schedule in _MACRO_PERIOD_SECONDS:
        return _MACRO_PERIOD_SECONDS[schedule]
    parts = schedule.split()
    if len(parts) != 5:
        return DAY_SECONDS
    minute, hour, day, month, weekday = parts
    fields = (
        (month, 366 * DAY_SECONDS, 12),
        (day, 31 * DAY_SECONDS, 31),
        (weekday, 7 * DAY_SECONDS, 7),
        (hour, DAY_SECONDS, 24),
        (minute, HOUR_SECONDS, 60),
    )
    field, span, value_count = next(
        c for c in (*fields, fields[-1]) if c[0] not in {"*", "?"} or c[2] == 60
    )
    return span / _count_matches(field, value_count)


def _count_matches(field: str, value_count: int) -> float:
    """Return how many values a field of a schedule matches."""
    if field.startswith("*/") and (step := parse_uint(field[2:])):
        return max(value_count / step, 1.0)
    return float(value_count if field == "*" else len(field.split(",")))
