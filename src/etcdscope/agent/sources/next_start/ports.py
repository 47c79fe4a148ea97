"""Makes the new connections that a restarted member and a new client would make."""

import asyncio
import ssl
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct, field

from etcdscope.agent.sources.next_start.dry_run import DryRun
from etcdscope.agent.sources.next_start.target import StartTarget
from etcdscope.agent.sources.tcp_probe import advertised_port
from etcdscope.clients.etcd import chains, tls
from etcdscope.clients.etcd.chains import Chain
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.handshake import Handshake, shake_hands
from etcdscope.clients.etcd.settings import Security
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import is_local

HANDSHAKE_SECONDS: Final = 2.5


class OwnTls(Struct, frozen=True):
    """etcdscope's side of a connection. It stands for the other clients of the cluster."""

    context: ssl.SSLContext | None = None
    chain: Chain = ()
    roots: Chain = ()


class MemberPorts(Struct, frozen=True):
    """What one member shows to new connections.

    ``dialed``: by the id of each peer, how that one answers this member's next certificate.
    """

    target: StartTarget
    run: DryRun
    peer: Handshake = field(default_factory=Handshake)
    client: Handshake = field(default_factory=Handshake)
    dialed: dict[str, Handshake] = {}

    @property
    def id(self) -> str:
        return self.target.member.id

    @property
    def label(self) -> str:
        return self.target.member.label


def own_tls(security: Security) -> OwnTls:
    """Blocks. Files that cannot be read give no context; other sources report them."""
    with suppress(EtcdError, OSError):
        trusted = None if security.insecure_skip_tls_verify else security.cacert
        chain, roots = (
            chains.pem_chain(path.read_bytes()) if path and path.is_file() else ()
            for path in (security.cert, trusted)
        )
        return OwnTls(tls.client_context(security, verify=False), chain, roots)
    return OwnTls()


async def member_ports(
    target: StartTarget, run: DryRun, others: Sequence[StartTarget], own: OwnTls
) -> MemberPorts:
    context = run.tls["peer"].context if "peer" in run.tls else None
    peer, client, *dialed = await asyncio.gather(
        _shake(_peer_url(target), own.context, asks=True),
        _shake(target.endpoint, own.context, asks=False),
        *(_shake(_peer_url(other), context, asks=True) for other in others),
    )
    if not run.shares_network:  # a peer also compares the certificate with the caller's address
        dialed = [replace(one, dropped=False) for one in dialed]
    by_id = dict(zip((other.member.id for other in others), dialed, strict=True))
    return MemberPorts(target, run, peer, client, by_id)


def _peer_url(target: StartTarget) -> str:
    """A loopback URL leads to the member only if etcdscope reaches its clients' port that way."""
    is_near = target.pid or (
        is_local(target.endpoint) and target.endpoint in target.member.client_urls
    )
    return next((url for url in target.member.peer_urls if is_near or not is_local(url)), "")


async def _shake(url: str, context: ssl.SSLContext | None, *, asks: bool) -> Handshake:
    port = advertised_port(url) if url.startswith("https:") else None
    if not (port and context):
        return Handshake()
    return await shake_hands(port, context, HANDSHAKE_SECONDS, asks=asks)
