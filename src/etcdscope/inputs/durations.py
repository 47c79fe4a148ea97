"""Durations as Go and Prometheus write them: 500ms, 1m30s, 7d; and in words: 30 min, 2 hours."""

from typing import Final

from etcdscope.inputs.errors import SettingsError
from etcdscope.model.text.regex import regex

_DAY: Final = 86_400.0
_UNITS: Final = {
    "ns": 1e-9,
    "us": 1e-6,
    "µs": 1e-6,
    "μs": 1e-6,
    "ms": 1e-3,
    "s": 1.0,
    "m": 60.0,
    "h": 3600.0,
    "d": _DAY,
    "w": 7 * _DAY,
    "y": 365 * _DAY,
}
_WORDS: Final = {
    "msec": "ms", "millisecond": "ms", "sec": "s", "second": "s", "min": "m", "minute": "m",
    "hr": "h", "hour": "h", "day": "d", "wk": "w", "week": "w", "yr": "y", "year": "y",
}  # fmt: skip
_PART: Final = regex(r"(?<![0-9])([0-9]++(?:\.[0-9]*+)?|\.[0-9]++)\s?([A-Za-zµμ]++)\s*+")
MAX_SECONDS: Final = 292 * _UNITS["y"]  # the limit of Go's time.Duration


def duration_or_none(text: str) -> float | None:
    """Return seconds, or None if the text is not a duration. Only 0 needs no unit."""
    text = text.strip()
    if text == "0":
        return 0.0
    if not text or _PART.sub("", text):
        return None
    seconds = 0.0
    for number, word in _PART.findall(text):
        unit = _WORDS.get(word.lower().removesuffix("s"), word.lower())
        if unit not in _UNITS or word == "M":  # a month in Grafana and systemd
            return None
        seconds += float(number) * _UNITS[unit]
    return seconds if seconds <= MAX_SECONDS else None


def parse_duration(text: str, where: str, *, allow_zero: bool = False) -> float:
    """Return seconds. ``where`` names the flag or setting. Errors: SettingsError."""
    seconds = duration_or_none(text)
    if seconds is None:
        raise SettingsError(
            f"{where} {text} is not a duration; use 10s or 1m30s (units: ms, s, m, h, d, w)."
        )
    if not seconds and not allow_zero:
        raise SettingsError(f"{where} {text} must be greater than zero.")
    return seconds
