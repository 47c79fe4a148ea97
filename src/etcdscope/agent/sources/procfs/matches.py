"""Finds the process on this machine that listens at a member's address."""

from ipaddress import IPv6Address
from threading import Lock

from msgspec import Struct, field

from etcdscope.agent.sources.procfs.cgroup_paths import Cgroups, cgroup_directories
from etcdscope.agent.sources.procfs.command import configured_directories
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.process import read_stat
from etcdscope.agent.sources.procfs.processes import Processes
from etcdscope.agent.sources.procfs.setup import read_setup
from etcdscope.agent.sources.procfs.sockets import (
    Address,
    Listeners,
    ListeningSocket,
    in_other_namespace,
    local_addresses,
    owns_socket,
)
from etcdscope.agent.sources.procfs.storage import DataPaths, resolve_data_paths
from etcdscope.model.records import replace
from etcdscope.model.values.location import ProcessSetup

# Most members run on other machines, so an unsuccessful search is repeated only rarely.
SEARCH_RETRY_SECONDS = 30.0
# A match is refreshed regularly, because the data directory may be mounted later.
REFRESH_SECONDS = 30.0


class ProcessMatch(Struct, frozen=True):
    """A member's process on this machine. ``pid`` is 0 after the process has exited."""

    pid: int
    started: int  # the start time, in clock ticks since boot
    state: str
    place: DataPaths = field(default_factory=DataPaths)
    cgroups: Cgroups = field(default_factory=dict)
    proc_cgroup: bytes = b""  # content of /proc/PID/cgroup
    read_at: float = 0.0
    setup: ProcessSetup | None = None

    @property
    def alive(self) -> bool:
        return self.pid != 0


class ProcessMatcher:
    """Finds and caches the processes of members. It is thread-safe."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._processes = Processes()
        self._listeners = Listeners()
        self._matches: dict[tuple[Address, int], ProcessMatch] = {}
        # The other etcd processes that were running at the same time as each member.
        self._sibling_pids: dict[tuple[Address, int], frozenset[int]] = {}
        self._missed_at: dict[tuple[Address, int], float] = {}

    def pids(self) -> frozenset[int]:
        return frozenset(match.pid for match in list(self._matches.values()))

    def recently_not_found(self, address: Address, port: int, now: float) -> bool:
        """Return whether the address never matched and was searched recently. Never blocks."""
        key = (address, port)
        return (
            key not in self._matches
            and now - self._missed_at.get(key, -SEARCH_RETRY_SECONDS) < SEARCH_RETRY_SECONDS
        )

    def find(self, files: Files, address: Address, port: int, now: float) -> ProcessMatch | None:
        """Return the member's process; None if it never ran on this machine."""
        key = (address, port)
        with self._lock:
            if self.recently_not_found(address, port, now):
                return None
            cached = self._matches.get(key)
            match = self._refresh(files, cached, now) or self._search(files, key, cached, now)
            if match is None:
                self._missed_at[key] = now
            else:
                self._matches[key] = match
            return match

    def _refresh(
        self, files: Files, cached: ProcessMatch | None, now: float
    ) -> ProcessMatch | None:
        """Return the match with its present state; None if the process has ended."""
        if cached is None or not cached.alive:
            return None
        process_stat = read_stat(files, f"{files.proc}/{cached.pid}")
        if process_stat is None or process_stat.started != cached.started:
            return None
        if (
            now - cached.read_at > REFRESH_SECONDS
            or files.of(cached.pid, "cgroup") != cached.proc_cgroup
        ):
            return _match(files, cached.pid, now)
        return replace(cached, state=process_stat.state)

    def _search(
        self, files: Files, key: tuple[Address, int], cached: ProcessMatch | None, now: float
    ) -> ProcessMatch | None:
        etcd_pids = self._processes.etcd_pids(files, now)
        # Skip processes that ran alongside the member. They cannot be its replacement, and checking
        # one takes 10 ms.
        siblings = self._sibling_pids.get(key, frozenset()).intersection(etcd_pids)
        self._sibling_pids[key] = siblings
        for pid in etcd_pids:
            listens = pid not in siblings and self._listens(files, pid, *key, now)
            if listens and (match := _match(files, pid, now)):
                self._sibling_pids[key] = frozenset(etcd_pids) - {pid}
                return match
        return replace(cached, pid=0, state="gone") if cached else None

    def _listens(self, files: Files, pid: int, address: Address, port: int, now: float) -> bool:
        """Return whether the process listens on the address and port."""
        if address.is_loopback and in_other_namespace(files, pid):
            return False  # saves the 15 ms that the kernel needs to list that namespace's sockets
        for listener in self._listeners.of(files, pid, now):
            if listener.port == port and self._is_reachable_at(files, pid, listener, address, now):
                is_owner = owns_socket(files, pid, listener.inode)
                if is_owner or (is_owner is None and _in_command_line(files, pid, listener)):
                    return True
        return False

    def _is_reachable_at(
        self, files: Files, pid: int, listener: ListeningSocket, address: Address, now: float
    ) -> bool:
        if address.is_loopback:  # loopback is reachable only in etcdscope's own network namespace
            local_inodes = {local.inode for local in self._listeners.of(files, "self", now)}
            return listener.inode in local_inodes and (
                listener.address == address or listener.address.is_unspecified
            )
        if listener.address.is_unspecified:
            return address in local_addresses(files, pid)
        return listener.address == address


def _match(files: Files, pid: int, now: float) -> ProcessMatch | None:
    process_stat = read_stat(files, f"{files.proc}/{pid}")
    if process_stat is None:
        return None
    paths = resolve_data_paths(files, pid, configured_directories(files, pid))
    proc_cgroup = files.of(pid, "cgroup")
    return ProcessMatch(
        pid,
        process_stat.started,
        process_stat.state,
        paths,
        cgroup_directories(files, pid, proc_cgroup),
        proc_cgroup,
        now,
        read_setup(files, pid),
    )


def _in_command_line(files: Files, pid: int, listener: ListeningSocket) -> bool:
    """Return whether the command line names the listener, as a fallback for unreadable sockets."""
    host = listener.address
    text = (
        f"[{host}]:{listener.port}" if isinstance(host, IPv6Address) else f"{host}:{listener.port}"
    )
    command_line = files.of(pid, "cmdline")
    if text.encode() in command_line:
        return True
    dual_stack = isinstance(host, IPv6Address) and host.is_unspecified
    return dual_stack and f"0.0.0.0:{listener.port}".encode() in command_line
