"""A certificate authority for one lab, and the certificates it signs."""

import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

_USAGES: Final = {
    "serverAuth": ExtendedKeyUsageOID.SERVER_AUTH,
    "clientAuth": ExtendedKeyUsageOID.CLIENT_AUTH,
}
_SIGNS: Final = x509.KeyUsage(
    key_cert_sign=True,
    crl_sign=True,
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    encipher_only=False,
    decipher_only=False,
)


@dataclass(frozen=True, slots=True)
class Certificates:
    """PEM files: the authority's certificate, and a certificate that it signed with its key."""

    ca: Path
    cert: Path
    key: Path


class Authority:
    """Signs the certificates of one lab and writes them to `directory`."""

    def __init__(self, directory: Path, name: str = "etcdscope lab authority") -> None:
        directory.mkdir(mode=0o700)
        self._directory = directory
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = _name(name)
        self.ca = directory / "ca.crt"
        template = _template(
            self._name, self._name, self._key.public_key(), self._key, timedelta(days=3650)
        )
        usage = x509.BasicConstraints(ca=True, path_length=0)
        self._write(
            self.ca,
            template.add_extension(usage, critical=True).add_extension(_SIGNS, critical=True),
        )

    def issue(
        self,
        name: str,
        addresses: Sequence[str],
        lasts: timedelta,
        *,
        common_name: bool = True,
        usages: Sequence[str] = ("serverAuth", "clientAuth"),
    ) -> Certificates:
        """Sign a certificate for servers and clients: etcd's gateway is a client of its member.

        With authentication on, the gateway refuses clients whose certificate has a `common_name`.
        """
        attribute = NameOID.COMMON_NAME if common_name else NameOID.ORGANIZATION_NAME
        subject = x509.Name([x509.NameAttribute(attribute, name)])
        key = ec.generate_private_key(ec.SECP256R1())
        names: list[x509.GeneralName] = [x509.DNSName("localhost"), x509.DNSName(name)]
        names += [x509.IPAddress(ipaddress.ip_address(address)) for address in addresses]
        sides = [_USAGES[usage] for usage in usages]
        template = (
            _template(subject, self._name, key.public_key(), self._key, lasts)
            .add_extension(x509.SubjectAlternativeName(names), critical=False)
            .add_extension(x509.ExtendedKeyUsage(sides), critical=False)
        )
        files = Certificates(
            self.ca, self._directory / f"{name}.crt", self._directory / f"{name}.key"
        )
        self._write(files.cert, template)
        files.key.touch(mode=0o600)
        files.key.write_bytes(
            key.private_bytes(
                serialization.Encoding.PEM,
                serialization.PrivateFormat.PKCS8,
                serialization.NoEncryption(),
            )
        )
        return files

    def _write(self, path: Path, template: x509.CertificateBuilder) -> None:
        certificate = template.sign(self._key, hashes.SHA256())
        path.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))


def _name(common: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common)])


def _template(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePublicKey,
    authority: ec.EllipticCurvePrivateKey,
    lasts: timedelta,
) -> x509.CertificateBuilder:
    """Return the common fields; Python 3.13 requires both key identifiers."""
    now = datetime.now(UTC)
    end = now + lasts  # in the past for an expired certificate
    signer = authority.public_key()
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        # One that ends soon is an old certificate, not a short-lived one.
        .not_valid_before(min(now - timedelta(days=1), end - timedelta(days=365)))
        .not_valid_after(end)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer), critical=False)
    )
