"""Knows since when each member owes a response.

The members of a fleet are asked in turns. The time in which nobody asked is no silence.
"""

from collections import Counter
from collections.abc import Iterator, Mapping

from etcdscope.model.reading import Observation
from etcdscope.model.signal import UNANSWERED_SECONDS


class Unanswered:
    """Follows the requests whose responses prove that a member runs, by endpoint."""

    def __init__(self) -> None:
        self._pending: Counter[str] = Counter()
        self._since: dict[str, float | None] = {}

    def asked(self, endpoint: str, now: float) -> None:
        self._pending[endpoint] += 1
        self.missed(endpoint, now)

    def missed(self, endpoint: str, sent_at: float) -> None:
        """Note a request that has had no response so far."""
        self._since[endpoint] = min(self._since.get(endpoint) or sent_at, sent_at)

    def ended(self, endpoint: str, now: float, *, answered: bool) -> None:
        self._pending[endpoint] -= 1
        if answered:
            self.responded(endpoint, now)

    def responded(self, endpoint: str, now: float) -> None:
        self._since[endpoint] = now if self._pending[endpoint] > 0 else None

    def leave(self, endpoint: str) -> None:
        self._since.pop(endpoint, None)
        self._pending.pop(endpoint, None)

    def observations(self, members: Mapping[str, str], now: float) -> Iterator[Observation]:
        """``members``: by endpoint. A member with several endpoints counts by the worst."""
        seconds: dict[str, float] = {}
        for endpoint, since in self._since.items():
            if member := members.get(endpoint):
                seconds[member] = max(seconds.get(member, 0.0), now - (since or now))
        return (Observation(UNANSWERED_SECONDS, one, member) for member, one in seconds.items())
