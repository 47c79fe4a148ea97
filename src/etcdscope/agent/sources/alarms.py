"""Reads the alarms of members that deny Status: from /health, or else from the alarm list."""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from math import inf
from typing import Final, Protocol, Self

import msgspec

from etcdscope.agent.sources.backoff import Backoff
from etcdscope.agent.sources.pages import PageFetcher, UrlLookup, page_url
from etcdscope.agent.sources.poll import Poll
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.probe_key import is_permission_error
from etcdscope.clients.net.deadline import Deadline
from etcdscope.model.cluster import Alarm
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import ALARMS, STATUS_ERRORS
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

HEALTH_TIMEOUT_SECONDS: Final = 1.5
MAX_HEALTH_BYTES: Final = 4096
# Listing the alarms is a raft proposal, so the polls of all members share one list.
SHARED_LIST_SECONDS: Final = 4.0
_ALARM_BY_REASON: Final = {"ALARM NOSPACE": "NOSPACE", "ALARM CORRUPT": "CORRUPT"}


class AlarmReader(Protocol):
    """The part of ``EtcdClient`` that is used here. Errors: EtcdError."""

    async def alarms(self) -> tuple[Alarm, ...]: ...


class _HealthPage(msgspec.Struct):
    """The JSON of /health. etcd 3.4 gives no reason."""

    health: str
    reason: str = ""


class AlarmsSource:
    """Reads the alarms that one member knows. ``urls``: those of the metrics, which serve /health.

    Errors: never raised; a failure becomes a failed reading.
    """

    name = SourceName.ALARMS
    schedule = Schedule(interval=5.0, timeout=4.0, covered_interval=0.0)

    def __init__(
        self, client: Callable[[str], AlarmReader], http: PageFetcher, urls: UrlLookup
    ) -> None:
        self._client = client
        self._http = http
        self._urls = urls
        self._health_backoff = Backoff(lambda error: error.failure is not Failure.REFUSED)
        self._list_backoff = Backoff(is_permission_error)
        self._listing = asyncio.Lock()
        self._listed: tuple[Alarm, ...] = ()
        self._listed_at = -inf

    def when_needed(self, window: Window) -> Mapping[str, Self]:
        """Return this source for the endpoint of each polled voter that denies Status."""
        polls = (
            window.targets_of(voter.id).get(SourceName.STATUS)
            for voter in window.voters
            if window.denies_status(voter.id)
        )
        return {poll.endpoint: self for poll in polls if poll}

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        try:
            alarms = await self._alarms(endpoint, at)
        except EtcdError as error:
            return poll.failed(error)
        as_in_status = tuple(f"alarm:{alarm.kind}" for alarm in alarms)
        return poll.result((Observation(ALARMS, alarms), Observation(STATUS_ERRORS, as_in_status)))

    async def _alarms(self, endpoint: str, at: float) -> tuple[Alarm, ...]:
        with suppress(EtcdError, TimeoutError), self._health_backoff.attempt(endpoint, at):
            async with Deadline(HEALTH_TIMEOUT_SECONDS):
                return await self._from_health(endpoint)
        async with self._listing:
            if abs(at - self._listed_at) > SHARED_LIST_SECONDS:
                with self._list_backoff.attempt(endpoint, at):
                    self._listed = await self._client(endpoint).alarms()
                self._listed_at = at
            return self._listed

    async def _from_health(self, endpoint: str) -> tuple[Alarm, ...]:
        """/health names one alarm at most, so it is asked again without those that are known."""
        kinds: list[str] = []
        while True:
            page = await self._health_page(endpoint, kinds)
            kind = _ALARM_BY_REASON.get(page.reason)
            if kind is None or kind in kinds:
                break
            kinds.append(kind)
        if page.health != "true" and not kinds:
            raise EtcdError(Failure.UNSUPPORTED, "/health fails, but names no alarm.")
        return tuple(Alarm(kind, "") for kind in sorted(kinds))

    async def _health_page(self, endpoint: str, excluded: list[str]) -> _HealthPage:
        base = page_url(endpoint, "/metrics", self._urls).removesuffix("/metrics")
        query = "".join(f"&exclude={kind}" for kind in excluded)
        url = f"{base}/health?serializable=true{query}"
        response = await self._http.get(url, max_bytes=MAX_HEALTH_BYTES)
        try:
            return msgspec.json.decode(response.body, type=_HealthPage)
        except (ValueError, RecursionError):
            raise EtcdError(Failure.NOT_ETCD, "/health is not served.") from None
