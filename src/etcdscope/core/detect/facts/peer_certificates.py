"""What is wrong with a member's peer certificate, so that its next connections will fail.

etcd reads its certificate files for each handshake, so the one that it presents is the one on
disk. Open connections are not checked again: a bad renewal does no harm until a member restarts.
"""

import ipaddress
from math import inf
from typing import Final

from etcdscope.core.detect.facts.flags import flags
from etcdscope.model.cluster import CLIENT_AUTH, SERVER_AUTH, Certificate, Member
from etcdscope.model.restart import NEXT_START_ENDPOINT, RestartOutlook
from etcdscope.model.signal import ACTIVE_PEERS, CERTIFICATE, NEXT_START
from etcdscope.model.text.addresses import host_of
from etcdscope.model.timeseries.window import Window

# A restart during a certificate rotation disconnects peers for less than this.
MIN_DISCONNECT_SECONDS: Final = 5.0
# What the first scrape shows was so before the first handshake too.
_FIRST_POLLS_SECONDS: Final = 2.0


def presented_to_peers(window: Window, member: str) -> Certificate | None:
    return window.typed_value(member, CERTIFICATE, Certificate, "peer")


def peer_certificate(window: Window, member: str) -> Certificate | None:
    """Return None also for one of --peer-auto-tls, which peers do not verify."""
    certificate = presented_to_peers(window, member)
    return None if certificate is None or certificate.self_signed else certificate


def peers_that_shut_out(window: Window, member: str) -> list[str]:
    """Return the peers that have lost a running member whose authority is not the majority's.

    Different authorities alone are normal during a CA rotation.
    """
    own, handshake = peer_certificate(window, member), window.last(member, CERTIFICATE, "peer")
    if own is None or handshake is None:
        return []
    presented = {m.id: one for m in window.members if (one := presented_to_peers(window, m.id))}
    others = [peer for peer, one in presented.items() if one.authority != own.authority]
    if 2 * len(others) <= len(presented):
        return []
    # A dry run that has seen the distrust leaves no doubt about a restart.
    outlook = window.typed_value(NEXT_START_ENDPOINT, NEXT_START, RestartOutlook, member)
    problems = outlook.problems if outlook else ()
    is_proven = any(p.certain and (p.member, p.topic) == (member, "authority") for p in problems)
    least = 0.0 if is_proven else MIN_DISCONNECT_SECONDS
    # The handshake shows that the member was still running after the disconnect.
    return [peer for peer in others if _lost_since(window, peer, member, least) <= handshake.at]


def _lost_since(window: Window, peer: str, member: str, least_seconds: float) -> float:
    """Return since when the peer has had no connection to the member, if that has lasted."""
    latest = window.last(peer, ACTIVE_PEERS, member)
    seconds = window.held_seconds(peer, ACTIVE_PEERS, 0.0, member)
    if latest is None or latest.value != 0 or seconds < least_seconds:
        return inf
    since = latest.at - seconds
    return window.began if since - window.began < _FIRST_POLLS_SECONDS else since


def dials_with_peer_certificate(window: Window, member: str) -> bool | None:
    """Return whether peers verify it as a client's too; None unless the command line shows that."""
    given = flags(window, member) or {}
    if "config-file" in given:
        return None
    if "peer-client-cert-file" in given:
        return False
    return "peer-trusted-ca-file" in given if "peer-cert-file" in given else None


def missing_usage(window: Window, member: str) -> str:
    """Return an extended key usage that the peer certificate lacks and may need, if any."""
    certificate = peer_certificate(window, member)
    if certificate is None or not certificate.lacks:
        return ""
    if SERVER_AUTH in certificate.lacks:
        return SERVER_AUTH
    return "" if dials_with_peer_certificate(window, member) is False else CLIENT_AUTH


def peer_certificate_fault(window: Window, member: Member) -> str | None:
    """Return why peers reject the certificate, as in "has expired"; "" if not, None if unknown."""
    if (certificate := peer_certificate(window, member.id)) is None:
        return "" if window.typed_value(member.id, CERTIFICATE, Certificate, "peer") else None
    if fault := certificate_fault(certificate, member.peer_urls, window.now):
        return fault
    usage = missing_usage(window, member.id)
    if usage == CLIENT_AUTH and dials_with_peer_certificate(window, member.id) is None:
        return None
    return usage and f"lacks the key usage {usage}"


def certificate_fault(certificate: Certificate, urls: tuple[str, ...], now: float) -> str:
    """Return why a server cannot use the certificate at these URLs; "" if it can."""
    if certificate.not_after <= now:
        return "has expired"
    if certificate.not_before > now:
        return "is not valid yet"
    if hosts := missing_hosts(certificate, urls):
        return f"is not valid for {', '.join(hosts)}"
    return f"lacks the key usage {SERVER_AUTH}" * (SERVER_AUTH in certificate.lacks)


def missing_hosts(certificate: Certificate, urls: tuple[str, ...]) -> list[str]:
    """Return the hosts of these URLs that the certificate does not name."""
    hosts = [host_of(url) for url in urls if url.startswith("https:")]
    return [host for host in hosts if host and not matches_host(host, certificate.names)]


def matches_host(host: str, names: tuple[str, ...]) -> bool:
    """Return whether Go's TLS accepts a certificate with these names for the host.

    A leading ``*`` matches one label. The common name does not count (since Go 1.15).
    """
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        hostname = host.rstrip(".").lower()
        parent = hostname.partition(".")[2]
        known = {name.rstrip(".").lower() for name in names}
        return hostname in known or (bool(parent) and f"*.{parent}" in known)
    return str(address) in names
