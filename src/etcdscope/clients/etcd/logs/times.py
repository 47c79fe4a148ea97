"""Reads the times that wrappers put before a log line, some of which lack year and zone.

A wrapper is a program that forwards log lines, such as syslog or a container runtime.
"""

from calendar import isleap
from datetime import UTC, datetime
from functools import lru_cache

from etcdscope.clients.etcd.logs.quantities import parse_time
from etcdscope.model.text.regex import regex

_KLOG = regex(r"[IWEF](\d{4} \d\d:\d\d:\d\d\.\d{6}) ")
_UNIX = regex(r"([0-9]{10})\.?([0-9]{0,9})")  # seconds, milliseconds, microseconds, nanoseconds


def parse_timestamp(stamp: str) -> float | None:
    """Return the unix seconds of an ISO time, or of a Unix time in any unit."""
    if unix := _UNIX.fullmatch(stamp):
        return parse_time(float(f"{unix[1]}.{unix[2]}"))
    return parse_time(stamp.replace(",", ".").replace("/", "-").removesuffix(" UTC"))


def iso_time(stamp: str) -> str:
    """Return a time in ISO 8601 with its zone; empty if it cannot be read."""
    at = parse_timestamp(stamp)
    return "" if at is None else datetime.fromtimestamp(at, UTC).isoformat()


def parse_klog_time(text: str, now: float) -> float | None:
    """Return the time of a klog line, assuming UTC. klog prints neither year nor zone."""
    match = _KLOG.match(text)
    return time_without_year(match[1], now, "%m%d") if match else None


def with_year(at: float, reference: float) -> float:
    """Move a time into the year that brings it closest to ``reference``."""
    day = datetime.fromtimestamp(at, UTC)
    year = datetime.fromtimestamp(reference, UTC).year
    years = (y for y in (year - 1, year, year + 1) if (day.month, day.day) != (2, 29) or isleap(y))
    candidates = (day.replace(year=y).timestamp() for y in years)
    return min(candidates, key=lambda candidate: abs(candidate - reference), default=at)


@lru_cache(maxsize=16)  # strptime is slow, and neighbouring lines share their second
def time_without_year(text: str, now: float, day: str = "%b %d") -> float | None:
    """Parse a UTC time, choosing the latest year that puts it at most a day after ``now``."""
    year = datetime.fromtimestamp(now, UTC).year
    time_format = f"%Y {day} %H:%M:%S" + ".%f" * ("." in text)
    for guess in range(year + 1, year - 5, -1):  # the range includes a leap year
        try:
            at = datetime.strptime(f"{guess} {text}", time_format).replace(tzinfo=UTC).timestamp()
        except ValueError:
            continue
        if at <= now + 86_400:
            return at
    return None
