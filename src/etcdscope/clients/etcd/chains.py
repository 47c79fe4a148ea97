"""Reads PEM files and verifies chains of certificates by the rules of Go's crypto packages."""

import base64
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization

Chain = Sequence[x509.Certificate]
_UNREADABLE: Final = (ValueError, TypeError, x509.InvalidVersion, UnsupportedAlgorithm)
_BAD_EXTENSION: Final = (
    *(x509.ExtensionNotFound, x509.DuplicateExtension),
    *(x509.UnsupportedGeneralNameType, ValueError),
)
_MAX_CHAIN: Final = 10


def pem_blocks(text: bytes) -> Iterator[tuple[str, bytes]]:
    """Yield the type and content of each block. Like Go, skip one that is damaged or indented."""
    for part in (b"\n" + text).split(b"\n-----BEGIN ")[1:]:
        first, _, rest = part.partition(b"\n")
        body, end, tail = rest.partition(b"-----END " + (label := first.rstrip()))
        if end and label.endswith(b"-----") and not tail.partition(b"\n")[0].strip():
            lines = (line for line in body.split(b"\n") if b":" not in line)
            with suppress(ValueError):
                content = base64.b64decode(b"".join(b"".join(lines).split()), validate=True)
                yield label[:-5].decode(errors="replace"), content


def parsed_chain(certificates: Sequence[bytes]) -> Chain:
    """Return nothing if one of the certificates, which are in DER, cannot be parsed."""
    try:
        chain = [x509.load_der_x509_certificate(one) for one in certificates]
        _ = [(one.subject, one.issuer, one.public_key()) for one in chain]
    except _UNREADABLE:
        return ()
    return chain


def pem_chain(text: bytes) -> Chain:
    return parsed_chain([der for kind, der in pem_blocks(text) if kind == "CERTIFICATE"])


def der_of(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.DER)


def is_key_of(text: bytes, certificate: x509.Certificate) -> bool | None:
    """Return None if the text has no private key that can be read without a password."""
    der = next((der for kind, der in pem_blocks(text) if kind.endswith("PRIVATE KEY")), b"")
    try:
        key = serialization.load_der_private_key(der, None, unsafe_skip_rsa_key_validation=True)
    except _UNREADABLE:
        return None
    return bool(key.public_key() == certificate.public_key())


def is_signed_by(certificate: x509.Certificate, signer: x509.Certificate) -> bool:
    if certificate.issuer != signer.subject:
        return False
    try:
        certificate.verify_directly_issued_by(signer)
    except InvalidSignature:
        return False
    except _UNREADABLE:  # an algorithm that the library does not verify
        return True
    return True


def is_trusted(chain: Chain, roots: Chain, now: float) -> bool:
    """Return whether the chain leads to one of the roots. The dates of its leaf do not count."""
    if chain[0] in roots:
        return True
    valid = [one for one in (*roots, *chain[1:_MAX_CHAIN]) if _may_sign(one, now)]
    reached = [chain[0]]
    for certificate in reached:
        reached += [one for one in valid if one not in reached and is_signed_by(certificate, one)]
    return any(one in roots for one in reached)


def signer_id(certificate: x509.Certificate) -> bytes | None:
    """Return the identifier of the key that has signed the certificate, if it names one."""
    with suppress(*_BAD_EXTENSION):
        found = certificate.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier)
        return found.value.key_identifier
    return None


def revoked_serials(text: bytes) -> frozenset[int] | None:
    """Return None if the text is no revocation list, in PEM or in DER."""
    der = next((der for kind, der in pem_blocks(text) if kind == "X509 CRL"), text)
    try:
        return frozenset(one.serial_number for one in x509.load_der_x509_crl(der))
    except _UNREADABLE:
        return None


def _may_sign(certificate: x509.Certificate, now: float) -> bool:
    start, end = certificate.not_valid_before_utc, certificate.not_valid_after_utc
    is_authority = certificate.version is x509.Version.v1
    with suppress(*_BAD_EXTENSION):
        is_authority = certificate.extensions.get_extension_for_class(
            x509.BasicConstraints
        ).value.ca
    return is_authority and start.timestamp() <= now <= end.timestamp()
