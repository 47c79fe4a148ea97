"""Compares the URLs of a member's next start with its host's sockets and the member list."""

import socket
from collections.abc import Iterator, Sequence
from contextlib import suppress
from ipaddress import IPv4Address, ip_address
from itertools import combinations
from typing import NamedTuple

from etcdscope.agent.sources.next_start.launch import Launch, RunningEtcd, StartFault
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.sockets import (
    Address,
    Listeners,
    ListeningSocket,
    local_addresses,
    unmap_ipv4,
)
from etcdscope.clients.etcd.start_settings import StartSettings
from etcdscope.clients.etcd.start_validation import LISTEN_FLAGS
from etcdscope.model.cluster import Member
from etcdscope.model.text.addresses import host_of, host_port, is_address, split_url
from etcdscope.model.text.addresses import without_userinfo as shown


class _Binding(NamedTuple):
    address: Address
    port: int
    scheme: str
    flag: str

    def __str__(self) -> str:
        return host_port(str(self.address), self.port)


def listener_faults(
    running: RunningEtcd, launch: Launch, settings: StartSettings, member: Member, endpoint: str
) -> Iterator[StartFault]:
    files = Files()
    sockets = Listeners().of(files, running.pid, 0.0)
    own = [one for one in sockets if f"socket:[{one.inode}]" in running.opened]
    local = local_addresses(files, running.pid) | {one.address for one in own}
    bindings = [*_bindings(settings)]
    yield from _of_binding(bindings, [one for one in sockets if one not in own], local, settings)
    peer = [one for one in bindings if one.flag == "listen-peer-urls"]
    for url in _abandoned(member.peer_urls, own, peer):
        yield StartFault(
            "settings",
            f"its peers dial {shown(url)}, which {settings.at('listen-peer-urls')} does not serve",
            f"Put that URL back, or first run etcdctl member update {member.id} --peer-urls=URL.",
            "would not rejoin",
        )
    client = [one for one in bindings if one.flag.startswith("listen-client")]
    advertised = settings.items("advertise-client-urls")
    new = [url for url in advertised if url not in member.client_urls]
    unserved = [url for url in new if _address(url) in local and not _is_served(url, client)]
    for url in (*_abandoned((*member.client_urls, endpoint), own, client), *unserved):
        is_meant = url in member.client_urls and bool(new) and not unserved
        yield StartFault(
            "settings",
            f"{settings.at('listen-client-urls')} does not serve {shown(url)}",
            "Add that URL there, and keep it until no client uses it.",
            "would lock out clients",
            certain=url in advertised or not is_meant,
        )
    for port in set(launch.probe_ports) - {one.port for one in bindings}:
        yield StartFault(
            "settings",
            f"the kubelet probes port {port}, on which etcd would not listen",
            f"Correct the probes or --listen-metrics-urls in {launch.origin}.",
            "would be killed after each start",
        )


def _of_binding(
    bindings: Sequence[_Binding],
    others: Sequence[ListeningSocket],
    local: set[Address],
    settings: StartSettings,
) -> Iterator[StartFault]:
    def fault(one: _Binding, why: str) -> StartFault:
        where = settings.at(one.flag)
        return StartFault("settings", f"{where} names {one}, {why}", f"Correct {where}.")

    for one in bindings:
        if not (one.address.is_unspecified or one.address.is_loopback or one.address in local):
            yield fault(one, "which is not an address of its host")
    if settings.is_on("socket-reuse-port"):
        return
    for one in bindings:
        if any(_overlap(one, other) for other in others):
            yield fault(one, "which another process uses")
    for first, second in combinations(bindings, 2):
        # etcd serves clients with and without TLS on one socket.
        is_shared = first[:2] == second[:2] and first.flag == second.flag == "listen-client-urls"
        if _overlap(first, second) and not is_shared:
            yield fault(second, f"which {settings.spelled(first.flag)} takes already")


def _bindings(settings: StartSettings) -> Iterator[_Binding]:
    for flag in LISTEN_FLAGS:
        for url in settings.items(flag):
            parts, address = split_url(url), _address(url)
            if parts.scheme.startswith("http") and parts.port and address is not None:
                yield _Binding(address, parts.port, parts.scheme, flag)


def _address(url: str) -> Address | None:
    if (host := host_of(url)) == "localhost":
        return IPv4Address("127.0.0.1")
    return unmap_ipv4(ip_address(host)) if is_address(host) else None


def _overlap(one: _Binding, other: _Binding | ListeningSocket) -> bool:
    anywhere = one.address.is_unspecified or other.address.is_unspecified
    return one.port == other.port and (anywhere or one.address == other.address)


def _abandoned(
    urls: Sequence[str], own: Sequence[ListeningSocket], bindings: Sequence[_Binding]
) -> Iterator[str]:
    """Yield the URLs that the process serves now, and would not. Others may be forwarded to it."""
    for url in dict.fromkeys(urls):
        parts = split_url(url)
        now = [one for one in own if one.port == parts.port]
        same_scheme = [one for one in bindings if one.scheme == parts.scheme]
        kept = {(one.address, one.port) for one in same_scheme}
        is_kept = all((one.address, one.port) in kept for one in now)
        if not is_kept and _reaches(url, now) and not _reaches(url, same_scheme):
            yield url


def _is_served(url: str, bindings: Sequence[_Binding]) -> bool:
    return _reaches(url, [one for one in bindings if one.scheme == split_url(url).scheme])


def _reaches(url: str, sockets: Sequence[_Binding | ListeningSocket]) -> bool:
    addresses = {one.address for one in sockets if one.port == split_url(url).port}
    if not addresses or any(address.is_unspecified for address in addresses):
        return bool(addresses)
    with suppress(OSError, ValueError):
        found = socket.getaddrinfo(host_of(url), None, type=socket.SOCK_STREAM)
        return any(unmap_ipv4(ip_address(to[0])) in addresses for *_, to in found)
    return not all(address.is_loopback for address in addresses)
