"""What only the scrapes of all members together show: who leads, and who is a member."""

from collections.abc import Iterator, Sequence

from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    COMMITTED_INDEX,
    HAS_LEADER,
    IS_LEADER,
    IS_LEARNER,
    MEMBER_LIST,
    RAFT_LEAD,
    RAFT_STATE,
    SCRAPE_INTERVAL,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.sources.prometheus.clusters import ScrapedCluster
from etcdscope.sources.prometheus.membership import Removals


class ClusterTracker:
    """Takes the readings of a cluster in order, and adds what follows from the earlier ones.

    Its metrics say whether a member leads and whether it has a leader, but not which one. While a
    member that called itself leader did not take that back, the others follow it.
    """

    def __init__(self, cluster: ScrapedCluster) -> None:
        self._began = 0.0  # the first scrape, after the start or a pause of Prometheus
        self._ids: dict[str, str] = {}
        self._newest = 0.0
        self._names: dict[str, str] = {}
        self._unscraped: dict[str, Member] = {}
        self._removals = Removals()
        self._learners: frozenset[str] = frozenset()
        self._lead = ""
        self._lead_index = 0.0
        self._interval = 0.0
        self._listed = MemberList(())
        self.follow(cluster)

    def follow(self, cluster: ScrapedCluster) -> None:
        """Take new targets of the cluster."""
        self._names |= cluster.names()
        # A target had several ids if the member was replaced: the first reading says which.
        known = {t.instance: next(iter(t.ids)) for t in cluster.targets if len(t.ids) == 1}
        # Until then such a target still counts, as the one of its ids that is not removed.
        self._candidates = {t.instance: sorted(t.ids) for t in cluster.targets if len(t.ids) > 1}
        self._ids = known | self._ids
        self._unscraped |= {ident: Member(ident, ident) for ident in cluster.unscraped}

    def expect(self, readings: Sequence[Reading], interval: float) -> None:
        """Look ahead at the first scrapes, so that the first member list is right."""
        self._began = self._newest = readings[0].at
        for reading in readings:
            if reading.at < self._began + 2 * interval:
                self._removals.scraped(reading.member or self._ids.get(reading.endpoint, ""))
            if not self._removals.has_evidence and _number(reading, IS_LEADER):
                self._removals.led(reading, interval)
        self._unscraped |= {ident: Member(ident, ident) for ident in self._removals.contacted}

    def is_complete(self, now: float, interval: float) -> bool:
        """Return whether all targets had their turn. The interval may be known only by now."""
        return now >= self._began + interval

    def add(self, reading: Reading, interval: float) -> Iterator[Reading]:
        """Yield the reading, after a new member list if the membership is another one.

        ``interval``: seconds between two scrapes, which detectors must know.
        """
        if interval != self._interval:
            self._interval = interval
            yield _ours(reading, Observation(SCRAPE_INTERVAL, interval))
        if reading.source is SourceName.PROMETHEUS:
            yield reading
            return
        member = reading.member
        if member:
            self._ids[reading.endpoint] = member
            learns = _number(reading, IS_LEARNER) == 1
            self._learners = self._learners | {member} if learns else self._learners - {member}
        self._note(reading)
        if (listed := self._members()) != self._listed:
            self._listed = listed
            yield _ours(reading, Observation(MEMBER_LIST, listed))
        if reading.failure is None:
            yield replace(reading, observations=(*reading.observations, *self._roles(reading)))
        else:
            if self._ids.get(reading.endpoint) == self._lead:
                self._lead_index = 0.0
            yield replace(reading, member=self._ids.get(reading.endpoint, ""))

    def _note(self, reading: Reading) -> None:
        if reading.at - self._newest > 2 * self._interval:
            self._began = reading.at
        self._newest = max(self._newest, reading.at)
        if _number(reading, IS_LEADER):
            self._removals.led(reading, self._interval)
        self._removals.scraped(self._ids.get(reading.endpoint, ""))

    def _members(self) -> MemberList:
        unread = {
            at: min(ids, key=self._removals.was_removed) for at, ids in self._candidates.items()
        }
        known = {
            ident: Member(ident, self._names.get(at, at), is_learner=ident in self._learners)
            for at, ident in sorted((unread | self._ids).items())
        }
        every = (*known.values(), *(m for m in self._unscraped.values() if m.id not in known))
        return MemberList(tuple(m for m in every if not self._removals.was_removed(m.id)))

    def _roles(self, reading: Reading) -> Iterator[Observation]:
        leads, has = _number(reading, IS_LEADER), _number(reading, HAS_LEADER)
        if leads is None or has is None:
            return
        yield Observation(RAFT_STATE, "leader" if leads else "follower")
        index, same = _number(reading, COMMITTED_INDEX) or 0.0, self._lead == reading.member
        # A leader whose disk hangs goes on calling itself leader, at an old index.
        if leads and (same or index >= self._lead_index):
            self._lead, self._lead_index = reading.member, index
        elif same:
            self._lead, self._lead_index = "", 0.0
        if not has or self._lead:
            yield Observation(RAFT_LEAD, self._lead if has else "")


def _ours(beside: Reading, *seen: Observation) -> Reading:
    return Reading(SourceName.PROMETHEUS, "", beside.at, beside.took, observations=seen)


def _number(reading: Reading, signal: Signal) -> float | None:
    value = next((o.value for o in reading.observations if o.signal is signal), None)
    return value if isinstance(value, float) else None
