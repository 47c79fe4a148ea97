"""Limits the size of bulk requests, and leaves the member time for its clients between them."""

from typing import Final

from msgspec import Struct

from etcdscope.model.protocols import Clock

# A pause is this many times as long as the member worked on the request before it.
PAUSE_FACTOR: Final = 2.0
_MAX_YIELD_SECONDS: Final = 5.0
_MIN_SLEEP_SECONDS: Final = 0.002  # shorter pauses add up until they are worth a timer


class ReadLimits(Struct, frozen=True):
    """Limits on the load that reading puts on a member.

    ``page_keys``, ``page_bytes``: the most keys in a page, and its target size.
    ``concurrency``: the number of pages that a count has in flight.
    ``rate``: bytes per second. With 0, the reader never pauses.
    ``batch_bytes``: a larger batch of events is requested again, in fragments. 0 is the limit of
    every response.
    """

    page_keys: int = 2_000
    page_bytes: int = 1 << 20
    concurrency: int = 1
    rate: float = 200e6
    batch_bytes: int = 0


# With two pages in flight, etcd reads one while the other is transferred or counted.
UNLIMITED: Final = ReadLimits(page_bytes=4 << 20, concurrency=2, rate=0.0)
# A response takes three times its size while it is decoded, and the agent's pod has 256 MiB.
IN_AGENT: Final = ReadLimits(batch_bytes=16 << 20)


class Pace:
    """Decides when the next request may be sent. ``bytes``: the sum of all responses."""

    def __init__(self, clock: Clock, rate: float) -> None:
        self.bytes = 0
        self._clock, self._rate = clock, rate
        self._resume_at = self._answered_at = 0.0
        self._round_trip = float("inf")  # the fastest response: time on the network is no load

    async def wait(self) -> float:
        """Wait until a request may be sent, and return that time."""
        if (pause := self._resume_at - self._clock.now()) >= _MIN_SLEEP_SECONDS:
            await self._clock.sleep(pause)
        return self._clock.now()

    def record(self, sent_at: float, response_bytes: int) -> None:
        self.bytes += response_bytes
        if not self._rate:
            return
        now = self._clock.now()
        seconds = now - sent_at
        self._round_trip = min(self._round_trip, seconds)
        # The time in which several requests were in flight counts once.
        worked = min(seconds - self._round_trip, now - self._answered_at)
        self._answered_at = now
        yielded = min(PAUSE_FACTOR * worked, _MAX_YIELD_SECONDS)
        pause = max(yielded, response_bytes / self._rate - seconds)
        self._resume_at = max(self._resume_at, now) + pause
