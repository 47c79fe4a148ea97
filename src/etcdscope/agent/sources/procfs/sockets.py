"""Listening sockets and addresses of a network namespace."""

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address

from msgspec import Struct

from etcdscope.agent.sources.procfs.files import Files

Address = IPv4Address | IPv6Address
_LISTEN = b"0A"
# Only a namespace with thousands of routes exceeds this, which is unusual for an etcd host.
_MAX_ROUTES_BYTES = 1 << 20
# The searches for all members fall within this time, so they can share cached results.
SEARCH_CACHE_SECONDS = 0.5
# etcd's listening sockets are among its first descriptors; clients come later.
_MAX_DESCRIPTORS = 256


class ListeningSocket(Struct, frozen=True):
    """A listening socket. ``inode`` identifies it in /proc/PID/fd."""

    address: Address
    port: int
    inode: int


class Listeners:
    """Caches the listening sockets of each network namespace.

    Most processes on a host share one namespace, and the kernel needs 0.1 s to list 100,000
    connections.
    """

    def __init__(self) -> None:
        self._cache: dict[str, tuple[float, list[ListeningSocket]]] = {}

    def of(self, files: Files, pid: int | str, now: float) -> list[ListeningSocket]:
        """Return the listening sockets in the network namespace of a process."""
        namespace = _namespace(files, pid) or str(pid)
        cached_at, listeners = self._cache.get(namespace, (float("-inf"), []))
        if now - cached_at > SEARCH_CACHE_SECONDS:
            # The kernel lists listening sockets before the connections, which may be many.
            tables = (files.read(f"{files.proc}/{pid}/net/{name}") for name in ("tcp", "tcp6"))
            listeners = [listener for table in tables for listener in parse_listeners(table)]
            self._cache = {
                n: v for n, v in self._cache.items() if now - v[0] <= SEARCH_CACHE_SECONDS
            }
            self._cache[namespace] = (now, listeners)
        return listeners


def in_other_namespace(files: Files, pid: int) -> bool:
    """Return whether the process is known to be outside etcdscope's network namespace."""
    namespace, own_namespace = _namespace(files, pid), _namespace(files, "self")
    return bool(namespace and own_namespace) and namespace != own_namespace


def _namespace(files: Files, pid: int | str) -> str:
    return files.link(f"{files.proc}/{pid}/ns/net")


def parse_listeners(table: bytes) -> Iterator[ListeningSocket]:
    """Parse /proc/net/tcp or tcp6, which have little-endian words on x86-64 and arm64."""
    for line in table.splitlines()[1:]:
        fields = line.split()
        if len(fields) > 9 and fields[3] == _LISTEN:
            raw, _, port = fields[1].partition(b":")
            yield ListeningSocket(_address(raw), int(port, 16), int(fields[9]))


def _address(raw: bytes) -> Address:
    packed = bytes.fromhex(raw.decode())
    words = b"".join(packed[i : i + 4][::-1] for i in range(0, len(packed), 4))
    return unmap_ipv4(ip_address(words))


def unmap_ipv4(address: Address) -> Address:
    """Convert an IPv4-mapped IPv6 address to IPv4, and return any other address unchanged."""
    mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
    return mapped or address


def local_addresses(files: Files, pid: int | str) -> set[Address]:
    routes = files.read(f"{files.proc}/{pid}/net/fib_trie", limit=_MAX_ROUTES_BYTES)
    ipv6_table = files.read(f"{files.proc}/{pid}/net/if_inet6")
    return set(parse_routes(routes)) | {
        ip_address(bytes.fromhex(line.split()[0].decode())) for line in ipv6_table.splitlines()
    }


def parse_routes(trie: bytes) -> Iterator[Address]:
    """Parse /proc/net/fib_trie, which has an address and its type on separate lines."""
    leaf = b""
    for line in trie.splitlines():
        text = line.strip()
        if text.startswith(b"|-- "):
            leaf = text[4:]
        elif text == b"/32 host LOCAL" and leaf:
            yield ip_address(leaf.decode())


def owns_socket(files: Files, pid: int, inode: int) -> bool | None:
    """Return whether the process has the socket open; None without permission."""
    directory, wanted = f"{files.proc}/{pid}/fd", f"socket:[{inode}]"
    names = files.names(directory, limit=_MAX_DESCRIPTORS)
    if not names:
        return None
    return any(files.link(f"{directory}/{name}") == wanted for name in names)
