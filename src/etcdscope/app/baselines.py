"""Gives a running engine the baseline of its cluster: at its start, and then once an hour."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from math import inf
from typing import Final

from etcdscope.agent.monitoring.engine import Deliver
from etcdscope.agent.monitoring.fleet import EngineFactory, RunningEngine, bugs_logged
from etcdscope.agent.sources.baseline import BaselineSource
from etcdscope.model.incident import Event
from etcdscope.model.persisted import PersistedState
from etcdscope.model.protocols import Clock, Evaluation
from etcdscope.model.timeseries.hourly import HOUR_SECONDS

RETRY_SECONDS: Final = 600.0


class BaselineFeed:
    """``identified``: whether the cluster can be looked up. ``turn``: shared by all clusters."""

    def __init__(
        self,
        open_engine: EngineFactory,
        source: BaselineSource,
        identified: Callable[[], bool],
        clock: Clock,
        turn: asyncio.Lock,
    ) -> None:
        self._open_engine = open_engine
        self._source = source
        self._identified = identified
        self._clock = clock
        self._turn = turn
        self._due_at = -inf
        self._is_due = asyncio.Event()

    @asynccontextmanager
    async def open_engine(
        self, deliver: Deliver, persisted: PersistedState | None
    ) -> AsyncIterator[RunningEngine]:
        def evaluated(evaluation: Evaluation, events: Sequence[Event]) -> None:
            deliver(evaluation, events)
            self._wake_if_due()

        async with self._open_engine(evaluated, persisted) as engine, asyncio.TaskGroup() as group:
            engine.restore(self._source.latest)
            reading = group.create_task(self._keep_reading(engine))
            self._wake_if_due()
            yield engine
            reading.cancel()

    def _wake_if_due(self) -> None:
        if self._clock.now() >= self._due_at and self._identified():
            self._is_due.set()

    async def _keep_reading(self, engine: RunningEngine) -> None:
        while await self._is_due.wait():
            async with self._turn:
                with bugs_logged():
                    engine.restore(await self._source.read(self._clock.now()))
            pause = RETRY_SECONDS if self._source.baseline.problem else HOUR_SECONDS
            self._due_at = self._clock.now() + pause
            self._is_due.clear()
