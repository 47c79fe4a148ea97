"""What a window shows about a cluster, in the form that procedures plan from."""

from collections.abc import Iterable
from math import isfinite

from etcdscope.core.detect.facts.durability import fsync_off_evidence
from etcdscope.core.detect.facts.hashes import confirmed_minority, latest_hash_comparison
from etcdscope.core.detect.facts.keyspace import keyspace_digest
from etcdscope.core.detect.facts.kubernetes_use import kubernetes_use, serves_kubernetes
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.locations import location_of, pid_of
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.core.detect.status.links import network
from etcdscope.core.detect.status.voters import voters
from etcdscope.core.diagnose.member_state import member_state
from etcdscope.model.cluster import Alarm, Member
from etcdscope.model.incident import MemberState
from etcdscope.model.knowledge.behaviours import CATCH_UP_ENTRIES
from etcdscope.model.knowledge.place import CONTROL_PLANE_PLATFORMS
from etcdscope.model.margin import FollowerLinks, Voting
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.signal import (
    ALARMS,
    COMPACT_REVISION,
    CURRENT_REVISION_LONG,
    FS_FREE,
    REVISION,
)
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.values.kubernetes import KubernetesUse

# Paginated lists and reconnecting watches need revisions that are minutes old. The API server
# itself compacts revisions after five minutes.
REVISION_RETENTION_SECONDS = 600.0


@cached_per_window
def cluster_state(window: Window) -> ClusterState:
    """Return the known facts. Prometheus has no member list, and may not scrape every member."""
    members = sorted(window.members, key=lambda member: member.label)
    minority = _with_wrong_data(window)
    return ClusterState(
        members=tuple(_member(window, m, minority) for m in members),
        complete=bool(members) and not window.interval,
        leader_id=leader(window) or None,
        alarms=_alarms(window),
        revision=_highest(window.number(m.id, REVISION) for m in members),
        compacted_revision=_highest(window.number(m.id, COMPACT_REVISION) for m in members),
        old_revision=_old_revision(window),
        kubernetes=_stores_kubernetes(window),
        links=FollowerLinks(network(window).cut),
        data_agrees=_data_agrees(window),
    )


def voting(window: Window) -> Voting:
    """Return what the margin depends on, without the cost of the whole state."""
    working, wrong = frozenset(voters(window).available), frozenset(_with_wrong_data(window))
    return Voting(len(window.voters), working, wrong, network(window).cut)


def _stores_kubernetes(window: Window) -> bool | None:
    """Return whether this is the main etcd of Kubernetes. That for Events is not."""
    if (use := kubernetes_use(window)) in (KubernetesUse.SOME, KubernetesUse.NONE):
        return False
    if use == KubernetesUse.ALL or detect_platform(window) in CONTROL_PLANE_PLATFORMS:
        return True
    if digest := keyspace_digest(window):
        return digest.kubernetes
    return serves_kubernetes(window) or None


def _with_wrong_data(window: Window) -> tuple[str, ...]:
    hashes = latest_hash_comparison(window)
    return confirmed_minority(window, hashes) if hashes else ()


def _member(window: Window, member: Member, minority: tuple[str, ...]) -> MemberFacts:
    observed = member_state(window, member)
    location = location_of(window, member)
    up, caught_up = _health(window, observed)
    return MemberFacts(
        id=member.id,
        name="" if window.interval else member.name,
        scraped_as=member.name if window.interval else "",
        endpoint=""
        if window.interval
        else observed.endpoint,  # a scrape target is not a client URL
        peer_url=next(iter(member.peer_urls), ""),
        node=location.node,
        pod=location.pod,
        namespace=location.namespace,
        statefulset=location.statefulset,
        claim=location.claim,
        unit=location.unit,
        pid=pid_of(window, member.id),
        data_dir=location.data_dir,
        wal_dir=location.wal_dir,
        version=observed.version or "",
        is_learner=member.is_learner,
        started=member.started,
        up=up,
        caught_up=caught_up,
        hash_differs=member.id in minority,
        fsync_off=fsync_off_evidence(window, member.id) is not None,
        raft_index=observed.committed_index,
        db_bytes=observed.db_bytes,
        db_in_use_bytes=observed.db_in_use_bytes,
        quota_bytes=observed.quota_bytes,
        disk_free_bytes=_highest([window.number(member.id, FS_FREE, "data")]),
        fsync_seconds=observed.fsync_p99,
    )


def _health(window: Window, observed: MemberState) -> tuple[bool | None, bool | None]:
    """Return whether the member is up, and whether it is caught up. None means unknown.

    A voter that is unreachable only for the agent does not count as down.
    """
    if observed.is_learner:
        lag = observed.lag_entries
        return observed.reachable, None if lag is None else lag < CATCH_UP_ENTRIES.constant
    voter_states = voters(window)
    if not observed.reachable:
        return False if observed.id in voter_states.unavailable else None, None
    return (
        True,
        None if observed.id in voter_states.unsure else observed.id in voter_states.available,
    )


def _data_agrees(window: Window) -> bool | None:
    """Return None unless all working voters were compared, or two differ."""
    if (hashes := latest_hash_comparison(window)) is None:
        return None
    if len(hashes.groups) > 1:
        return False
    return True if set(voters(window).available) <= set(hashes.groups[0]) else None


def _alarms(window: Window) -> tuple[Alarm, ...] | None:
    reported = [window.typed_value(member.id, ALARMS, tuple) for member in window.members]
    if all(alarms is None for alarms in reported):
        return None
    raised = (alarm for alarms in reported for alarm in alarms or () if isinstance(alarm, Alarm))
    return tuple(dict.fromkeys(raised))


def _old_revision(window: Window) -> int | None:
    """Return the highest revision that no client needs any more."""
    return _highest(
        point.value
        for member in window.members
        for point in window.points(
            member.id, CURRENT_REVISION_LONG, over=2 * REVISION_RETENTION_SECONDS
        )
        if point.at <= window.now - REVISION_RETENTION_SECONDS
    )


def _highest(values: Iterable[object]) -> int | None:
    numbers = (int(value) for value in values if isinstance(value, int | float) and isfinite(value))
    return max(numbers, default=None)
