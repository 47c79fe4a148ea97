"""Reads a member that runs on this machine."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from threading import Lock

from etcdscope.agent.sources.procfs.cgroup import cgroup_observations
from etcdscope.agent.sources.procfs.command import configured_quota
from etcdscope.agent.sources.procfs.database_file import is_database_deleted
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.machine import (
    Disk,
    disk_observations,
    machine_observations,
    network_observations,
    read_diskstats,
)
from etcdscope.agent.sources.procfs.matches import ProcessMatch, ProcessMatcher
from etcdscope.agent.sources.procfs.neighbours import HostPoll, Neighbours
from etcdscope.agent.sources.procfs.process import process_observations
from etcdscope.agent.sources.procfs.scarcity import MemoryPool
from etcdscope.agent.sources.procfs.sockets import Address
from etcdscope.agent.sources.procfs.storage import (
    DEVICE,
    DIRECTORY,
    leftover_observations,
    space_observations,
    wal_missing,
)
from etcdscope.agent.sources.procfs.throttling import Throttling
from etcdscope.model.reading import Observation
from etcdscope.model.signal import (
    DB_FILE_DELETED,
    HOST_UNREADABLE,
    HOST_VIEW,
    MEMORY_LIMIT,
    MEMORY_USED,
    PROC_PID,
    PROC_STATE,
    PROCESS_SETUP,
    QUOTA_BYTES,
)

# Machine-wide observations are cached this long, so that local members share them.
MACHINE_CACHE_SECONDS = 0.5
# Leftover files stay for days, so an infrequent scan is enough.
LEFTOVER_SCAN_SECONDS = 60.0


class LocalProcesses:
    """Observes the members on this machine. ``read`` can block in the kernel."""

    def __init__(self, files: Callable[[], Files] = Files) -> None:
        self._files = files
        self._matcher = ProcessMatcher()
        self._neighbours = Neighbours()
        self._throttling = defaultdict[tuple[Address, int], Throttling](Throttling)
        self._lock = Lock()
        self._machine: tuple[float, tuple[Observation, ...], Mapping[str, Disk], set[str]] = (
            float("-inf"), (), {}, set(),
        )  # fmt: skip
        self._quotas: dict[int, float | None] = {}  # by process id
        self._leftovers: dict[str, tuple[float, tuple[Observation, ...]]] = {}

    def is_known_remote(self, addresses: Sequence[Address], port: int, now: float) -> bool:
        """Return whether ``read`` would return None without reading a file."""
        return all(self._matcher.recently_not_found(address, port, now) for address in addresses)

    def read(
        self, addresses: Sequence[Address], port: int, now: float
    ) -> tuple[Observation, ...] | None:
        """Return the observations of the process at that address; None if it is not local."""
        files = self._files()
        for address in addresses:
            if match := self._matcher.find(files, address, port, now):
                throttling = self._throttling[address, port].observations(files, match.cgroups)
                return (*self._observe(files, match, now), *throttling)
        return None

    def _observe(self, files: Files, match: ProcessMatch, now: float) -> Iterator[Observation]:
        yield Observation(HOST_VIEW, "proc")
        # After an exit, bypass the cache: it would not include the process's OOM kill.
        machine_wide, devices = self._read_machine(files, now, refresh=not match.alive)
        yield from machine_wide
        if match.setup:
            yield Observation(PROCESS_SETUP, match.setup)
        if match.alive:
            yield from process_observations(files, match.pid, match.state)
            yield from network_observations(files, match.pid)
            if quota := self._quota(files, match.pid):
                yield Observation(QUOTA_BYTES, quota)
            if (deleted := is_database_deleted(files, match.pid, match.place)) is not None:
                yield Observation(DB_FILE_DELETED, float(deleted))
            if not match.place.data:
                files.denied.add(DIRECTORY)
            host = HostPoll(files, now, self._matcher.pids(), _host_memory(machine_wide), devices)
            yield from self._neighbours.read(host, match)
        else:
            yield Observation(PROC_PID, 0.0)
            yield Observation(PROC_STATE, "gone")
            yield from wal_missing(files, match.place)
        yield from cgroup_observations(files, match.cgroups)
        yield from space_observations(match.place)
        yield from self._scan_leftovers(files, match.place.data, now)
        name = match.place.disk
        if name in devices:
            yield from disk_observations(name, devices[name])
        elif match.place.wal:
            files.denied.add(DEVICE)
        for description in sorted(files.denied):
            yield Observation(HOST_UNREADABLE, 1.0, description)

    def _quota(self, files: Files, pid: int) -> float | None:
        """Read the quota once for each process, since an edit takes effect only at a restart."""
        quotas = self._quotas
        if pid not in quotas:
            running = {other: quotas[other] for other in self._matcher.pids() if other in quotas}
            quotas = self._quotas = running | {pid: configured_quota(files, pid)}
        return quotas[pid]

    def _read_machine(
        self, files: Files, now: float, *, refresh: bool
    ) -> tuple[tuple[Observation, ...], Mapping[str, Disk]]:
        with self._lock:
            cached_at, observations, devices, denied = self._machine
            if refresh or now - cached_at > MACHINE_CACHE_SECONDS:
                machine_files = type(files)(files.proc, files.sys)
                observations, devices, denied = (
                    tuple(machine_observations(machine_files)),
                    read_diskstats(machine_files),
                    machine_files.denied,
                )
                self._machine = now, observations, devices, denied
        files.denied |= denied
        return observations, devices

    def _scan_leftovers(self, files: Files, data_dir: str, now: float) -> tuple[Observation, ...]:
        if not data_dir:
            return ()
        cached_at, observations = self._leftovers.get(data_dir, (float("-inf"), ()))
        if now - cached_at > LEFTOVER_SCAN_SECONDS:
            observations = tuple(leftover_observations(files, data_dir, now))
            self._leftovers[data_dir] = (now, observations)
        return observations


def _host_memory(machine_wide: Sequence[Observation]) -> MemoryPool | None:
    values = {one.signal: one.value for one in machine_wide}
    used, total = values.get(MEMORY_USED), values.get(MEMORY_LIMIT)
    return MemoryPool(used, total) if isinstance(used, float) and isinstance(total, float) else None
