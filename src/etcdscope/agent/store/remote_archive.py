"""Reads back by PromQL what ``serve --remote-write`` has sent to a Prometheus."""

# ruff: noqa: ARG002 - some questions of a ``HistoryReader`` have the same answer for all

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from math import ceil, floor
from typing import Final, TypeVar

import numpy as np

from etcdscope.agent.store.charts import Wanted
from etcdscope.agent.store.remote_write import INCIDENT, PREFIX
from etcdscope.agent.store.sampler import SLOT
from etcdscope.agent.store.series import How, Points, Run, longest_gap_seconds
from etcdscope.clients.prometheus.client import PrometheusClient, Series, quoted
from etcdscope.clients.prometheus.errors import PrometheusError
from etcdscope.model.disruption import Interval, ServiceRecord
from etcdscope.model.finding import Severity, Subject
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.protocols import Evaluation, StoreError
from etcdscope.model.records import replace
from etcdscope.model.signal import TABLE, Kind

T = TypeVar("T")
# Seconds; agents keep samples for as long.
KEPT: Final = 31 * 86_400.0
MOST_POINTS: Final = 5_000
TIMEOUT: Final = 30.0
# An incident without a sample for so long is over.
OVER: Final = 60.0
_QUANTILES: Final = {"min": 0.0, "p50": 0.5, "p90": 0.9, "p99": 0.99, "max": 1.0}


class RemoteArchive:
    """A ``HistoryReader``. It has samples and incidents, but no readings and no verdicts."""

    def __init__(self, client: PrometheusClient, now: Callable[[], float]) -> None:
        self._client = client
        self._now = now

    async def clusters(self) -> list[str]:
        return sorted({one.get("cluster", "") for one in await self._series(f"{PREFIX}db_bytes")})

    async def evaluations(
        self, cluster: str, begin: float, end: float, *, sources: object = None
    ) -> AsyncIterator[Evaluation]:
        """Yield nothing."""
        for _ in ():
            yield _

    async def known_series(self, cluster: str) -> list[Wanted]:
        found = await self._series(f'{{__name__=~"{PREFIX}.+",cluster={quoted(cluster)}}}')
        known = {
            Wanted(one.get("member", ""), signal, one.get("key", ""))
            for one in found
            if (signal := _signal(one["__name__"]))
        }
        return sorted(known, key=lambda one: (one.member, one.signal, one.key))

    async def samples_expired_before(self, cluster: str) -> float:
        """A Prometheus keeps no summaries of older samples."""
        return 0.0

    # --- charts ----------------------------------------------------------------------------------

    async def charts(
        self, cluster: str, wanted: Sequence[Wanted], begin: float, end: float, step: float
    ) -> list[Points]:
        """Return series with the same timestamps. ``step``: rounded up to a multiple of 5 s."""
        step = _step(begin, end, step)
        first = floor(begin / step) + 1
        at = np.arange(first, max(ceil(end / step), first) + 1) * np.float64(step)
        lines = {}
        for signal, how in {(one.signal, one.how) for one in wanted}:
            query = _aggregated(signal, how, f"{{cluster={quoted(cluster)}}}", step)
            for one in await self._range(query, float(at[0]), float(at[-1]), step):
                line = np.full(len(at), np.nan)
                for time, value in one.values:
                    line[round(time / step) - first] = value
                key = one.metric.get("member", ""), signal, one.metric.get("key", ""), how
                lines[key] = line
        none = np.full(len(at), np.nan)
        return [Points(at, lines.get((w.member, w.signal, w.key, w.how), none)) for w in wanted]

    async def runs(
        self, cluster: str, member: str, signal: str, key: str = "", *, begin: float, end: float
    ) -> list[Run]:
        labels = {"cluster": cluster, "member": member, "key": key}
        matchers = ",".join(f"{name}={quoted(value)}" for name, value in labels.items())
        step = _step(begin, end, SLOT)
        query = f"last_over_time({PREFIX}{signal}{{{matchers}}}[{step:.0f}s])"
        found = await self._range(query, begin, end, step)
        seen = sorted((at, one.metric.get("value", "")) for one in found for at, _ in one.values)
        gap = max(longest_gap_seconds(np.unique([at for at, _ in seen])), 1.5 * step)
        runs: list[Run] = []
        for at, word in seen:
            if runs and runs[-1].word == word and at - runs[-1].end <= gap:
                runs[-1] = replace(runs[-1], end=at)
            else:
                runs.append(Run(at - step, at, word))
        return runs

    # --- incidents -------------------------------------------------------------------------------

    async def events(self, cluster: str, begin: float, end: float, limit: int = 0) -> list[Event]:
        return []

    async def incidents(
        self, cluster: str, begin: float, end: float, limit: int = 1_000
    ) -> list[Incident]:
        """Return the newest incidents that were open within the span, oldest first."""
        end = min(end, self._now())
        step = _step(begin, end, SLOT)
        query = f"last_over_time({INCIDENT}{{cluster={quoted(cluster)}}}[{step:.0f}s])"
        found: dict[str, Incident] = {}
        for one in await self._range(query, begin, end + step, step):
            last = one.values[-1][0]
            closed = last if last < self._now() - OVER - step else None
            known = found.get(one.metric.get("incident", ""))
            if known and known.closed_at and (closed is None or closed > known.closed_at):
                known = None  # its severity or cause has changed
            if known is None and (made := _incident(cluster, one.metric, closed)):
                found[made.id] = made
        return sorted(found.values(), key=lambda one: one.opened_at)[-limit:]

    async def incident(self, cluster: str, name: str) -> Incident | None:
        opened = _opened(name)
        known = await self.incidents(cluster, opened, self._now()) if opened else ()
        return next((one for one in known if one.id == name), None)

    async def events_of(self, cluster: str, incident: Incident) -> list[Event]:
        """Return when the incident opened and closed."""
        opened = replace(incident, closed_at=None)
        events = [Event(EventKind.OPENED, incident.opened_at, cluster, opened)]
        if incident.closed_at is not None:
            events.append(Event(EventKind.CLOSED, incident.closed_at, cluster, incident))
        return events

    async def record(self, cluster: str, begin: float, end: float) -> ServiceRecord:
        """Disruptions are not sent to a Prometheus."""
        return ServiceRecord()

    async def members_before(
        self, record: ServiceRecord, keys: Sequence[str], span: Interval
    ) -> ServiceRecord:
        return ServiceRecord()

    async def open_incidents(self, cluster: str) -> list[Incident]:
        now = self._now()
        found = await self.incidents(cluster, now - 5 * OVER, now)
        return [one for one in found if one.open]

    # --- queries ---------------------------------------------------------------------------------

    async def _series(self, selector: str) -> Sequence[Mapping[str, str]]:
        now = self._now()
        return await _answered(self._client.series(selector, now - KEPT, now))

    async def _range(self, query: str, begin: float, end: float, step: float) -> Sequence[Series]:
        return await _answered(self._client.range(query, begin, end, step))


async def _answered(answer: Awaitable[T]) -> T:
    try:
        async with asyncio.timeout(TIMEOUT):
            return await answer
    except PrometheusError as error:
        raise StoreError(error.detail.replace("--prometheus", "--history-from")) from None
    except TimeoutError:
        raise StoreError(f"Prometheus did not answer within {TIMEOUT:.0f} s.") from None


def _signal(metric: str) -> str:
    """Return the signal of a metric of the history; empty if this version does not know it."""
    name = metric.removeprefix(PREFIX)
    base, _, part = name.rpartition("_")
    if part in ("bucket", "sum", "count") and (known := TABLE.get(base)):
        return base if known.kind is Kind.HISTOGRAM else ""
    return name if name in TABLE else ""


def _step(begin: float, end: float, step: float) -> float:
    return ceil(max(step, (end - begin) / MOST_POINTS, SLOT) / SLOT) * SLOT


def _aggregated(signal: str, how: How, selector: str, step: float) -> str:
    """Return the query for a line of a chart. A rate needs more than one sample."""
    name, over = f"{PREFIX}{signal}", f"{selector}[{step:.0f}s]"
    growing = f"{selector}[{max(step, 3 * SLOT):.0f}s]"
    if TABLE[signal].kind is not Kind.HISTOGRAM:
        return f"rate({name}{growing})" if how == "rate" else f"{_OVER_TIME[how]}({name}{over})"
    if how == "rate":
        return f"rate({name}_count{growing})"
    if how in _QUANTILES:
        return f"histogram_quantile({_QUANTILES[how]}, rate({name}_bucket{growing}))"
    return f"rate({name}_sum{growing}) / rate({name}_count{growing})"


_OVER_TIME: Final[Mapping[How, str]] = {
    "last": "last_over_time",
    "mean": "avg_over_time",
    "min": "min_over_time",
    "max": "max_over_time",
}


def _opened(name: str) -> float:
    """Return when an incident opened, which its id ends with; 0 if it is none."""
    milliseconds = name.rpartition("/")[2]
    return int(milliseconds) / 1000 if milliseconds.isdecimal() else 0.0


def _incident(cluster: str, labels: Mapping[str, str], closed: float | None) -> Incident | None:
    """Return the incident of a series, None if another program has written it."""
    name, severity = labels.get("incident", ""), labels.get("severity", "").upper()
    opened = _opened(name)
    if not opened or severity not in Severity.__members__:
        return None
    subject = Subject(labels.get("kind", ""), labels.get("member", ""), labels.get("peer", ""))
    return Incident(
        name,
        cluster,
        labels.get("cause", ""),
        subject,
        Severity[severity],
        labels.get("summary", ""),
        confidence=1.0,
        since=opened,
        opened_at=opened,
        closed_at=closed,
        names={subject.name: labels.get("subject", "")} if subject.name else {},
    )
