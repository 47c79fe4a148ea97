"""Other processes that write to a busy disk."""

from collections.abc import Iterator
from threading import Lock

from msgspec import Struct

from etcdscope.model.reading import Observation
from etcdscope.model.signal import WRITER, WRITER_RATE
from etcdscope.sources.procfs.files import Files
from etcdscope.sources.procfs.machine import Disk
from etcdscope.sources.procfs.process import bytes_written, stat
from etcdscope.sources.procfs.storage import disk_of

# A disk with less load is not checked: busy 20 % of the time, or the bytes of some thousand puts.
BUSY_SHARE = 0.2
BUSY_BYTES = 4 << 20
# Seconds between the two readings of a rate, at least; the members on one disk share them.
APART = 0.5
# Processes in one search, each read twice in 15 µs. The heaviest of the last search are added.
BUDGET = 48
TOP = 3
# A process may fill the page cache so many times faster than the disk writes. More is the work of a
# child: Linux adds all that it ever wrote to its parent when it exits.
CACHED = 10.0
# File descriptors that are checked for a writer's disk.
_DESCRIPTORS = 64
_MIN_RATE = 512.0  # bytes per second


class DiskWriter(Struct, frozen=True):
    """A process and its write rate in bytes per second."""

    pid: int
    name: str
    rate: float


class Writers:
    """Finds processes that write to a busy disk, except members of etcd."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._before: dict[str, tuple[Disk, float]] = {}
        self._found_at: dict[str, tuple[float, tuple[DiskWriter, ...]]] = {}
        self._counted: dict[str, tuple[float, dict[int, int]]] = {}
        self._heavy: tuple[int, ...] = ()
        self._kernel: set[int] = set()
        self._next = 0

    def read(
        self, files: Files, name: str, disk: Disk, members: frozenset[int], now: float
    ) -> Iterator[Observation]:
        """Yield the heaviest other writers, if the disk is busy."""
        with self._lock:
            at, writers = self._found_at.get(name, (0.0, ()))
            if now - at > APART:
                first, before = name not in self._before, self._before.get(name, (disk, now))[0]
                busy = self._busy(name, disk, now)
                most = CACHED * (disk.written - before.written)
                writers = self._since_counted(files, name, now, most) if busy else ()
                self._counted.pop(name, None)
                if busy or first:  # `check` has few polls
                    self._count(files, name, members, now)
                self._found_at[name] = (now, writers)
        for rank, writer in enumerate(writers, 1):
            yield Observation(WRITER, f"{writer.name}/{writer.pid}", str(rank))
            yield Observation(WRITER_RATE, writer.rate, str(rank))

    def _busy(self, name: str, disk: Disk, now: float) -> bool:
        before, at = self._before.get(name, (disk, now))
        self._before[name] = (disk, now)
        seconds = now - at
        return seconds > 0 and (
            disk.busy_seconds - before.busy_seconds > BUSY_SHARE * seconds
            or disk.written - before.written > BUSY_BYTES * seconds
        )

    def _since_counted(
        self, files: Files, name: str, now: float, most: float
    ) -> tuple[DiskWriter, ...]:
        """Return who wrote most since the last poll, but not more than ``most`` bytes."""
        at, counted = self._counted.get(name, (now, {}))
        rates = [
            (rate, pid)
            for pid, before in counted.items()
            if (grown := (bytes_written(files, pid) or before) - before) <= most
            and (rate := grown / (now - at)) > _MIN_RATE
        ]
        heaviest = sorted(rates, reverse=True)[: 2 * TOP]
        self._heavy = tuple(pid for _, pid in heaviest)
        return tuple(_named(files, heaviest, name))[:TOP]

    def _count(self, files: Files, name: str, members: frozenset[int], now: float) -> None:
        pids = self._next_pids(files, members)
        written = {pid: n for pid in pids if (n := bytes_written(files, pid)) is not None}
        self._counted[name] = (now, written)

    def _next_pids(self, files: Files, members: frozenset[int]) -> list[int]:
        there = sorted(files.pids(), reverse=True)  # the newest first
        self._kernel &= set(there)
        mine = [p for p in there if p not in members and p not in self._kernel]
        if len(mine) <= BUDGET:
            chosen = mine
        else:
            self._next %= len(mine)
            chosen = (mine[self._next :] + mine)[:BUDGET]
            self._next += BUDGET
        for pid in chosen:
            seen = stat(files, f"{files.proc}/{pid}") if pid not in self._heavy else None
            if seen and seen.kernel:
                self._kernel.add(pid)
        heavy = [pid for pid in self._heavy if pid in mine and pid not in chosen]
        return [*heavy, *(pid for pid in chosen if pid not in self._kernel)]


def _named(files: Files, heaviest: list[tuple[float, int]], disk: str) -> Iterator[DiskWriter]:
    for rate, pid in heaviest:
        if _on(files, pid, disk) is not False:
            name = files.of(pid, "comm").strip().decode(errors="replace") or "a process"
            yield DiskWriter(pid, name, rate)


def _on(files: Files, pid: int, disk: str) -> bool | None:
    """Return whether one of its open files is on that disk; None if none has a known disk."""
    folder = f"{files.proc}/{pid}/fd"
    devices = {
        seen.st_dev
        for name in files.names(folder, most=_DESCRIPTORS)
        if (seen := files.stat(f"{folder}/{name}")) and (seen.st_mode & 0o170000) == 0o100000
    }
    known = {found for device in devices if (found := disk_of(files, device))}
    return disk in known if known else None
