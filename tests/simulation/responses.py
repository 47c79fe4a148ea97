"""What a simulated member reports about itself."""

from collections.abc import Iterator, Sequence

from tests.simulation.cluster import DEFAULT_QUOTA_BYTES, Counted, SimCluster, SimMember, cores_used
from tests.virtual_time import T0

from etcdscope.clients.etcd.answers import ResponseHeader
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.model import signal
from etcdscope.model.cluster import Member, Role
from etcdscope.model.reading import Observation
from etcdscope.model.source import SourceName
from etcdscope.model.usage import CPU, UNIT, Consumer, ResourceUse, UsageOwner

# Elections and membership changes add log entries, but no revisions.
ENTRIES_WITHOUT_REVISION = 10
# On a crowded machine, 1.2 of a member's threads were waiting, and its responses took 20 ms.
WAKEUPS_PER_SECOND, THREADS, HOST_CORES = 60.0, 4.0, 2.0
NEIGHBOUR = Consumer(UsageOwner(UNIT, "build.service"), 1.8, ties=())
# Every member has the unlabelled series that a detector needs, so that a new one causes no blind
# spot in other scenarios. They are 0 unless the simulation or a scenario sets them.
DEFAULTS = {
    needed: Counted().histogram() if needed.kind is signal.Kind.HISTOGRAM else 0.0
    for detector in DETECTORS
    for needed in detector.needs
    if needed.read_by is SourceName.METRICS and not needed.by
} | {signal.FDS_LIMIT: 65_536.0, signal.GRPC_HANDLED: 0.0}


def header(m: SimMember) -> ResponseHeader:
    revision = int(m.index_committed + m.revision_bump) - ENTRIES_WITHOUT_REVISION
    return ResponseHeader(m.cluster_id, m.id, revision, m.term)


def rpc_fields(cluster: SimCluster, m: SimMember, method: str) -> dict[str, object]:
    """Return the fields of a gRPC response."""
    fields: dict[str, object] = {}
    match method:
        case "Status":
            fields = _status(m)
        case "MemberList":
            fields = {"members": [_listed(member) for member in cluster.list_of(m).members]}
        case "HashKV":
            fields = {"hash": int(m.conditions.data) + 7, "compact_revision": 1}
        case "Alarm":
            alarms = [{"memberID": int(who, 16), "alarm": kind} for kind, who in m.alarms]
            fields = {"alarms": alarms}
    ids = {"cluster_id": int(m.cluster_id, 16), "member_id": int(m.id, 16)}
    return {"header": {**ids, "revision": header(m).revision, "raft_term": m.term}, **fields}


def _listed(member: Member) -> dict[str, object]:
    return {
        "ID": int(member.id, 16),
        "name": member.name,
        "peerURLs": member.peer_urls,
        "clientURLs": member.client_urls,
        "isLearner": member.is_learner,
    }


def _status(m: SimMember) -> dict[str, object]:
    alarms = [f"memberID:{int(who, 16)} alarm:{kind} " for kind, who in m.alarms]
    # Status has the quota since 3.6.0, but the default one only since 3.6.6.
    since = (3, 6, 6) if m.conditions.quota == DEFAULT_QUOTA_BYTES else (3, 6, 0)
    has_quota = tuple(map(int, m.version.split("."))) >= since
    return {
        "version": m.version,
        "dbSize": int(m.conditions.db),
        "dbSizeInUse": int(m.conditions.in_use),
        "dbSizeQuota": int(m.conditions.quota) if has_quota else 0,
        "leader": int(m.lead or "0", 16),
        "raftIndex": int(m.index_committed),
        "raftAppliedIndex": _applied_index(m),
        "raftTerm": m.term,
        "isLearner": m.learner,
        "errors": (*alarms, *([] if m.lead else ["etcdserver: no leader"])),
    }


def _applied_index(m: SimMember) -> int:
    return int(m.index_committed - m.conditions.behind)


def metrics_page(m: SimMember) -> str:
    """Return the lines of /metrics that repeat Status. ``metrics`` has the others, parsed."""
    values = {
        "etcd_debugging_mvcc_current_revision": header(m).revision,
        "etcd_mvcc_db_total_size_in_bytes": m.conditions.db,
        "etcd_mvcc_db_total_size_in_use_in_bytes": m.conditions.in_use,
        "etcd_server_has_leader": bool(m.lead),
        f'etcd_server_id{{server_id="{m.id}"}}': 1,
        "etcd_server_is_leader": m.lead == m.id,
        "etcd_server_is_learner": m.learner,
        "etcd_server_proposals_applied_total": _applied_index(m),
        "etcd_server_proposals_committed_total": m.index_committed,
        "etcd_server_quota_backend_bytes": m.conditions.quota,
        f'etcd_server_version{{server_version="{m.version}"}}': 1,
    }
    return "".join(f"{series} {int(value)}\n" for series, value in values.items())


def raft_status(cluster: SimCluster, m: SimMember) -> Iterator[Observation]:
    raft = m.raft
    yield Observation(signal.RAFT_STATE, raft.role.value)
    yield Observation(signal.RAFT_TERM, raft.term)
    yield Observation(signal.RAFT_LEAD, raft.lead)
    yield Observation(signal.RAFT_COMMIT, int(raft.commit))
    yield Observation(signal.RAFT_APPLIED, _applied_index(m))
    yield Observation(signal.FLAGS, tuple(sorted(m.flags.items())))
    if raft.role is Role.LEADER:
        yield Observation(signal.LEAD_TRANSFEREE, m.transferee)
        for peer in cluster.listed:
            yield Observation(signal.PROGRESS_MATCH, int(m.match.get(peer.id, 0)), peer.id)
            if peer is not m:
                state = "replicate" if cluster.replicates_to(m, peer) else "probe"
                yield Observation(signal.PROGRESS_STATE, state, peer.id)


def metrics(cluster: SimCluster, m: SimMember) -> Iterator[Observation]:
    simulated = [*_simulated_metrics(cluster, m)]
    known = {(one.signal, one.key) for one in simulated}
    yield from (
        Observation(one, value) for one, value in DEFAULTS.items() if (one, "") not in known
    )
    yield from simulated


def _simulated_metrics(cluster: SimCluster, m: SimMember) -> Iterator[Observation]:
    counters = m.counters
    pending = min(cluster.writes, 3 if m.disk_hangs else 0 if m.lead else 100)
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
    yield from _call_metrics(m)
    for peer in cluster.listed:
        if peer is not m:
            yield from _peer_metrics(m, peer.id)


def _call_metrics(m: SimMember) -> Iterator[Observation]:
    """Yield the clients' calls. The agent subtracts its own, so they are not counted."""
    method, calls, failed = "etcdserverpb.KV/Txn", m.counters.calls, m.counters.failed_calls
    if failed:
        yield Observation(signal.GRPC_STARTED, _whole(calls), method)
        yield Observation(signal.GRPC_HANDLED, _whole(calls - failed), "OK")
        yield Observation(signal.GRPC_HANDLED, _whole(failed), m.failure_code)
        yield Observation(signal.GRPC_ERRORS, _whole(failed), f"{method}/{m.failure_code}")


def _peer_metrics(m: SimMember, peer: str) -> Iterator[Observation]:
    counters = m.counters
    yield Observation(signal.ACTIVE_PEERS, float(m.active.get(peer, False)), peer)
    yield Observation(signal.DISCONNECTED_PEERS, counters.disconnected.get(peer, 0.0), peer)
    yield Observation(signal.PEER_SENT_FAILURES, _whole(counters.unsent.get(peer, 0.0)), peer)
    yield Observation(signal.PEER_SENT_BYTES, _whole(counters.sent.get(peer, 0.0)), peer)
    yield Observation(signal.PEER_RTT, counters.rtts.get(peer, Counted()).histogram(), peer)
    if peer in counters.received:
        yield Observation(signal.PEER_RECEIVED_BYTES, _whole(counters.received[peer]), peer)


def kernel(m: SimMember) -> Iterator[Observation]:
    """Yield what /proc shows of the member's disk, and of its cores while it waits for them."""
    yield Observation(signal.HOST_VIEW, "proc")
    yield Observation(signal.DISK_BUSY, m.counters.disk_busy)
    yield Observation(signal.DISK_WRITE_SECONDS, m.counters.disk_busy)
    yield Observation(signal.DISK_WRITES, m.counters.disk_writes)
    if m.conditions.cpu_wait:
        waiting = min(WAKEUPS_PER_SECOND * m.conditions.cpu_wait, THREADS)
        use = ResourceUse(HOST_CORES, HOST_CORES, cores_used(m), (NEIGHBOUR,), waiting)
        yield Observation(signal.RESOURCE_USE, use, CPU)


def _whole(count: float) -> float:
    return float(int(count))


def with_overrides(
    m: SimMember, source: SourceName, observations: Sequence[Observation], now: float
) -> tuple[Observation, ...]:
    """Replace the values of the signals that the scenario has set."""
    if not (m.overrides or m.growing):
        return tuple(observations)
    values = m.overrides | {key: _whole(counter.at(now)) for key, counter in m.growing.items()}
    read = {(one.signal, one.key) for one in observations}
    own = {key: value for key, value in values.items() if key[0].read_by is source or key in read}
    kept = (one for one in observations if (one.signal, one.key) not in own)
    return (*kept, *(Observation(name, value, key) for (name, key), value in own.items()))
