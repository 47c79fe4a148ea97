"""The present state of one member, as a row of the verdict."""

from collections.abc import Iterable, Mapping
from functools import partial
from math import isfinite

from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.out_of_reach import is_out_of_reach, peer_connections
from etcdscope.core.detect.facts.round_trips import peer_rtt
from etcdscope.core.detect.status.direct import is_freeze_proven
from etcdscope.core.detect.status.members import status
from etcdscope.core.diagnose.causes import ABSENT, CRASHED
from etcdscope.model.cluster import Member, Role
from etcdscope.model.incident import (
    Incident,
    MemberState,
)
from etcdscope.model.signal import (
    APPLIED_INDEX,
    APPLIED_TERM,
    BACKEND_COMMIT,
    COMMITTED_INDEX,
    DB_BYTES,
    DB_IN_USE_BYTES,
    IS_LEADER,
    LEADER,
    LINEARIZABLE_OK,
    QUOTA_BYTES,
    RAFT_STATE,
    RAFT_STATUS_SECONDS,
    RAFT_TERM,
    SERIALIZABLE_SECONDS,
    STATUS_SECONDS,
    VERSION,
    WAL_FSYNC,
    Signal,
)
from etcdscope.model.source import FAST_POLL_SOURCES, SourceName
from etcdscope.model.status import Condition, Indication, MemberStatus
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import POD_POLL_STALE_SECONDS, Window, cached_per_window

_ROLES = frozenset(role.value for role in Role)


@cached_per_window
def member_state(window: Window, member: Member) -> MemberState:
    """Return the present state of one member."""
    number = partial(_integer, window, member.id)
    committed, applied = number(COMMITTED_INDEX), number(APPLIED_INDEX)
    fsync = Measurements(window, member.id).quantile(WAL_FSYNC, 0.99, over=15.0)
    commit = Measurements(window, member.id).quantile(BACKEND_COMMIT, 0.99, over=15.0)
    one = status(window, member.id)
    reachable = one.responds
    only_silent = one.condition is Condition.FROZEN and not is_freeze_proven(window, member.id)
    term = number(RAFT_TERM)
    return MemberState(
        id=member.id,
        name=member.label,
        endpoint=window.polled_url(member.id),
        role=role(window, member.id) if reachable else Role.UNKNOWN,
        is_learner=member.is_learner,
        reachable=reachable,
        version=window.string(member.id, VERSION, within=900.0),
        term=term if term is not None else number(APPLIED_TERM),
        committed_index=committed,
        applied_index=applied,
        lag_entries=_lag(window, member.id),
        db_bytes=number(DB_BYTES),
        db_in_use_bytes=number(DB_IN_USE_BYTES),
        quota_bytes=number(QUOTA_BYTES),
        answer_seconds=_response_time(window, member.id),
        fsync_p99=fsync.value if fsync else None,
        commit_p99=commit.value if commit else None,
        peer_rtt=peer_rtt(window, leader(window), member.id),
        why_not="" if reachable else _unreachable_reason(window, member),
        seen_by_peers=one.indication is Indication.SEEN_BY_PEERS and not window.interval,
        condition=(Condition.SILENT if only_silent else one.condition).value,
        condition_since=one.since,
        serves=one.service.value,
        mark=window.roster()[member.id].mark,
    )


def statuses_of(incidents: Iterable[Incident]) -> Mapping[str, MemberStatus]:
    """Return what open incidents remember of missing members, as after a restart of the agent."""
    return {
        member: MemberStatus(
            condition=Condition.DOWN if incident.cause in CRASHED else Condition.FROZEN,
            since=incident.since,
            stale=True,
        )
        for incident in incidents
        if incident.cause in ABSENT and not incident.recovering
        for member in (incident.subject.name, *incident.failed_together)
    }


def _lag(window: Window, member: str) -> int | None:
    """Return by how many entries the member was behind the others when it was polled.

    Members are polled at different times, so entries committed in between do not count as lag.
    """
    committed = _integer(window, member, COMMITTED_INDEX)
    if committed is None or window.interval:  # scrapes are many seconds apart
        return None
    if member == leader(window):
        return 0
    polled_at = window.columns(member, COMMITTED_INDEX).newest.at
    highest = float(committed)
    for other in window.members:
        if window.fresh(other.id, COMMITTED_INDEX):
            samples = window.samples(other.id, COMMITTED_INDEX, over=POD_POLL_STALE_SECONDS)
            nearest = [sample for sample in samples if sample.at <= polled_at][-1:] or samples[:1]
            highest = max(
                [highest, *(sample.value for sample in nearest if isfinite(sample.value))]
            )
    return int(highest) - committed


def role(window: Window, member: str) -> Role:
    """Return the member's raft role, from Status or the metrics if /debug/vars is unavailable."""
    raft_state = window.string(member, RAFT_STATE)
    if raft_state:
        return Role(raft_state) if raft_state in _ROLES else Role.UNKNOWN
    leader_id = window.string(member, LEADER)
    if leader_id is None:
        return (
            _role_without_status(window, member) if window.denies_status(member) else Role.UNKNOWN
        )
    return Role.LEADER if leader_id == member else Role.FOLLOWER


def _role_without_status(window: Window, member: str) -> Role:
    if (leader_id := leader(window)) and window.number(member, LINEARIZABLE_OK) == 1:
        return Role.LEADER if leader_id == member else Role.FOLLOWER
    if (leads := window.number(member, IS_LEADER)) is None:
        return Role.UNKNOWN
    return Role.LEADER if leads else Role.FOLLOWER


def _response_time(window: Window, member: str) -> float | None:
    """Return the shortest recent response time, since a first call also connects.

    Return None for a member that is polled through its pod, where etcdctl's start-up dominates.
    """
    if window.through_pod(member):
        return None
    return min(
        (
            t
            for s in (STATUS_SECONDS, RAFT_STATUS_SECONDS, SERIALIZABLE_SECONDS)
            for t in window.numbers(member, s, over=3.0)
        ),
        default=None,
    )


def _integer(window: Window, member: str, signal: Signal) -> int | None:
    value = window.number(member, signal)
    return int(value) if value is not None and isfinite(value) else None


def _unreachable_reason(window: Window, member: Member) -> str:
    if status(window, member.id).condition is Condition.NEVER_STARTED:
        return "has never started"
    if is_out_of_reach(window, member.id):
        peers = peer_connections(window, member.id).reached
        return "not reachable from here" + (
            f"; connected to {window.labels(peers)}" if peers else ""
        )
    targets = window.targets_of(member.id)
    for source in (*FAST_POLL_SOURCES, SourceName.PROBE, SourceName.METRICS):
        if (target := targets.get(source)) and target.failure:
            return target.detail or str(target.failure)
    return "no answer"
