"""Interleaves the evaluations of many clusters with their polls, the most urgent first.

Otherwise the evaluations of a failed zone would run back to back. Responses would wait unread
meanwhile, and the polls of healthy members would time out.
"""

import asyncio
import heapq
from itertools import count
from typing import Final

from etcdscope.core.scheduling.urgency import Urgency

# After a batch of evaluations, polls get the event loop for at least this share of its duration.
POLLING_TIME_RATIO: Final = 0.5
# A batch can seem to take minutes if the process was stopped during it.
MAX_POLLING_TIME_SECONDS: Final = 0.05
# If polls keep the event loop for longer, the next batch has one evaluation for each such span.
POLLING_SECONDS_PER_EVALUATION: Final = 0.025
# The same while a missing member waits for its report, which matters more than further polls.
POLLING_SECONDS_PER_URGENT_EVALUATION: Final = 0.008
MAX_BATCH_EVALUATIONS: Final = 10


class EvaluationQueue:
    """Wakes the waiting evaluations in small batches."""

    def __init__(self) -> None:
        self._waiting: list[tuple[float, int, Urgency, asyncio.Future[None]]] = []
        self._arrivals = count()
        self._busy = False

    async def wait(self, priority: Urgency) -> None:
        loop = asyncio.get_running_loop()
        if self._busy:
            turn = loop.create_future()
            deadline = loop.time() + priority.value
            heapq.heappush(self._waiting, (deadline, next(self._arrivals), priority, turn))
            await turn
        else:
            self._busy = True
            loop.call_soon(self._after_batch, loop.time())

    def _after_batch(self, started: float) -> None:
        loop = asyncio.get_running_loop()
        pause = min(POLLING_TIME_RATIO * (loop.time() - started), MAX_POLLING_TIME_SECONDS)
        loop.call_later(pause, self._start_batch, loop.time())

    def _start_batch(self, paused_at: float) -> None:
        if not self._waiting:
            self._busy = False
            return
        loop = asyncio.get_running_loop()
        urgent = self._waiting[0][2].is_of_missing_member
        span = POLLING_SECONDS_PER_URGENT_EVALUATION if urgent else POLLING_SECONDS_PER_EVALUATION
        size = max(int((loop.time() - paused_at) / span), 1)
        for _ in range(min(size, MAX_BATCH_EVALUATIONS, len(self._waiting))):
            *_, turn = heapq.heappop(self._waiting)
            if not turn.cancelled():
                turn.set_result(None)
        loop.call_soon(self._after_batch, loop.time())  # runs after the tasks that were just woken
