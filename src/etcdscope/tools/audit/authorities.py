"""Whether etcd and Kubernetes share a CA, so that any kubelet's certificate opens etcd."""

from collections.abc import Sequence

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm

from etcdscope.tools.audit.probes import PortFacts
from etcdscope.tools.audit.report import Assessment, unknown

Bundle = tuple[x509.Certificate, ...]


def bundle_of(pem: bytes) -> Bundle:
    """Return the certificates of a PEM file; none if it is not one."""
    try:
        return tuple(x509.load_pem_x509_certificates(pem))
    except (ValueError, x509.InvalidVersion):
        return ()


def is_issued_by(certificate: x509.Certificate, issuer: x509.Certificate) -> bool:
    """Compare by signature, since different CAs often have the same name."""
    try:
        certificate.verify_directly_issued_by(issuer)
    except (InvalidSignature, TypeError):
        return False
    except (ValueError, UnsupportedAlgorithm):  # another name, or an algorithm such as SHA-1
        return certificate.issuer == issuer.subject
    return True


def separate_ca(
    kubernetes: Bundle, ports: Sequence[PortFacts], trusted: dict[str, Bundle]
) -> Assessment:
    """``trusted``: the member's trusted CA files by path, if they are on this host."""
    if not kubernetes:
        return unknown("the Kubernetes CA is not known; use --kubeconfig or --kubernetes-ca")
    for port in ports:
        if port.certificate and any(is_issued_by(port.certificate, ca) for ca in kubernetes):
            return Assessment("fail", f"the Kubernetes CA issued the certificate of {port.url}")
    for path, bundle in trusted.items():
        if any(_covers(ca, theirs) for ca in bundle for theirs in kubernetes):
            return Assessment("fail", f"{path} contains the Kubernetes CA or its issuer")
    if not trusted or not all(trusted.values()):
        return unknown("its trusted CA files were not read; run the audit as root on its host")
    return Assessment("pass", f"the Kubernetes CA is not in {' or '.join(trusted)}")


def _covers(trusted: x509.Certificate, ca: x509.Certificate) -> bool:
    """A client may send an intermediate CA along, so trusting its root is enough."""
    return trusted.public_key() == ca.public_key() or is_issued_by(ca, trusted)
