"""What a simulated member reports about itself."""

from collections.abc import Iterable, Iterator

from tests.simulation.cluster import Counted, SimCluster, SimMember
from tests.virtual_time import T0

from etcdscope.etcd.answers import ResponseHeader, Status
from etcdscope.model import signal
from etcdscope.model.cluster import Role
from etcdscope.model.reading import Observation
from etcdscope.model.source import SourceName

CLUSTER_ID, VERSION = "c1a5c1a5", "3.5.30"
# Elections and membership changes add log entries, but no revisions.
ENTRIES_WITHOUT_REVISION = 10
# Every member has these series. They change only if a scenario sets them.
CONSTANT = dict.fromkeys(
    (
        signal.AUTH_REVISION,
        signal.CLIENT_RECEIVED_BYTES,
        signal.CLIENT_SENT_BYTES,
        signal.COMPACT_REVISION,
        signal.CURRENT_REVISION,
        signal.DEFRAG_INFLIGHT,
        signal.FDS_USED,
        signal.GRPC_HANDLED,
        signal.KEYS,
        signal.LEASES_EXPIRED,
        signal.LEASES_GRANTED,
        signal.LEASES_REVOKED,
        signal.OPEN_READS,
        signal.PUTS,
        signal.SLOW_WATCHERS,
    ),
    0.0,
) | {signal.FDS_LIMIT: 65_536.0, signal.COMPACTION_MS: Counted().histogram()}


def header(m: SimMember) -> ResponseHeader:
    revision = int(m.index_committed) - ENTRIES_WITHOUT_REVISION
    return ResponseHeader(CLUSTER_ID, m.id, revision, m.term)


def status(m: SimMember) -> Status:
    alarms = [f"memberID:{int(who, 16)} alarm:{kind} " for kind, who in m.alarms]
    return Status(
        cluster_id=CLUSTER_ID,
        member_id=m.id,
        revision=header(m).revision,
        version=VERSION,
        db_bytes=int(m.conditions.db),
        db_in_use_bytes=int(m.conditions.in_use),
        leader=m.lead,
        raft_index=int(m.index_committed),
        raft_applied_index=int(m.index_committed - m.conditions.behind),
        raft_term=m.term,
        is_learner=m.learner,
        errors=(*alarms, *([] if m.lead else ["etcdserver: no leader"])),
    )


def raft_status(cluster: SimCluster, m: SimMember) -> Iterator[Observation]:
    yield Observation(signal.RAFT_STATE, m.role.value)
    yield Observation(signal.RAFT_TERM, m.term)
    yield Observation(signal.RAFT_LEAD, m.lead)
    yield Observation(signal.RAFT_COMMIT, int(m.index_committed))
    yield Observation(signal.RAFT_APPLIED, int(m.index_committed - m.conditions.behind))
    yield Observation(signal.FLAGS, tuple(sorted(m.flags.items())))
    if m.role is Role.LEADER:
        yield Observation(signal.LEAD_TRANSFEREE, m.transferee)
        for peer in cluster.listed:
            yield Observation(signal.PROGRESS_MATCH, int(m.match.get(peer.id, 0)), peer.id)
            if peer is not m:
                state = "replicate" if cluster.replicates_to(m, peer) else "probe"
                yield Observation(signal.PROGRESS_STATE, state, peer.id)


def metrics(cluster: SimCluster, m: SimMember) -> Iterator[Observation]:
    counters = m.counters
    pending = min(cluster.writes, 3 if m.disk_hangs else 0 if m.lead else 100)
    yield from (Observation(name, value) for name, value in CONSTANT.items())
    yield Observation(signal.HAS_LEADER, float(bool(m.lead)))
    yield Observation(signal.LEADER_CHANGES, _whole(counters.leader_changes))
    yield Observation(signal.HEARTBEAT_SEND_FAILURES, _whole(counters.late_heartbeats))
    yield Observation(signal.PROPOSALS_PENDING, float(pending))
    yield Observation(signal.PROPOSALS_FAILED, _whole(counters.failed_proposals))
    yield Observation(signal.QUOTA_BYTES, m.conditions.quota)
    yield Observation(signal.WAL_FSYNC, counters.fsyncs.histogram())
    yield Observation(signal.BACKEND_COMMIT, counters.commits.histogram())
    yield Observation(signal.PROCESS_CPU, counters.cpu)
    yield Observation(signal.PROCESS_START, T0 + m.started_at)
    # etcd counts the keepalives of all peers as received from "0".
    yield Observation(signal.PEER_RECEIVED_BYTES, _whole(counters.keepalives), "0")
    if counters.failed_calls:
        method = "etcdserverpb.KV/Txn"
        yield Observation(signal.GRPC_STARTED, _whole(counters.calls), method)
        yield Observation(signal.GRPC_HANDLED, _whole(counters.calls - counters.failed_calls), "OK")
        yield Observation(signal.GRPC_HANDLED, _whole(counters.failed_calls), "Unavailable")
        yield Observation(
            signal.GRPC_ERRORS, _whole(counters.failed_calls), f"{method}/Unavailable"
        )
    for peer in cluster.listed:
        if peer is not m:
            yield from _peer_metrics(m, peer.id)


def _peer_metrics(m: SimMember, peer: str) -> Iterator[Observation]:
    counters = m.counters
    yield Observation(signal.ACTIVE_PEERS, float(m.active.get(peer, False)), peer)
    yield Observation(signal.DISCONNECTED_PEERS, counters.disconnected.get(peer, 0.0), peer)
    yield Observation(signal.PEER_SENT_FAILURES, _whole(counters.unsent.get(peer, 0.0)), peer)
    yield Observation(signal.PEER_SENT_BYTES, _whole(counters.sent.get(peer, 0.0)), peer)
    yield Observation(signal.PEER_RTT, counters.rtts.get(peer, Counted()).histogram(), peer)
    if peer in counters.received:
        yield Observation(signal.PEER_RECEIVED_BYTES, _whole(counters.received[peer]), peer)


def _whole(count: float) -> float:
    return float(int(count))


def with_overrides(
    m: SimMember, source: SourceName, observations: Iterable[Observation], now: float
) -> tuple[Observation, ...]:
    """Replace the values of the signals that the scenario has set."""
    if not (m.overrides or m.growing):
        return tuple(observations)
    values = m.overrides | {key: _whole(counter.at(now)) for key, counter in m.growing.items()}
    own = {key: value for key, value in values.items() if key[0].read_by is source}
    kept = (one for one in observations if (one.signal, one.key) not in own)
    return (*kept, *(Observation(name, value, key) for (name, key), value in own.items()))
