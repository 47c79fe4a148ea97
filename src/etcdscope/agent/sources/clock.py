"""Estimates a member's clock offset from the ``Date`` header of its HTTP responses."""

from collections import deque
from datetime import UTC
from email.utils import parsedate_to_datetime

# The estimate combines one minute of polls. Clocks drift only by milliseconds in that time.
POLLS_PER_ESTIMATE = 12


class ClockOffset:
    """Estimates how far a member's clock is ahead of the agent's.

    ``Date`` has a resolution of one second, so one response leaves an uncertainty of more than a
    second. Responses sent at other fractions of a second narrow the range.
    """

    def __init__(self) -> None:
        self._bounds: deque[tuple[float, float]] = deque(maxlen=POLLS_PER_ESTIMATE)

    def update(self, date: str, sent_at: float, received_at: float) -> float | None:
        """Add a response, and return the smallest offset in seconds that fits the recent ones.

        ``sent_at`` and ``received_at`` are the agent's Unix times before and after the request.
        Returns None if the date is missing or invalid.
        """
        try:
            moment = parsedate_to_datetime(date)
        except (ValueError, OverflowError):
            return None
        member_time = moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()
        # At some moment between sent_at and received_at, the member's clock was in [member_time,
        # member_time + 1).
        self._bounds.append((member_time - received_at, member_time + 1.0 - sent_at))
        low = max(low for low, _ in self._bounds)
        high = min(high for _, high in self._bounds)
        if low > high:  # a clock was stepped, so discard the earlier responses
            low, high = self._bounds[-1]
            self._bounds.clear()
            self._bounds.append((low, high))
        return min(max(low, 0.0), high)
