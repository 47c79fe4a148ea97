"""Observes what a member's ports present, and what they allow a client without credentials."""

import asyncio
from collections.abc import Awaitable, Mapping
from typing import Final, TypeVar

from cryptography import x509
from msgspec import Struct

from etcdscope.agent.sources.start_options import fetch_start_options
from etcdscope.clients.etcd.certificates import presented_certificate
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.failures import etcd_error
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.endpoint import Endpoint
from etcdscope.model.knowledge.audit_probes import AUDIT_SERVER_NAME
from etcdscope.model.reading import Failure
from etcdscope.model.text.addresses import is_address
from etcdscope.tools.audit.tls_version import accepts_up_to

T = TypeVar("T")

_PAGE_BYTES: Final = 1 << 16
DENIED: Final = frozenset({Failure.UNAUTHENTICATED, Failure.PERMISSION_DENIED})


def _anonymous(port: Endpoint) -> Security:
    """Return settings that send nothing secret, so that the server need not be verified.

    etcd logs the server name of a client that it rejects, by which `logs` recognizes an audit. A
    real name stays, because a proxy may route by it.
    """
    name = AUDIT_SERVER_NAME if is_address(port.host) else ""
    return Security(insecure_skip_tls_verify=True, server_name=name)


class PortFacts(Struct, frozen=True):
    """What one port showed; None where it showed nothing. ``problem``: why it has no certificate.

    ``plaintext``: the member is known to use this port without TLS.
    """

    url: str
    plaintext: bool = False
    certificate: x509.Certificate | None = None
    requires_certificate: bool | None = None
    accepts_old_tls: bool | None = None
    problem: str = ""


class PortProber:
    """Probes ports, each request within ``seconds``. Failures are returned, not raised."""

    def __init__(self, security: Security, seconds: float, old_tls: str) -> None:
        self._security = security
        self._seconds = seconds
        self._old_tls = old_tls

    async def tls_facts(self, port: Endpoint) -> PortFacts:
        shown = await self._attempt(
            port, presented_certificate(port.host, port.port, _anonymous(port))
        )
        if isinstance(shown, EtcdError):
            return PortFacts(port.url, problem=str(shown))
        required, old = await asyncio.gather(
            self._requires_certificate(port),
            self._attempt(port, accepts_up_to(port, self._old_tls)),
        )
        return PortFacts(
            port.url,
            certificate=x509.load_der_x509_certificate(shown.der),
            requires_certificate=required,
            accepts_old_tls=None if isinstance(old, EtcdError) else old,
        )

    async def anonymous_read(self, port: Endpoint) -> EtcdError | None:
        """Ask for a key, without its value and without credentials; None if etcd answers."""
        async with EtcdClient(port.url, _anonymous(port), deadline_seconds=self._seconds) as client:
            answer = await self._attempt(port, client.get(b"\0", serializable=True))
        return answer if isinstance(answer, EtcdError) else None

    async def pprof_status(self, port: Endpoint) -> int | EtcdError:
        """Return the HTTP status of the index of profiles; this starts no profile."""
        return await self._status(port, "/debug/pprof/", self._security)

    async def flags(self, port: Endpoint) -> Mapping[str, str]:
        """Return the member's command line, which lacks its variables and configuration file."""
        async with HttpClient(self._security) as http:
            options = await self._attempt(port, fetch_start_options(http, f"{port.url}/debug/vars"))
        return {} if options is None or isinstance(options, EtcdError) else options.flags

    async def _requires_certificate(self, port: Endpoint) -> bool | None:
        """With TLS 1.3 the handshake succeeds either way, so only a request shows it."""
        answer = await self._status(port, "/version", _anonymous(port))
        if not isinstance(answer, EtcdError):
            return False
        if answer.failure is Failure.TLS_REJECTED:
            return True
        error = await self.anonymous_read(port)  # the port may serve only gRPC
        if error is None or error.failure in DENIED:
            return False
        return True if error.failure is Failure.TLS_REJECTED else None

    async def _status(self, port: Endpoint, path: str, security: Security) -> int | EtcdError:
        async with HttpClient(security) as http:
            answer = await self._attempt(port, http.get(port.url + path, max_bytes=_PAGE_BYTES))
        return answer if isinstance(answer, EtcdError) else answer.status

    async def _attempt(self, port: Endpoint, request: Awaitable[T]) -> T | EtcdError:
        try:
            async with asyncio.timeout(self._seconds):
                return await request
        except EtcdError as error:
            return error
        except TimeoutError:
            return etcd_error(Failure.TIMEOUT, port.address)
