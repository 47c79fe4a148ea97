"""Chooses the heartbeat of each member, and knows the reply of a member that has not changed.

A linearizable read succeeds only once a quorum has confirmed the leader, and the member has applied
the log. A term has one leader, so a reply with the same term also confirms the leader and the role.
"""

from collections.abc import Callable
from typing import Protocol

from msgspec import Struct

from etcdscope.agent.sources.members import member_profile
from etcdscope.clients.etcd.answers import ResponseHeader
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.heartbeat import HeartbeatCall, OnReply
from etcdscope.clients.etcd.probe_key import is_permission_error
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import (
    APPLIED_TERM,
    CLUSTER_ID,
    LEADER,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    RAFT_LEAD,
    RAFT_STATE,
    RAFT_TERM,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window


class RepeatedRequest(Protocol):
    """A request such as ``etcd.heartbeat.PrebuiltRequest``."""

    def send(self) -> None: ...

    def cancel(self) -> None: ...


class HeartbeatClient(Protocol):
    """The part of ``EtcdClient`` that is used here."""

    def heartbeat(self, call: HeartbeatCall, on_reply: OnReply) -> RepeatedRequest | None: ...


class ExpectedReply(Struct, frozen=True):
    """The reply of a member that has not changed, and the observations that it confirms."""

    endpoint: str
    call: HeartbeatCall
    identity: tuple[str, str, float]  # cluster, member, term
    confirms: tuple[Observation, ...]

    def matches(self, reply: ResponseHeader) -> bool:
        return (reply.cluster_id, reply.member_id, reply.raft_term) == self.identity

    def reading(self, at: float, took: float) -> Reading:
        observations = self.confirms
        if self.call is not HeartbeatCall.STATUS:
            observations = (*observations, Observation(LINEARIZABLE_SECONDS, took))
        member = self.identity[1]
        return Reading(SourceName.HEARTBEAT, self.endpoint, at, took, member, observations)


class HeartbeatSource:
    """Prepares the heartbeats of one cluster. ``client``: returns the client of an endpoint."""

    def __init__(self, client: Callable[[str], HeartbeatClient]) -> None:
        self._client = client
        self._may_read_keys = True

    def expected(self, window: Window, endpoint: str) -> ExpectedReply | None:
        """Return None if the member is not known to work, or no call can show that it does."""
        member = window.member(window.endpoints.get(endpoint, ""))
        if member is None:
            return None
        from_raft = window.fresh(member.id, RAFT_TERM)
        signals = (RAFT_TERM, RAFT_LEAD, RAFT_STATE) if from_raft else (APPLIED_TERM, LEADER)
        confirms = tuple(
            Observation(s, p.value) for s in signals if (p := window.last(member.id, s))
        )
        term, leader = window.number(member.id, signals[0]), window.string(member.id, signals[1])
        cluster = window.string(member.id, CLUSTER_ID)
        if not (term and leader and cluster):
            return None
        identity = cluster, member.id, term
        if member.is_learner and not window.denies_status(member.id):
            return ExpectedReply(endpoint, HeartbeatCall.STATUS, identity, confirms)
        call = self._linearizable_call(window, endpoint)
        if call is None or window.number(member.id, LINEARIZABLE_OK) != 1:
            return None
        return ExpectedReply(
            endpoint, call, identity, (*confirms, Observation(LINEARIZABLE_OK, 1.0))
        )

    def request(self, expected: ExpectedReply, on_reply: OnReply) -> RepeatedRequest | None:
        """Return None if there is no gRPC connection, as through a pod or the JSON gateway."""
        return self._client(expected.endpoint).heartbeat(expected.call, on_reply)

    def rejected(self, error: EtcdError) -> None:
        """Note why a heartbeat failed. A denied read has no term, so another call must be used."""
        if is_permission_error(error):
            self._may_read_keys = False

    def _linearizable_call(self, window: Window, endpoint: str) -> HeartbeatCall | None:
        if self._may_read_keys:
            return HeartbeatCall.READ
        supported = member_profile(window, endpoint).has_linearizable_list
        return HeartbeatCall.MEMBER_LIST if supported else None
