"""Probes a member's ports: what the kernel does, whatever the process does."""

import asyncio
import ssl
from collections.abc import Callable, Iterator, Sequence

from etcdscope.etcd import tls
from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.settings import Security
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import ADVERTISED_STATE, CONNECT_SECONDS, HANDSHAKE_SECONDS, PORT_STATE
from etcdscope.model.source import SourceName
from etcdscope.net.endpoint import Endpoint, parse_endpoint
from etcdscope.sources.poll import Poll
from etcdscope.sources.tcp_probe import TcpProbe, advertised_port, probe_port

# A kernel answers at once. After a lost SYN it would answer after a second, which counts as silent.
PROBE_TIMEOUT = 0.6
# For the peer port behind TLS, after the client port did not answer.
PEER_TIMEOUT = 0.35
# No member advertises more client URLs than this.
MOST_URLS = 8


class PortsSource:
    """Probes a member's client port and its peer port.

    ``peer``: returns the peer URL of an endpoint's member, empty if unknown.
    ``extra_time``: returns the seconds by which the timeouts of a distant endpoint are longer.
    Returns: a Reading, also if ports refuse or stay silent.
    Errors:  none leave.
    """

    name = SourceName.PORTS
    schedule = Schedule(interval=5.0, timeout=1.0, fast_interval=0.5)

    def __init__(
        self,
        security: Security,
        peer: Callable[[str], str] = lambda _: "",
        extra_time: Callable[[str], float] = lambda _: 0.0,
    ) -> None:
        self._extra_time = extra_time
        self._peer = peer
        self._tls = _TlsContext(security)

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        seen = await self._ports(endpoint)
        # The client port was open when it accepted, however long the peer port was waited for.
        connected = next((o.value for o in seen if o.signal is CONNECT_SECONDS), None)
        return poll.result(seen, took=connected if isinstance(connected, float) else None)

    async def _ports(self, endpoint: str) -> tuple[Observation, ...]:
        port, peer = parse_endpoint(endpoint), advertised_port(self._peer(endpoint))
        extra = self._extra_time(endpoint)
        ours = probe_port(port, PROBE_TIMEOUT + extra, self._tls.context() if port.tls else None)
        if peer is None:
            return tuple(_client_port(await ours))
        if not peer.tls:
            first, second = await asyncio.gather(ours, probe_port(peer, PROBE_TIMEOUT + extra))
            return (*_client_port(first), Observation(PORT_STATE, second.state, "peer"))
        # Peers may reject etcdscope's certificate, and log each attempt: probe their port only if
        # the client port does not answer.
        first = await ours
        if first.state == "open" and (first.handshake_seconds is not None or not port.tls):
            return tuple(_client_port(first))
        second = await probe_port(peer, PEER_TIMEOUT + extra)
        return (*_client_port(first), Observation(PORT_STATE, second.state, "peer"))


class AdvertisedSource:
    """Probes the client URLs that a member advertises and that etcdscope does not poll anyway.

    ``advertised``: returns these URLs for an endpoint.
    Returns: a Reading with a state for each URL.
    Errors:  none leave.
    """

    name = SourceName.ADVERTISED
    schedule = Schedule(interval=10.0, timeout=2.0)

    def __init__(self, security: Security, advertised: Callable[[str], Sequence[str]]) -> None:
        self._advertised = advertised
        self._tls = _TlsContext(security)

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        ports = [(url, advertised_port(url)) for url in self._advertised(endpoint)[:MOST_URLS]]
        probed = await asyncio.gather(*(self._state(port) for _, port in ports))
        return poll.result(
            Observation(ADVERTISED_STATE, state, url)
            for (url, _), state in zip(ports, probed, strict=True)
        )

    async def _state(self, port: Endpoint | None) -> str:
        if port is None:  # a member may advertise anything
            return "unresolved"
        context = self._tls.context() if port.tls else None
        return (await probe_port(port, PROBE_TIMEOUT, context)).state


class _TlsContext:
    """The TLS context for probes, created again when certificate files change."""

    def __init__(self, security: Security) -> None:
        self._security = security
        self._stamp: tls.Stamp | None = None
        self._context: ssl.SSLContext | None = None

    def context(self) -> ssl.SSLContext | None:
        """Return the context, None if the files are unusable, which other sources report."""
        stamp = tls.stamp(self._security)
        if stamp != self._stamp:
            self._stamp = stamp
            try:
                self._context = tls.client_context(self._security, verify=False, alpn=("h2",))
            except EtcdError:
                self._context = None
        return self._context


def _client_port(probed: TcpProbe) -> Iterator[Observation]:
    yield Observation(PORT_STATE, probed.state, "client")
    if probed.connect_seconds is not None:
        yield Observation(CONNECT_SECONDS, probed.connect_seconds)
    if probed.handshake_seconds is not None:
        yield Observation(HANDSHAKE_SECONDS, probed.handshake_seconds)
