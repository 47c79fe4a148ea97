"""The members' network: loopback addresses, or one network namespace for each member.

Network faults need namespaces: on loopback, all members connect from 127.0.0.1, so that no firewall
rule can match one of them. Only open files of this process hold the namespaces, so that the kernel
removes them with their interfaces and firewall rules when the process ends.

    root namespace          hub namespace             member i
    198.18.n.254 ─ veth ── uplink, bridge ── m<i> ─── eth0 198.18.n.<i>

With a distance, a slow line (distance.py) takes the place of the first veth pair. The load then
runs in a namespace of its own: API servers are near.

The bridge has its own namespace, because the host's firewall (Docker's, for example) also filters
bridges in the root namespace. A fault's rules are in the namespace of its target.
"""

import asyncio
import contextlib
import ctypes
import hashlib
import ipaddress
import json
import os
import socket
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Final, Protocol

from etcdscope_lab import cleanup
from etcdscope_lab.children import run, which
from etcdscope_lab.distance import Line
from etcdscope_lab.firewall import restore_argv
from etcdscope_lab.spec import Distance, HostUnsupported, LabError, NetworkKind

CLIENT_PORT: Final = 2379
PEER_PORT: Final = 2380
METRICS_PORT: Final = 2381

# Reserved for network benchmarks (RFC 2544): not routed, and hardly ever used by clusters.
SUBNETS: Final = tuple(ipaddress.IPv4Network("198.18.0.0/15").subnets(new_prefix=24))
OBSERVER: Final = 254
CLIENTS: Final = 253
NAMESPACES_WANTED: Final = (
    "network faults need network namespaces: as root, with the programs ip and nsenter "
    "(Debian: iproute2, util-linux), start the lab with --network namespaces"
)
_CLONE_NEWNET: Final = 0x40000000
_CAP_NET_ADMIN: Final = 12
_CAP_SYS_ADMIN: Final = 21

Rule = tuple[str, ...]  # what follows `iptables -A`


class Network(Protocol):
    """A network with numbered places for members, from 1."""

    kind: NetworkKind
    observer: str  # address of the lab's own clients

    async def attach(self, place: int) -> None:
        """Create the interface of a place."""

    def address(self, place: int) -> str: ...

    def inside(self, place: int) -> tuple[str, ...]:
        """Return the command prefix that runs a program at that place."""

    async def clients(self) -> tuple[str, ...]:
        """Return the command prefix that runs the load, which is always near the members."""

    async def arm(self) -> None:
        """Prepare `block`; the first time, this may download iptables."""

    async def block(self, place: int, rules: Sequence[Rule]) -> None:
        """Add firewall rules at that place, atomically."""

    async def unblock(self, place: int, rules: Sequence[Rule]) -> None: ...

    async def close(self) -> None: ...


async def open_network(
    kind: NetworkKind, lab_id: str, directory: Path, distance: Distance
) -> Network:
    if kind == "auto":
        kind = "namespaces" if distance or may_make_namespaces() else "loopback"
    if kind == "loopback":
        if distance:
            raise HostUnsupported(
                NAMESPACES_WANTED.replace("network faults need", "a distance needs")
            )
        return LoopbackNetwork(lab_id)
    if not may_make_namespaces():
        raise HostUnsupported(NAMESPACES_WANTED)
    return await NamespaceNetwork.open(lab_id, Line(lab_id, directory), distance)


def may_make_namespaces() -> bool:
    status = Path("/proc/self/status").read_text()
    effective = int(status.partition("CapEff:")[2].split()[0], 16)
    capable = all(effective >> bit & 1 for bit in (_CAP_NET_ADMIN, _CAP_SYS_ADMIN))
    return capable and all(which(program) for program in ("ip", "nsenter"))


class LoopbackNetwork:
    """Addresses 127.x.y.1, .2, … in a /24 whose etcd ports are free."""

    kind: NetworkKind = "loopback"
    observer = "127.0.0.1"

    def __init__(self, lab_id: str) -> None:
        for attempt in range(100):
            digest = hashlib.sha256(f"{lab_id}/{attempt}".encode()).digest()
            self._subnet = f"127.{64 + digest[0] % 190}.{digest[1]}"  # below 64 is more often taken
            if all(_is_free(self.address(place)) for place in range(1, 10)):
                return
        raise LabError("no free loopback addresses: stop other labs with lab down")

    def address(self, place: int) -> str:
        return f"{self._subnet}.{place}"

    def inside(self, place: int) -> tuple[str, ...]:  # noqa: ARG002
        return ()

    async def clients(self) -> tuple[str, ...]:
        return ()

    async def attach(self, place: int) -> None: ...

    async def arm(self) -> None:
        raise HostUnsupported(NAMESPACES_WANTED)

    async def block(self, place: int, rules: Sequence[Rule]) -> None: ...

    async def unblock(self, place: int, rules: Sequence[Rule]) -> None: ...

    async def close(self) -> None: ...


class NamespaceNetwork:
    """A bridge and one namespace for each member, which end with this process."""

    kind: NetworkKind = "namespaces"

    def __init__(
        self, lab_id: str, subnet: ipaddress.IPv4Network, line: Line, distance: Distance
    ) -> None:
        self._subnet, self._line, self._distance = subnet, line, distance
        self._interface = f"es{lab_id[:8]}"  # interface names have at most 15 characters
        self._hub = _new_namespace()
        self._places: dict[int, int] = {}
        self.observer = str(subnet[OBSERVER])

    @classmethod
    async def open(cls, lab_id: str, line: Line, distance: Distance) -> "NamespaceNetwork":
        # Two labs that start at the same time must not choose the same subnet.
        async with cleanup.exclusive():
            network = cls(lab_id, await _free_subnet(lab_id), line, distance)
            try:
                await network._lay_out()
            except BaseException:
                await network.close()
                raise
            return network

    async def _lay_out(self) -> None:
        if self._distance:
            await self._line.open(self._distance, self._interface, "uplink", _enter(self._hub))
        else:
            await _ip(
                f"link add {self._interface} type veth peer name uplink netns {_path(self._hub)}"
            )
        # An IPv6 address would appear up to two seconds later. At each new address, Chromium aborts
        # its requests, and by then it may be loading the demo's page.
        with contextlib.suppress(LabError):  # a kernel without IPv6
            await _ip(f"link set {self._interface} addrgenmode none")
        await _ip(
            f"addr add {self.observer}/24 dev {self._interface}",
            f"link set {self._interface} up",
        )
        await _ip(
            "link add hub type bridge",
            "link set hub up",
            "link set uplink master hub",
            "link set uplink up",
            inside=self._hub,
        )

    async def attach(self, place: int) -> None:
        if place in self._places:
            return
        namespace = self._places[place] = _new_namespace()
        await _ip(
            f"link add m{place} type veth peer name eth0 netns {_path(namespace)}",
            f"link set m{place} master hub",
            f"link set m{place} up",
            inside=self._hub,
        )
        await _ip(
            "link set lo up",  # etcd's JSON gateway connects to its own member
            f"addr add {self.address(place)}/24 dev eth0",
            "link set eth0 up",
            inside=namespace,
        )

    def address(self, place: int) -> str:
        return str(self._subnet[place])

    def inside(self, place: int) -> tuple[str, ...]:
        return _enter(self._places[place])

    async def clients(self) -> tuple[str, ...]:
        if not self._distance:
            return ()
        if CLIENTS not in self._places:
            await self.attach(CLIENTS)
        return self.inside(CLIENTS)

    async def arm(self) -> None:
        await asyncio.to_thread(restore_argv)

    async def block(self, place: int, rules: Sequence[Rule]) -> None:
        await self._restore(place, "-A", rules)

    async def unblock(self, place: int, rules: Sequence[Rule]) -> None:
        await self._restore(place, "-D", rules)

    async def _restore(self, place: int, verb: str, rules: Sequence[Rule]) -> None:
        lines = ["*filter", *(" ".join((verb, *rule)) for rule in rules), "COMMIT", ""]
        argv = (*self.inside(place), *restore_argv(), "--noflush")
        await run(argv, text="\n".join(lines))

    async def close(self) -> None:
        """Delete the interface to the host, and release the namespaces."""
        await self._line.close()
        with contextlib.suppress(LabError):
            await _ip(f"link del {self._interface}")
        for namespace in (self._hub, *self._places.values()):
            os.close(namespace)
        self._places.clear()


async def _ip(*commands: str, inside: int | None = None) -> None:
    prefix = () if inside is None else _enter(inside)
    await run((*prefix, which("ip") or "ip", "-batch", "-"), text="\n".join(commands))


def _path(namespace: int) -> str:
    return f"/proc/{os.getpid()}/fd/{namespace}"


def _enter(namespace: int) -> tuple[str, ...]:
    return (which("nsenter") or "nsenter", f"--net={_path(namespace)}", "--")


def _new_namespace() -> int:
    """Return an open file that holds a new network namespace; a short-lived thread creates it."""
    held: list[int] = []

    def make() -> None:
        if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNET) == 0:
            held.append(os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC))

    thread = threading.Thread(target=make)
    thread.start()
    thread.join()
    if not held:
        raise HostUnsupported(NAMESPACES_WANTED)
    return held[0]


async def _free_subnet(lab_id: str) -> ipaddress.IPv4Network:
    """Return a /24 that overlaps no address or route of this host."""
    ip = which("ip") or "ip"
    routes, addresses = await asyncio.gather(
        run((ip, "-json", "-4", "route", "show", "table", "all")), run((ip, "-json", "-4", "addr"))
    )
    used = _networks(routes, addresses)
    first = int.from_bytes(hashlib.sha256(lab_id.encode()).digest()[:2])
    for step in range(len(SUBNETS)):
        subnet = SUBNETS[(first + step) % len(SUBNETS)]
        if not any(subnet.overlaps(other) for other in used):
            return subnet
    raise LabError("no free /24 in 198.18.0.0/15: stop other labs with lab down")


def _networks(routes: str, addresses: str) -> list[ipaddress.IPv4Network]:
    named = [row["dst"] for row in json.loads(routes or "[]") if row["dst"] != "default"]
    named += [
        f"{info['local']}/{info['prefixlen']}"
        for row in json.loads(addresses or "[]")
        for info in row.get("addr_info", ())
    ]
    return [ipaddress.IPv4Network(text, strict=False) for text in named]


def _is_free(address: str) -> bool:
    for port in (CLIENT_PORT, PEER_PORT, METRICS_PORT):
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((address, port))
            except OSError:
                return False
    return True
