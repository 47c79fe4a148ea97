"""Measures a member's read latency and clock offset."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Iterator
from functools import partial
from time import perf_counter
from typing import Protocol

from msgspec import Struct

from etcdscope.agent.sources.backoff import Backoff
from etcdscope.agent.sources.clock import ClockOffset
from etcdscope.agent.sources.pages import PageFetcher, UrlLookup, page_url
from etcdscope.agent.sources.poll import Poll
from etcdscope.clients.etcd.answers import Membership, ResponseHeader
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.probe_key import PROBE_KEY, is_permission_error
from etcdscope.clients.net.deadline import Deadline
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import (
    CLOCK_OFFSET,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    SERIALIZABLE_SECONDS,
)
from etcdscope.model.source import SourceName

# Each request has its own timeout, so that a hung request does not delay the others.
REQUEST_TIMEOUT_SECONDS = 1.4
# A linearizable read within this time rules out a slow link to the leader, so no serializable read
# is needed for comparison.
FAST_READ_SECONDS = 0.02
CLOCK_INTERVAL_SECONDS = 5.0
MAX_VERSION_BYTES = 4096


class KeyReader(Protocol):
    """The part of ``EtcdClient`` that is used here. Errors: EtcdError."""

    async def get(self, key: bytes, *, serializable: bool = False) -> ResponseHeader: ...

    async def membership(self, linearizable: bool = False) -> Membership: ...


# Makes one read. Its argument is whether the read is serializable.
_Read = Callable[[bool], Awaitable[ResponseHeader]]


class _ReadResult(Struct, frozen=True):
    """The result of one read."""

    seconds: float
    member: str = ""
    error: EtcdError | None = None

    @property
    def succeeded(self) -> bool:
        return self.error is None or is_permission_error(self.error)


class ProbeSource:
    """Times a linearizable read of one key.

    A serializable read is added for comparison every 5 s, and whenever the linearizable read is
    slow or fails. The clock offset is also measured every 5 s.

    ``client``: returns the client of an endpoint.
    ``extra_time``: returns the seconds to add to the timeouts of a high-latency endpoint.
    ``has_linearizable_list``: returns whether an endpoint's member list can replace a denied read.

    Returns: a Reading within the poll's timeout, even if requests hang.
    Errors: never raised.
    """

    name = SourceName.PROBE
    # The heartbeat is the same read, so a covered member is probed only for its clock.
    schedule = Schedule(interval=1.0, timeout=2.0, covered_interval=30.0)

    def __init__(
        self,
        client: Callable[[str], KeyReader],
        http: PageFetcher,
        urls: UrlLookup | None = None,
        extra_time: Callable[[str], float] = lambda _: 0.0,
        has_linearizable_list: Callable[[str], bool] = lambda _: False,
    ) -> None:
        self._has_linearizable_list = has_linearizable_list
        self._backoff = Backoff(is_permission_error)
        self._urls: UrlLookup = urls or {}
        self._extra_time = extra_time
        self._client = client
        self._http = http
        self._offsets: dict[str, ClockOffset] = {}
        self._clock_checked_at: dict[str, float] = {}

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        read = partial(self._read_once, endpoint, at)
        timeout_seconds = REQUEST_TIMEOUT_SECONDS + self._extra_time(endpoint)
        if at < self._clock_checked_at.get(endpoint, 0.0) + CLOCK_INTERVAL_SECONDS:
            return await self._probe_linearizable(poll, read, timeout_seconds)
        async with asyncio.TaskGroup() as group:
            local_read = group.create_task(_timed_read(read, timeout_seconds, serializable=True))
            quorum_read = group.create_task(_timed_read(read, timeout_seconds, serializable=False))
            clock = group.create_task(
                self._measure_clock_offset(endpoint, at, poll, timeout_seconds)
            )
        offset = clock.result()
        clock_observations = () if offset is None else (Observation(CLOCK_OFFSET, offset),)
        return _build_reading(poll, local_read.result(), quorum_read.result(), clock_observations)

    async def _read_once(self, endpoint: str, at: float, serializable: bool) -> ResponseHeader:
        client = self._client(endpoint)
        if not self._has_linearizable_list(endpoint):  # a denied read proves the quorum too
            return await client.get(PROBE_KEY, serializable=serializable)
        if self._backoff.refusal(endpoint, at):
            return (await client.membership(linearizable=not serializable)).header
        with self._backoff.attempt(endpoint, at):
            return await client.get(PROBE_KEY, serializable=serializable)

    async def _probe_linearizable(self, poll: Poll, read: _Read, timeout_seconds: float) -> Reading:
        """Do a linearizable read, and add a serializable read only if it is slow or fails."""
        local_read: asyncio.Task[_ReadResult] | None = None

        def start_local_read() -> None:
            nonlocal local_read
            local_read = group.create_task(_timed_read(read, timeout_seconds, serializable=True))

        async with asyncio.TaskGroup() as group:
            timer = asyncio.get_running_loop().call_later(FAST_READ_SECONDS, start_local_read)
            try:
                quorum_read = await _timed_read(read, timeout_seconds, serializable=False)
            finally:
                timer.cancel()
            if local_read is None and not quorum_read.succeeded:
                start_local_read()
        return _build_reading(poll, local_read.result() if local_read else None, quorum_read)

    def leave(self, endpoint: str) -> None:
        self._backoff.forget(endpoint)
        self._offsets.pop(endpoint, None)
        self._clock_checked_at.pop(endpoint, None)

    async def _measure_clock_offset(
        self, endpoint: str, at: float, poll: Poll, timeout_seconds: float
    ) -> float | None:
        self._clock_checked_at[endpoint] = at
        sent_at, url = at + poll.seconds, page_url(endpoint, "/version", self._urls)
        try:
            async with Deadline(timeout_seconds):
                response = await self._http.get(url, max_bytes=MAX_VERSION_BYTES)
        except (EtcdError, TimeoutError):
            return None
        offset = self._offsets.setdefault(endpoint, ClockOffset())
        # On a new connection, the TLS handshake precedes the request, so the end of this interval
        # is the tighter bound.
        return offset.update(response.headers.get("date", ""), sent_at, at + poll.seconds)


async def _timed_read(read: _Read, timeout_seconds: float, *, serializable: bool) -> _ReadResult:
    started = perf_counter()
    try:
        async with Deadline(timeout_seconds):
            response = await read(serializable)
    except EtcdError as error:
        return _ReadResult(perf_counter() - started, error=error)
    except TimeoutError:
        timeout_error = EtcdError(
            Failure.TIMEOUT, f"a read got no answer in {timeout_seconds:.1f} s."
        )
        return _ReadResult(perf_counter() - started, error=timeout_error)
    return _ReadResult(perf_counter() - started, response.member_id)


def _build_reading(
    poll: Poll,
    local_read: _ReadResult | None,
    quorum_read: _ReadResult,
    extra: Iterable[Observation] = (),
) -> Reading:
    observations = (*_parse(local_read, quorum_read), *extra)
    if local_read and local_read.error and not (local_read.succeeded or quorum_read.succeeded):
        return poll.failed(local_read.error, observations)
    return poll.result(observations, (local_read and local_read.member) or quorum_read.member)


def _parse(local_read: _ReadResult | None, quorum_read: _ReadResult) -> Iterator[Observation]:
    if local_read and local_read.succeeded:
        yield Observation(SERIALIZABLE_SECONDS, local_read.seconds)
    if quorum_read.succeeded:
        yield Observation(LINEARIZABLE_SECONDS, quorum_read.seconds)
    if quorum_read.error and quorum_read.error.failure is Failure.UNSUPPORTED:
        return  # it is a learner, and the refusal must not count against it once it is promoted
    if quorum_read.succeeded or (
        local_read and local_read.succeeded
    ):  # otherwise the member itself is down
        yield Observation(LINEARIZABLE_OK, float(quorum_read.succeeded))
