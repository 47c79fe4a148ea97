"""Points in time: ISO 8601, Unix time, the output of `date`, and Grafana's ``now-6h``."""

from datetime import datetime
from typing import Final

from etcdscope.inputs.durations import duration_or_none
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.regex import regex

_LATEST: Final = 7_258_118_400  # the year 2200
_MAX_CHARACTERS: Final = 100
# Since 2001, Unix time has 10 digits in seconds, 13 in milliseconds, and so on.
_UNIX: Final = regex(r"@?([0-9]{10})(?:\.([0-9]+)|((?:[0-9]{3}){0,3}))")
_YEAR_FIRST: Final = regex(r"^([0-9]{4})/([0-9]{2})/")
# Z, UTC, +01:00, GMT+1, or Go's "+0100 CET". A name alone, such as CST, is ambiguous.
_ZONE: Final = regex(
    r"(?P<time>.*?:[0-9]{2}(?:[.,][0-9]+)?(?: [AP]M)?) ?(?:Z|\(?(?:UTC|GMT)\)?|(?:UTC|GMT)?"
    r"(?P<sign>[+-])(?P<hours>[0-9]{1,2}?)(?::?(?P<minutes>[0-9]{2}))?(?: [A-Z]{3,5})?)"
    r"(?P<year> [0-9]{4})?"
)
_LAYOUTS: Final = (
    "%a, %d %b %Y %H:%M:%S",  # HTTP, e-mail, kubectl describe
    "%a %b %d %H:%M:%S %Y",  # date
    "%a %b %d %I:%M:%S %p %Y",  # date in en_US
    "%a %Y-%m-%d %H:%M:%S",  # systemd
)


def moment_or_none(text: str, now: float) -> float | None:
    """Return Unix seconds, or None if the text is not a time between 1970 and 2200.

    A time without a zone is local. A bare duration, such as ``24h``, counts back from ``now``.
    """
    if len(text) > _MAX_CHARACTERS:
        return None
    text = " ".join(text.split())
    at = _relative(text, now)
    if at is None:
        at = _absolute(text.upper())
    return at if at is not None and 0 <= at < _LATEST else None


def parse_moment(text: str, where: str, now: float) -> float:
    """Return Unix seconds. ``where`` names the flag or setting. Errors: SettingsError."""
    at = moment_or_none(text, now)
    if at is None:
        raise SettingsError(
            f"{where} {text} is not a time; use 2026-01-31T02:30 (local time, or add Z or an"
            " offset such as +01:00), Unix time, or now-6h."
        )
    return at


def _relative(text: str, now: float) -> float | None:
    if text == "now":
        return now
    if text.startswith("now+"):
        ahead = duration_or_none(text.removeprefix("now+"))
        return None if ahead is None else now + ahead
    ago = duration_or_none(text.removeprefix("now-").removeprefix("-").removesuffix(" ago"))
    return None if ago is None or text == "0" else now - ago


def _absolute(text: str) -> float | None:
    if unix := _UNIX.fullmatch(text):
        return float(f"{unix[1]}.{unix[2] or unix[3] or 0}")
    if text.isdigit() and len(text) != len("20260131"):
        return None  # fromisoformat would take the ninth digit for a separator
    offset = ""
    if zone := _ZONE.fullmatch(text):
        text = zone["time"] + (zone["year"] or "")
        offset = f"{zone['sign'] or '+'}{int(zone['hours'] or 0):02}:{zone['minutes'] or '00'}"
    try:
        return datetime.fromisoformat(_as_iso(text) + offset).astimezone().timestamp()
    except (ValueError, OverflowError):
        return None


def _as_iso(text: str) -> str:
    if text[:1].isdigit():
        return _YEAR_FIRST.sub(r"\1-\2-", text)
    for layout in _LAYOUTS:
        try:
            return datetime.strptime(text, layout).isoformat()  # noqa: DTZ007 - the caller adds it
        except ValueError:
            continue
    return text
