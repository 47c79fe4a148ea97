"""Finds the process on this machine that listens at a member's address."""

from collections.abc import Mapping
from ipaddress import IPv6Address
from threading import Lock

from msgspec import Struct, field

from etcdscope.model.records import replace
from etcdscope.sources.procfs.cgroup import groups
from etcdscope.sources.procfs.command import command
from etcdscope.sources.procfs.files import Files
from etcdscope.sources.procfs.process import stat
from etcdscope.sources.procfs.processes import Processes
from etcdscope.sources.procfs.sockets import (
    Address,
    Listeners,
    ListeningSocket,
    addresses,
    in_other_namespace,
    owns,
)
from etcdscope.sources.procfs.storage import DataPlace, place

# Most members run on other machines, so a search is rarely repeated.
AGAIN = 30.0
# A data directory may be mounted later.
REFRESH = 30.0


class ProcessMatch(Struct, frozen=True):
    """A member's process on this machine. ``pid``: 0 after it has ended."""

    pid: int
    started: int
    state: str
    place: DataPlace = field(default_factory=DataPlace)
    cgroups: Mapping[str, str] = field(default_factory=dict)
    group: bytes = b""  # content of /proc/PID/cgroup
    read_at: float = 0.0

    @property
    def alive(self) -> bool:
        return self.pid != 0


class ProcessMatcher:
    """Finds processes of members, and remembers them. Thread-safe."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._processes = Processes()
        self._listeners = Listeners()
        self._matches: dict[tuple[Address, int], ProcessMatch] = {}
        self._beside: dict[tuple[Address, int], frozenset[int]] = {}  # pids of other etcds
        self._missed: dict[tuple[Address, int], float] = {}

    def pids(self) -> frozenset[int]:
        return frozenset(match.pid for match in list(self._matches.values()))

    def just_missed(self, address: Address, port: int, now: float) -> bool:
        """Return whether a recent search found no process, nor any before. It never blocks."""
        at = (address, port)
        return at not in self._matches and now - self._missed.get(at, -AGAIN) < AGAIN

    def find(self, files: Files, address: Address, port: int, now: float) -> ProcessMatch | None:
        """Return the member's process; None if it never ran on this machine."""
        at = (address, port)
        with self._lock:
            if self.just_missed(address, port, now):
                return None
            known = self._matches.get(at)
            match = self._refreshed(files, known, now) or self._search(files, at, known, now)
            if match is None:
                self._missed[at] = now
            else:
                self._matches[at] = match
            return match

    def _refreshed(
        self, files: Files, known: ProcessMatch | None, now: float
    ) -> ProcessMatch | None:
        """Return the match with its present state; None if the process has ended."""
        if known is None or not known.alive:
            return None
        seen = stat(files, f"{files.proc}/{known.pid}")
        if seen is None or seen.started != known.started:
            return None
        if now - known.read_at > REFRESH or files.of(known.pid, "cgroup") != known.group:
            return _match(files, known.pid, now)
        return replace(known, state=seen.state)

    def _search(
        self, files: Files, at: tuple[Address, int], known: ProcessMatch | None, now: float
    ) -> ProcessMatch | None:
        etcds = self._processes.etcds(files, now)
        # What ran beside the member is not its successor, and to ask a process takes 10 ms.
        beside = self._beside.get(at, frozenset()).intersection(etcds)
        self._beside[at] = beside
        for pid in etcds:
            listens = pid not in beside and self._listens(files, pid, *at, now)
            if listens and (match := _match(files, pid, now)):
                self._beside[at] = frozenset(etcds) - {pid}
                return match
        return replace(known, pid=0, state="gone") if known else None

    def _listens(self, files: Files, pid: int, address: Address, port: int, now: float) -> bool:
        """Return whether this process answers at that address."""
        if address.is_loopback and in_other_namespace(files, pid):
            return False  # spares 15 ms in which the kernel lists that namespace's sockets
        for one in self._listeners.of(files, pid, now):
            if one.port == port and self._leads_to(files, pid, one, address, now):
                own = owns(files, pid, one.inode)
                if own or (own is None and _in_command_line(files, pid, one)):
                    return True
        return False

    def _leads_to(
        self, files: Files, pid: int, one: ListeningSocket, address: Address, now: float
    ) -> bool:
        if address.is_loopback:  # every network namespace has its own: it must be etcdscope's
            ours = {mine.inode for mine in self._listeners.of(files, "self", now)}
            return one.inode in ours and (one.address == address or one.address.is_unspecified)
        if one.address.is_unspecified:
            return address in addresses(files, pid)
        return one.address == address


def _match(files: Files, pid: int, now: float) -> ProcessMatch | None:
    seen = stat(files, f"{files.proc}/{pid}")
    if seen is None:
        return None
    where = place(files, pid, command(files, pid))
    group = files.of(pid, "cgroup")
    return ProcessMatch(pid, seen.started, seen.state, where, groups(files, group), group, now)


def _in_command_line(files: Files, pid: int, one: ListeningSocket) -> bool:
    """Return whether the command line names the listener, if its sockets are not readable."""
    host = one.address
    text = f"[{host}]:{one.port}" if isinstance(host, IPv6Address) else f"{host}:{one.port}"
    command_line = files.of(pid, "cmdline")
    if text.encode() in command_line:
        return True
    both = isinstance(host, IPv6Address) and host.is_unspecified
    return both and f"0.0.0.0:{one.port}".encode() in command_line
