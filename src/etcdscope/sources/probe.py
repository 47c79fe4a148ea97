"""Reads a key as clients do, and compares clocks."""

import asyncio
from collections.abc import Callable, Iterable, Iterator
from time import perf_counter
from typing import Protocol

from msgspec import Struct

from etcdscope.etcd.answers import ResponseHeader
from etcdscope.etcd.errors import EtcdError
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import (
    CLOCK_OFFSET,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    SERIALIZABLE_SECONDS,
)
from etcdscope.model.source import SourceName
from etcdscope.sources.clock import ClockOffset
from etcdscope.sources.pages import Pages, UrlLookup, page_url
from etcdscope.sources.poll import Poll
from etcdscope.sources.probe_key import KEY, path_works

# For each request, so that one that hangs does not delay the others.
REQUEST_TIMEOUT = 1.4
# A linearizable read within this time needs no comparison: no link to the leader is slow.
QUICK = 0.02
CLOCK_INTERVAL = 5.0
VERSION_BYTES = 4096


class KeyReader(Protocol):
    """The part of ``EtcdClient`` that is used here. Errors: EtcdError."""

    async def get(self, key: bytes, *, serializable: bool = False) -> ResponseHeader: ...


class _Try(Struct, frozen=True):
    """The result of one read."""

    seconds: float
    member: str = ""
    error: EtcdError | None = None

    @property
    def works(self) -> bool:
        return self.error is None or path_works(self.error)


class ProbeSource:
    """Reads one key linearizably; every 5 s, and if that is slow, also serializably.

    Every 5 s it also compares clocks.

    ``client``: returns the client of an endpoint.
    ``extra_time``: returns the seconds by which the timeouts of a distant endpoint are longer.
    Returns: a Reading within the timeout, whatever hangs.
    Errors:  none leave.
    """

    name = SourceName.PROBE
    schedule = Schedule(interval=1.0, timeout=2.0)

    def __init__(
        self,
        client: Callable[[str], KeyReader],
        http: Pages,
        urls: UrlLookup | None = None,
        extra_time: Callable[[str], float] = lambda _: 0.0,
    ) -> None:
        self._urls: UrlLookup = urls or {}
        self._extra_time = extra_time
        self._client = client
        self._http = http
        self._offsets: dict[str, ClockOffset] = {}
        self._dated: dict[str, float] = {}

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        client, within = self._client(endpoint), REQUEST_TIMEOUT + self._extra_time(endpoint)
        if at < self._dated.get(endpoint, 0.0) + CLOCK_INTERVAL:
            return await self._quickly(poll, client, within)
        async with asyncio.TaskGroup() as group:
            local = group.create_task(_read(client, within, serializable=True))
            quorum = group.create_task(_read(client, within, serializable=False))
            clock = group.create_task(self._clock(endpoint, at, poll, within))
        offset = clock.result()
        clocks = () if offset is None else (Observation(CLOCK_OFFSET, offset),)
        return _reading(poll, local.result(), quorum.result(), clocks)

    async def _quickly(self, poll: Poll, client: KeyReader, within: float) -> Reading:
        """Read linearizably, and only if that is slow or fails also serializably, to compare."""
        local: asyncio.Task[_Try] | None = None

        def compare() -> None:
            nonlocal local
            local = group.create_task(_read(client, within, serializable=True))

        async with asyncio.TaskGroup() as group:
            slow = asyncio.get_running_loop().call_later(QUICK, compare)
            try:
                quorum = await _read(client, within, serializable=False)
            finally:
                slow.cancel()
            if local is None and not quorum.works:
                compare()
        return _reading(poll, local.result() if local else None, quorum)

    def leave(self, endpoint: str) -> None:
        self._offsets.pop(endpoint, None)
        self._dated.pop(endpoint, None)

    async def _clock(self, endpoint: str, at: float, poll: Poll, within: float) -> float | None:
        self._dated[endpoint] = at
        asked, url = at + poll.seconds, page_url(endpoint, "/version", self._urls)
        try:
            async with asyncio.timeout(within):
                answer = await self._http.get(url, max_bytes=VERSION_BYTES)
        except (EtcdError, TimeoutError):
            return None
        offset = self._offsets.setdefault(endpoint, ClockOffset())
        # On a new connection the TLS handshake comes first, so the offset counts from the end.
        return offset.seen(answer.headers.get("date", ""), asked, at + poll.seconds)


async def _read(client: KeyReader, within: float, *, serializable: bool) -> _Try:
    began = perf_counter()
    try:
        async with asyncio.timeout(within):
            answer = await client.get(KEY, serializable=serializable)
    except EtcdError as error:
        return _Try(perf_counter() - began, error=error)
    except TimeoutError:
        late = EtcdError(Failure.TIMEOUT, f"a read got no answer in {within:.1f} s.")
        return _Try(perf_counter() - began, error=late)
    return _Try(perf_counter() - began, answer.member_id)


def _reading(
    poll: Poll, local: _Try | None, quorum: _Try, also: Iterable[Observation] = ()
) -> Reading:
    seen = (*_parse(local, quorum), *also)
    if local and local.error and not (local.works or quorum.works):
        return poll.failed(local.error, seen)
    return poll.result(seen, (local and local.member) or quorum.member)


def _parse(local: _Try | None, quorum: _Try) -> Iterator[Observation]:
    if local and local.works:
        yield Observation(SERIALIZABLE_SECONDS, local.seconds)
    if quorum.works:
        yield Observation(LINEARIZABLE_SECONDS, quorum.seconds)
    if quorum.works or (local and local.works):  # otherwise the member itself is down
        yield Observation(LINEARIZABLE_OK, float(quorum.works))
