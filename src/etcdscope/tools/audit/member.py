"""Audits one member: finds its ports, probes them, and examines its files."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from etcdscope.agent.sources.ports import MAX_URLS
from etcdscope.agent.sources.tcp_probe import advertised_port
from etcdscope.clients.net.endpoint import Endpoint
from etcdscope.model.knowledge.certificates import WARNING_SHARE
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import host_of, is_loopback
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.audit import ports
from etcdscope.tools.audit.advisories import assess_version, unused_features
from etcdscope.tools.audit.authorities import separate_ca
from etcdscope.tools.audit.host import HostFacts, file_checks, host_facts
from etcdscope.tools.audit.policy import AuditPolicy
from etcdscope.tools.audit.probes import PortFacts, PortProber
from etcdscope.tools.audit.report import Assessment, AuditCheck, check_of, unknown
from etcdscope.tools.audit.targets import AuditTarget

_NO_CONNECTION: Final = "etcdscope cannot connect to it from here; run the audit on its host"
# The checks that take the member's listeners or the paths of its files from its settings.
_FROM_SETTINGS: Final = frozenset(
    {
        *("client-tls", "client-cert-auth", "peer-tls", "peer-cert-auth", "authentication"),
        *("separate-ca", "data-dir-permissions", "data-dir-owner"),
        *("pki-owner", "certificate-permissions", "key-permissions"),
    }
)


@dataclass(frozen=True, slots=True)
class MemberAuditor:
    """``prober``: None if etcdscope has no connection to the members.

    ``expiry_days``: how long certificates must stay valid. ``kubernetes``: it uses this cluster.
    ``expiry_share``: how much of its life a short-lived certificate must have left.
    """

    prober: PortProber | None
    policy: AuditPolicy
    now: float
    expiry_days: float
    kubernetes: bool
    expiry_share: float = WARNING_SHARE

    async def checks(self, target: AuditTarget) -> list[AuditCheck]:
        examine = partial(host_facts, target.pid, target.started_at)
        host = await in_thread(examine) if target.pid else HostFacts()
        flags = host.settings or target.pod_flags or await self._command_line(target)
        client_urls = (target.endpoint, *target.client_urls, *_plain_listeners(flags, "client"))
        client_urls += _plain_listeners(flags, "client-http")
        client, peer = await asyncio.gather(
            self._ports(target, client_urls),
            self._ports(target, (*target.peer_urls, *_plain_listeners(flags, "peer"))),
        )
        secured = [port for port in (*client, *peer) if not port.plaintext]
        unused = unused_features({} if host.doubt else host.settings, auth_off=target.auth_off)
        assessed = {
            **dict(_of_side("client", client)),
            **dict(_of_side("peer", peer)),
            "tls-version": [ports.refuses_old_tls(p, self.policy.min_tls) for p in secured],
            "key-strength": [ports.strong_key(p) for p in secured],
            "certificate-expiry": [
                ports.stays_valid(p, self.now, self.expiry_days, self.expiry_share) for p in secured
            ],
            "authentication": await asyncio.gather(*(self._anonymous(target, p) for p in client)),
            "pprof": [await self._pprof(target, flags)],
            "known-vulnerabilities": [assess_version(target.version, self.policy.skip, unused)],
        }
        if self.kubernetes and secured:
            assessed["separate-ca"] = [
                separate_ca(self.policy.kubernetes_ca, secured, host.trusted)
            ]
        static_pod = target.pod_flags is not None
        checks = [
            *(check_of(rule, target.name, *parts) for rule, parts in assessed.items() if parts),
            *file_checks(target.name, host, tls=bool(secured), static_pod=static_pod),
        ]
        doubted = _FROM_SETTINGS | ({"pprof"} if flags.get("listen-client-http-urls") else set())
        return [_in_doubt(c, host.doubt) if host.doubt and c.id in doubted else c for c in checks]

    async def _command_line(self, target: AuditTarget) -> Mapping[str, str]:
        port = advertised_port(target.endpoint)
        return await self.prober.flags(port) if self.prober and port else {}

    async def _ports(self, target: AuditTarget, urls: Sequence[str]) -> list[PortFacts]:
        distinct = [url for url in dict.fromkeys(urls) if url]
        found = await asyncio.gather(*(self._port(target, url) for url in distinct[:MAX_URLS]))
        if len(distinct) > MAX_URLS:
            found.append(PortFacts("", problem=f"only {MAX_URLS} of its URLs were probed"))
        return found or [PortFacts("", problem="the member's URLs are not known")]

    async def _port(self, target: AuditTarget, url: str) -> PortFacts:
        if url.startswith("http:"):
            # The user's endpoint may have the wrong scheme, or no etcd behind it.
            confirmed = url != target.endpoint or url in target.client_urls
            confirmed = confirmed or (target.answers and self.prober is not None)
            return PortFacts(url, plaintext=confirmed, problem=f"{url} does not answer")
        port = _dialable(target, url)
        if self.prober is None or port is None:
            return PortFacts(url, problem=_NO_CONNECTION)
        return await self.prober.tls_facts(port)

    async def _anonymous(self, target: AuditTarget, facts: PortFacts) -> Assessment:
        if facts.requires_certificate:
            return Assessment("pass", f"{facts.url} requires a client certificate")
        port = _dialable(target, facts.url)
        if self.prober is None or port is None:
            return unknown(_NO_CONNECTION)
        return ports.authenticates(port.url, await self.prober.anonymous_read(port))

    async def _pprof(self, target: AuditTarget, flags: Mapping[str, str]) -> Assessment:
        url = flags.get("listen-client-http-urls", "").partition(",")[0] or target.endpoint
        port = _dialable(target, url)
        if self.prober is None or port is None:
            return unknown(_NO_CONNECTION)
        return ports.hides_pprof(port.url, await self.prober.pprof_status(port))


def _in_doubt(check: AuditCheck, doubt: str) -> AuditCheck:
    """Settings that may not be in effect can show a danger, but cannot rule one out."""
    if check.status == "pass":
        return replace(check, status="unknown", evidence=doubt)
    return replace(check, evidence=f"{check.evidence}; {doubt}")


def _of_side(side: str, found: Sequence[PortFacts]) -> Iterator[tuple[str, list[Assessment]]]:
    yield f"{side}-tls", [ports.uses_tls(port) for port in found]
    yield f"{side}-cert-auth", [ports.requires_certificate(port) for port in found]
    yield f"{side}-auto-tls", [ports.signed_by_ca(port) for port in found if not port.plaintext]


def _plain_listeners(flags: Mapping[str, str], side: str) -> tuple[str, ...]:
    """Return listeners without TLS, which a member need not advertise."""
    urls = (url.strip() for url in flags.get(f"listen-{side}-urls", "").split(","))
    return tuple(url for url in urls if url.startswith("http:"))


def _dialable(target: AuditTarget, url: str) -> Endpoint | None:
    """Return the port of a member's URL; None if that address means another host from here."""
    port, reached_at = advertised_port(url), host_of(target.endpoint)
    if port is None or url == target.endpoint:
        return port
    if port.host in {"0.0.0.0", "::"}:  # noqa: S104 - a listener on all of the member's addresses
        return replace(port, host=reached_at) if reached_at else None
    # A loopback endpoint that the member does not advertise may be a tunnel.
    is_here = target.pid or (is_loopback(reached_at) and target.endpoint in target.client_urls)
    return None if is_loopback(port.host) and not is_here else port
