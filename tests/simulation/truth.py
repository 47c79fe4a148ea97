"""What really happened in a simulation, against which the agent's statements are judged."""

from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from math import inf

from tests.simulation.cluster import Process, SimCluster, SimMember

from etcdscope.model.cluster import quorum
from etcdscope.model.source import SourceName

# Values from which a member's conditions are a fault. Scenarios stay well away from them.
SLOW_FSYNC_SECONDS = SLOW_LINK_SECONDS = SLOW_RESPONSE_SECONDS = 0.1


class Kind(StrEnum):
    # Of one member.
    CRASHED = "crashed"
    STOPPED = "stopped"
    FROZEN = "frozen"
    HOST_LOST = "host-lost"
    ISOLATED = "isolated"
    HIDDEN = "hidden"
    NEVER_STARTED = "never-started"
    SLOW_DISK = "slow-disk"
    STARVED = "starved"
    SLOW_LINK = "slow-link"
    LOSSY_LINK = "lossy-link"
    # Of two members.
    CUT_LINK = "cut-link"
    # Of the cluster.
    NO_QUORUM = "no-quorum"
    NOSPACE = "nospace"
    REQUESTS_FAIL = "requests-fail"
    UNOBSERVED = "unobserved"
    # Of the agent.
    AGENT_PAUSED = "agent-paused"


@dataclass
class Fault:
    """One episode, in seconds of the scenario. ``members`` has their ids."""

    kind: Kind
    members: frozenset[str]
    start: float
    end: float = inf
    member_names: tuple[str, ...] = ()

    def overlaps(self, start: float, end: float) -> bool:
        return self.start <= end and start <= self.end

    def __str__(self) -> str:
        return " ".join((self.kind, *self.member_names, f"from {self.start:.1f}s"))


class Truth:
    """Reads the faults from the simulated cluster, so that any scenario can be judged."""

    def __init__(self, cluster: SimCluster) -> None:
        self.faults: list[Fault] = []
        self._cluster = cluster
        self._active: dict[tuple[Kind, frozenset[str]], Fault] = {}

    @property
    def now(self) -> float:
        return self._cluster.now

    @property
    def has_one_voter(self) -> bool:
        return len(self._cluster.voters) == 1

    def observe(self) -> None:
        present, now = dict.fromkeys(self._present()), self._cluster.now
        for key in self._active.keys() - present.keys():
            self._active.pop(key).end = now
        for key in present:
            if key not in self._active:
                names = tuple(m.name for m in self._cluster.members.values() if m.id in key[1])
                self._active[key] = Fault(*key, now, member_names=names)
                self.faults.append(self._active[key])

    def agent_pauses(self, at: float, seconds: float) -> None:
        self.faults.append(Fault(Kind.AGENT_PAUSED, frozenset(), at, at + seconds))

    def of(self, *kinds: Kind) -> list[Fault]:
        return [fault for fault in self.faults if fault.kind in kinds]

    def _present(self) -> Iterator[tuple[Kind, frozenset[str]]]:
        cluster = self._cluster
        for m in cluster.listed:
            yield from ((kind, frozenset({m.id})) for kind in _faults_of(m))
        yield from ((Kind.CUT_LINK, link) for link in sorted(cluster.cut, key=sorted))
        yield from ((kind, frozenset()) for kind in self._cluster_faults())

    def _cluster_faults(self) -> Iterator[Kind]:
        cluster, voters = self._cluster, self._cluster.voters
        up = [m for m in voters if m.closes_at is None]
        if all(sum(cluster.connected(a, b) for b in up) < quorum(len(voters)) for a in up):
            yield Kind.NO_QUORUM
        if any(kind == "NOSPACE" for kind, _ in voters[0].alarms):
            yield Kind.NOSPACE
        if sum(m.conditions.fails for m in voters) > len(voters) / 2:
            yield Kind.REQUESTS_FAIL
        if all(m.hidden or SourceName.STATUS in m.blind for m in voters):
            yield Kind.UNOBSERVED


def _faults_of(m: SimMember) -> list[Kind]:
    if not m.ever_started:
        return [Kind.NEVER_STARTED]
    exited = m.process is Process.DEAD or m.closes_at is not None
    graceful = m.ended is not None and m.ended[1] == 0
    conditions = m.conditions
    present = {
        Kind.CRASHED: exited and not graceful,
        Kind.STOPPED: exited and graceful,
        Kind.FROZEN: m.process is Process.FROZEN,
        Kind.HOST_LOST: m.host_lost,
        Kind.ISOLATED: m.isolated,
        Kind.HIDDEN: bool(m.hidden),
        Kind.SLOW_DISK: conditions.fsync >= SLOW_FSYNC_SECONDS,
        Kind.STARVED: conditions.answers >= SLOW_RESPONSE_SECONDS,
        Kind.SLOW_LINK: conditions.rtt >= SLOW_LINK_SECONDS,
        Kind.LOSSY_LINK: conditions.bursts > 0,
    }
    return [kind for kind, holds in present.items() if holds]
