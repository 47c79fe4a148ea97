"""Finds the reason of a failed connection that a library's error does not show."""

import asyncio
import contextlib
import re
import ssl
from collections.abc import Awaitable
from datetime import UTC, datetime

from etcdscope.etcd import tls
from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.failures import etcd_error, failure_of
from etcdscope.etcd.settings import Security
from etcdscope.model.addresses import without_userinfo
from etcdscope.model.reading import Failure
from etcdscope.net.endpoint import Endpoint
from etcdscope.net.http_connection import FragmentedAnswerError, LongAnswerError
from etcdscope.net.http_pool import DEFAULT_PORTS, HttpAnswer, InvalidUrlError, server_of

_ALPN = ("http/1.1",)
_ANSWER_BYTES = 4096
_TLS_ALERT = b"\x15\x03"  # a TLS server's answer to plain text
# How long a server may take to reject a client after TLS 1.3's handshake. If the client had already
# sent a request, the server's TCP reset could overtake the alert with the reason.
_ALERT_SECONDS = 0.2
_GO_TLS = b"HTTP request to an HTTPS server"  # the same of a Go server
_REQUEST = "GET /version HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n"
# These failures do not show why the connection was closed.
_UNSURE = {Failure.CLOSED, Failure.TLS_REJECTED}


async def triaged(request: Awaitable[HttpAnswer], url: str, security: Security) -> HttpAnswer:
    """Await an HTTP request, and raise the reason of its failure as an EtcdError."""
    try:
        answer = await request
    except InvalidUrlError as error:
        raise etcd_error(Failure.NOT_ETCD, without_userinfo(url), str(error)) from None
    except (OSError, EOFError, ValueError, LongAnswerError, FragmentedAnswerError) as error:
        raise await _reason(error, server_of(url), security) from None
    if answer.status == 400 and speaks_tls(answer.body):
        raise etcd_error(Failure.TLS_MISMATCH, server_of(url).address)
    return answer


async def _reason(error: Exception, server: Endpoint, security: Security) -> EtcdError:
    where = server.address
    if isinstance(error, FragmentedAnswerError):
        return etcd_error(Failure.TOO_LARGE, where, "it sends endless headers or tiny chunks")
    if isinstance(error, LongAnswerError):
        return etcd_error(Failure.TOO_LARGE, where, str(error))
    if not isinstance(error, OSError | EOFError):
        return etcd_error(Failure.NOT_ETCD, where, str(error))
    found = failure_of(error, where)
    if found.failure not in _UNSURE or server.port == DEFAULT_PORTS[server.scheme]:  # no etcd
        return found
    return await second_opinion(server, security) or found


async def second_opinion(endpoint: Endpoint, security: Security) -> EtcdError | None:
    """Return why the endpoint is unusable; None if an etcd answers over HTTP/1.1.

    It has no timeout of its own.
    """
    try:
        context = tls.client_context(security, alpn=_ALPN) if endpoint.tls else None
        answer = await _ask(endpoint, context)
    except OSError as error:
        found = failure_of(error, endpoint.address)
    except EtcdError as error:
        return error
    else:
        if _is_etcd(answer):
            return None
        found = _read(answer, endpoint.address)
    if found.failure is Failure.CLOSED and await _other_scheme_answers(endpoint, security):
        return etcd_error(Failure.TLS_MISMATCH, endpoint.address)
    return _explained(found, security)


def speaks_tls(answer: bytes) -> bool:
    """Return whether this is a TLS server's answer to plain text."""
    return answer.startswith(_TLS_ALERT) or _GO_TLS in answer


def _is_etcd(answer: bytes) -> bool:
    return b'"etcdserver"' in answer


def _read(answer: bytes, where: str) -> EtcdError:
    if speaks_tls(answer):
        return etcd_error(Failure.TLS_MISMATCH, where)
    if not answer:
        return etcd_error(Failure.CLOSED, where)
    return etcd_error(Failure.NOT_ETCD, where, _first_line(answer))


async def _ask(endpoint: Endpoint, context: ssl.SSLContext | None) -> bytes:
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
                    return await reader.read(_ANSWER_BYTES)
        writer.write(_REQUEST.format(endpoint.address).encode())
        await writer.drain()
        return await _start(reader)
    finally:
        writer.transport.abort()


async def _start(reader: asyncio.StreamReader) -> bytes:
    answer = b""
    while len(answer) < _ANSWER_BYTES and (piece := await reader.read(_ANSWER_BYTES)):
        answer += piece
    return answer


async def _other_scheme_answers(endpoint: Endpoint, security: Security) -> bool:
    """Try TLS instead of plain text, or the reverse: many servers just close a wrong connection."""
    other = None if endpoint.tls else tls.client_context(security, verify=False, alpn=_ALPN)
    try:
        answer = await _ask(endpoint, other)
    except ssl.SSLError as error:  # an alert is an answer as well
        return not isinstance(error, ssl.SSLEOFError)
    except OSError:
        return False
    return other is not None or answer.startswith(b"HTTP/")


def _explained(error: EtcdError, security: Security) -> EtcdError:
    """Check etcdscope's certificate: servers call an expired one "bad certificate"."""
    if error.failure not in {Failure.TLS_REJECTED, Failure.TLS_EXPIRED} or not security.cert:
        return error
    from etcdscope.etcd.certificates import own_certificate  # noqa: PLC0415

    ends = own_certificate(security.cert).not_after
    if ends > datetime.now(UTC):
        return error
    return EtcdError(
        Failure.TLS_EXPIRED,
        f"etcdscope's certificate {security.cert} expired on {ends:%Y-%m-%d %H:%M} UTC.",
    )


def _first_line(answer: bytes) -> str:
    line = answer.split(b"\r\n", 1)[0][:60].decode("ascii", "replace")
    return "it answered " + repr(re.sub(r"[^ -~]", "?", line))
