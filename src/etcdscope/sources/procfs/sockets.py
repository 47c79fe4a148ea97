"""Listening sockets and addresses of a network namespace."""

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address

from msgspec import Struct

from etcdscope.sources.procfs.files import Files

Address = IPv4Address | IPv6Address
_LISTEN = b"0A"
# A namespace with thousands of routes has a long table; a host of etcd has not.
_ROUTES_BYTES = 1 << 20
# All members are searched for within this time.
SHARED = 0.5
# etcd's listening sockets are among its first descriptors; clients come later.
_FIRST_DESCRIPTORS = 256


class ListeningSocket(Struct, frozen=True):
    """A listening socket. ``inode``: its name in /proc/PID/fd."""

    address: Address
    port: int
    inode: int


class Listeners:
    """The listening sockets of each network namespace, read once for all its processes.

    A host has one for most of them, and the kernel needs 0.1 s to list 100,000 connections.
    """

    def __init__(self) -> None:
        self._known: dict[str, tuple[float, list[ListeningSocket]]] = {}

    def of(self, files: Files, pid: int | str, now: float) -> list[ListeningSocket]:
        """Return the listening sockets in the network namespace of a process."""
        namespace = _namespace(files, pid) or str(pid)
        at, known = self._known.get(namespace, (float("-inf"), []))
        if now - at > SHARED:
            # The kernel lists listening sockets before the connections, which may be many.
            tables = (files.read(f"{files.proc}/{pid}/net/{name}") for name in ("tcp", "tcp6"))
            known = [found for table in tables for found in parse_listeners(table)]
            self._known = {n: v for n, v in self._known.items() if now - v[0] <= SHARED}
            self._known[namespace] = (now, known)
        return known


def in_other_namespace(files: Files, pid: int) -> bool:
    """Return whether the process is known to have another network than etcdscope."""
    theirs, ours = _namespace(files, pid), _namespace(files, "self")
    return bool(theirs and ours) and theirs != ours


def _namespace(files: Files, pid: int | str) -> str:
    return files.link(f"{files.proc}/{pid}/ns/net")


def parse_listeners(table: bytes) -> Iterator[ListeningSocket]:
    """Parse /proc/net/tcp or tcp6, which have little-endian words on x86-64 and arm64."""
    for line in table.splitlines()[1:]:
        words = line.split()
        if len(words) > 9 and words[3] == _LISTEN:
            raw, _, port = words[1].partition(b":")
            yield ListeningSocket(_address(raw), int(port, 16), int(words[9]))


def _address(raw: bytes) -> Address:
    packed = bytes.fromhex(raw.decode())
    words = b"".join(packed[i : i + 4][::-1] for i in range(0, len(packed), 4))
    return plain(ip_address(words))


def plain(address: Address) -> Address:
    """Return an IPv4 address that is mapped into IPv6 as IPv4."""
    mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
    return mapped or address


def addresses(files: Files, pid: int | str) -> set[Address]:
    routes = files.read(f"{files.proc}/{pid}/net/fib_trie", most=_ROUTES_BYTES)
    six = files.read(f"{files.proc}/{pid}/net/if_inet6")
    return set(parse_routes(routes)) | {
        ip_address(bytes.fromhex(line.split()[0].decode())) for line in six.splitlines()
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


def owns(files: Files, pid: int, inode: int) -> bool | None:
    """Return whether the process has the socket open; None without permission."""
    folder, wanted = f"{files.proc}/{pid}/fd", f"socket:[{inode}]"
    names = files.names(folder, most=_FIRST_DESCRIPTORS)
    if not names:
        return None
    return any(files.link(f"{folder}/{name}") == wanted for name in names)
