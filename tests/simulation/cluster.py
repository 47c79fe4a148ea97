"""A simulated cluster, with enough of raft, processes and links to give each fault its symptoms.

The times were measured on real clusters or read in etcd's source. `test_against_real_etcd.py`
compares the resulting signals with recordings.
"""

from bisect import bisect_left
from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import Enum
from itertools import accumulate, permutations
from typing import NamedTuple

from tests.simulation.distance import Distance
from tests.simulation.rights import User
from tests.simulation.series import keepalive_bytes, message_share

from etcdscope.model.cluster import Member, MemberList, Role
from etcdscope.model.reading import Histogram, Value
from etcdscope.model.signal import Signal
from etcdscope.model.values.deletion import KeyDeletion
from etcdscope.model.values.keyspace import CountHistory
from etcdscope.model.values.logs import LogEvent

CLUSTER_ID = "c1a5c1a5"
BOUNDS = (*(0.001 * 2**i for i in range(14)), float("inf"))
MIB = 2.0**20
DEFAULT_QUOTA_BYTES = 2048 * MIB
# The simulation advances in steps of this length.
STEP_SECONDS = 0.05
# A leader gives up its stream to a peer whose host is silent after this time. Other members,
# and the peers of a frozen process, keep their streams for over a minute.
REPLICATION_TIMEOUT_SECONDS, IDLE_STREAM_TIMEOUT_SECONDS = 9.0, 90.0
PROBER_SECONDS = 30.0  # between two measurements of a peer's round-trip time
REQUEST_TIMEOUT_SECONDS = 7.0
# Bytes a second to one peer: from a leader, to a leader, and from a member that asks for votes.
# These are the sizes of etcd 3.5.
HEARTBEAT_BYTES, RESPONSE_BYTES, VOTE_BYTES = 800.0, 450.0, 49.0
ENTRY_BYTES = 100.0
# Under writes, a linearizable read waits for this many fsyncs of its member or of the leader.
FSYNCS_PER_READ = 2.7
# A member that responded in 400 ms for lack of CPU measured fsyncs of 200 ms.
FSYNC_SHARE_OF_CPU_WAIT = 0.5
STARVED_CORES = 0.02
# A leader sends so many appends to a follower that acknowledges none.
MAX_INFLIGHT = 512


class Process(Enum):
    DEAD = "dead"
    RUNNING = "running"
    FROZEN = "frozen"


# Python 3.11 takes several times as long to find a name in an enumeration as in a module.
RUNNING, DEAD, LEADER = Process.RUNNING, Process.DEAD, Role.LEADER


@dataclass
class Counted:
    """A cumulative histogram."""

    counts: list[float] = field(default_factory=lambda: [0.0] * len(BOUNDS))
    total: float = 0.0

    def add(self, value: float, times: float) -> None:
        self.counts[bisect_left(BOUNDS, value)] += times
        self.total += value * times

    def histogram(self) -> Histogram:
        counts = tuple(float(int(c + 1e-6)) for c in accumulate(self.counts))
        return Histogram(BOUNDS, counts, self.total)


@dataclass
class Counters:
    """The counters of one run of a process."""

    fsyncs: Counted = field(default_factory=Counted)
    commits: Counted = field(default_factory=Counted)
    cpu: float = 0.0
    disk_busy: float = 0.0  # seconds, as the kernel counts them
    disk_writes: float = 0.0
    late_heartbeats: float = 0.0
    failed_proposals: float = 0.0
    calls: float = 0.0
    failed_calls: float = 0.0
    leader_changes: float = 0.0
    keepalives: float = 0.0  # bytes received
    received: dict[str, float] = field(default_factory=dict)
    unsent: dict[str, float] = field(default_factory=dict)
    disconnected: dict[str, float] = field(default_factory=dict)
    sent: dict[str, float] = field(default_factory=dict)
    rtts: dict[str, Counted] = field(default_factory=dict)


@dataclass
class Conditions:
    """What a scenario can set on a member, in seconds, bytes and fractions."""

    fsync: float = 0.002
    commit: float = 0.004
    answers: float = 0.002
    cpu_wait: float = 0.0  # for a core, each time that its process wakes
    reads: float = 0.0  # added to its linearizable reads
    connect: float = 0.0003
    cpu: float = 0.06
    behind: float = 0.0
    db: float = 30 * MIB
    in_use: float = 24 * MIB
    quota: float = DEFAULT_QUOTA_BYTES
    certificate: float = 0.0
    clock: float = 0.0
    bursts: float = 0.0
    data: float = 0.0
    rtt: float = 0.0
    bulk: float = 0.0  # bytes a second that the leader sends it beside entries
    fails: float = 0.0  # the fraction of its clients' calls that fail
    claims: float = 0.001  # the round-trip time to it in etcd's own metric

    @property
    def responds_in(self) -> float:
        return self.answers + self.cpu_wait

    @property
    def syncs_in(self) -> float:
        """Return an fsync's time as etcd measures it, with its waits for a core."""
        return self.fsync + FSYNC_SHARE_OF_CPU_WAIT * self.cpu_wait


@dataclass(frozen=True)
class Growing:
    """A counter that a scenario increases by ``rate`` each second."""

    start: float
    rate: float
    since: float

    def at(self, now: float) -> float:
        return self.start + self.rate * (now - self.since)


@dataclass(frozen=True)
class Run:
    """A finished run of a process, with its exit code."""

    began: float
    ended: float
    code: int


class RaftView(NamedTuple):
    """A member's raft state, as /debug/vars shows it."""

    role: Role
    term: int
    lead: str
    commit: float


@dataclass
class SimMember:
    """One member: its process, its network, its raft state and its counters."""

    name: str
    id: str
    index: int
    listed: bool = True  # after a change of this or the next, call ``SimCluster.relist``
    learner: bool = False
    cluster_id: str = CLUSTER_ID
    ever_started: bool = True
    is_founding: bool = False  # it is listed under its name before it has started
    queue_is_full: bool = False
    process: Process = RUNNING
    started_at: float = 0.0
    ready_at: float = 0.0
    closes_at: float | None = None  # after SIGTERM, its peer port is open until then
    sends_goaway: bool = False
    resets_connections: bool = False
    isolated: bool = False
    hidden: tuple[str, ...] = ()  # the ports that the agent cannot reach
    disk_hangs: bool = False  # its raft loop is blocked, but its streams and /metrics work
    unsaved: RaftView | None = None  # what its raft has learned from a leader meanwhile
    polled_late: bool = False
    host_lost: bool = False
    role: Role = Role.FOLLOWER
    term: int = 0
    lead: str = ""
    transferee: str = ""
    index_committed: float = 0.0
    match: dict[str, float] = field(default_factory=dict)  # on a leader: each peer's index
    last_index: float = 0.0
    revision_bump: float = 0.0  # what a restore has added to the revision
    heard_leader: float = 0.0
    heard_quorum: float = 0.0
    alarms: tuple[tuple[str, str], ...] = ()
    blind: dict[str, str] = field(default_factory=dict)
    user: User = User.ROOT
    failure_code: str = "Unavailable"  # of its clients' calls that fail
    lacks: tuple[str, ...] = ()  # the HTTP paths that its client port does not serve
    version: str = "3.5.30"
    conditions: Conditions = field(default_factory=Conditions)
    distance: Distance = field(default_factory=Distance)
    counters: Counters = field(default_factory=Counters)
    overrides: dict[tuple[Signal, str], Value] = field(default_factory=dict)
    growing: dict[tuple[Signal, str], Growing] = field(default_factory=dict)
    log_lines: list[LogEvent] = field(default_factory=list)  # those not read yet
    flags: dict[str, str] = field(default_factory=dict)
    lists: tuple[str, ...] = ()  # its member list, if that differs from the real one
    advertised: str = ""
    host: str = ""  # its host's address, if that differs from its name
    peer_host: str = ""  # if that differs from its host
    ended: tuple[float, int] | None = None  # when its last run ended, and its exit code
    runs: tuple[Run, ...] = ()  # the finished ones
    active: dict[str, bool] = field(default_factory=dict)

    @property
    def alive(self) -> bool:
        """Return whether its raft runs."""
        return self.process is RUNNING and not self.host_lost

    @property
    def raft(self) -> RaftView:
        return self.unsaved or RaftView(self.role, self.term, self.lead, self.index_committed)

    @property
    def alone(self) -> bool:
        """Return whether it was made a cluster of its own."""
        return self.lists == (self.name,)

    def counter_value(self, signal: Signal, key: str, now: float) -> float:
        """Return the value that the scenario has given a counter, or 0."""
        if (growing := self.growing.get((signal, key))) is not None:
            return growing.at(now)
        value = self.overrides.get((signal, key), 0.0)
        return value if isinstance(value, float) else 0.0

    @property
    def url(self) -> str:
        return f"http://{self.host or self.name}:2379"

    @property
    def peer_url(self) -> str:
        return f"http://{self.peer_host or self.host or self.name}:2380"

    def port_state(self, port: str = "client") -> str:
        """Return what a connection attempt of the agent finds: open, refused or silent."""
        ignores_connections = self.queue_is_full and self.process is Process.FROZEN
        if port in self.hidden or self.host_lost or ignores_connections:
            return "silent"
        closed = self.process is DEAD or (port == "client" and self.closes_at is not None)
        return "refused" if closed else "open"

    def serving(self, now: float) -> bool:
        """Return whether it responds to the requests that reach it."""
        return self.alive and self.closes_at is None and now >= self.ready_at

    @property
    def election_timeout(self) -> float:
        """Return a timeout between 1 and 2 s. Real raft draws a new one for each election."""
        return 1.2 + 0.15 * (self.index % 6)


def cores_used(m: SimMember) -> float:
    """A process that waits for a core also runs less."""
    return min(m.conditions.cpu, STARVED_CORES) if m.conditions.cpu_wait else m.conditions.cpu


def quorum(voters: int) -> int:
    """Return the majority. The agent's own function must not decide what is true."""
    return voters // 2 + 1


def delivered_fraction(every: float, now: float, passed: float) -> float:
    """Return the fraction of missing entries that arrives. A lossy link delivers them in bursts."""
    if every == 0:
        return 1.0
    return 0.3 if int(now / every) != int((now - passed) / every) else 0.0


class SimCluster:
    """The members and their links. ``now`` is in seconds from the start of the scenario."""

    def __init__(
        self, names: tuple[str, ...], leader: str, term: int, writes: float, index: float = 1000.0
    ) -> None:
        self.now = 0.0
        self.writes = writes
        self.members: dict[str, SimMember] = {}
        self.listed: tuple[SimMember, ...] = ()
        self.voters: tuple[SimMember, ...] = ()
        self.cut: set[frozenset[str]] = set()
        # By member and silent peer: since when, and whether writes were committed all that time.
        self._silent_since: dict[tuple[str, str], tuple[float, bool]] = {}
        self._stalled = 0.0  # seconds since the last commit
        self.keepalive_seconds = 5 / 3  # a third of --raft-read-timeout
        self.agent_lag = 0.0
        self.agent_signals: dict[tuple[Signal, str], float] = {}
        self.count_history = CountHistory()
        self.deletions = list[KeyDeletion]()  # until a reading has reported them
        for name in names:
            member = self.join(name)
            member.term, member.index_committed = term, index
        for a, b in permutations(self.listed, 2):
            a.active[b.id] = True
        if leader:
            self.follow(self.members[leader])

    def join(self, name: str) -> SimMember:
        """Add a running member."""
        index = len(self.members)
        member = SimMember(name, f"{0xA1 + index:x}", index)
        member.started_at = member.ready_at = -3600.0
        member.version = max((one.version for one in self.listed), default=member.version)
        self.members[name] = member
        self.relist()
        return member

    def follow(self, leader: SimMember) -> None:
        """Make a member the leader of all members that it reaches."""
        for m in self.members.values():
            if m is leader or (m.alive and self.connected(m, leader)):
                m.role = LEADER if m is leader else Role.FOLLOWER
                m.counters.leader_changes += m.lead != leader.id
                m.term, m.lead, m.heard_leader = leader.term, leader.id, self.now
        leader.heard_quorum = self.now
        leader.last_index = leader.index_committed
        leader.match = {m.id: 0.0 for m in self.listed}
        leader.match |= {m.id: m.index_committed for m in self.listed if self.connected(m, leader)}

    # --- membership ----------------------------------------------------------------------------

    def relist(self) -> None:
        """Cache the membership after a change, because every step reads it dozens of times."""
        self.listed = tuple(m for m in self.members.values() if m.listed)
        self.voters = tuple(m for m in self.listed if not m.learner)

    @property
    def leader(self) -> SimMember | None:
        """Return the running leader with the highest term, ignoring a member that is alone."""
        found = None
        for m in self.listed:
            if (
                m.role is LEADER
                and m.alive
                and not m.alone
                and not (found and found.term >= m.term)
            ):
                found = m
        return found

    def member_list(self) -> MemberList:
        """Return the member list. A member has no name or client URL before its first start."""
        return self._listing(self.listed)

    def list_of(self, m: SimMember) -> MemberList:
        """Return the membership as one member has it."""
        return (
            self._listing([self.members[name] for name in m.lists])
            if m.lists
            else self.member_list()
        )

    def _listing(self, members: Iterable[SimMember]) -> MemberList:
        return MemberList(
            tuple(
                Member(
                    m.id,
                    m.name if m.ever_started or m.is_founding else "",
                    (m.peer_url,),
                    (m.advertised or m.url,) if m.ever_started else (),
                    m.learner,
                )
                for m in members
            )
        )

    def connected(self, a: SimMember, b: SimMember) -> bool:
        """Return whether raft messages pass between the two."""
        if a is b:
            return a.alive
        there = a.alive and b.alive and a.listed and b.listed
        if not there or a.isolated or b.isolated:
            return False
        return not self.cut or frozenset((a.id, b.id)) not in self.cut

    def rtt(self, a: SimMember, b: SimMember) -> float:
        """Return the round-trip time between two members, which the slower link decides."""
        return 0.0 if a is b else max(a.conditions.rtt, b.conditions.rtt)

    def read_index(self, m: SimMember) -> float:
        """Return the seconds that a linearizable read waits for disks, the leader and a quorum."""
        leader = self.leader
        if leader is None:
            return 0.0
        heard = (v for v in self.voters if self.connected(leader, v))
        rtts = sorted(
            self.rtt(leader, v) + v.conditions.cpu_wait * (v is not leader) for v in heard
        )
        needed = quorum(len(self.voters))
        disk = (
            FSYNCS_PER_READ * max(m.conditions.fsync, leader.conditions.fsync) * bool(self.writes)
        )
        return disk + self.rtt(m, leader) + (rtts[needed - 1] if len(rtts) >= needed else 0.0)

    def reads_linearizably(self, m: SimMember) -> bool:
        """Return whether a linearizable read through the member is answered."""
        leader = self.leader
        if m.alone:
            return m.role is LEADER
        there = leader is not None and leader.heard_quorum == self.now
        return there and leader is not None and self.connected(m, leader)

    # --- advancing time ------------------------------------------------------------------------

    def advance(self, now: float) -> None:
        """Let time pass up to ``now``."""
        passed, self.now = now - self.now, now
        listed = self.listed
        for m in listed:
            if m.closes_at is not None and now >= m.closes_at:
                m.process, m.closes_at = DEAD, None
        for m in listed:
            if m.alive:
                self._tick(m)
        self._replicate(passed)
        for m in listed:
            m.unsaved = self._unsaved(m) if m.disk_hangs else None
        for a, b in permutations(listed, 2):
            self._stream(a, b, passed)

    def _tick(self, m: SimMember) -> None:
        if m.alone:
            if m.role is not LEADER:
                m.role, m.lead, m.term = LEADER, m.id, m.term + 1
            return
        rival = self._leader_for(m)
        if rival is not None and (m.role is not LEADER or rival.term > m.term):
            if m.lead != rival.id:
                m.counters.leader_changes += 1
            m.role, m.lead, m.term = Role.FOLLOWER, rival.id, rival.term
            m.heard_leader = self.now
        elif m.role is LEADER:
            self._check_quorum(m)
        elif self.now - m.heard_leader >= m.election_timeout:
            m.role, m.lead = Role.PRE_CANDIDATE, ""
            if self._wins(m):
                m.term += 1
                self.follow(m)

    def _check_quorum(self, m: SimMember) -> None:
        """A leader steps down if a peer has a higher term, or a quorum is silent for a second."""
        peers = [v for v in self.voters if self.connected(m, v)]
        term = max((v.term for v in peers if not v.alone), default=m.term)
        if term <= m.term and len(peers) >= quorum(len(self.voters)):
            m.heard_quorum = self.now
        elif term > m.term or self.now - m.heard_quorum >= 1.0:
            m.role, m.lead, m.heard_leader = Role.FOLLOWER, "", self.now
            m.term = max(term, m.term)

    def _leader_for(self, m: SimMember) -> SimMember | None:
        """Return the leader of the highest term that the member hears."""
        found = None
        for other in self.listed:
            leads = other.role is LEADER and other is not m and other.term >= m.term
            if leads and self.connected(m, other) and not (found and found.term >= other.term):
                found = other
        return found

    def _wins(self, m: SimMember) -> bool:
        granted = [
            v
            for v in self.voters
            if v is m
            or (
                self.connected(m, v)
                # A follower that has just heard its leader ignores requests for votes.
                and (not v.lead or self.now - v.heard_leader >= 1.0)
                and v.role is not LEADER
                and v.index_committed <= m.index_committed
            )
        ]
        return m in self.voters and len(granted) >= quorum(len(self.voters))

    def _replicate(self, passed: float) -> None:
        leader = self.leader
        commits = leader is not None and leader.heard_quorum == self.now
        self._stalled = 0.0 if commits else self._stalled + passed
        if leader is not None:
            leader.last_index += self.writes * passed  # entries that wait for a quorum count, too
            leader.match[leader.id] = leader.last_index
        if leader is not None and commits:
            leader.index_committed = leader.last_index
        for m in self.listed:
            if not m.alive:
                continue
            fed = leader is not None and commits and self.connected(m, leader)
            if fed and leader is not None:
                missing = leader.index_committed - m.index_committed
                bursts = max(
                    m.conditions.bursts, leader.conditions.bursts
                )  # either end of the link
                m.index_committed += missing * delivered_fraction(bursts, self.now, passed)
                in_flight = self.writes * self.rtt(m, leader)
                leader.match[m.id] = m.index_committed - in_flight
                fsyncs = min(self.writes, 1 / m.conditions.syncs_in) * passed
                m.counters.fsyncs.add(m.conditions.syncs_in, fsyncs)
                m.counters.disk_writes += fsyncs
                m.counters.disk_busy += fsyncs * m.conditions.fsync
                m.counters.commits.add(m.conditions.commit, min(self.writes, 10) * passed)
            elif self._stalled > REQUEST_TIMEOUT_SECONDS:
                m.counters.failed_proposals += self.writes * passed / len(self.listed)
            m.counters.cpu += cores_used(m) * passed
            m.counters.calls += (calls := self.writes * passed / len(self.listed))
            m.counters.failed_calls += calls * m.conditions.fails
            if m is leader and (m.conditions.responds_in >= 0.2 or m.conditions.fsync >= 0.25):
                m.counters.late_heartbeats += 3 * passed

    def _unsaved(self, m: SimMember) -> RaftView | None:
        """Raft receives messages while the disk hangs. A new leader waits for a first reply."""
        leader = self.leader
        if leader is None or leader.term < m.term or not self._has_streams(leader, m):
            return m.unsaved
        sent = min(leader.index_committed, m.index_committed + MAX_INFLIGHT)
        commit = sent if leader.term == m.term else m.raft.commit
        return RaftView(Role.FOLLOWER, leader.term, leader.id, commit)

    def _stream(self, a: SimMember, b: SimMember, passed: float) -> None:
        """Update what ``a`` knows of its streams to ``b``."""
        if not (a.alive or a.disk_hangs):
            return
        if self._has_streams(a, b):
            self._silent_since.pop((a.id, b.id), None)
            a.active[b.id] = True
            self._count_sent(a, b, passed)
            self._count_received(a, b, passed)
            return
        if a.active.get(b.id):  # it writes to the stream until it gives that up
            self._count_sent(a, b, passed)
        since, replicating = self._silent_since.setdefault((a.id, b.id), (self.now, True))
        if replicating and self._stalled:
            self._silent_since[a.id, b.id] = since, False
        replicating = replicating and a.role is LEADER and b.process is not Process.FROZEN
        patience = REPLICATION_TIMEOUT_SECONDS if replicating else IDLE_STREAM_TIMEOUT_SECONDS
        closed = b.process is DEAD and not (b.host_lost or a.isolated or b.isolated)
        if a.active.get(b.id) and (closed or self.now - since >= patience):
            a.active[b.id] = False
            a.counters.disconnected[b.id] = a.counters.disconnected.get(b.id, 0.0) + 1
        if not a.active.get(b.id) and a.role is not Role.FOLLOWER:
            a.counters.unsent[b.id] = a.counters.unsent.get(b.id, 0.0) + 10 * passed

    def _has_streams(self, a: SimMember, b: SimMember) -> bool:
        running = b.alive or b.disk_hangs
        cut = a.isolated or b.isolated or (self.cut and frozenset((a.id, b.id)) in self.cut)
        return running and not cut

    def _keepalive_bytes(self, sender: SimMember, counting: SimMember, passed: float) -> int:
        """Return what a member counts for the sender's keepalives to one peer in the last step."""
        phase, period = 0.37 * sender.index, self.keepalive_seconds
        beats = int((self.now + phase) / period) - int((self.now - passed + phase) / period)
        return beats and beats * sum(keepalive_bytes(counting.version, sender.version))

    def _raft_bytes(self, sender: SimMember, receiver: SimMember) -> float:
        """Followers exchange only keepalives, unless one of them asks for votes."""
        if not sender.alive:
            return 0.0
        share = message_share(sender.version)
        if sender.role is LEADER:
            return share * HEARTBEAT_BYTES + ENTRY_BYTES * self.writes + receiver.conditions.bulk
        if sender.role is Role.PRE_CANDIDATE:
            return share * VOTE_BYTES
        replies = sender.lead == receiver.id and self.connected(sender, receiver)
        return share * RESPONSE_BYTES if replies else 0.0

    def _count_sent(self, a: SimMember, b: SimMember, passed: float) -> None:
        octets = self._keepalive_bytes(a, a, passed) + self._raft_bytes(a, b) * passed
        a.counters.sent[b.id] = a.counters.sent.get(b.id, 0.0) + octets

    def _count_received(self, a: SimMember, b: SimMember, passed: float) -> None:
        counters = a.counters
        counters.keepalives += self._keepalive_bytes(b, a, passed)
        if b.alive:
            if a.alive and int(self.now / PROBER_SECONDS) != int(
                (self.now - passed) / PROBER_SECONDS
            ):
                counters.rtts.setdefault(b.id, Counted()).add(b.conditions.claims, 1.0)
            if b.role in (LEADER, Role.PRE_CANDIDATE) or (a.role is LEADER and a.alive):
                heartbeats = message_share(a.version, b.version) * HEARTBEAT_BYTES
                entries = heartbeats + ENTRY_BYTES * self.writes
                counters.received[b.id] = counters.received.get(b.id, 0.0) + entries * passed

    def replicates_to(self, leader: SimMember, peer: SimMember) -> bool:
        """Return whether the leader still sends entries without waiting for each response."""
        _, was_replicating = self._silent_since.get((leader.id, peer.id), (0.0, True))
        has_not_replied = peer.disk_hangs and peer.term != leader.term
        return was_replicating and leader.active.get(peer.id, False) and not has_not_replied
