"""The service record: the intervals in which clients were not served well, and those not observed.

``core/detect/service/`` writes the record. Every statement about what clients got is read from it.
"""

from collections.abc import Iterable
from enum import StrEnum
from itertools import pairwise
from math import inf
from typing import Final

from msgspec import Struct

from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.model.records import replace
from etcdscope.model.status import Condition

# All API servers together.
KUBERNETES_API: Final = Subject("kubernetes")
# The kind of subject of the scheduler and of the controller manager.
CONTROLLER: Final = "controller"
# Above this share, "most" requests fail.
MOST: Final = 0.5

Interval = tuple[float, float]


class Requests(StrEnum):
    """The requests that a disruption affects."""

    ALL = "requests"
    WRITES = "writes"
    READS = "reads"
    LOGINS = "logins"
    LEASE_GRANTS = "lease requests"
    WATCHES = "watches"
    LEASES = "leases"  # those in etcd that clients were renewing
    LEADERSHIP = "leadership"  # the Lease of a controller


class Harm(StrEnum):
    """What became of the requests."""

    SLOW = "slow"
    STALLED = "stalled"  # none completed, but for less time than a client waits
    PARTLY_FAILING = "partly failing"
    FAILING = "failing"
    UNOBSERVED = "not observed"


class Witness(StrEnum):
    """The measurement that shows a disruption."""

    STATUS = "status"  # the members' status, which includes the agent's own reads
    READS = "reads"  # the duration of the agent's own reads
    DISK = "disk"  # the fsyncs that a write must wait for
    ALARM = "alarm"
    COUNTERS = "counters"  # the server's own counts and timings of what it answered
    PENDING = "pending"  # writes wait, and none is applied
    MEMBERS = "members"  # the disruptions of the members that an API server uses
    CONNECTIONS = "connections"  # an API server has not reconnected to its member
    READINESS = "readiness"  # an API server is down, or unready while none of its writes arrives
    API_SERVERS = "API servers"  # the disruptions of all of them
    LEASE = "lease"
    AGENT = "agent"  # it did not run


class Disruption(Struct, frozen=True, omit_defaults=True):
    """One interval, as one witness saw it. Those of different witnesses may overlap.

    ``name``: what people call the affected member, API server or controller.
    ``until``: its end, or while it is ``ongoing`` the time of its latest evidence.
    ``reason``: a member's condition, an alarm, or a gRPC code.
    ``share``: of the requests that failed. ``latency``: the seconds that a request took at least.
    Both are averages over the interval. ``count``: of the leases that expired.
    """

    affected: Subject
    requests: Requests
    harm: Harm
    witness: Witness
    began: float
    until: float
    name: str = ""
    ongoing: bool = True
    reason: str = ""
    share: float = 0.0
    latency: float = 0.0
    count: float = 0.0

    @property
    def series(self) -> tuple[Subject, Requests, Witness]:
        """Return what consecutive intervals of one measurement have in common."""
        return self.affected, self.requests, self.witness

    @property
    def key(self) -> tuple[float, Subject, Requests, Witness]:
        """Identify the disruption, while its end and its figures still change."""
        return self.began, *self.series

    @property
    def seconds(self) -> float:
        return self.until - self.began

    @property
    def is_of_all(self) -> bool:
        """Return whether it affects etcd or Kubernetes as a whole."""
        return self.affected in (CLUSTER, KUBERNETES_API)

    @property
    def stops_writes(self) -> bool:
        return self.harm is Harm.FAILING and self.requests in (Requests.ALL, Requests.WRITES)

    @property
    def blocks_writes(self) -> bool:
        """Return whether no write completes, however briefly."""
        return self.stops_writes or (self.harm, self.requests) == (Harm.STALLED, Requests.ALL)

    @property
    def is_outage(self) -> bool:
        return self.is_of_all and self.stops_writes

    @property
    def fails_most(self) -> bool:
        return self.harm is Harm.FAILING or (self.harm is Harm.PARTLY_FAILING and self.share > MOST)

    @property
    def hides_a_member(self) -> bool:
        """Return whether it may have served unseen. Other gaps only await a diagnosis."""
        return self.harm is Harm.UNOBSERVED and self.reason == Condition.UNREACHABLE

    @property
    def ended_a_controller(self) -> bool:
        return self.affected.kind == CONTROLLER and self.harm is Harm.FAILING

    @property
    def awaits_a_controller(self) -> bool:
        """Return whether it is not known yet if this controller has kept its leadership."""
        return self.affected.kind == CONTROLLER and self.harm is Harm.STALLED and self.ongoing

    @property
    def is_notable(self) -> bool:
        """Return False for what polls cannot tell from chance, or what was only a suspicion."""
        if self.harm is Harm.FAILING:
            return True
        shortest = 2.0 if self.harm is Harm.UNOBSERVED else 1.0
        return self.seconds >= shortest and self.affected.kind != CONTROLLER


class ServiceRecord(Struct, frozen=True, omit_defaults=True):
    """The disruptions of one cluster, oldest first.

    ``spans``: the times that the record covers. Outside of them, nothing is known. An agent's own
    record has one span, and only its recent disruptions; the history has all.
    """

    spans: tuple[Interval, ...] = ()
    disruptions: tuple[Disruption, ...] = ()

    @classmethod
    def joined(cls, records: Iterable["ServiceRecord"]) -> "ServiceRecord":
        """Return one record of several, such as that in the history and that in memory.

        Only the newest can know what goes on. An agent that was killed has left the others.
        """
        *older, newest = sorted(records, key=lambda one: one.until) or [cls()]
        spans = united(span for one in (*older, newest) for span in one.spans)
        ended = (replace(d, ongoing=False) for one in older for d in one.disruptions)
        return cls(tuple(spans), merge(ended, newest.disruptions))

    def updated(self, newer: "ServiceRecord") -> "ServiceRecord":
        """Return the record with a newer part, which has only what has changed."""
        spans = united((*self.spans, *newer.spans))
        return ServiceRecord(tuple(spans), merge(self.disruptions, newer.disruptions))

    @property
    def began(self) -> float:
        return self.spans[0][0] if self.spans else inf

    @property
    def until(self) -> float:
        return self.spans[-1][1] if self.spans else -inf

    @property
    def ongoing(self) -> list[Disruption]:
        return [one for one in self.disruptions if one.ongoing]

    @property
    def absences(self) -> list[Interval]:
        """Return the times after the start of the record in which the agent did not run."""
        gaps = (one for one in self.disruptions if one.witness is Witness.AGENT)
        noted = (one for one in gaps if one.affected == CLUSTER and one.is_notable)
        between = ((before[1], after[0]) for before, after in pairwise(self.spans))
        return united((*((one.began, one.until) for one in noted), *between))

    def during(self, begin: float, end: float = inf) -> tuple[Disruption, ...]:
        """Return the disruptions that overlap a period, each with its own start and end."""
        return tuple(
            one
            for one in self.disruptions
            if one.began <= end and (one.ongoing or one.until >= begin)
        )


def merge(*versions: Iterable[Disruption]) -> tuple[Disruption, ...]:
    """Return each disruption once, oldest first. Of two versions, the later argument's counts."""
    by_key = {one.key: one for version in versions for one in version}
    return tuple(sorted(by_key.values(), key=lambda one: one.key))


def united(intervals: Iterable[Interval], gap: float = 0.0) -> list[Interval]:
    """Join the intervals that overlap, or that are at most ``gap`` seconds apart."""
    result: list[Interval] = []
    for begin, end in sorted(intervals):
        if result and begin <= result[-1][1] + gap:
            result[-1] = result[-1][0], max(result[-1][1], end)
        else:
            result.append((begin, end))
    return result
