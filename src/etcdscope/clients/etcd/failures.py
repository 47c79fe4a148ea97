"""Translates gRPC statuses and aiohttp, TLS and OS errors to EtcdError.

aiohttp's exceptions are recognized by their names and attributes, to avoid importing aiohttp.
"""

import errno
import re
import socket
import ssl

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.knowledge.grpc_codes import CODES
from etcdscope.model.reading import Failure

_F = Failure
GRPC_PROXY_MESSAGE = (
    "is etcd's gRPC proxy, which hides the members behind it; set --endpoints to the members' own"
    " client URLs."
)

# Messages of OpenSSL, the system and proxies, in the order in which they are tried.
_FAILURE_PATTERNS: tuple[tuple[str, Failure], ...] = (
    (r"certificate has expired|certificate[ _]expired|is not yet valid", _F.TLS_EXPIRED),
    (r"certificate[ _]verify[ _]failed", _F.TLS_UNTRUSTED),
    (r"is not valid for", _F.TLS_UNTRUSTED),
    (r"alert[ _]((bad|no|unsupported|unknown|revoked)[ _])?certificate", _F.TLS_REJECTED),
    (
        r"alert[ _](unknown[ _]ca|handshake[ _]failure|(access|decrypt)[ _](denied|error))",
        _F.TLS_REJECTED,
    ),
    (r"alert[ _]internal[ _]error", _F.TLS_BROKEN),
    (r"wrong_version_number|http_request|record_layer_failure|unexpected_message", _F.TLS_MISMATCH),
    (r"refused", _F.REFUSED),
    (r"Name or service not known", _F.DNS),
    (r"no route to host|network is unreachable|host is down|host unreachable", _F.UNREACHABLE),
    (r"timed out|timeout|deadline exceeded", _F.TIMEOUT),
)
_COMPILED = tuple(
    (re.compile(pattern, re.IGNORECASE), failure) for pattern, failure in _FAILURE_PATTERNS
)

# etcd's errors about authentication; api/v3rpc/rpctypes/error.go.
_UNAUTHENTICATED = (
    "user name is empty",
    "authentication failed",
    "invalid auth token",
    "user name not found",
    "auth token not provided",
)
# etcd returns file system errors unchanged.
_DISK_ERROR = re.compile(
    r"(?P<full>no space left on device|disk quota exceeded)"
    r"|read-only file system|input/output error"
)
_ERRNO = re.compile(r"\[Errno (\d{1,3})\]")
_UNREACHABLE = {errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EHOSTDOWN, errno.ENETDOWN}
_AIOHTTP_CLOSED = {"ServerDisconnectedError", "ClientConnectionResetError", "ClientPayloadError"}
_CLOSED = {errno.ECONNRESET, errno.EPIPE, errno.ECONNABORTED, errno.ESHUTDOWN, errno.ENOTCONN}

# OpenSSL's X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED, for the server's chain.
_OUTSIDE_VALIDITY = {
    9: "or of its authority is not valid yet; check the clocks",
    10: "or of its authority has expired",
}
_MESSAGES = {
    _F.REFUSED: "{where} refuses connections; check whether etcd runs and listens there.",
    _F.TIMEOUT: "{where} did not answer in time; if it accepts connections, it is not etcd's"
    " client port, or etcd is frozen, overloaded or out of file descriptors.",
    _F.UNREACHABLE: "{where} is unreachable; check the network and its firewalls.",
    _F.CLOSED: "{where} closed the connection without an answer; check whether it is etcd's client"
    " port.",
    _F.DNS: "the host name of {where} does not resolve; check its spelling and /etc/resolv.conf.",
    _F.TLS_UNTRUSTED: "the certificate of {where} is not trusted: {why}; use --cacert for its"
    " authority, or an endpoint that the certificate names.",
    _F.TLS_REJECTED: "{where} rejects etcdscope's certificate, or requires one: {why}; use --cert"
    " and --key from its client authority.",
    _F.TLS_EXPIRED: "the certificate of {where} or of etcdscope has expired or is not valid yet:"
    " {why}.",
    _F.TLS_BROKEN: "{where} ends the TLS handshake with an internal error; check whether etcd can"
    " load its certificate and key.",
    _F.TLS_MISMATCH: "{where} does not answer with TLS; if it has none, use http://{where}.",
    _F.NOT_ETCD: "{where} does not answer like etcd: {why}; use etcd's client port.",
    _F.TOO_LARGE: "the answer of {where} is too large: {why}.",
    _F.UNAUTHENTICATED: "{where} requires authentication: {why}; use --user with a password.",
    _F.PERMISSION_DENIED: "{where} denies permission: {why}.",
    _F.UNSUPPORTED: "{where} does not support this call: {why}.",
    _F.REJECTED: "{where} refused the call: {why}.",
}
_DISK_FULL = (
    "the disk of {where} is full: {why}. Free space there, or enlarge the volume. A failed"
    " defragmentation can leave member/snap/db.tmp.* in the data directory: delete that and no"
    " other file of etcd. Then restart the member if it has crashed or runs a release before"
    " 3.4.35 or 3.5.17."
)
_DISK_FAILURE = "the disk of {where} fails: {why}; read the kernel log of its host."


def etcd_error(failure: Failure, address: str, reason: str = "", code: str = "") -> EtcdError:
    """Build an error with the standard message for a failure. ``address`` is host:port."""
    message = _MESSAGES[failure].format(where=address, why=reason.rstrip(" .") or "no reason")
    return EtcdError(failure, message, code)


def tls_required(address: str) -> EtcdError:
    """Build the error for plain text that was sent to a TLS port."""
    return EtcdError(_F.TLS_MISMATCH, f"{address} requires TLS; use https://{address}.")


def to_etcd_error(error: BaseException, address: str) -> EtcdError:
    """Translate another library's exception. ``address`` is host:port."""
    if isinstance(error, EtcdError):
        return error
    for attribute in ("certificate_error", "os_error", "__cause__"):  # aiohttp wraps OS errors
        inner = getattr(error, attribute, None)
        if isinstance(inner, OSError) and inner is not error:
            return to_etcd_error(inner, address)
    if isinstance(error, ssl.SSLError):
        return _from_ssl_error(error, address)
    return (
        _from_os_error(error, address)
        if isinstance(error, OSError)
        else _from_http_error(error, address)
    )


def error_from_message(message: str, code: str, address: str) -> EtcdError | None:  # noqa: PLR0911
    """Translate an etcd error message from gRPC or the gateway. Return None if it is unknown."""
    if message.endswith("invalid user ID or password"):
        detail = f"{address} rejects the login: {message}; check --user and its password."
        return EtcdError(_F.UNAUTHENTICATED, detail, message)
    if any(part in message for part in _UNAUTHENTICATED):
        return etcd_error(_F.UNAUTHENTICATED, address, message, message)
    if code == "PERMISSION_DENIED":
        return etcd_error(_F.PERMISSION_DENIED, address, message, message)
    if disk := _DISK_ERROR.search(message):
        detail = _DISK_FULL if disk["full"] else _DISK_FAILURE
        return EtcdError(_F.REJECTED, detail.format(where=address, why=disk[0]), message)
    missing = "unknown" in message or "not implemented" in message.lower()
    # Learners refuse all but Status and serializable reads.
    if "not supported for learner" in message or (code == "UNIMPLEMENTED" and missing):
        return etcd_error(_F.UNSUPPORTED, address, message, message)
    if re.match(r"(etcdserver|mvcc|auth|lease|raft|client|rafthttp|context)\b.*: ?", message):
        return etcd_error(_F.REJECTED, address, message, message)
    return None


# The failure for each gRPC status, unless the message is one of etcd's own.
_STATUSES = {
    "DEADLINE_EXCEEDED": _F.TIMEOUT,
    "RESOURCE_EXHAUSTED": _F.TOO_LARGE,
    "UNAUTHENTICATED": _F.UNAUTHENTICATED,
}
_INTERRUPTED_STATUSES = {"UNAVAILABLE", "CANCELLED", "ABORTED"}


def status_name(number: object) -> str:
    """Return the name of a gRPC status code, or UNKNOWN if the code is invalid."""
    return CODES[number].name if isinstance(number, int) and 0 <= number < len(CODES) else "UNKNOWN"


def error_from_status(code: str, details: str, address: str) -> EtcdError:
    """Return the error of a gRPC status, by its name and its message."""
    if error := error_from_message(details, code, address):
        return error
    # A proxy names the cause at the end: "… dial tcp 10.0.0.1:2379: connect: connection refused".
    reason = details.rpartition(": ")[2].strip(" .")[:120]
    failure = _STATUSES.get(code) or _classify_message(details)
    fallback = _F.CLOSED if code in _INTERRUPTED_STATUSES else _F.NOT_ETCD
    return etcd_error(failure or fallback, address, reason or code, code)


def _from_ssl_error(error: ssl.SSLError, address: str) -> EtcdError:
    if isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError):
        return etcd_error(_F.CLOSED, address)
    if isinstance(error, ssl.SSLCertVerificationError):
        if flaw := _OUTSIDE_VALIDITY.get(error.verify_code):
            return EtcdError(_F.TLS_EXPIRED, f"the certificate of {address} {flaw}.")
        return etcd_error(_F.TLS_UNTRUSTED, address, error.verify_message)
    reason = (error.reason or str(error)).replace("_", " ").lower()
    failure = _classify_message(f"{error.reason or ''} {error}") or _F.TLS_MISMATCH
    return etcd_error(failure, address, reason)


def errno_of(error: OSError) -> int | None:
    """Return the errno, also if asyncio has merged the errors of several addresses into one text.

    ECONNREFUSED takes precedence, because it proves that the host is up.
    """
    numbers = [int(number) for number in _ERRNO.findall(str(error))]
    if error.errno or not numbers:
        return error.errno
    return errno.ECONNREFUSED if errno.ECONNREFUSED in numbers else numbers[0]


def _from_os_error(error: OSError, address: str) -> EtcdError:
    number = errno_of(error)
    if isinstance(error, socket.gaierror):
        failure: Failure | None = _F.DNS
    elif isinstance(error, TimeoutError) or number == errno.ETIMEDOUT:
        failure = _F.TIMEOUT
    elif number == errno.ECONNREFUSED:
        failure = _F.REFUSED
    elif isinstance(error, ConnectionError) or number in _CLOSED:
        failure = _F.CLOSED
    else:
        failure = None if number in _UNREACHABLE else _classify_message(str(error))
    return etcd_error(failure or _F.UNREACHABLE, address)


def _from_http_error(error: BaseException, address: str) -> EtcdError:
    """Translate an aiohttp exception or an unexpected end of stream."""
    name = type(error).__name__
    if isinstance(error, EOFError) or name in _AIOHTTP_CLOSED:
        return etcd_error(_F.CLOSED, address)
    return etcd_error(_F.NOT_ETCD, address, f"{name}, {str(error)[:80]!r}")


def _classify_message(text: str) -> Failure | None:
    return next((failure for pattern, failure in _COMPILED if pattern.search(text)), None)
