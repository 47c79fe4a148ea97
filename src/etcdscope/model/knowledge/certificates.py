"""How early the expiry of a certificate is worth a warning."""

from typing import Final

DAY_SECONDS: Final = 86_400.0
# A certificate with a shorter life is renewed by a program, usually when a third of it is left.
_SHORT_LIFE_SECONDS: Final = 150 * DAY_SECONDS
WARNING_SHARE: Final = 0.2
CRITICAL_SHARE: Final = 0.05


def notice_seconds(life_seconds: float, days: float, share: float) -> float:
    """Return how long before its end a certificate is reported."""
    if 0 < life_seconds < _SHORT_LIFE_SECONDS:
        return min(days * DAY_SECONDS, share * life_seconds)
    return days * DAY_SECONDS
