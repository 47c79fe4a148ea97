"""Reads host metrics from ``/proc`` for a local member, and from node_exporter otherwise."""

import asyncio
import socket
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address

from etcdscope.agent.sources.node_exporter import Exporter
from etcdscope.agent.sources.pages import PageFetcher
from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.procfs.local import LocalProcesses
from etcdscope.agent.sources.procfs.sockets import Address, unmap_ipv4
from etcdscope.agent.sources.procfs.unit_files import UnitFiles
from etcdscope.agent.sources.samples import MalformedError
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.net.endpoint import parse_endpoint
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import PROCESS_SETUP
from etcdscope.model.source import SourceName
from etcdscope.runtime.threads import Lane

# Addresses rarely change. A failed or timed-out lookup is also retried only after this time.
DNS_CACHE_SECONDS = 60.0
RESOLVE_TIMEOUT_SECONDS = 1.0
# Shared by the members of all clusters.
_LANE = Lane()
_UNIT_FILES = UnitFiles()
MemberNameLookup = Callable[[str], Sequence[str]]


class HostSource:
    """Reads the metrics of one member's host.

    ``exporters``: node_exporter URLs, keyed by member name, member id or endpoint host.
    ``names``: returns all names of an endpoint's member.

    Returns: a Reading, which is empty for a remote host without an exporter.
    Errors: never raised. Files that etcdscope may not read are reported as observations.
    """

    name = SourceName.HOST
    schedule = Schedule(interval=5.0, timeout=3.0, fast_interval=1.0)

    def __init__(
        self,
        http: PageFetcher,
        exporters: Mapping[str, str],
        names: MemberNameLookup,
        local: LocalProcesses | None = None,
        units: UnitFiles = _UNIT_FILES,
    ) -> None:
        self._units = units
        self._exporters = {name: Exporter(http, url) for name, url in exporters.items()}
        self._names = names
        self._local = local or LocalProcesses()
        self._reads: dict[str, asyncio.Future[tuple[Observation, ...] | None]] = {}
        self._resolved: dict[str, tuple[float, tuple[Address, ...]]] = {}

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        if (previous_read := self._reads.get(endpoint)) and not previous_read.done():
            return poll.failure(Failure.TIMEOUT, "a read of this machine's own files hangs.")
        observations = await self._read_local(endpoint, at)
        if observations is not None:
            return poll.result(observations)
        setup = self._units.at(endpoint)  # the member may belong here, and be down
        installed = (Observation(PROCESS_SETUP, setup),) if setup else ()
        exporter = self._exporter(endpoint)
        if exporter is None:
            return poll.result(installed)
        try:
            return poll.result((*await exporter.read(), *installed))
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
        if self._local.is_known_remote(addresses, target.port, at):  # avoids waking a thread
            return None

        def read_files() -> tuple[Observation, ...] | None:
            observations = self._local.read(addresses, target.port, at)
            if observations is None:
                self._units.scan(at)
            return observations

        read = _LANE.run(read_files)
        self._reads[endpoint] = read
        return await asyncio.shield(read)  # lets the next poll detect a hung thread

    async def _addresses(self, host: str, at: float) -> tuple[Address, ...]:
        with suppress(ValueError):
            return (unmap_ipv4(ip_address(host)),)
        resolved_at, addresses = self._resolved.get(host, (at - DNS_CACHE_SECONDS, ()))
        if at - resolved_at >= DNS_CACHE_SECONDS:
            self._resolved[host] = (at, addresses := await _resolve(host))
        return addresses


async def _resolve(host: str) -> tuple[Address, ...]:
    loop = asyncio.get_running_loop()
    with suppress(OSError, TimeoutError):
        async with asyncio.timeout(RESOLVE_TIMEOUT_SECONDS):
            records = await loop.getaddrinfo(host, None, type=socket.SOCK_STREAM)
            return tuple(
                dict.fromkeys(unmap_ipv4(ip_address(sockaddr[0])) for *_, sockaddr in records)
            )
    return ()
