"""Lets the clusters of a fleet work in turns, as fast as the event loop has time for them.

A failed zone makes all clusters poll at once. Their responses would wait unread, polls of healthy
members would time out, and each timeout would cause further polls. A cluster that waits for its
turn only sends its canary reads. An overload therefore makes answers late, and leaves them right.
"""

import asyncio
import heapq
from collections.abc import Callable
from itertools import count
from math import inf
from typing import Final

from etcdscope.core.scheduling.urgency import Urgency

# A turn covers one round of polls and its evaluation.
TURN_SECONDS: Final = 0.6
# A member that has just stopped responding has its cause within this time.
URGENT_TURN_SECONDS: Final = 2.0
# The event loop has time if a short timer fires within this time. The thread that writes the
# history can hold the interpreter for 5 ms.
IDLE_TEST_SECONDS, IDLE_SECONDS = 0.001, 0.008
# An urgent turn begins before the routine ones that have waited for less than a round.
URGENCY_FACTOR: Final = 4.0
# If other processes take the CPU, no timer is punctual. One turn then begins for each such span.
MAX_PAUSE_SECONDS: Final = 0.1
MAX_TURNS_AT_ONCE: Final = 10


class TurnQueue:
    """Begins one turn whenever the event loop is idle, the most urgent first."""

    def __init__(self) -> None:
        self._waiting: list[tuple[float, int, Callable[[], bool]]] = []
        self._arrivals = count()
        self._is_running = False

    def add(self, due: float, begin: Callable[[], bool]) -> None:
        """``begin`` returns False if the turn is no longer wanted."""
        heapq.heappush(self._waiting, (due, next(self._arrivals), begin))
        if not self._is_running:
            self._is_running = True
            self._test_idleness(asyncio.get_running_loop().time())

    def _test_idleness(self, paused_at: float) -> None:
        loop = asyncio.get_running_loop()
        loop.call_later(IDLE_TEST_SECONDS, self._begin_next, paused_at, loop.time())

    def _begin_next(self, paused_at: float, tested_at: float) -> None:
        now = asyncio.get_running_loop().time()
        is_idle = now - tested_at <= IDLE_SECONDS
        if turns := max(
            min(int((now - paused_at) / MAX_PAUSE_SECONDS), MAX_TURNS_AT_ONCE), is_idle
        ):
            paused_at = now
        while turns and self._waiting:
            *_, begin = heapq.heappop(self._waiting)
            turns -= begin()
        self._is_running = bool(self._waiting)
        if self._waiting:
            self._test_idleness(paused_at)


class Turn:
    """The turn of one cluster, which all its polls and its evaluation share.

    ``lag``: returns the total lag of the event loop. It neither shortens a turn nor counts as a
    wait for one.
    """

    def __init__(self, queue: TurnQueue, lag: Callable[[], float] = float) -> None:
        self._queue, self._lag = queue, lag
        self._begun = asyncio.Event()
        self._began_at = -inf
        self._asked_at = self._due = inf
        self._waited = self._last_wait = 0.0

    async def take(self, urgency: Urgency) -> None:
        """Return once it is this cluster's turn, which it may be already."""
        now = self._now()
        lasts = URGENT_TURN_SECONDS if urgency.is_of_missing_member else TURN_SECONDS
        if not self.is_awaited:
            if now - self._began_at < lasts:
                return
            self._asked_at = now
            self._begun.clear()
        self.raise_urgency(urgency)
        await self._begun.wait()

    def raise_urgency(self, urgency: Urgency) -> None:
        """Move up in the queue, if the cluster waits with less urgency."""
        due = asyncio.get_running_loop().time() + URGENCY_FACTOR * urgency.value
        if self.is_awaited and due < self._due:
            self._due = due
            self._queue.add(due, self._begin)

    @property
    def is_awaited(self) -> bool:
        return self._asked_at < inf

    def waited(self) -> float:
        """Return the total of the seconds by which turns have come late."""
        return self._waited + self._lateness()

    def seconds_until_refreshed(self, seconds: float) -> float:
        """Return how much is left of so many seconds after a late turn has released its polls."""
        elapsed = self._now() - self._began_at
        return max(seconds - elapsed, 0.0) if self._last_wait else 0.0

    def _now(self) -> float:
        return asyncio.get_running_loop().time() - self._lag()

    def _lateness(self) -> float:
        return max(self._now() - self._asked_at - MAX_PAUSE_SECONDS, 0.0)

    def _begin(self) -> bool:
        if not self.is_awaited:
            return False
        self._last_wait = self._lateness()
        self._waited += self._last_wait
        self._began_at, self._asked_at, self._due = self._now(), inf, inf
        self._begun.set()
        return True
