"""Reads the past weeks of a cluster once a day, and in between only the new hours."""

from collections.abc import Awaitable, Callable
from math import inf

from etcdscope.agent.sources.past_weeks import baseline_of
from etcdscope.clients.prometheus.errors import PrometheusError
from etcdscope.model.protocols import StoreError
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import BASELINE
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.hourly import (
    DAY_SECONDS,
    HOUR_SECONDS,
    SIZE_HOURS,
    PastHours,
    known,
)
from etcdscope.model.values.baseline import BASELINE_ENDPOINT, Baseline

# (a full hour in Unix seconds, the number of hours before it) → these hours
ReadHours = Callable[[float, int], Awaitable[PastHours]]


class BaselineSource:
    """``latest``: the newest reading; none while the cluster has no past.

    Errors: never raised. After a failure the baseline stays, and names the problem.
    """

    def __init__(self, read_hours: ReadHours) -> None:
        self.baseline = Baseline()
        self.latest: tuple[Reading, ...] = ()
        self._read_hours = read_hours
        self._past = PastHours()
        self._all_read_at = -inf

    async def read(self, now: float) -> tuple[Reading, ...]:
        try:
            await self._advance(now - now % HOUR_SECONDS)
        except (PrometheusError, StoreError) as error:
            problem = error.detail if isinstance(error, PrometheusError) else str(error)
            self.baseline = replace(self.baseline, problem=problem)
        if self.latest or self.baseline != Baseline():
            seen = (Observation(BASELINE, self.baseline),)
            self.latest = (Reading(SourceName.HISTORY, BASELINE_ENDPOINT, now, observations=seen),)
        return self.latest

    async def _advance(self, until: float) -> None:
        if until <= self._past.until:
            return
        # The newest known hour is read again, since its last samples may have arrived late.
        hours = round((until - self._past.until) / HOUR_SECONDS) + 1
        # A store may have answered without a part of its data.
        if until - self._all_read_at >= DAY_SECONDS or not known(self._past.lows):
            hours = SIZE_HOURS
        self._past = self._past.extended(await self._read_hours(until, hours))
        if hours == SIZE_HOURS:
            self._all_read_at = until
        self.baseline = baseline_of(self._past)
