"""Polls the members during a load test, and runs the detectors after each step.

An evaluation takes several milliseconds. During a step, that would show as latency.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable, Sequence
from typing import Final

from etcdscope.agent.sources.precedence import Precedence
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.model.finding import Finding
from etcdscope.model.protocols import Source
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window
from etcdscope.tools.bench.bottleneck import KIND_OF_CAUSE

_INTERVALS: Final = {
    SourceName.STATUS: 0.5,
    SourceName.RAFTVARS: 0.43,  # no multiple of the 100 ms in which the kernel throttles
    SourceName.PROBE: 1.0,
    SourceName.PORTS: 1.5,
    SourceName.METRICS: 2.0,
    SourceName.HOST: 2.0,
}
# A window holds two minutes of most signals.
KEPT_SECONDS: Final = 120.0
EVALUATION_SECONDS: Final = 1.0


class LoadObserver:
    """Collects readings, and passes each to ``on_reading`` as it arrives."""

    def __init__(
        self,
        window: Window,
        sources: Sequence[Source],
        endpoints: Sequence[str],
        on_reading: Callable[[Reading], None],
    ) -> None:
        self.window = window
        self._polls = [(s, url) for s in sources if s.name in _INTERVALS for url in endpoints]
        self._on_reading = on_reading
        self._precedence = Precedence()
        self._readings: deque[Reading] = deque()

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            for index, (source, endpoint) in enumerate(self._polls):
                # Spread out, so that their responses do not delay the generator all at once.
                phase = index * 0.618 % 1 * _INTERVALS[source.name]
                group.create_task(self._keep_polling(source, endpoint, phase))

    async def poll(self, *names: SourceName) -> None:
        """Poll these sources of all members now."""
        await asyncio.gather(*(self._read(s, url) for s, url in self._polls if s.name in names))

    def evaluate(self) -> list[Finding]:
        """Move the window over the new readings, and return what the detectors find on the way."""
        detectors = [one for one in DETECTORS if one.id in KIND_OF_CAUSE]
        findings: list[Finding] = []
        readings = deque(sorted(self._readings, key=lambda reading: reading.ended))
        self._readings.clear()
        while readings:
            batch = [readings.popleft()]
            while readings and readings[0].ended < batch[0].ended + EVALUATION_SECONDS:
                batch.append(readings.popleft())
            self.window = slide(self.window, batch, max(batch[-1].ended, self.window.now))
            findings += [finding for detector in detectors for finding in detector(self.window)]
        return findings

    async def _keep_polling(self, source: Source, endpoint: str, phase: float) -> None:
        await asyncio.sleep(phase)
        while True:
            reading = await self._read(source, endpoint)
            await asyncio.sleep(_INTERVALS[source.name] - reading.took)

    async def _read(self, source: Source, endpoint: str) -> Reading:
        at, timeout = time.time(), 4 * source.schedule.timeout  # slow responses are the evidence
        try:
            async with asyncio.timeout(timeout):
                reading = self._precedence.apply(await source.read(endpoint, at))
        except TimeoutError:
            reading = Reading.failed(source.name, endpoint, at, Failure.TIMEOUT, "timeout", timeout)
        self._readings.append(reading)
        while self._readings[0].at < at - KEPT_SECONDS:
            self._readings.popleft()
        self._on_reading(reading)
        return reading
