"""The status of one member: what it is doing, since when, and what its clients get."""

from enum import Enum, StrEnum
from math import inf

from msgspec import Struct


class Condition(StrEnum):
    """What a member is doing."""

    SERVING = "serving"
    CATCHING_UP = "catching up"  # it is back, and may be slow or behind for that reason
    LEADERLESS = "leaderless"  # it runs, but no quorum is known to follow a leader
    ISOLATED = "isolated"  # it runs, but is cut off from the leader, or from all its peers
    STALLED = "stalled"  # it responds, but its Raft loop is blocked, as by a hung disk
    NEVER_STARTED = "never started"
    JOINING = "joining"  # it is new, and has not responded yet
    DRAINING = "draining"  # it refuses new clients, but still votes
    STOPPED = "stopped"  # it shut down gracefully, and its grace has not ended
    STARTING = "starting"
    FROZEN = "frozen"
    DOWN = "down"
    UNREACHABLE = "unreachable"  # its peers hear it, but etcdscope does not
    SILENT = "silent"  # it does not respond, and nothing shows why
    UNKNOWN = "unknown"  # nobody has asked it


class Indication(Enum):
    """What the latest polls show of a member. The value is the evidence, as a clause."""

    FOLLOWS = "it responds, and has a leader"
    HAS_RETURNED = "it has just returned"
    NEEDS_SNAPSHOT = "it needs a snapshot from the leader"
    NO_LEADER = "it has no leader"
    LOST_LEADER = "it has no leader, although another member still names one"
    NOT_FOLLOWING = "it does not follow the leader that a quorum follows"
    HEARS_NOBODY = "it has no leader, and receives nothing from any peer"
    RAFT_BLOCKED = "it responds, but writes nothing to its disk"
    NEVER_JOINED = "it is listed, but has never joined"
    NEW = "it was just added, and has not responded yet"
    CLIENT_PORT_CLOSED = "it refuses new clients, but its peer port is open"
    SHUT_DOWN = "it was shut down gracefully"
    PORT_REOPENED = "its port has opened again, but it does not respond yet"
    ONLY_ACCEPTS = "its port accepts connections, but it does not respond"
    REFUSES = "its port refuses connections"
    HOST_SILENT = "its host answers neither its peers nor those who poll it"
    NODE_SILENT = "its peers have lost it, and its kubelet does not answer"
    LOST_BY_PEERS = "it has no address to poll, and its peers have lost it"
    HEARD_BY_PEERS = "it does not respond, but its peers still hear it"
    SEEN_BY_PEERS = "nobody polls it, but its peers hear it"
    ONLY_PEER_PORT = "its peer port is open, but its client URL has never worked"
    FAILS_HANDSHAKE = "it runs, but TLS fails between it and etcdscope"
    NO_RESPONSE = "it does not respond"
    REMOVED = "it has been removed from the cluster"
    NOT_ASKED = "no poll of it has ended"


class Service(StrEnum):
    """How a member serves its clients."""

    WELL = "well"
    BADLY = "badly"  # requests keep stalling or failing, but some succeed
    NOT_AT_ALL = "not at all"
    UNKNOWN = "unknown"


class Sighting(Struct, frozen=True):
    """``heard``: whether the peers of a member that does not respond hear it; None if unknown.

    ``may_be_late``: it was so slow that it may still respond.
    """

    indication: Indication
    heard: bool | None = None
    may_be_late: bool = False

    @property
    def may_vote(self) -> bool:
        return bool(self.heard) or self.may_be_late


class TimeAway(Struct, frozen=True):
    """A time in which a member did not respond. ``until`` is the present while that goes on."""

    since: float = -inf
    until: float = -inf

    @property
    def seconds(self) -> float:
        return self.until - self.since if self.until > self.since else 0.0


class MemberAbsence(Struct, frozen=True):
    """When a member last took no part in the cluster. Times are Unix seconds.

    ``away``: when it last did not respond.
    ``leaderless_since``: since when it has had no leader. ``leaderless_at``: when that last lasted.
    ``returned_at``: when it came back as a new member, from a restart, a long pause or a cut.
    ``catches_up``: it responds, and may be slow, behind or leaderless because it has returned.
    """

    away: TimeAway = TimeAway()
    leaderless_since: float = inf
    leaderless_at: float = -inf
    returned_at: float = -inf
    catches_up: bool = False


class Slowness(Struct, frozen=True):
    """From when until when requests were slow, and how many seconds a typical one took."""

    since: float
    until: float
    seconds: float


class MemberStatus(Struct, frozen=True, kw_only=True):
    """The status of a member at the time ``at``. Times are Unix seconds.

    ``since``: when its condition began. ``seen``: the latest evidence. ``stale``: that evidence is
    too weak to change the condition, which is therefore remembered and not observed.
    ``responds``: it answers etcdscope, or Prometheus.
    ``unserved_since``: since when it has completed no request.
    ``impaired_since``: since when it has not served well. A new condition does not reset this, nor
    does a pause of a few seconds, but the end of planned work does. ``impaired_at``: when it last
    did not serve well.
    ``slow_reads``, ``slow_writes``: set while its clients wait long, whoever's fault that is.
    """

    at: float = -inf
    condition: Condition = Condition.UNKNOWN
    since: float = -inf
    seen: Sighting = Sighting(Indication.NOT_ASKED)
    stale: bool = False
    responds: bool = False
    absence: MemberAbsence = MemberAbsence()
    service: Service = Service.UNKNOWN
    unserved_since: float = inf
    impaired_since: float = inf
    impaired_at: float = -inf
    slow_reads: Slowness | None = None
    slow_writes: Slowness | None = None

    @property
    def indication(self) -> Indication:
        return self.seen.indication

    @property
    def away(self) -> TimeAway:
        return self.absence.away

    @property
    def absent_until(self) -> float:
        """Return when it last did not respond, or had no leader."""
        return max(self.away.until, self.absence.leaderless_at)

    def was_away(self, over: float) -> bool:
        """Return whether it did not respond at some time in the last seconds."""
        return self.away.until > self.at - over

    def was_leaderless(self, over: float) -> bool:
        """Return whether it was away, or without a leader, at some time in the last seconds."""
        return self.absent_until > self.at - over

    @property
    def fails_clients(self) -> bool:
        return self.service in (Service.BADLY, Service.NOT_AT_ALL)

    @property
    def completes_requests(self) -> bool:
        return self.service in (Service.WELL, Service.BADLY)

    def is_observed(self, condition: Condition) -> bool:
        """Return whether present evidence shows this condition."""
        return self.condition is condition and not self.stale
