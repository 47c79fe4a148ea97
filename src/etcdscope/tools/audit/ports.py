"""Assesses what the probes of a port have shown. Pure."""

from datetime import UTC, datetime, timedelta
from http import HTTPStatus
from typing import Final

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.knowledge.certificates import notice_seconds
from etcdscope.model.reading import Failure
from etcdscope.tools.audit.authorities import is_issued_by
from etcdscope.tools.audit.probes import DENIED, PortFacts
from etcdscope.tools.audit.report import Assessment, passes_if, unknown

RSA_BITS: Final = 2048
ECDSA_BITS: Final = 256
BROKEN_HASHES: Final = frozenset({"md5", "sha1"})


def uses_tls(port: PortFacts) -> Assessment:
    if port.plaintext:
        return Assessment("fail", f"{port.url} is not encrypted")
    return Assessment("pass", f"{port.url} uses TLS") if port.certificate else unknown(port.problem)


def requires_certificate(port: PortFacts) -> Assessment:
    if port.plaintext:
        return Assessment("fail", f"{port.url} has no TLS, so it cannot check certificates")
    if port.requires_certificate is None:
        return unknown(port.problem or f"{port.url} neither answered nor asked for a certificate")
    verb = "rejected" if port.requires_certificate else "answered"
    return passes_if(port.requires_certificate, f"{port.url} {verb} a client without a certificate")


def signed_by_ca(port: PortFacts) -> Assessment:
    if port.certificate is None:
        return unknown(port.problem)
    issuer = port.certificate.issuer
    if is_issued_by(port.certificate, port.certificate):
        return Assessment("fail", f"{port.url} presents a self-signed certificate")
    return Assessment("pass", f"{port.url} presents a certificate from {issuer.rfc4514_string()}")


def refuses_old_tls(port: PortFacts, minimum: str) -> Assessment:
    if port.accepts_old_tls is None:
        return unknown(port.problem or f"{port.url} did not say which TLS versions it accepts")
    verb = "accepts" if port.accepts_old_tls else "refuses"
    return passes_if(not port.accepts_old_tls, f"{port.url} {verb} TLS older than {minimum}")


def strong_key(port: PortFacts) -> Assessment:
    if port.certificate is None:
        return unknown(port.problem)
    try:
        key, digest = port.certificate.public_key(), port.certificate.signature_hash_algorithm
    except (UnsupportedAlgorithm, ValueError):
        key, digest = None, None
    if digest and digest.name in BROKEN_HASHES:
        return Assessment("fail", f"the certificate of {port.url} is signed with {digest.name}")
    if isinstance(key, rsa.RSAPublicKey):
        return passes_if(key.key_size >= RSA_BITS, f"{port.url} uses RSA {key.key_size}")
    if isinstance(key, ec.EllipticCurvePublicKey):
        return passes_if(key.key_size >= ECDSA_BITS, f"{port.url} uses ECDSA {key.key_size}")
    if isinstance(key, ed25519.Ed25519PublicKey):
        return Assessment("pass", f"{port.url} uses Ed25519")
    return unknown(f"the certificate of {port.url} uses an unknown algorithm")


def stays_valid(port: PortFacts, now: float, days: float, share: float) -> Assessment:
    if port.certificate is None:
        return unknown(port.problem)
    start, end = port.certificate.not_valid_before_utc, port.certificate.not_valid_after_utc
    today, subject = datetime.fromtimestamp(now, UTC), f"the certificate of {port.url}"
    if today < start:
        return Assessment("fail", f"{subject} is not valid before {start:%Y-%m-%d %H:%M} UTC")
    verb = "expires" if today < end else "expired"
    notice = timedelta(seconds=notice_seconds((end - start).total_seconds(), days, share))
    return passes_if(end - today > notice, f"{subject} {verb} on {end:%Y-%m-%d}")


def authenticates(url: str, error: EtcdError | None) -> Assessment:
    """``error``: of a read without credentials."""
    if error is None:
        return Assessment("fail", f"{url} answered a read without a user or a certificate")
    if error.failure is Failure.TLS_REJECTED:
        return Assessment("pass", f"{url} requires a client certificate")
    if error.failure in DENIED:
        return Assessment("pass", f"{url} requires a user")
    return unknown(str(error))


def hides_pprof(url: str, status: int | EtcdError) -> Assessment:
    if isinstance(status, EtcdError):
        return unknown(str(status))
    evidence = f"{url}/debug/pprof/ returns HTTP {status}"
    if status not in {HTTPStatus.OK, HTTPStatus.NOT_FOUND}:
        return unknown(evidence)
    return passes_if(status == HTTPStatus.NOT_FOUND, evidence)
