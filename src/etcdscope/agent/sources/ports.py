"""Probes a member's TCP ports. The kernel responds even if the etcd process is frozen."""

import asyncio
import ssl
from collections.abc import Callable, Iterator, Sequence

from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.tcp_probe import TcpProbe, advertised_port, probe_port
from etcdscope.clients.etcd import tls
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.endpoint import Endpoint, parse_endpoint
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import ADVERTISED_STATE, CONNECT_SECONDS, HANDSHAKE_SECONDS, PORT_STATE
from etcdscope.model.source import SourceName

# The kernel responds immediately. A lost SYN is retransmitted only after a second, so the port is
# then reported as silent.
PROBE_TIMEOUT_SECONDS = 0.6
# The timeout for a TLS peer port, which is probed after the client port has failed to respond.
PEER_TIMEOUT_SECONDS = 0.35
# No member advertises more client URLs than this.
MAX_URLS = 8
# The interval in a fleet, and while a heartbeat covers the member. A probe costs as much as twenty
# heartbeats.
COVERED_SECONDS = 100.0


class PortsSource:
    """Probes a member's client port and its peer port.

    ``peer``: returns the peer URL of an endpoint's member, or an empty string if it is unknown.
    ``extra_time``: returns the seconds to add to the timeouts of a high-latency endpoint.
    ``is_silent``: returns whether the member has stopped responding. It gets no handshakes then.

    Returns: a successful Reading, even if connections are refused or time out.
    Errors: never raised.
    """

    name = SourceName.PORTS
    # In a healthy cluster the probes only measure the distance, and each costs a TLS handshake.
    schedule = Schedule(
        interval=5.0,
        timeout=1.0,
        fast_interval=0.5,
        fleet_interval=COVERED_SECONDS,
        covered_interval=COVERED_SECONDS,
    )

    def __init__(
        self,
        security: Security,
        peer: Callable[[str], str] = lambda _: "",
        extra_time: Callable[[str], float] = lambda _: 0.0,
        is_silent: Callable[[str], bool] = lambda _: False,
    ) -> None:
        self._is_silent = is_silent
        self._extra_time = extra_time
        self._peer_url = peer
        self._tls = _TlsContext(security)

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        observations = await self._probe_ports(endpoint)
        # Date the reading by when the client port accepted, excluding the wait for the peer port.
        connected = next((o.value for o in observations if o.signal is CONNECT_SECONDS), None)
        return poll.result(observations, took=connected if isinstance(connected, float) else None)

    async def _probe_ports(self, endpoint: str) -> tuple[Observation, ...]:
        port, peer = parse_endpoint(endpoint), advertised_port(self._peer_url(endpoint))
        extra = self._extra_time(endpoint)
        context = self._tls.context() if port.tls and not self._is_silent(endpoint) else None
        client_probe = probe_port(port, PROBE_TIMEOUT_SECONDS + extra, context)
        if peer is None:
            return tuple(_client_observations(await client_probe))
        if not peer.tls:
            client_result, peer_result = await asyncio.gather(
                client_probe, probe_port(peer, PROBE_TIMEOUT_SECONDS + extra)
            )
            return (
                *_client_observations(client_result),
                Observation(PORT_STATE, peer_result.state, "peer"),
            )
        # The peer port may reject etcdscope's certificate, and etcd logs each attempt. Probe it
        # only if the client port does not respond.
        client_result = await client_probe
        if client_result.state == "open" and (
            client_result.handshake_seconds is not None or not port.tls
        ):
            return tuple(_client_observations(client_result))
        peer_result = await probe_port(peer, PEER_TIMEOUT_SECONDS + extra)
        return (
            *_client_observations(client_result),
            Observation(PORT_STATE, peer_result.state, "peer"),
        )


class AdvertisedSource:
    """Probes the advertised client URLs that etcdscope does not already poll.

    ``advertised`` returns these URLs for an endpoint.

    Returns: a Reading with the port state of each URL.
    Errors: never raised.
    """

    name = SourceName.ADVERTISED
    schedule = Schedule(
        interval=10.0, timeout=2.0, fleet_interval=COVERED_SECONDS, covered_interval=COVERED_SECONDS
    )

    def __init__(self, security: Security, advertised: Callable[[str], Sequence[str]]) -> None:
        self._advertised = advertised
        self._tls = _TlsContext(security)

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        ports = [(url, advertised_port(url)) for url in self._advertised(endpoint)[:MAX_URLS]]
        states = await asyncio.gather(*(self._probe_state(port) for _, port in ports))
        return poll.result(
            Observation(ADVERTISED_STATE, state, url)
            for (url, _), state in zip(ports, states, strict=True)
        )

    async def _probe_state(self, port: Endpoint | None) -> str:
        if port is None:  # the advertised URL is invalid
            return "unresolved"
        context = self._tls.context() if port.tls else None
        return (await probe_port(port, PROBE_TIMEOUT_SECONDS, context)).state


class _TlsContext:
    """The TLS context for probes, which is rebuilt when the certificate files change."""

    def __init__(self, security: Security) -> None:
        self._security = security
        self._stamp: tls.Stamp | None = None
        self._context: ssl.SSLContext | None = None

    def context(self) -> ssl.SSLContext | None:
        """Return the context, or None if the files are unusable. Other sources report that."""
        stamp = tls.stamp(self._security)
        if stamp != self._stamp:
            self._stamp = stamp
            try:
                self._context = tls.client_context(self._security, verify=False, alpn=("h2",))
            except EtcdError:
                self._context = None
        return self._context


def _client_observations(result: TcpProbe) -> Iterator[Observation]:
    yield Observation(PORT_STATE, result.state, "client")
    if result.connect_seconds is not None:
        yield Observation(CONNECT_SECONDS, result.connect_seconds)
    if result.handshake_seconds is not None:
        yield Observation(HANDSHAKE_SECONDS, result.handshake_seconds)
