"""Diagnoses connection failures whose exception does not reveal the cause."""

import asyncio
import contextlib
import re
import ssl
from collections.abc import Awaitable
from datetime import UTC, datetime

from etcdscope.clients.etcd import tls
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.failures import etcd_error, tls_required, to_etcd_error
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.endpoint import Endpoint
from etcdscope.clients.net.http_connection import FragmentedAnswerError, LongAnswerError
from etcdscope.clients.net.http_pool import DEFAULT_PORTS, HttpAnswer, InvalidUrlError, server_of
from etcdscope.model.reading import Failure
from etcdscope.model.text.addresses import without_userinfo

_ALPN = ("http/1.1",)
_MAX_RESPONSE_BYTES = 4096
_TLS_ALERT = b"\x15\x03"  # a TLS server's response to plaintext
# How long a server may take to reject a client after TLS 1.3's handshake. If the client had already
# sent a request, the server's TCP reset could overtake the alert with the reason.
_ALERT_SECONDS = 0.2
_GO_PLAINTEXT_ERROR = b"HTTP request to an HTTPS server"  # a Go TLS server's response to plaintext
_REQUEST = "GET /version HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n"
# These failures do not show why the connection was closed.
_AMBIGUOUS_FAILURES = {Failure.CLOSED, Failure.TLS_REJECTED}


async def await_with_diagnosis(
    request: Awaitable[HttpAnswer], url: str, security: Security
) -> HttpAnswer:
    """Await an HTTP request, and raise the reason of its failure as an EtcdError."""
    try:
        response = await request
    except InvalidUrlError as error:
        raise etcd_error(Failure.NOT_ETCD, without_userinfo(url), str(error)) from None
    except (OSError, EOFError, ValueError, LongAnswerError, FragmentedAnswerError) as error:
        raise await _diagnose_error(error, server_of(url), security) from None
    if response.status == 400 and is_tls_rejection(response.body):
        raise tls_required(server_of(url).address)
    return response


async def _diagnose_error(error: Exception, server: Endpoint, security: Security) -> EtcdError:
    address = server.address
    if isinstance(error, FragmentedAnswerError):
        return etcd_error(Failure.TOO_LARGE, address, "it sends endless headers or tiny chunks")
    if isinstance(error, LongAnswerError):
        return etcd_error(Failure.TOO_LARGE, address, str(error))
    if not isinstance(error, OSError | EOFError):
        return etcd_error(Failure.NOT_ETCD, address, str(error))
    diagnosis = to_etcd_error(error, address)
    # A server on port 80 or 443 is assumed not to be etcd.
    if diagnosis.failure not in _AMBIGUOUS_FAILURES or server.port == DEFAULT_PORTS[server.scheme]:
        return diagnosis
    return await diagnose_connection(server, security) or diagnosis


async def diagnose_connection(endpoint: Endpoint, security: Security) -> EtcdError | None:
    """Probe /version and return why the endpoint is unusable, or None if etcd responds.

    The caller must set a timeout.
    """
    try:
        context = tls.shared_context(security, alpn=_ALPN) if endpoint.tls else None
        response = await _request_version(endpoint, context)
    except OSError as error:
        diagnosis = to_etcd_error(error, endpoint.address)
    except EtcdError as error:
        return error
    else:
        if _is_etcd(response):
            return None
        diagnosis = _classify_response(response, endpoint.address)
    if diagnosis.failure is Failure.CLOSED and await _other_scheme_responds(endpoint, security):
        if endpoint.tls:
            return etcd_error(Failure.TLS_MISMATCH, endpoint.address)
        return tls_required(endpoint.address)
    return _check_client_expiry(diagnosis, security)


def is_tls_rejection(response: bytes) -> bool:
    """Return whether this is a TLS server's response to a plaintext request."""
    return response.startswith(_TLS_ALERT) or _GO_PLAINTEXT_ERROR in response


def _is_etcd(response: bytes) -> bool:
    return b'"etcdserver"' in response


def _classify_response(response: bytes, address: str) -> EtcdError:
    if is_tls_rejection(response):
        return tls_required(address)
    if not response:
        return etcd_error(Failure.CLOSED, address)
    return etcd_error(Failure.NOT_ETCD, address, _first_line(response))


async def _request_version(endpoint: Endpoint, context: ssl.SSLContext | None) -> bytes:
    reader, writer = await asyncio.open_connection(
        endpoint.host,
        endpoint.port,
        ssl=context,
        server_hostname=endpoint.host if context else None,
    )
    try:
        if context:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_ALERT_SECONDS):
                    return await reader.read(_MAX_RESPONSE_BYTES)
        writer.write(_REQUEST.format(endpoint.address).encode())
        await writer.drain()
        return await _read_response(reader)
    finally:
        writer.transport.abort()


async def _read_response(reader: asyncio.StreamReader) -> bytes:
    response = b""
    while len(response) < _MAX_RESPONSE_BYTES and (chunk := await reader.read(_MAX_RESPONSE_BYTES)):
        response += chunk
    return response


async def _other_scheme_responds(endpoint: Endpoint, security: Security) -> bool:
    """Try TLS instead of plain text, or the reverse: many servers just close a wrong connection."""
    context = None if endpoint.tls else tls.shared_context(security, verify=False, alpn=_ALPN)
    try:
        response = await _request_version(endpoint, context)
    except ssl.SSLError as error:  # a TLS alert also proves that the server uses TLS
        return not isinstance(error, ssl.SSLEOFError)
    except OSError:
        return False
    return context is not None or response.startswith(b"HTTP/")


def _check_client_expiry(error: EtcdError, security: Security) -> EtcdError:
    """Check whether the client certificate expired: servers only report "bad certificate"."""
    if error.failure not in {Failure.TLS_REJECTED, Failure.TLS_EXPIRED} or not security.cert:
        return error
    from etcdscope.clients.etcd.certificates import own_certificate  # noqa: PLC0415

    expires_at = own_certificate(security.cert).not_after
    if expires_at > datetime.now(UTC):
        return error
    return EtcdError(
        Failure.TLS_EXPIRED,
        f"etcdscope's certificate {security.cert} expired on {expires_at:%Y-%m-%d %H:%M} UTC.",
    )


def _first_line(response: bytes) -> str:
    line = response.split(b"\r\n", 1)[0][:60].decode("ascii", "replace")
    return "it answered " + repr(re.sub(r"[^ -~]", "?", line))
