"""The certificate with which the agent serves TLS."""

import logging
import ssl
from pathlib import Path

from etcdscope.clients.etcd.errors import EtcdError, SettingsError
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.etcd.tls import server_context, stamp

log = logging.getLogger(__name__)


class ServerCertificate:
    """Loads its files again when they change. Errors: ``SettingsError`` if they are unusable."""

    def __init__(self, cert: Path, key: Path) -> None:
        self._cert, self._key = cert, key
        self._files = Security(cert=cert, key=key)
        self._stamp = stamp(self._files)
        try:
            self._context = server_context(cert, key)
        except EtcdError as error:
            raise SettingsError(f"--listen-cert: {error.detail}") from None

    def context(self) -> ssl.SSLContext:
        """Return the context for a new connection. A renewal may have replaced only one file."""
        if (current := stamp(self._files)) != self._stamp:
            self._stamp = current
            try:
                self._context = server_context(self._cert, self._key)
            except EtcdError as error:
                log.warning("%s The agent serves its previous certificate.", error.detail)
        return self._context


def fingerprint_of(cert: Path) -> bytes:
    """Return the SHA-256 of the file's first certificate. Errors: OSError, ``SettingsError``."""
    from cryptography import x509  # noqa: PLC0415
    from cryptography.hazmat.primitives.hashes import SHA256  # noqa: PLC0415

    try:
        return x509.load_pem_x509_certificate(cert.read_bytes()).fingerprint(SHA256())
    except ValueError:
        raise SettingsError(f"{cert} has no certificate in PEM.") from None
