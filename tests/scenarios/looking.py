"""What the sources would bring of a simulated cluster, each at its own cadence."""

from collections.abc import Iterator
from dataclasses import dataclass

from tests.scenarios.kubernetes_looking import LookingAtKubernetes
from tests.simulation.cluster import Counted, SimCluster, SimMember
from tests.simulation.kubernetes import SimKubernetes

from etcdscope.detect.polling import without_own_delay
from etcdscope.engine import OVERDUE_SECONDS
from etcdscope.model.cluster import Alarm, Hashed, Role
from etcdscope.model.deletion import DELETIONS_ENDPOINT
from etcdscope.model.keyspace import REGISTRY_ENDPOINT
from etcdscope.model.persisted import PersistedState
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    ALARMS,
    APPLIED_INDEX,
    APPLIED_TERM,
    BACKEND_COMMIT,
    CERTIFICATE_END,
    CLOCK_OFFSET,
    CLUSTER_ID,
    COMMITTED_INDEX,
    CONNECT_SECONDS,
    DB_BYTES,
    DB_IN_USE_BYTES,
    DISCONNECT,
    DISCONNECTED_PEERS,
    FLAGS,
    HAS_LEADER,
    HASHED,
    HEARTBEAT_SEND_FAILURES,
    IS_LEARNER,
    KEY_DELETION,
    LEAD_TRANSFEREE,
    LEADER,
    LEADER_CHANGES,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    LIVENESS,
    LOG_EVENT,
    MEMBER_LIST,
    METRICS_SECONDS,
    PEER_RECEIVED_BYTES,
    PEER_RTT,
    PEER_SENT_BYTES,
    PEER_SENT_FAILURES,
    PERSISTED,
    PORT_STATE,
    PROCESS_CPU,
    PROCESS_START,
    PROGRESS_MATCH,
    PROGRESS_STATE,
    PROPOSALS_FAILED,
    PROPOSALS_PENDING,
    QUOTA_BYTES,
    RAFT_APPLIED,
    RAFT_COMMIT,
    RAFT_LEAD,
    RAFT_STATE,
    RAFT_STATUS_SECONDS,
    RAFT_TERM,
    REGISTRY,
    REVISION,
    SERIALIZABLE_SECONDS,
    STATUS_ERRORS,
    STATUS_SECONDS,
    TABLE,
    VERSION,
    WAL_FSYNC,
)
from etcdscope.model.source import FAST_POLL_SOURCES, SourceName
from etcdscope.scheduling.pacing import APPLY_SECONDS
from etcdscope.sources.probe import CLOCK_INTERVAL_SECONDS, FAST_READ_SECONDS

T0 = 1_795_330_000.0  # when every story begins
CLUSTER = "c1a5c1a5"
GRAIN = 0.05  # the simulation's own step
PROBE_BOUND, KNOCK_BOUND = 1.4, 0.6  # how long a probe and a knock wait for what hangs
STAY, KEEPALIVE = 5.0, 11.0  # of the presence source, and of its connection
# cadence, patience and cadence while anything is suspect, of each source
PACES = {
    "status": (2.0, 1.0, 0.5),
    "raftvars": (0.5, 1.0, 0.5),
    "ports": (5.0, 1.0, 0.5),
    "probe": (1.0, 2.0, 1.0),
    "metrics": (5.0, 4.0, 1.0),
    "members": (5.0, 2.5, 5.0),
    "hashes": (5.0, 1.0, 5.0),  # really once a minute, but soon again where something differs
    "host": (5.0, 3.0, 1.0),
}
# Sources that are polled at once when another one begins to fail.
AT_ONCE = ("status", "raftvars", "ports", "metrics")


@dataclass
class Loop:
    """One source that looks at one endpoint: when it last began and ended, and if it waits."""

    source: SourceName
    member: SimMember
    began: float = float("-inf")
    waiting: bool = False
    ended: float = float("-inf")

    def due(self, now: float, fast_interval: bool, alerted: float) -> bool:
        interval, _, quick = PACES[self.source]
        again = self.began + (quick if fast_interval else interval)
        if self.began < alerted and self.source in AT_ONCE:
            again = alerted + APPLY_SECONDS
        return now >= again - 1e-9 and now >= self.ended - 1e-9 and not self.waiting

    def overdue(self, now: float) -> bool:
        """Return whether the engine polls all others now, since this answer has become late."""
        late = now - self.began - OVERDUE_SECONDS
        return self.waiting and self.source in FAST_POLL_SOURCES and 0 <= late < GRAIN - 1e-9


@dataclass
class Talk:
    """A held conversation, or the attempt to begin one: when last heard, and what is next when."""

    held: bool = False
    heard: float = 0.0
    next: float = 0.0


class Poll:
    """The monitor's eyes. It begins to look where ``endpoints`` say, and stops elsewhere."""

    def __init__(self, cluster: SimCluster, kubernetes: SimKubernetes | None = None) -> None:
        self._cluster = cluster
        self._kubernetes = LookingAtKubernetes(kubernetes, T0) if kubernetes else None
        self._unseen = kubernetes is not None and kubernetes.managed  # etcd itself is
        self._loops: dict[str, list[Loop]] = {}
        self._talks: dict[str, Talk] = {}
        self._on_the_way: list[Reading] = []
        self._noted = 0.0
        self._alerted = float("-inf")
        self._failing: set[tuple[str, str]] = set()
        self._counted = cluster.count_history

    def look(self, now: float, fast_interval: bool) -> None:
        """Begin the looks that are due now, and end those that have got their answer."""
        waiting = [loop for loops in self._loops.values() for loop in loops if loop.waiting]
        if self._began_to_fail(now) or any(loop.overdue(now) for loop in waiting):
            self._alerted = now
        fast_interval = fast_interval or now - self._alerted < 1.0
        for m in self._cluster.listed:
            if not m.ever_started or self._unseen:
                continue
            self._poll(m, now, fast_interval)
            self._attend(m, now)
        self._count(now)
        if self._kubernetes:
            self._on_the_way.extend(self._kubernetes.look(now, fast_interval))
        self._on_the_way.extend(self._written(now))
        if now - self._noted >= 1.0:
            self._noted = now
            own = self._cluster.own.items()
            told = [Observation(signal, value, key) for (signal, key), value in own]
            told.append(_observed("loop_lag", self._cluster.lag))
            self._on_the_way.append(
                Reading(SourceName.SELF, "", T0 + now, observations=tuple(told))
            )

    def _poll(self, m: SimMember, now: float, fast_interval: bool) -> None:
        if (loops := self._loops.get(m.url)) is None:
            loops = self._loops[m.url] = [Loop(SourceName(source), m) for source in PACES]
        for loop in loops:
            source = loop.source
            if loop.due(now, fast_interval, self._alerted):
                if source == "host" and not _host(m, now):
                    continue
                loop.began, loop.waiting = now, True
            if loop.waiting and (reading := self._read(loop, now)):
                reading = m.line.carry(reading, PACES[source][1])
                loop.waiting, loop.ended = False, reading.ended - T0
                self._on_the_way.append(reading)

    def _began_to_fail(self, now: float) -> bool:
        """Return whether a source that worked has failed since."""
        before = self._failing.copy()
        for reading in self._on_the_way:
            if reading.ended <= T0 + now:
                change = self._failing.add if reading.failure else self._failing.discard
                change((reading.source, reading.endpoint))
        return not self._failing <= before

    def _written(self, now: float) -> Iterator[Reading]:
        """Yield what members have written into their logs since."""
        for m in self._cluster.members.values():
            lines, m.said = m.said, []
            if lines:
                told = tuple(Observation(LOG_EVENT, line, line.kind) for line in lines)
                yield Reading(SourceName.LOGS, f"log:{m.name}", T0 + now, 0.2, m.id, told)

    def remember(self, memory: PersistedState, now: float) -> None:
        """Bring what an earlier life of the monitor knew."""
        known = (Observation(PERSISTED, memory),)
        self._on_the_way.append(Reading(SourceName.SELF, "", T0 + now, observations=known))

    def arrived(self, now: float) -> list[Reading]:
        """Return, and forget, what has come in by now; in order of arrival."""
        here = [r for r in self._on_the_way if r.ended <= T0 + now + 1e-6]
        self._on_the_way = [r for r in self._on_the_way if r.ended > T0 + now + 1e-6]
        late = {m.url for m in self._cluster.listed if m.polled_late}
        kept = (without_own_delay(r, 0.2) if r.endpoint in late else r for r in here)
        return sorted(filter(None, kept), key=lambda r: r.ended)

    def endpoints(self) -> frozenset[str]:
        """Return where we look."""
        return frozenset(m.url for m in self._cluster.listed if m.ever_started)

    # --- one look ------------------------------------------------------------------------------

    def _read(self, loop: Loop, now: float) -> Reading | None:
        """Return what the look gave; None while it waits."""
        m, source, at = loop.member, loop.source, T0 + loop.began
        waited, timeout = now - loop.began, PACES[loop.source][1]
        if source == "ports":
            return _knocked(m, loop.began, now)
        if source == "probe":
            return _probed(self._cluster, m, loop.began, now)
        if source == "host":  # the machine answers, whatever its processes do
            return Reading(source, m.url, at, 0.001, observations=_host(m, now))
        failure = failure_of(m, source, now, waited)
        if failure is Failure.TIMEOUT and waited < timeout:
            return None
        if failure is not None:
            detail = f"{m.url} {_WHY.get(failure, failure.value)}"
            return Reading.failed(source, m.url, at, failure, detail, waited + 0.001)
        give = {
            "status": _status,
            "raftvars": _raftvars,
            "metrics": metrics,
            "members": _members,
            "hashes": _hashes,
        }
        seen = overridden(m, source, tuple(give[source](self._cluster, m)), now)
        return Reading(source, m.url, at, max(waited, m.knobs.answers), m.id, seen)

    def _count(self, now: float) -> None:
        """Report a count or a comparison of the keys that the scenario describes."""
        while self._cluster.deletions:
            seen = (Observation(KEY_DELETION, self._cluster.deletions.pop(0)),)
            self._on_the_way.append(
                Reading(SourceName.DELETIONS, DELETIONS_ENDPOINT, T0 + now, observations=seen)
            )
        if self._counted is not self._cluster.count_history:
            self._counted = self._cluster.count_history
            seen = (Observation(REGISTRY, self._counted),)
            self._on_the_way.append(
                Reading(SourceName.REGISTRY, REGISTRY_ENDPOINT, T0 + now, observations=seen)
            )

    def _attend(self, m: SimMember, now: float) -> None:
        """Hold a conversation, and see at once when the member ends it."""
        talk = self._talks.setdefault(m.url, Talk())
        if talk.held:
            door = m.door()
            black_hole = door == "silent" and now - talk.heard > KEEPALIVE
            if door == "open":
                talk.heard = now
            if door == "refused" or black_hole:
                talk.held, talk.next = False, now + 0.25
                self._on_the_way.append(m.line.carry(_departure(m, now), STAY))
            elif now >= talk.next:
                talk.next = now + STAY
                stayed = (Observation(LIVENESS, "present"),)
                self._on_the_way.append(
                    Reading(SourceName.LIVENESS, m.url, T0 + now, observations=stayed)
                )
        elif now >= talk.next:
            if m.serving(now) and m.door() == "open":
                talk.held, talk.heard, talk.next = True, now, now + STAY
                return
            refused = m.door() == "refused"
            talk.next = now + (0.25 if refused else 4.0)
            failure, took = (Failure.REFUSED, 0.001) if refused else (Failure.TIMEOUT, 2.0)
            self._on_the_way.append(
                Reading.failed(SourceName.LIVENESS, m.url, T0 + now, failure, took=took)
            )


def _departure(m: SimMember, now: float) -> Reading:
    seen = (
        Observation(LIVENESS, "gone"),
        Observation(DISCONNECT, float(m.farewell)),
        Observation(PORT_STATE, m.door(), "client"),
        Observation(PORT_STATE, m.door("peer"), "peer"),
    )
    took = 0.2 if m.door() == "silent" else 0.002
    how = f"{m.url} closed the connection"
    failed = Reading.failed(SourceName.LIVENESS, m.url, T0 + now, Failure.CLOSED, how, took)
    return replace(failed, observations=seen)


_WHY = {
    Failure.REFUSED: "refuses connections",
    Failure.TIMEOUT: "gave no answer in time",
    Failure.PERMISSION_DENIED: "denies it to us",
}


def failure_of(m: SimMember, source: SourceName, now: float, waited: float) -> Failure | None:
    if m.door() == "refused":
        return Failure.CLOSED if waited else Failure.REFUSED
    if m.door() == "silent" or not m.serving(now) or waited < m.knobs.answers - GRAIN:
        return Failure.TIMEOUT
    return Failure(m.blind[source]) if source in m.blind else None


def _observed(name: str, value: float) -> Observation:
    return Observation(TABLE[name], value)


def overridden(
    m: SimMember, source: str, seen: tuple[Observation, ...], now: float
) -> tuple[Observation, ...]:
    if not (m.overrides or m.growing):
        return seen
    told = m.overrides | {at: float(int(g.at(now))) for at, g in m.growing.items()}
    own = {at: v for at, v in told.items() if at[0].read_by == source}
    kept = tuple(o for o in seen if (o.signal, o.key) not in own)
    return (*kept, *(Observation(signal, v, key) for (signal, key), v in own.items()))


def _host(m: SimMember, now: float) -> tuple[Observation, ...]:
    """Return what a story says of the member's host; nothing where it is not seen."""
    return overridden(m, "host", (), now)


def _status(cluster: SimCluster, m: SimMember) -> Iterator[Observation]:
    yield Observation(CLUSTER_ID, CLUSTER)
    yield Observation(VERSION, "3.5.30")
    yield Observation(LEADER, m.lead)
    yield Observation(APPLIED_TERM, m.term)
    yield Observation(COMMITTED_INDEX, int(m.index_committed))
    yield Observation(APPLIED_INDEX, int(m.index_committed - m.knobs.behind))
    yield Observation(REVISION, int(m.index_committed) - 10)
    yield Observation(DB_BYTES, m.knobs.db)
    yield Observation(DB_IN_USE_BYTES, m.knobs.in_use)
    yield Observation(IS_LEARNER, float(m.learner))
    errors = [f"memberID:{int(who, 16)} alarm:{kind} " for kind, who in m.alarms]
    errors += [] if m.lead else ["etcdserver: no leader"]
    yield Observation(STATUS_ERRORS, tuple(errors))
    yield Observation(ALARMS, tuple(Alarm(kind, who) for kind, who in m.alarms))
    yield Observation(STATUS_SECONDS, m.knobs.answers)


def _raftvars(cluster: SimCluster, m: SimMember) -> Iterator[Observation]:
    yield Observation(RAFT_STATE, m.role.value)
    yield Observation(RAFT_TERM, m.term)
    yield Observation(RAFT_LEAD, m.lead)
    yield Observation(RAFT_COMMIT, int(m.index_committed))
    yield Observation(RAFT_APPLIED, int(m.index_committed - m.knobs.behind))
    yield Observation(RAFT_STATUS_SECONDS, m.knobs.answers)
    yield Observation(FLAGS, tuple(sorted(m.flags.items())))
    if m.role is Role.LEADER:
        yield Observation(LEAD_TRANSFEREE, m.transferee)
        for peer in cluster.listed:
            yield Observation(PROGRESS_MATCH, int(m.match.get(peer.id, 0)), peer.id)
            if peer is not m:
                state = "replicate" if m.active.get(peer.id) else "probe"
                yield Observation(PROGRESS_STATE, state, peer.id)


def metrics(cluster: SimCluster, m: SimMember) -> Iterator[Observation]:
    c = m.counters
    yield Observation(HAS_LEADER, float(bool(m.lead)))
    yield Observation(LEADER_CHANGES, float(int(c.leader_changes)))
    yield Observation(HEARTBEAT_SEND_FAILURES, float(int(c.late_heartbeats)))
    yield Observation(PROPOSALS_PENDING, 0.0 if m.lead else min(cluster.writes, 100.0))
    yield Observation(PROPOSALS_FAILED, float(int(c.failed_proposals)))
    yield Observation(QUOTA_BYTES, m.knobs.quota)
    yield Observation(WAL_FSYNC, c.fsyncs.shown())
    yield Observation(BACKEND_COMMIT, c.commits.shown())
    yield Observation(PROCESS_CPU, c.cpu)
    yield Observation(PROCESS_START, T0 + m.started_at)
    yield Observation(METRICS_SECONDS, m.knobs.answers)
    for peer in cluster.listed:
        if peer is not m:
            yield Observation(ACTIVE_PEERS, float(m.active.get(peer.id, False)), peer.id)
            yield Observation(DISCONNECTED_PEERS, c.disconnected.get(peer.id, 0.0), peer.id)
            yield Observation(PEER_SENT_FAILURES, float(int(c.unsent.get(peer.id, 0))), peer.id)
            yield Observation(PEER_SENT_BYTES, float(int(c.sent.get(peer.id, 0.0))), peer.id)
            yield Observation(PEER_RTT, c.rtts.get(peer.id, Counted()).shown(), peer.id)
            if peer.id in c.received:
                yield Observation(PEER_RECEIVED_BYTES, float(int(c.received[peer.id])), peer.id)


def _members(cluster: SimCluster, m: SimMember) -> Iterator[Observation]:
    yield Observation(MEMBER_LIST, cluster.list_of(m))


def _hashes(cluster: SimCluster, m: SimMember) -> Iterator[Observation]:
    held = min(int(x.index_committed) for x in cluster.listed if x.alive) - 10
    yield Observation(HASHED, Hashed(int(m.knobs.data) + 7, held, 1))


def _knocked(m: SimMember, began: float, now: float) -> Reading | None:
    """A kernel answers at once, whatever its process does."""
    door = m.door()
    if door == "silent" and now - began < KNOCK_BOUND:
        return None
    seen = [
        Observation(PORT_STATE, door, "client"),
        Observation(PORT_STATE, m.door("peer"), "peer"),
    ]
    if door == "open":
        seen.append(Observation(CONNECT_SECONDS, m.knobs.connect))
    told = overridden(m, "ports", tuple(seen), now)
    return Reading(SourceName.PORTS, m.url, T0 + began, max(now - began, 0.001), observations=told)


def _probed(cluster: SimCluster, m: SimMember, began: float, now: float) -> Reading | None:
    door, waited = m.door(), now - began
    reads = door == "open" and m.serving(now) and waited >= m.knobs.answers - GRAIN
    linear = (
        reads and cluster.agreed(m) and cluster.read_index(m) < 1.0
    )  # our client's own deadline
    if not linear and door != "refused" and waited < PROBE_BOUND:
        return None
    took = max(waited, m.knobs.answers if reads else 0.001)
    if not reads:
        failure = Failure.REFUSED if door == "refused" else Failure.TIMEOUT
        detail = f"{m.url} {_WHY[failure]}"
        return Reading.failed(SourceName.PROBE, m.url, T0 + began, failure, detail, took)
    seen = [
        Observation(SERIALIZABLE_SECONDS, m.knobs.answers),
        Observation(LINEARIZABLE_OK, float(linear)),
        Observation(CLOCK_OFFSET, m.knobs.clock),
    ]
    if linear:
        waits = m.knobs.answers * 2 + cluster.read_index(m)
        seen.append(Observation(LINEARIZABLE_SECONDS, waits))
        quick = (
            waits + m.line.far < FAST_READ_SECONDS and (LINEARIZABLE_SECONDS, "") not in m.overrides
        )
        if quick and began % CLOCK_INTERVAL_SECONDS >= 1:
            del seen[0]  # as the real probe, which compares only slow reads
    if m.knobs.certificate:
        seen.append(Observation(CERTIFICATE_END, T0 + m.knobs.certificate, "client"))
    told = overridden(m, "probe", tuple(seen), now)
    return Reading(SourceName.PROBE, m.url, T0 + began, took, m.id, told)
