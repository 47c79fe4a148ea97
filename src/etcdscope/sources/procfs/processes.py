"""Finds processes named like etcd, without reading all of /proc each time."""

from etcdscope.sources.procfs.files import Files
from etcdscope.sources.procfs.sockets import SHARED

# etcd itself, and k3s, which contains it. Their listening sockets are checked in any case.
_NAMES = ("etcd", "k3s")
_NEVER = frozenset({"etcdctl", "etcdutl", "etcdscope"})
# A child has its parent's name until it executes another program.
_SETTLES = 30.0
# New processes in one search, each read in 15 µs.
_MOST = 4_000


class Processes:
    """Remembers known processes, so that a search reads only new ones."""

    def __init__(self) -> None:
        self._seen: dict[int, float] = {}  # when each was first seen
        self._etcds: set[int] = set()
        self._searched_at = float("-inf")

    def etcds(self, files: Files, now: float) -> tuple[int, ...]:
        """Return the processes with etcd's or k3s's name; the members share one search."""
        if now - self._searched_at > SHARED:
            self._searched_at = now
            self._search(files, now)
        return tuple(sorted(self._etcds))

    def _search(self, files: Files, now: float) -> None:
        there = files.pids()
        gone = self._seen.keys() - set(there)
        for pid in gone:
            del self._seen[pid]
        self._etcds -= gone
        new = [pid for pid in there if now - self._seen.get(pid, now) < _SETTLES]
        for pid in new[-_MOST:]:
            self._seen.setdefault(pid, now)
            name = files.of(pid, "comm").strip().decode(errors="replace")
            if name.startswith(_NAMES) and name not in _NEVER:
                self._etcds.add(pid)
            else:
                self._etcds.discard(pid)
