"""The detectors for members that a Prometheus scrapes.

Each has the same id, impact and runbook as the detector in ``families/``. If that detector needs
probes or two polls per second, a function from ``scrapes/`` replaces its evaluation. Faults that
metrics alone cannot distinguish are not evaluated.
"""

from collections.abc import Iterator
from functools import cache, partial
from math import ceil
from typing import Final

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.detector import Detector, DetectorFunction
from etcdscope.core.detect.facts.scrapes import RESTART_GRACE_SECONDS
from etcdscope.core.detect.families.agent import monitor, presence, unseen
from etcdscope.core.detect.families.consensus import forced, leadership, quorum, raft, split
from etcdscope.core.detect.families.database import deletions, forecast, history, space
from etcdscope.core.detect.families.disks import backend, disk, hang, slowdown, upkeep
from etcdscope.core.detect.families.links import cuts
from etcdscope.core.detect.families.members import (
    descriptors,
    isolation,
    member,
    planned,
    process,
    restarts,
    unserved,
    versions,
)
from etcdscope.core.detect.families.workload import (
    clients,
    leases,
    reads,
    requests,
    watchers,
    writes,
)
from etcdscope.core.detect.scrapes import cluster, members, storage
from etcdscope.core.detect.unknown_inputs import missing_series, needed_by
from etcdscope.model import signal as signals
from etcdscope.model.finding import BlindSpot, Limits
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

_REIMPLEMENTED: Final[tuple[tuple[Detector, DetectorFunction], ...]] = (
    (member.member_down, members.member_down),
    (member.member_frozen, members.member_frozen),
    (isolation.member_isolated, members.member_isolated),
    (replace(isolation.member_unreachable, opens_after=0.0), members.member_unreachable),
    (cuts.link_one_way, members.link_cut),
    (hang.disk_hung, storage.disk_hung),
    (
        # It already requires half of all fsyncs to be slow, so it needs no hold time.
        replace(disk.storage_stalled_together, opens_after=0.0),
        storage.with_hang_detection(disk.storage_stalled_together.evaluate),
    ),
    (split.split_brain, cluster.split_brain),
    (forced.forced_single_voter, cluster.forced_single_voter),
    (quorum.quorum_lost, cluster.quorum_lost),
    (quorum.cluster_unreachable, cluster.cluster_unreachable),
    (leadership.leader_missing, cluster.leader_missing),
    (leadership.leader_changed, cluster.leader_changed),
    (leadership.leader_flapping, cluster.leader_flapping),
    (restarts.member_restarting, members.member_restarting),
    # This finding explains the first seconds of a crash loop. If it ended before the loop is
    # detected, the loop would remain part of its incident.
    (replace(planned.member_stopped, closes_after=10.0), members.member_stopped),
    (space.quota_exhausted, storage.quota_exhausted),
    *(
        (
            replace(detector, opens_after=0.0),
            storage.ignoring_spikes(detector.function, detector.needs[0]),
        )
        for detector in (disk.wal_fsync_slow, backend.backend_commit_slow)
    ),
)
_UNCHANGED: Final = (
    clients.errors_rising,
    replace(clients.request_too_large, opens_after=0.0),  # it needs three scrapes anyway
    replace(deletions.keys_deleted, closes_after=600.0),  # scrapes show a drop for only a minute
    descriptors.file_descriptors_exhausted,
    forecast.quota_forecast,
    history.compaction_stalled,
    leases.lease_expiry_storm,
    leases.leases_piling,
    monitor.sink_failing,
    monitor.store_failing,
    presence.monitoring_gap,
    presence.partner_absent,
    process.member_slow,
    quorum.quorum_margin_zero,
    quorum.voters_even,
    quorum.voters_too_many,
    raft.apply_lag,
    raft.proposals_failing,
    reads.list_storm,
    reads.watchers_slow,
    requests.watch_revision_compacted,
    slowdown.disk_slower,
    space.db_fragmented,
    space.db_size_uneven,
    space.quota_near,
    unseen.cluster_unobserved,
    unseen.vital_sign_unknown,
    unserved.clients_not_served,
    upkeep.defrag_blocking,
    upkeep.read_transaction_long,
    versions.version_known_bad,
    versions.version_skew,
    watchers.watchers_leaking,
    writes.transaction_huge,
    writes.txn_conflicts,
    writes.write_hotspot,
)
# The signals that the evaluations read from scrapes, beyond their detectors' declared ``needs``.
_ALSO_NEEDS: Final = {
    hang.disk_hung.id: (signals.WAL_FSYNC, signals.VERSION),
    split.split_brain.id: (signals.IS_LEADER,),
    leadership.leader_changed.id: (signals.LEADER_CHANGES,),
    leadership.leader_flapping.id: (signals.LEADER_CHANGES,),
    restarts.member_restarting.id: (signals.PROCESS_START,),
    planned.member_stopped.id: (signals.PROCESS_START,),
    space.quota_exhausted.id: (signals.DB_BYTES, signals.QUOTA_BYTES),
    descriptors.file_descriptors_exhausted.id: (signals.FDS_LIMIT,),
    cuts.link_one_way.id: (signals.PEER_RECEIVED_BYTES, signals.VERSION),
    isolation.member_unreachable.id: (signals.PEER_RECEIVED_BYTES,),
    versions.version_known_bad.id: (signals.VERSION,),
    versions.version_skew.id: (signals.VERSION,),
}
_NEEDED_BY: Final = needed_by(
    (one.id, (*(signal for signal in one.needs if signal.names), *_ALSO_NEEDS.get(one.id, ())))
    for one in (*(detector for detector, _ in _REIMPLEMENTED), *_UNCHANGED)
)

# Families that evaluate the agent itself, not the cluster.
AGENT_FAMILIES: Final = ("monitor", "unseen")
_KUBERNETES_FAMILIES: Final = (
    "apiserver_cache", "apiservers", "backups", "kubelets", "managed", "namespaces", "placement",
    "static_pods",
)  # fmt: skip
_FLAGS: Final = {SourceName.LOGS: "--log", SourceName.HOST: "--node-exporter"}

# A hold time this short only waits for the member's log, so it is dropped for scrapes.
LOG_WAIT_SECONDS = 0.2


@cache
def scrape_detectors(interval: float) -> tuple[Detector, ...]:
    """Return the detectors for members that a Prometheus scrapes every ``interval`` seconds.

    A finding with a hold time must appear in a second scrape and outlast a restart. A finding ends
    only when a scrape no longer shows it.
    """
    # A symptom waits for its cause: a member is down when its scrapes failed for longer than a
    # restart takes. The members are scraped at different moments of an interval.
    hold_seconds = (ceil(RESTART_GRACE_SECONDS / interval) + 1 / 3) * interval
    reimplemented = [replace(one, function=evaluate, needs=()) for one, evaluate in _REIMPLEMENTED]
    adjusted = (
        replace(
            one,
            opens_after=max(one.opens_after, hold_seconds)
            if one.opens_after > LOG_WAIT_SECONDS
            else 0.0,
            closes_after=max(one.closes_after, interval),
        )
        for one in (*reimplemented, *_UNCHANGED)
    )
    hidden = tuple(one.id for one in DETECTORS if required_flags(one))
    return (
        *adjusted,
        # It finds something only where Prometheus has cAdvisor's series, so it counts as hidden.
        replace(process.cpu_starved, opens_after=0.0, closes_after=interval),
        Detector("prometheus-unseen", partial(cluster.scrape_blind_spots, hidden), "scrapes"),
        Detector("prometheus-missing-series", _missing_series, "scrapes"),
    )


def _missing_series(window: Window, _: Limits) -> Iterator[BlindSpot]:
    remedy = "keep these series in metric_relabel_configs and in remote write"
    return missing_series(window, _NEEDED_BY, "prometheus-metrics", remedy)


def required_flags(detector: Detector) -> str:
    """Return the flags that a detector needs because scraped metrics do not suffice, else ""."""
    supported = any(
        item.id == detector.id for item in (*_UNCHANGED, *(d for d, _ in _REIMPLEMENTED))
    )
    if supported or detector.family in AGENT_FAMILIES:
        return ""
    if detector.family in _KUBERNETES_FAMILIES:
        return "--kubernetes"
    extra_flags = {_FLAGS[item.read_by] for item in detector.needs if item.read_by in _FLAGS}
    return " and ".join(("--endpoints", *sorted(extra_flags)))
