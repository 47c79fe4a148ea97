"""Builds TLS contexts, and reloads them when a certificate file changes."""

import ssl
from collections.abc import Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.settings import Security
from etcdscope.model.reading import Failure

# The CA bundles of Debian, Alpine and Red Hat, used if OpenSSL has no default CA file.
_SYSTEM_CA_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/ssl/cert.pem",
    "/etc/pki/tls/certs/ca-bundle.crt",
)

Stamp = tuple[tuple[int, int, int], ...]


class _ClientContext(ssl.SSLContext):
    """Checks certificates against ``server_name`` if it is set, whichever host is dialled."""

    server_name = ""

    def wrap_bio(
        self,
        incoming: ssl.MemoryBIO,
        outgoing: ssl.MemoryBIO,
        server_side: bool = False,
        server_hostname: str | bytes | None = None,
        session: ssl.SSLSession | None = None,
    ) -> ssl.SSLObject:
        name = self.server_name or server_hostname
        return super().wrap_bio(incoming, outgoing, server_side, name, session)


class ReloadingContext:
    """A client's TLS context, which is replaced when a certificate file changes."""

    def __init__(self, security: Security) -> None:
        self._security = security
        self._context: ssl.SSLContext | None = None
        self._stamp: Stamp = ()

    def current(self) -> ssl.SSLContext:
        """Return the same object until a file changes. Errors: EtcdError."""
        current_stamp = stamp(self._security)
        if self._context is None or current_stamp != self._stamp:
            self._context, self._stamp = client_context(self._security), current_stamp
        return self._context


def stamp(security: Security) -> Stamp:
    """Return a value that changes when a certificate file is replaced, touched or deleted."""
    return tuple(_stamp(path) for path in security.files)


def _stamp(path: Path) -> tuple[int, int, int]:
    try:
        stat = path.stat()
    except OSError:
        return (0, 0, 0)
    return (stat.st_mtime_ns, stat.st_ino, stat.st_size)


def client_context(
    security: Security, *, verify: bool = True, alpn: Sequence[str] = ()
) -> ssl.SSLContext:
    """Return a context for connections to etcd; without ``verify`` it accepts any certificate.

    Errors: EtcdError, if one of the security files is unusable.
    """
    context = _ClientContext(ssl.PROTOCOL_TLS_CLIENT)
    context.server_name = security.server_name
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if not verify or security.insecure_skip_tls_verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif security.cacert:
        _load_ca(context, security.cacert)
    else:
        _load_system_cas(context)
    # As for etcdctl, --cacert may be an intermediate authority.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if security.cert and security.key:
        _load_chain(context, security.cert, security.key)
    if alpn:
        context.set_alpn_protocols(list(alpn))
    return context


def shared_context(
    security: Security, *, verify: bool = True, alpn: Sequence[str] = ()
) -> ssl.SSLContext:
    """Return ``client_context``, reusing it until a certificate file changes. Do not modify it.

    Loading the files takes milliseconds, and a member that is down is dialled again and again.
    """
    return _cached_context(security, stamp(security), verify, tuple(alpn))


@lru_cache(maxsize=512)
def _cached_context(
    security: Security, _stamp: Stamp, verify: bool, alpn: tuple[str, ...]
) -> ssl.SSLContext:
    return client_context(security, verify=verify, alpn=alpn)


def server_context(cert: Path, key: Path) -> ssl.SSLContext:
    """Return a context with which to accept connections. Errors: EtcdError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    _load_chain(context, cert, key)
    return context


def _load_system_cas(context: ssl.SSLContext) -> None:
    context.load_default_certs(ssl.Purpose.SERVER_AUTH)
    if not ssl.get_default_verify_paths().cafile:
        for path in _SYSTEM_CA_BUNDLES:
            with suppress(OSError):
                context.load_verify_locations(path)
                return


def _load_ca(context: ssl.SSLContext, cacert: Path) -> None:
    try:
        context.load_verify_locations(cacert)
    except OSError as error:  # including ssl.SSLError
        raise _load_error(f"authority {cacert}", error, cacert) from None


def _load_chain(context: ssl.SSLContext, cert: Path, key: Path) -> None:
    def no_password() -> str:  # or OpenSSL would prompt for it
        raise EtcdError(Failure.TLS_REJECTED, f"key {key} has a password; use one without.")

    try:
        context.load_cert_chain(cert, key, no_password)
    except OSError as error:
        raise _load_error(f"certificate {cert} with key {key}", error, cert, key) from None


def _load_error(description: str, error: OSError, cert: Path, key: Path | None = None) -> EtcdError:
    from etcdscope.clients.etcd.pem import format_problem  # noqa: PLC0415

    if problem := format_problem(cert) or (key and format_problem(key, key=True)):
        return EtcdError(Failure.TLS_REJECTED, problem)
    reason = getattr(error, "reason", None) or error.strerror or "PEM"
    if reason == "KEY_VALUES_MISMATCH":
        reason = "the key belongs to another certificate"
    elif "PEM" in reason or reason == "NO_CERTIFICATE_OR_CRL_FOUND":
        reason = "the PEM text is damaged; check for missing, indented or joined lines"
    else:
        reason = reason.replace("_", " ").lower()
    return EtcdError(Failure.TLS_REJECTED, f"{description} cannot be loaded: {reason}.")
