"""Finds processes named like etcd, without reading all of /proc each time."""

from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.sockets import SEARCH_CACHE_SECONDS

# k3s embeds etcd. A name only selects candidates, whose listening sockets are then checked.
_NAME_PREFIXES = ("etcd", "k3s")
_EXCLUDED_NAMES = frozenset({"etcdctl", "etcdutl", "etcdscope"})
# A forked child has its parent's name until it calls exec, so names are reread for this long.
_RECHECK_NAME_SECONDS = 30.0
# The limit on new processes per search. Each takes 15 µs to read.
_MAX_NEW_PROCESSES = 4_000


class Processes:
    """Caches process names, so that a search reads only new processes."""

    def __init__(self) -> None:
        self._first_seen_at: dict[int, float] = {}  # by pid
        self._etcd_pids: set[int] = set()
        self._searched_at = float("-inf")

    def etcd_pids(self, files: Files, now: float) -> tuple[int, ...]:
        """Return the pids of processes named like etcd or k3s. All members share one search."""
        if now - self._searched_at > SEARCH_CACHE_SECONDS:
            self._searched_at = now
            self._search(files, now)
        return tuple(sorted(self._etcd_pids))

    def _search(self, files: Files, now: float) -> None:
        running = files.pids()
        exited = self._first_seen_at.keys() - set(running)
        for pid in exited:
            del self._first_seen_at[pid]
        self._etcd_pids -= exited
        new = [
            pid
            for pid in running
            if now - self._first_seen_at.get(pid, now) < _RECHECK_NAME_SECONDS
        ]
        for pid in new[-_MAX_NEW_PROCESSES:]:
            self._first_seen_at.setdefault(pid, now)
            name = files.of(pid, "comm").strip().decode(errors="replace")
            if name.startswith(_NAME_PREFIXES) and name not in _EXCLUDED_NAMES:
                self._etcd_pids.add(pid)
            else:
                self._etcd_pids.discard(pid)
