"""A member's clock offset, by the ``Date`` header of its answers."""

from collections import deque
from datetime import UTC, datetime

# Polls that bound the offset together: a minute. Clocks drift by milliseconds in that time.
POLLS = 12
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")


class ClockOffset:
    """Narrows down how far a member's clock is ahead of ours.

    ``Date`` has whole seconds, so one answer leaves more than a second open; answers at other
    fractions of a second reduce that.
    """

    def __init__(self) -> None:
        self._bounds: deque[tuple[float, float]] = deque(maxlen=POLLS)

    def seen(self, date: str, asked: float, answered: float) -> float | None:
        """Return the smallest offset in seconds that fits the last answers, None without a date.

        ``asked`` and ``answered``: our unix seconds around the answer.
        """
        try:
            theirs = _unix_seconds(date)
        except ValueError:
            return None
        # The member's clock was in [theirs, theirs + 1) at some moment in [asked, answered].
        self._bounds.append((theirs - answered, theirs + 1.0 - asked))
        low = max(low for low, _ in self._bounds)
        high = min(high for _, high in self._bounds)
        if low > high:  # a clock was set: only the last answer counts
            low, high = self._bounds[-1]
            self._bounds.clear()
            self._bounds.append((low, high))
        return min(max(low, 0.0), high)


def _unix_seconds(date: str) -> float:
    """Parse ``Sun, 06 Nov 1994 08:49:37 GMT``, the only form that a server may send (RFC 9110).

    ``email.utils`` would take 5 ms to load. Errors: ValueError.
    """
    _, day, month, year, time = date.removesuffix(" GMT").split()
    moment = datetime.fromisoformat(f"{year}-{_MONTHS.index(month) + 1:02}-{day}T{time}")
    return moment.replace(tzinfo=UTC).timestamp()
