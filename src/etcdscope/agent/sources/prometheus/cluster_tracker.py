"""Infers the leader and the member list from the scrapes of all members.

A reading holds the values of one scrape of one member, in the form that the detectors use.
"""

from collections.abc import Iterator, Sequence

from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
from etcdscope.agent.sources.prometheus.membership import RemovalTracker
from etcdscope.agent.sources.prometheus.scrapes import same_start
from etcdscope.model.cluster import UNKNOWN_ID_PREFIX, Member, MemberList
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    CLIENT_SENT_BYTES,
    COMMITTED_INDEX,
    HAS_LEADER,
    IS_LEADER,
    IS_LEARNER,
    MEMBER_LIST,
    PEER_SENT_BYTES,
    PEER_SENT_FAILURES,
    PROCESS_START,
    RAFT_LEAD,
    RAFT_STATE,
    SCRAPE_INTERVAL,
    Signal,
)
from etcdscope.model.source import SourceName

_OF_PEERS = (ACTIVE_PEERS, PEER_SENT_BYTES, PEER_SENT_FAILURES)


class ClusterTracker:
    """Processes a cluster's readings in order, and adds the inferred leader and member list.

    A member's metrics show whether it is the leader and whether it has one, but not the leader's
    id. Followers are assumed to follow the member that last reported being leader, until it reports
    otherwise.
    """

    def __init__(self, cluster: ScrapedCluster) -> None:
        # The time of the first scrape since startup, or since a gap in the scrapes.
        self._first_scrape_at = 0.0
        self._ids: dict[str, str] = {}
        self._reported: dict[str, str] = {}  # the ids that scrapes had, by instance
        self._starts: dict[str, Observation] = {}
        self._start_with_peers: dict[str, float | None] = {}  # by instance
        self._has_traffic = False  # whether the series that show a removal are kept
        self._last_scrape_at = 0.0
        self._names: dict[str, str] = {}
        self._unscraped: dict[str, Member] = {}
        self._removals = RemovalTracker()
        self._learners: frozenset[str] = frozenset()
        self._leader = ""
        self._leader_index = 0.0
        self._interval = 0.0
        self._member_list = MemberList(())
        self.follow(cluster)

    def follow(self, cluster: ScrapedCluster) -> None:
        """Update the cluster's targets."""
        self._names |= cluster.names()
        # A target has several ids if its member was replaced. Its first reading has the right one.
        known = {t.instance: next(iter(t.ids)) for t in cluster.targets if len(t.ids) == 1}
        # Until that reading, the target counts as a member under an id that was not removed.
        self._candidates = {t.instance: sorted(t.ids) for t in cluster.targets if len(t.ids) > 1}
        for target in cluster.targets:
            if not target.ids:
                known[target.instance] = UNKNOWN_ID_PREFIX + target.instance
        if not self._has_traffic and any(target.peers for target in cluster.targets):
            # The scrapes cannot show a removal, so the discovered peers decide.
            instances = {target.instance for target in cluster.targets}
            self._reported = {i: m for i, m in self._reported.items() if i in instances}
            self._ids, self._unscraped = {}, {}
        self._ids |= known | self._reported
        self._unscraped |= {
            member_id: Member(member_id, member_id) for member_id in cluster.unscraped
        }

    def expect(self, readings: Sequence[Reading], interval: float) -> None:
        """Look ahead at the first scrapes, so that the initial member list is correct."""
        self._first_scrape_at = self._last_scrape_at = readings[0].at
        for reading in readings:
            if reading.at < self._first_scrape_at + 2 * interval:
                self._removals.record_scrape(reading.member or self._ids.get(reading.endpoint, ""))
            if not self._removals.has_evidence and self._shows_removals(reading):
                self._removals.record_leader_scrape(self._identified(reading), interval)
        self._unscraped |= {
            member_id: Member(member_id, member_id) for member_id in self._removals.contacted
        }

    def is_complete(self, now: float, interval: float) -> bool:
        """Return whether a full scrape interval has passed, so that every target was scraped.

        The interval is a parameter because it may not have been known at the last reading.
        """
        return now >= self._first_scrape_at + interval

    def add(self, reading: Reading, interval: float) -> Iterator[Reading]:
        """Yield the reading, preceded by a new member list if the membership has changed.

        ``interval`` is the scrape interval in seconds, which is passed on to the detectors.
        """
        if interval != self._interval:
            self._interval = interval
            yield _derived_reading(reading, Observation(SCRAPE_INTERVAL, interval))
        if reading.source is SourceName.PROMETHEUS:
            yield reading
            return
        if reading.member:
            self._record_id(reading.endpoint, reading.member)
        reading = self._with_steady_start(self._identified(reading))
        member = reading.member
        if member and not reading.failure:
            is_learner = _number(reading, IS_LEARNER) == 1
            self._learners = self._learners | {member} if is_learner else self._learners - {member}
        self._record_scrape(reading)
        if (member_list := self._members()) != self._member_list:
            self._member_list = member_list
            yield _derived_reading(reading, Observation(MEMBER_LIST, member_list))
        if reading.failure is None:
            yield replace(reading, observations=(*reading.observations, *self._roles(reading)))
        else:
            if self._ids.get(reading.endpoint) == self._leader:
                self._leader_index = 0.0
                self._removals.record_lost_leader()
            yield reading

    def _record_id(self, instance: str, member: str) -> None:
        """Only the ids that are listed without a target can outlive their target's next id."""
        former = {self._ids.get(instance, ""), *self._candidates.get(instance, ())} - {member}
        self._ids[instance] = self._reported[instance] = member
        for old in former.intersection(self._unscraped).difference(self._ids.values()):
            self._removals.record_replacement(old)
        if self._leader in former:
            self._removals.record_lost_leader()

    def _identified(self, reading: Reading) -> Reading:
        if reading.member:
            return reading
        return replace(reading, member=self._ids.get(reading.endpoint, ""))

    def _with_steady_start(self, reading: Reading) -> Reading:
        """Give all scrapes of a process exactly the same start time, since detectors count them."""
        start = next((o for o in reading.observations if o.signal is PROCESS_START), None)
        if start is None:
            return reading
        known = self._starts.get(reading.endpoint, start)
        if known.value == start.value or not same_start(known.value, start.value):
            self._starts[reading.endpoint] = start
            return reading
        observations = tuple(known if o is start else o for o in reading.observations)
        return replace(reading, observations=observations)

    def _shows_removals(self, reading: Reading) -> bool:
        """Return whether this is a leader's scrape whose traffic can be matched to the members."""
        if not _number(reading, IS_LEADER):
            return False
        if any(member.startswith(UNKNOWN_ID_PREFIX) for member in self._ids.values()):
            return False
        self._has_traffic |= _number(reading, PEER_SENT_BYTES) is not None
        # A member without peers has no such series, but it has the one for its clients.
        return self._has_traffic or _number(reading, CLIENT_SENT_BYTES) is not None

    def _record_scrape(self, reading: Reading) -> None:
        if reading.at - self._last_scrape_at > 2 * self._interval:
            self._first_scrape_at = reading.at
        self._last_scrape_at = max(self._last_scrape_at, reading.at)
        if shows_removals := self._shows_removals(reading):
            self._removals.record_leader_scrape(reading, self._interval)
        self._removals.record_scrape(self._ids.get(reading.endpoint, ""))
        if reading.failure is None:
            if any(one.signal in _OF_PEERS for one in reading.observations):
                self._start_with_peers[reading.endpoint] = _number(reading, PROCESS_START)
            is_alone = shows_removals and self._started_alone(reading)
            listed = (member.id for member in self._member_list.members)
            self._removals.record_response(reading, listed, is_alone=is_alone)

    def _started_alone(self, reading: Reading) -> bool:
        """Return whether this process has never had the series of a peer.

        A keep list may be the reason, if other members were scraped and none had them.
        """
        is_known = self._has_traffic or set(self._reported.values()) <= {reading.member}
        started = _number(reading, PROCESS_START)
        return is_known and started not in (None, self._start_with_peers.get(reading.endpoint))

    def _members(self) -> MemberList:
        assumed_ids = {
            instance: min(ids, key=self._removals.was_removed)
            for instance, ids in self._candidates.items()
        }
        known = {
            member_id: Member(
                member_id,
                self._names.get(instance, instance),
                is_learner=member_id in self._learners,
            )
            for instance, member_id in sorted((assumed_ids | self._ids).items())
        }
        members = (*known.values(), *(m for m in self._unscraped.values() if m.id not in known))
        return MemberList(tuple(m for m in members if not self._removals.was_removed(m.id)))

    def _roles(self, reading: Reading) -> Iterator[Observation]:
        is_leader, has_leader = _number(reading, IS_LEADER), _number(reading, HAS_LEADER)
        if is_leader is None or has_leader is None:
            if (
                reading.failure is None and self._leader == reading.member
            ):  # it may have stepped down
                self._leader, self._leader_index = "", 0.0
            return
        yield Observation(RAFT_STATE, "leader" if is_leader else "follower")
        index, was_leader = _number(reading, COMMITTED_INDEX) or 0.0, self._leader == reading.member
        # A deposed leader with a hung disk still reports being leader, but with an old index.
        if is_leader and (was_leader or index >= self._leader_index):
            self._leader, self._leader_index = reading.member, index
        elif was_leader:
            self._leader, self._leader_index = "", 0.0
        if not has_leader or self._leader:
            yield Observation(RAFT_LEAD, self._leader if has_leader else "")


def _derived_reading(original: Reading, *observations: Observation) -> Reading:
    return Reading(SourceName.PROMETHEUS, "", original.at, original.took, observations=observations)


def _number(reading: Reading, signal: Signal) -> float | None:
    value = next((o.value for o in reading.observations if o.signal is signal), None)
    return value if isinstance(value, float) else None
