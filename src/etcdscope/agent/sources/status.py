"""Reads Maintenance.Status."""

from collections.abc import Callable, Iterator, Sequence
from typing import Protocol

from etcdscope.agent.sources.backoff import Backoff
from etcdscope.agent.sources.poll import Poll
from etcdscope.clients.etcd.answers import Membership, ResponseHeader, Status, hex_id
from etcdscope.clients.etcd.errors import EtcdError, PasswordWithheldError
from etcdscope.clients.etcd.probe_key import PROBE_KEY, is_permission_error
from etcdscope.core.detect.facts.out_of_reach import is_out_of_reach
from etcdscope.model.cluster import Alarm
from etcdscope.model.knowledge.version import DEFAULT_QUOTA_BYTES
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import CONNECTION_FAILURES, Failure, Observation, Reading, TargetHealth
from etcdscope.model.signal import (
    ALARMS,
    APPLIED_INDEX,
    APPLIED_TERM,
    CLUSTER_ID,
    COMMITTED_INDEX,
    DB_BYTES,
    DB_IN_USE_BYTES,
    DOWNGRADE_TARGET,
    IS_LEARNER,
    LEADER,
    PASSWORD_WITHHELD,
    QUOTA_BYTES,
    REVISION,
    STATUS_DENIED,
    STATUS_ERRORS,
    STATUS_SECONDS,
    VERSION,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.timeseries.window import Window


class StatusReader(Protocol):
    """The part of ``EtcdClient`` that is used here. Errors: EtcdError."""

    async def status(self) -> Status: ...

    async def membership(self, linearizable: bool = False) -> Membership: ...

    async def get(self, key: bytes, *, serializable: bool = False) -> ResponseHeader: ...


# Every member is polled twice a second, so that an unresponsive one is detected quickly. If the
# raft status source does that, Status is needed only for sizes, indexes and alarms.
WITHOUT_RAFT_STATUS = Schedule(interval=0.5, timeout=1.0)
WITH_RAFT_STATUS = Schedule(interval=2.0, timeout=1.0, fast_interval=0.5)


class StatusSource:
    """Reads Maintenance.Status from one member.

    Some releases answer it only to root. The header of another call then shows that the member
    responds, with its ids and its term, and other sources provide the rest.

    ``client``: returns the client of an endpoint.
    ``raft_status_available``: returns whether the raft status source is polling every member, which
        allows a longer interval here.

    Returns: a Reading with indexes in entries and sizes in bytes.
    Errors: never raised; a failure becomes a failed reading.
    """

    name = SourceName.STATUS

    def __init__(
        self,
        client: Callable[[str], StatusReader],
        raft_status_available: Callable[[], bool] = lambda: False,
    ) -> None:
        self._client = client
        self._raft_status_available = raft_status_available
        self._status_backoff = Backoff(is_permission_error)
        self._header_backoff = Backoff(is_permission_error)

    @property
    def schedule(self) -> Schedule:
        return WITH_RAFT_STATUS if self._raft_status_available() else WITHOUT_RAFT_STATUS

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        try:
            with self._status_backoff.attempt(endpoint, at):
                status = await self._client(endpoint).status()
        except PasswordWithheldError as error:
            return poll.failed(error, [Observation(PASSWORD_WITHHELD, error.why)])
        except EtcdError as error:
            if is_permission_error(error):
                return await self._read_header(endpoint, at + poll.seconds, error)
            return poll.failed(error)
        duration = Observation(STATUS_SECONDS, poll.seconds)
        return poll.result((*parse(status), duration), status.member_id)

    async def _read_header(self, endpoint: str, at: float, denial: EtcdError) -> Reading:
        poll = Poll(self.name, endpoint, at)
        denied = Observation(STATUS_DENIED, denial.failure.value)
        try:
            with self._header_backoff.attempt(endpoint, at):
                header = await _any_header(self._client(endpoint))
        except EtcdError as error:
            return poll.failed(error, [denied])
        observations = (
            denied,
            Observation(CLUSTER_ID, header.cluster_id),
            Observation(APPLIED_TERM, header.raft_term),
            Observation(STATUS_SECONDS, poll.seconds),
        )
        return poll.result(observations, header.member_id)

    def leave(self, endpoint: str) -> None:
        self._status_backoff.forget(endpoint)
        self._header_backoff.forget(endpoint)


async def _any_header(client: StatusReader) -> ResponseHeader:
    """The member list needs no role and no quorum, but a learner does not serve it."""
    try:
        return (await client.membership()).header
    except EtcdError as error:
        if error.failure is not Failure.UNSUPPORTED:
            raise
    return await client.get(PROBE_KEY, serializable=True)


def raft_status_works(window: Window) -> bool:
    """Return whether /debug/vars shows the liveness of every polled member."""
    statuses = [target for target in window.targets.values() if target.source is SourceName.STATUS]
    polled = {status.member for status in statuses}
    others = (m for m in window.members if m.started and m.id not in polled)
    if not all(is_out_of_reach(window, member.id) for member in others):
        return False  # its first polls are under way, and may find no /debug/vars
    return bool(statuses) and all(
        _shows_liveness(window.targets.get((SourceName.RAFTVARS, status.endpoint)), status)
        for status in statuses
    )


def _shows_liveness(raft: TargetHealth | None, status: TargetHealth) -> bool:
    """Return whether /debug/vars responds, or has failed together with the whole member."""
    if raft is None or raft.failure is None:
        return raft is not None
    has_worked = raft.last_ok is not None and (status.last_ok or 0.0) < raft.since
    return raft.failure in CONNECTION_FAILURES and (has_worked or status.failure is not None)


def parse(status: Status) -> Iterator[Observation]:
    """Yield the observations in a Status. Zero is a value; None means that etcd lacks the field."""
    yield Observation(CLUSTER_ID, status.cluster_id)
    yield Observation(VERSION, status.version)
    yield Observation(LEADER, status.leader)
    yield Observation(APPLIED_TERM, status.raft_term)
    yield Observation(COMMITTED_INDEX, status.raft_index)
    yield Observation(REVISION, status.revision)
    yield Observation(DB_BYTES, status.db_bytes)
    yield Observation(IS_LEARNER, float(status.is_learner))
    yield Observation(STATUS_ERRORS, status.errors)
    yield Observation(ALARMS, parse_alarms(status.errors))
    if status.downgrade_to:
        yield Observation(DOWNGRADE_TARGET, status.downgrade_to)
    if status.password_withheld:
        yield Observation(PASSWORD_WITHHELD, status.password_withheld)
    for signal, value in (
        (APPLIED_INDEX, status.raft_applied_index),
        (DB_IN_USE_BYTES, status.db_in_use_bytes),
        # etcd 3.6.0 to 3.6.5 report the flag as it is, where 0 stands for the default.
        (QUOTA_BYTES, DEFAULT_QUOTA_BYTES if status.db_quota == 0 else status.db_quota),
    ):
        if value is not None:
            yield Observation(signal, value)


def parse_alarms(errors: Sequence[str]) -> tuple[Alarm, ...]:
    """Parse the alarms in Status.errors, such as ``memberID:4029825426299138825 alarm:NOSPACE``.

    etcd 3.4 to 3.6 all report alarms there. AlarmList has no more information and is a raft
    proposal, so it writes to the log and hangs without a quorum.
    """
    entries = [dict(word.split(":", 1) for word in text.split() if ":" in word) for text in errors]
    return tuple(
        Alarm(fields["alarm"], hex_id(member))
        for fields in entries
        if fields.get("alarm") and (member := parse_uint(fields.get("memberID", "0"))) is not None
    )
