"""Durations as Go and Prometheus write them: 500ms, 1m30s, 1.5h, 7d, 1w."""

from typing import Final

from etcdscope.inputs.errors import SettingsError
from etcdscope.model.regex import regex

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
_PART: Final = regex(rf"(?<![0-9])([0-9]++(?:\.[0-9]*+)?|\.[0-9]++)({'|'.join(_UNITS)})")
MAX_SECONDS: Final = 292 * _UNITS["y"]  # the limit of Go's time.Duration


def duration_or_none(text: str) -> float | None:
    """Return seconds, or None if the text is not a duration. Only 0 needs no unit."""
    text = text.strip()
    if text == "0":
        return 0.0
    parts = _PART.findall(text)
    if not parts or "".join(number + unit for number, unit in parts) != text:
        return None
    seconds = sum(float(number) * _UNITS[unit] for number, unit in parts)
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
