"""Reads the certificates of a member's ports, and etcdscope's client certificate."""

import asyncio
from collections.abc import Awaitable, Callable

from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.tcp_probe import advertised_port
from etcdscope.clients.etcd.certificates import (
    PresentedCertificate,
    own_certificate,
    presented_certificate,
)
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.deadline import Deadline
from etcdscope.clients.net.endpoint import Endpoint, parse_endpoint
from etcdscope.model.cluster import Certificate
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import CERTIFICATE, CERTIFICATE_END
from etcdscope.model.source import SourceName
from etcdscope.runtime.threads import in_thread

READ_TIMEOUT_SECONDS = 3.0
# The first poll waits for the member list, or it would miss the peer port until the next one.
LIST_WAIT_SECONDS, LIST_WAIT_STEPS = 0.05, 18

CertificateReader = Callable[[str, int, Security], Awaitable[PresentedCertificate]]


class CertificatesSource:
    """Reads the certificates of a member's client and peer ports, and the client certificate.

    ``peer`` returns the peer URL of an endpoint's member, or an empty string if it is unknown.
    ``is_new`` returns whether the first polls that identify an endpoint's member are under way.

    Returns: the certificates under the keys ``client``, ``peer`` and ``ours``, with their expiry in
        Unix seconds.
    Errors: never raised; the reading fails with UNSUPPORTED if no port uses TLS.
    """

    # A new certificate is seen within two minutes; a handshake costs a member a millisecond.
    name = SourceName.CERTIFICATE
    schedule = Schedule(
        interval=45.0, timeout=4.0, fast_interval=5.0, fleet_interval=100.0, covered_interval=100.0
    )

    def __init__(
        self,
        security: Security,
        peer: Callable[[str], str] = lambda _: "",
        presented: CertificateReader = presented_certificate,
        is_new: Callable[[str], bool] = lambda _: False,
    ) -> None:
        self._security = security
        self._peer_url = peer
        self._is_new = is_new
        self._fetch_certificate = presented
        self._file_read: asyncio.Future[PresentedCertificate | EtcdError] | None = None

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        await self._await_peer_url(endpoint)
        ports = {
            "client": parse_endpoint(endpoint),
            "peer": advertised_port(self._peer_url(endpoint)),
        }
        reads = {key: self._read_port(port) for key, port in ports.items() if port and port.tls}
        if reads and self._security.cert:
            reads["ours"] = self._read_own_certificate()
        results = dict(zip(reads, await asyncio.gather(*reads.values()), strict=True))
        observations = [
            observation
            for key, result in results.items()
            if isinstance(result, PresentedCertificate)
            for observation in (
                Observation(CERTIFICATE, parse(result), key),
                Observation(CERTIFICATE_END, result.not_after.timestamp(), key),
            )
        ]
        errors = [
            result
            for key, result in results.items()
            if key != "peer" and isinstance(result, EtcdError)
        ]
        if errors:
            return poll.failed(errors[0], observations)
        if not reads:
            return poll.failure(Failure.UNSUPPORTED, f"{endpoint} does not use TLS.")
        return poll.result(observations)

    async def _await_peer_url(self, endpoint: str) -> None:
        for _ in range(LIST_WAIT_STEPS if parse_endpoint(endpoint).tls else 0):
            if self._peer_url(endpoint) or not self._is_new(endpoint):
                return
            await asyncio.sleep(LIST_WAIT_SECONDS)

    async def _read_port(self, port: Endpoint) -> PresentedCertificate | EtcdError:
        try:
            async with Deadline(READ_TIMEOUT_SECONDS):
                return await self._fetch_certificate(port.host, port.port, self._security)
        except EtcdError as error:
            return error
        except TimeoutError:
            return EtcdError(Failure.TIMEOUT, f"{port.address} sent no certificate in time.")

    async def _read_own_certificate(self) -> PresentedCertificate | EtcdError:
        """Read etcdscope's client certificate. A hung disk blocks at most one thread."""
        if self._file_read is None or self._file_read.done():
            self._file_read = in_thread(self._load_own_certificate)
        try:
            async with Deadline(READ_TIMEOUT_SECONDS):
                return await asyncio.shield(self._file_read)
        except TimeoutError:
            return EtcdError(Failure.TIMEOUT, f"{self._security.cert} could not be read in time.")

    def _load_own_certificate(self) -> PresentedCertificate | EtcdError:
        assert self._security.cert
        try:
            return own_certificate(self._security.cert)
        except EtcdError as error:
            return error


def parse(presented: PresentedCertificate) -> Certificate:
    return Certificate(
        presented.fingerprint,
        presented.serial,
        presented.subject,
        presented.issuer,
        presented.authority,
        presented.sans,
        presented.not_after.timestamp(),
        presented.self_signed,
        presented.not_before.timestamp(),
        presented.lacks,
    )
