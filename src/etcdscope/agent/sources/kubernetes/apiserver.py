"""Reads health and metrics of one API server."""

import re
from collections.abc import AsyncGenerator, AsyncIterator, Iterable, Iterator
from contextlib import aclosing

from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.samples import MalformedError
from etcdscope.agent.sources.series import SeriesNames
from etcdscope.agent.sources.sums import StreamingParser
from etcdscope.clients.kubernetes.bodies import pieces
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.net.deadline import Deadline
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal_kubernetes import (
    APISERVER_CACHE_REVISION,
    APISERVER_HEALTH,
    APISERVER_NODE,
    APISERVER_SCRAPE,
    APISERVER_START,
    BY_METRIC,
    BY_RESOURCE,
    SECONDARY_SIGNALS,
)
from etcdscope.model.source import SourceName
from etcdscope.model.values.kubernetes import Health

# A small cluster returns 2.6 MB; 40 MB are reported for a large one.
MAX_METRICS_BYTES = 256 << 20
MAX_LINE_BYTES = 1 << 20
METRICS_TIMEOUT_SECONDS = 8.0  # part of the poll's timeout
MAX_READYZ_BYTES = 1 << 18
# Scrapes are expensive. During fast polling, only this many happen ahead of the normal interval;
# the remaining fast polls read only the health.
EARLY_SCRAPES = 4
# The etcd-readiness check is excluded because it adds another 2 s if etcd is unresponsive.
_READYZ_PARAMS = {"verbose": "", "exclude": "etcd-readiness"}
_CHECK = re.compile(r"^\[(\+|-)\](\S+)", re.MULTILINE)
_NAMES = SeriesNames(BY_METRIC, SECONDARY_SIGNALS)


class ApiserverSource:
    """Reads ``/readyz?verbose`` and ``/metrics`` of one API server.

    ``node`` is the node on which it runs, or its address. It is empty if ``server`` may be a load
    balancer. The metrics are megabytes in size, so they are streamed and only sums are kept.

    Errors: never raised. If only the scrape fails, the failed reading still includes the health.
    """

    name = SourceName.APISERVER
    schedule = Schedule(interval=15.0, timeout=12.0, fast_interval=5.0)

    def __init__(self, client: KubernetesClient, server: str, node: str = "") -> None:
        self.server = server
        self.unreachable = False  # set if the server has never responded at this address
        self._has_responded = False
        self._client = client
        self._node = node
        self._polled_at = self._scraped_at = float("-inf")
        self._fast_polls = 0

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        try:
            readiness = await read_health(self._client, self.server)
        except KubernetesError as error:
            self.unreachable = not self._has_responded
            return poll.failure(error.failure, error.detail)
        self.unreachable, self._has_responded = False, True
        observations = [Observation(APISERVER_HEALTH, readiness)]
        if self._node:
            observations.append(Observation(APISERVER_NODE, self._node))
        # /metrics hangs while etcd is down, because the API server queries the database size.
        if "etcd" in readiness.failing or not self._metrics_due(at):
            return poll.result(observations)
        started = poll.seconds
        try:
            async with Deadline(METRICS_TIMEOUT_SECONDS):
                observations += await self._scrape()
        except TimeoutError:
            timeout_detail = (
                f"{self.server}/metrics took longer than {METRICS_TIMEOUT_SECONDS:.0f} s."
            )
            return poll.failure(Failure.TIMEOUT, timeout_detail, observations)
        except KubernetesError as error:
            return poll.failure(error.failure, error.detail, observations)
        except MalformedError as error:
            detail = f"{self.server}/metrics returns no metrics: {error}."
            return poll.failure(Failure.NOT_ETCD, detail, observations)
        observations.append(Observation(APISERVER_SCRAPE, poll.seconds - started))
        self._scraped_at = at
        return poll.result(observations)

    def _metrics_due(self, at: float) -> bool:
        normal_gap = 0.8 * self.schedule.interval
        self._fast_polls = self._fast_polls + 1 if at - self._polled_at < normal_gap else 0
        self._polled_at = at
        return self._fast_polls <= EARLY_SCRAPES or at - self._scraped_at >= normal_gap

    async def _scrape(self) -> list[Observation]:
        parser = StreamingParser(_NAMES)
        async with (
            self._client.open("/metrics", accept="text/plain", server=self.server) as response,
            aclosing(split_lines(pieces(response), self.server)) as stream,
        ):
            async for line in stream:
                parser.take(line)
        observations = [
            *map(_with_resource_name, keep_newest_cache_revision(parser.observations()))
        ]
        if not any(observation.signal is not APISERVER_START for observation in observations):
            raise MalformedError("none of them is an API server's")
        return observations


async def read_health(client: KubernetesClient, server: str = "") -> Health:
    """Fetch the results of an API server's readiness checks. Errors: KubernetesError."""
    status, page = await client.get(
        "/readyz",
        _READYZ_PARAMS,
        accept="*/*",
        server=server,
        max_bytes=MAX_READYZ_BYTES,
        statuses=(200, 500, 503),
    )
    return parse_readyz(status == 200, page.decode(errors="replace"))


def keep_newest_cache_revision(observations: Iterable[Observation]) -> Iterator[Observation]:
    """Reduce the revisions of the roughly sixty watch caches to the newest one.

    The revision of events is kept too, because events may be stored in a separate etcd.
    """
    newest: Observation | None = None
    for observation in observations:
        if observation.signal is not APISERVER_CACHE_REVISION or observation.key.endswith(
            "/events"
        ):
            yield observation
        elif newest is None or _revision(observation) > _revision(newest):
            newest = observation
    if newest:
        yield newest


def _with_resource_name(observation: Observation) -> Observation:
    """Give a resource one name, whether or not its metric has a label for the group."""
    if observation.signal.by != BY_RESOURCE:
        return observation
    name = observation.key.strip("/").replace("/", ".")
    return Observation(observation.signal, observation.value, name)


def _revision(observation: Observation) -> float:
    return observation.value if isinstance(observation.value, float) else 0.0


def parse_readyz(ready: bool, page: str) -> Health:
    """Parse the page of /readyz, which has a line for each check: ``[+]name ok``, ``[-]name …``."""
    checks = _CHECK.findall(page)
    failing = tuple(name for sign, name in checks if sign == "-")
    return Health(ready, failing, len(checks))


async def split_lines(chunks: AsyncIterator[bytes], server: str) -> AsyncGenerator[bytes, None]:
    """Split a stream into lines. An unterminated last line may be truncated, and is dropped."""
    rest, total = bytearray(), 0
    async for chunk in chunks:
        total += len(chunk)
        rest += chunk
        if b"\n" in chunk:
            *complete, rest = rest.split(b"\n")
            for line in complete:
                yield bytes(line)
        if len(rest) > MAX_LINE_BYTES or total > MAX_METRICS_BYTES:
            raise KubernetesError(
                Failure.TOO_LARGE,
                f"{server}/metrics returns more than {MAX_METRICS_BYTES >> 20} MiB.",
            )
