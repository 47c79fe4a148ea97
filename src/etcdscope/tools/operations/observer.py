"""Observes a cluster anew for each decision: the agent's window may be seconds old."""

import asyncio
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from etcdscope.agent.sources.discover import normalise_url, shared_urls, usable_urls
from etcdscope.clients.etcd.answers import Status
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.cluster import Alarm, Member
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.reading import CONNECTION_FAILURES, Failure
from etcdscope.model.records import replace
from etcdscope.tools.operations.member_probe import PROBE_SECONDS, MemberProbe, MetricsReader, probe

# A learner serves no linearizable read. Under load, two statuses of one moment differ by less.
LEARNER_LAG_ENTRIES: Final = 1_000
_IS_LEARNER: Final = "is a learner, which does not list the members. Add a voter to --endpoints."
_READS_FAIL: Final = "linearizable reads through it fail"
_ALARM: Final = re.compile(r"(?:memberID:(\d{1,20})\s+)?alarm:(\w+)")


class ClusterObserver:
    """Finds every member from the given endpoints, and reads its state.

    ``metrics_problem``: why the metrics of a running member could not be read the last time.
    ``min_wait_seconds``: raises the limits on how long a member may take to answer.
    """

    def __init__(
        self,
        given: Sequence[str],
        clients: Callable[[str], EtcdClient],
        metrics: MetricsReader,
        min_wait_seconds: float = 0.0,
    ) -> None:
        self._given = self._endpoints = tuple(given)
        self._clients = clients
        self._metrics = metrics
        self._min_wait_seconds = min_wait_seconds
        self.cluster_id = ""
        self._searched: set[Member] = set()
        self._shared: set[str] = set()
        self._answered_at: dict[str, str] = {}  # URL by member id
        self.metrics_problem = ""

    def is_shared(self, endpoint: str) -> bool:
        """Return whether several members advertise the URL. It is only used if it was given."""
        return normalise_url(endpoint) in self._shared

    async def observe(self) -> ClusterState:
        """Errors: EtcdError, if no member answers or the endpoints are of several clusters."""
        probes = await self._probe(self._endpoints)
        members = await self._members(probes)
        self._shared = shared_urls(members)
        asked = {normalise_url(one.endpoint) for one in probes}
        found = {one.status.member_id for one in probes if one.status}
        missing = (m for m in members if m not in self._searched or m.id not in found)
        advertised = (url for member in missing for url in usable_urls(member, self._given))
        probes += await self._probe(url for url in advertised if url not in asked | self._shared)
        self._searched.update(members)
        self._require_one_cluster(probes)
        chosen = {m.id: one for m in members if (one := self._probe_of(m, probes))}
        answering = [one for one in chosen.values() if one.status]
        spare = self._given if len(answering) < len(members) else ()
        self._endpoints = (*(one.endpoint for one in chosen.values()), *spare)
        self.metrics_problem = max((one.metrics.problem for one in answering), default="")
        return state_of(members, chosen)

    async def _probe(self, endpoints: Iterable[str]) -> list[MemberProbe]:
        probes = (
            probe(url, self._clients(url), self._metrics, self._min_wait_seconds)
            for url in dict.fromkeys(endpoints)
        )
        return await asyncio.gather(*probes)

    async def _members(self, probes: Sequence[MemberProbe]) -> tuple[Member, ...]:
        """Return the member list of a member that has caught up, else of any."""
        failure = next((one.error for one in probes if one.error), None)
        for one in sorted((p for p in probes if p.status), key=lambda p: p.error is not None):
            try:
                async with asyncio.timeout(max(PROBE_SECONDS, self._min_wait_seconds)):
                    return (await self._clients(one.endpoint).membership()).list.members
            except EtcdError as error:
                failure = error
                if "not supported for learner" in error.code:
                    failure = EtcdError(error.failure, f"{one.endpoint} {_IS_LEARNER}", error.code)
            except TimeoutError:
                continue
        raise failure or EtcdError(Failure.UNREACHABLE, "no member returns the member list.")

    def _require_one_cluster(self, probes: Sequence[MemberProbe]) -> None:
        for one in probes:
            if one.status is None:
                continue
            self.cluster_id = self.cluster_id or one.status.cluster_id
            if one.status.cluster_id != self.cluster_id:
                clusters = f"cluster {one.status.cluster_id}, not to {self.cluster_id}"
                raise EtcdError(Failure.REJECTED, f"{one.endpoint} belongs to {clusters}.")

    def _probe_of(self, member: Member, probes: Sequence[MemberProbe]) -> MemberProbe | None:
        """Prefer a URL that only this member advertises: another may be a load balancer."""
        own = set(map(normalise_url, member.client_urls)) - self._shared

        def rank(one: MemberProbe) -> tuple[bool, bool]:
            return normalise_url(one.endpoint) not in own, self.is_shared(one.endpoint)

        answers = [one for one in probes if one.status and one.status.member_id == member.id]
        if best := min(answers, key=rank, default=None):
            self._answered_at[member.id] = normalise_url(best.endpoint)
            return best
        known = {*own, self._answered_at.get(member.id)}
        return next(
            (p for p in probes if not p.status and normalise_url(p.endpoint) in known), None
        )


def state_of(members: Sequence[Member], probes: Mapping[str, MemberProbe]) -> ClusterState:
    """Combine the probes, which are keyed by member id."""
    answered = [one.status for one in probes.values() if one.status]
    current = [one.status for one in probes.values() if one.status and not one.error] or answered
    newest = max(current, key=lambda status: (status.raft_term, status.raft_index), default=None)
    compacted = [one.metrics.compacted_revision for one in probes.values()]
    return ClusterState(
        id=newest.cluster_id if newest else "",
        members=tuple(_facts(member, probes.get(member.id), newest) for member in members),
        complete=True,
        leader_id=newest.leader if newest else None,
        alarms=_alarms(current) if current else None,
        revision=min((status.revision for status in current), default=None),
        compacted_revision=max((c for c in compacted if c is not None), default=None),
    )


def _alarms(statuses: Iterable[Status]) -> tuple[Alarm, ...]:
    found = _ALARM.findall(" ".join(text for status in statuses for text in status.errors))
    return tuple(Alarm(kind, f"{int(id_):x}" if id_ else "") for id_, kind in sorted(set(found)))


def _facts(member: Member, one: MemberProbe | None, newest: Status | None) -> MemberFacts:
    facts = MemberFacts(
        id=member.id,
        name=member.name,
        peer_url=next(iter(member.peer_urls), ""),
        is_learner=member.is_learner,
        started=member.started,
    )
    if one is None:
        return replace(facts, problem="no address of its own is known; add one to --endpoints")
    facts = replace(facts, endpoint=one.endpoint, defragmenting=one.metrics.defragmenting)
    if one.status is None or newest is None:
        down = one.error is not None and one.error.failure in CONNECTION_FAILURES
        return replace(facts, up=False if down else None, problem=str(one.error))
    problem, failure = _why_behind(one.status, one.error, newest), one.error and one.error.failure
    return replace(
        facts,
        up=True,
        caught_up=not problem,
        problem=problem,
        read_timed_out=problem == _READS_FAIL and failure is Failure.TIMEOUT,
        version=one.status.version,
        term=one.status.raft_term,
        raft_index=one.status.raft_index,
        db_bytes=one.status.db_bytes,
        db_in_use_bytes=one.status.db_in_use_bytes,
        quota_bytes=one.metrics.quota_bytes or max(one.status.db_quota or 0, 0) or None,
        sending_snapshot=one.metrics.sending_snapshot,
        counts_traffic=one.metrics.counts_traffic,
    )


def _why_behind(status: Status, read_error: EtcdError | None, newest: Status) -> str:
    if not status.leader or status.leader != newest.leader:
        return "it follows another leader" if status.leader else "it has no leader"
    if not status.is_learner:
        return _READS_FAIL if read_error else ""
    lag = newest.raft_index - (status.raft_applied_index or 0)
    return f"it is {lag} entries behind" if lag > LEARNER_LAG_ENTRIES else ""
