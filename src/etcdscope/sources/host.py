"""Reads a member's host through ``/proc`` on this machine, else through node_exporter."""

import asyncio
import socket
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address

from etcdscope.etcd.errors import EtcdError
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.source import SourceName
from etcdscope.net.endpoint import parse_endpoint
from etcdscope.sources.node_exporter import Exporter
from etcdscope.sources.pages import Pages
from etcdscope.sources.poll import Poll
from etcdscope.sources.procfs.local import LocalProcesses
from etcdscope.sources.procfs.sockets import Address, plain
from etcdscope.sources.samples import MalformedError
from etcdscope.threads import Lane

# Names rarely change; a resolver that hangs is asked again after this time.
RESOLVED_FOR = 60.0
RESOLVE_TIMEOUT = 1.0
# For the members of all clusters.
_LANE = Lane()
Names = Callable[[str], Sequence[str]]


class HostSource:
    """Reads the host of one member.

    ``exporters``: URLs of node_exporters by a member's name or id, or by the host of its endpoint.
    ``names``: returns all names of an endpoint's member.
    Returns: a Reading, empty if the host is neither this machine nor has an exporter.
    Errors:  none leave. Files that etcdscope may not read are observations.
    """

    name = SourceName.HOST
    schedule = Schedule(interval=5.0, timeout=3.0, fast_interval=1.0)

    def __init__(
        self,
        http: Pages,
        exporters: Mapping[str, str],
        names: Names,
        local: LocalProcesses | None = None,
    ) -> None:
        self._exporters = {name: Exporter(http, url) for name, url in exporters.items()}
        self._names = names
        self._local = local or LocalProcesses()
        self._reads: dict[str, asyncio.Future[tuple[Observation, ...] | None]] = {}
        self._resolved: dict[str, tuple[float, tuple[Address, ...]]] = {}

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        if (before := self._reads.get(endpoint)) and not before.done():
            return poll.failure(Failure.TIMEOUT, "a read of this machine's own files hangs.")
        seen = await self._read_local(endpoint, at)
        if seen is not None:
            return poll.result(seen)
        exporter = self._exporter(endpoint)
        if exporter is None:
            return poll.result(())
        try:
            return poll.result(await exporter.read())
        except EtcdError as error:
            return poll.failed(error)
        except MalformedError as error:
            return poll.failure(
                Failure.NOT_ETCD, f"{exporter.url} is not a node_exporter: {error}."
            )

    def _exporter(self, endpoint: str) -> Exporter | None:
        names = (*self._names(endpoint), parse_endpoint(endpoint).host, endpoint)
        return next((self._exporters[name] for name in names if name in self._exporters), None)

    async def _read_local(self, endpoint: str, at: float) -> tuple[Observation, ...] | None:
        target = parse_endpoint(endpoint)
        addresses = await self._addresses(target.host, at)
        if self._local.is_elsewhere(addresses, target.port, at):  # spares waking a thread
            return None
        read = _LANE.run(lambda: self._local.read(addresses, target.port, at))
        self._reads[endpoint] = read
        return await asyncio.shield(read)  # the next poll sees whether the thread hangs

    async def _addresses(self, host: str, at: float) -> tuple[Address, ...]:
        with suppress(ValueError):
            return (plain(ip_address(host)),)
        since, known = self._resolved.get(host, (at - RESOLVED_FOR, ()))
        if at - since >= RESOLVED_FOR:
            self._resolved[host] = (at, known := await _resolve(host))
        return known


async def _resolve(host: str) -> tuple[Address, ...]:
    loop = asyncio.get_running_loop()
    with suppress(OSError, TimeoutError):
        async with asyncio.timeout(RESOLVE_TIMEOUT):
            found = await loop.getaddrinfo(host, None, type=socket.SOCK_STREAM)
            return tuple(dict.fromkeys(plain(ip_address(to[0])) for *_, to in found))
    return ()
