"""Fetches and parses server certificates, and reads etcdscope's client certificate."""

import asyncio
import ssl
from datetime import datetime
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

from msgspec import Struct

from etcdscope.clients.etcd import tls
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.failures import etcd_error, to_etcd_error
from etcdscope.clients.etcd.settings import Security
from etcdscope.model.cluster import CLIENT_AUTH, SERVER_AUTH
from etcdscope.model.reading import Failure
from etcdscope.model.text.addresses import host_port

if TYPE_CHECKING:
    from cryptography import x509

Extension = TypeVar("Extension", bound="x509.ExtensionType")

_READ_BYTES = 16_384
_MAX_HANDSHAKE_BYTES = 1 << 18
# RFC 5246, 6.2.1 and 7.4.
_HANDSHAKE_RECORD, _CERTIFICATE_MESSAGE = 22, 11


class PresentedCertificate(Struct, frozen=True):
    """A certificate. ``sans``: DNS names and addresses; ``fingerprint``: SHA-256, hex.

    ``authority``: key identifier of its signer in hex, else the signer's name.
    ``lacks``: the extended key usages of TLS that it does not allow.
    """

    not_before: datetime
    not_after: datetime
    subject: str
    issuer: str
    sans: tuple[str, ...]
    fingerprint: str
    serial: str = ""
    authority: str = ""
    self_signed: bool = False
    der: bytes = b""
    lacks: tuple[str, ...] = ()


async def presented_certificate(host: str, port: int, security: Security) -> PresentedCertificate:
    """Return the certificate of a TLS server, even if it is untrusted or expired.

    It is read during the handshake, so this also works if the server then rejects the client, as
    etcd's peer port does with ``--peer-client-cert-auth``. Raises EtcdError if the server sent no
    certificate.
    """
    address = host_port(host, port)
    try:
        reader, writer = await asyncio.open_connection(host, port)
    except OSError as error:
        raise to_etcd_error(error, address) from None
    try:
        der = await _handshake(reader, writer, tls.shared_context(security, verify=False), host)
    except OSError as error:
        raise to_etcd_error(error, address) from None
    finally:
        writer.transport.abort()
    if der is None:
        raise etcd_error(Failure.CLOSED, address)
    try:
        return read_certificate(der)
    except ValueError as error:
        raise etcd_error(Failure.NOT_ETCD, address, f"its certificate: {error}") from None


async def _handshake(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, context: ssl.SSLContext, host: str
) -> bytes | None:
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    session = context.wrap_bio(incoming, outgoing, server_hostname=host)
    transcript = b""
    while True:
        try:
            session.do_handshake()
            return session.getpeercert(binary_form=True)
        except ssl.SSLWantReadError:
            writer.write(outgoing.read())
            received = await reader.read(_READ_BYTES)
            incoming.write(received)
            transcript += received
            if not received or len(transcript) > _MAX_HANDSHAKE_BYTES:
                return _certificate_from_transcript(transcript)
        except ssl.SSLError:  # the server rejected the client
            if der := _certificate_from_transcript(transcript):
                return der
            raise


def _certificate_from_transcript(transcript: bytes) -> bytes | None:
    """Return the first certificate in a handshake of TLS 1.2, which is not encrypted.

    With TLS 1.3 the client finishes its handshake before the server can reject it. Python returns a
    certificate only after a finished handshake.
    """
    handshake = b""
    while len(transcript) >= 5 and transcript[0] == _HANDSHAKE_RECORD:
        length = int.from_bytes(transcript[3:5], "big")
        handshake += transcript[5 : 5 + length]
        transcript = transcript[5 + length :]
    while len(handshake) >= 4:
        length = int.from_bytes(handshake[1:4], "big")
        message = handshake[4 : 4 + length]
        if handshake[0] == _CERTIFICATE_MESSAGE and len(message) > 6:
            size = int.from_bytes(message[3:6], "big")  # after the length of the whole list
            return message[6 : 6 + size] if len(message) >= 6 + size else None
        handshake = handshake[4 + length :]
    return None


@lru_cache(maxsize=2048)  # members present the same ones for months
def read_certificate(certificate: bytes) -> PresentedCertificate:
    """Parse a certificate in DER, or the first one of a PEM file. Errors: ValueError."""
    from cryptography import x509  # noqa: PLC0415  # takes 0.03 s; not needed without TLS
    from cryptography.hazmat.primitives import hashes, serialization  # noqa: PLC0415

    load = x509.load_pem_x509_certificate if b"-----BEGIN" in certificate else None
    try:
        parsed = load(certificate) if load else x509.load_der_x509_certificate(certificate)
        return PresentedCertificate(
            not_before=parsed.not_valid_before_utc,
            not_after=parsed.not_valid_after_utc,
            subject=_common_name(parsed.subject),
            issuer=_common_name(parsed.issuer),
            sans=_sans(parsed),
            fingerprint=parsed.fingerprint(hashes.SHA256()).hex(),
            serial=f"{parsed.serial_number:x}",
            authority=_authority(parsed),
            self_signed=parsed.issuer == parsed.subject,
            der=parsed.public_bytes(serialization.Encoding.DER),
            lacks=_missing_usages(parsed),
        )
    except (x509.InvalidVersion, TypeError) as error:  # TypeError: a name has an invalid type
        raise ValueError(str(error)) from None


def own_certificate(path: Path) -> PresentedCertificate:
    """Return etcdscope's client certificate. Errors: EtcdError."""
    try:
        return read_certificate(path.read_bytes())
    except (OSError, ValueError) as error:
        message = f"cannot read etcdscope's certificate {path}: {error}."
        raise EtcdError(Failure.TLS_REJECTED, message) from None


def _common_name(name: "x509.Name") -> str:
    from cryptography.x509.oid import NameOID  # noqa: PLC0415

    attributes = name.get_attributes_for_oid(NameOID.COMMON_NAME)
    return str(attributes[0].value) if attributes else name.rfc4514_string()


def _authority(certificate: "x509.Certificate") -> str:
    from cryptography.x509 import AuthorityKeyIdentifier  # noqa: PLC0415

    extension = _extension(certificate, AuthorityKeyIdentifier)
    signer = extension.key_identifier if extension else None
    return signer.hex() if signer else _common_name(certificate.issuer)


def _sans(certificate: "x509.Certificate") -> tuple[str, ...]:
    from cryptography import x509  # noqa: PLC0415

    names = _extension(certificate, x509.SubjectAlternativeName)
    if names is None:
        return ()
    dns = names.get_values_for_type(x509.DNSName)
    return (*dns, *(str(ip) for ip in names.get_values_for_type(x509.IPAddress)))


def _missing_usages(certificate: "x509.Certificate") -> tuple[str, ...]:
    """A certificate without this extension may be used for anything."""
    from cryptography import x509  # noqa: PLC0415
    from cryptography.x509.oid import ExtendedKeyUsageOID as Usage  # noqa: PLC0415

    allowed = _extension(certificate, x509.ExtendedKeyUsage)
    if allowed is None or Usage.ANY_EXTENDED_KEY_USAGE in allowed:
        return ()
    usages = {SERVER_AUTH: Usage.SERVER_AUTH, CLIENT_AUTH: Usage.CLIENT_AUTH}
    return tuple(name for name, usage in usages.items() if usage not in allowed)


def _extension(certificate: "x509.Certificate", kind: type[Extension]) -> Extension | None:
    """Return an extension; None if it is missing, or if the extensions cannot be read."""
    from cryptography import x509  # noqa: PLC0415

    parse_errors = (x509.DuplicateExtension, x509.UnsupportedGeneralNameType, ValueError)
    try:
        return certificate.extensions.get_extension_for_class(kind).value
    except (x509.ExtensionNotFound, *parse_errors):
        return None
