"""Detects a leader that has a slow disk, or is in a different zone than most voters."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import on_same_subject
from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.nodes import bindings, kubernetes_evidence
from etcdscope.core.detect.observed import observed
from etcdscope.model.finding import Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import LEADER, WAL_FSYNC
from etcdscope.model.signal_kubernetes import KUBE_NODES
from etcdscope.model.text.formatting import duration
from etcdscope.model.timeseries.measurements import Quantile
from etcdscope.model.timeseries.window import Window

# A leader that was elected more recently may be replaced before an operator can act.
MIN_LEADERSHIP_SECONDS = 60.0
# The window keeps fsync histograms for two minutes.
FSYNC_LOOKBACK_SECONDS = 110.0
MIN_FSYNC_HISTORY_SECONDS = 60.0
MIN_FSYNC_COUNT = 100.0


@detector(
    "leader-misplaced",
    period=SLOW_PERIOD_SECONDS,
    # Moving the leader helps if the best disk is four times as fast and the difference exceeds
    # normal jitter. Above 100 ms, wal-fsync-slow reports the disk instead.
    limits={
        "times": 4.0,  # the leader's p90, relative to that of the fastest disk
        "seconds": 0.01,  # minimum difference between the two
        "slow": 0.1,  # the leader's p90 in seconds above which this detector does not report
    },
    opens_after=120.0,
    closes_after=30.0,
    explained_by=(
        on_same_subject("backend-commit-slow", "disk-shared", "wal-fsync-slow"),
        on_same_subject("cpu-starved", "member-slow"),
    ),
    kubernetes="writes are slow",
    impact="Every write can take longer than with another leader.",
    runbook=(
        remedy(
            Procedure.MOVE_LEADER,
            "Move leadership to the best-placed member, and compare after some minutes.",
        ),
    ),
)
def leader_misplaced(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member with the slowest disk, or far from the others, is the leader.

    Signal:  the p90 of the leader's WAL fsyncs over two minutes compared with the best voter's; its
             zone compared with the zone of a quorum of the others.
    Source:  /metrics; zones of the nodes in the Kubernetes API.
    Means:   This happens by chance: etcd does not choose its leader by speed. Every write waits for
             the leader's disk and for its network to a quorum.
    """
    leader_id = leader(window)
    if not leader_id or window.held_seconds(leader_id, LEADER, leader_id) < MIN_LEADERSHIP_SECONDS:
        return
    finding = _slower_disk_finding(window, leader_id, limits) or _remote_zone_finding(
        window, leader_id
    )
    if finding:
        yield finding


def _slower_disk_finding(window: Window, leader_id: str, limits: Limits) -> Finding | None:
    p90s = dict[str, Quantile]()
    for voter in window.voters:
        fsync = observed(window, voter.id).quantile(WAL_FSYNC, 0.9, over=FSYNC_LOOKBACK_SECONDS)
        if (
            fsync
            and fsync.count >= MIN_FSYNC_COUNT
            and fsync.span >= MIN_FSYNC_HISTORY_SECONDS
            and responds(window, voter.id)
        ):
            p90s[voter.id] = fsync
    leader_p90 = p90s.pop(leader_id, None)
    if leader_p90 is None or not p90s:
        return None
    fastest = min(p90s, key=lambda m: p90s[m].value)
    gain_seconds = leader_p90.value - p90s[fastest].value
    if leader_p90.value < limits["times"] * p90s[fastest].value or gain_seconds < limits["seconds"]:
        return None
    if leader_p90.value > limits["slow"]:
        # wal-fsync-slow reports a disk that is this slow.
        return None
    return Finding(
        Subject.member(leader_id),
        Severity.INFO,
        f"Leader {window.label(leader_id)} has the slower disk (fsync p90"
        f" {duration(leader_p90.value)},"
        f" {window.label(fastest)} {duration(p90s[fastest].value)}): each write takes about"
        f" {duration(gain_seconds)} longer",
        (
            window.evidence(leader_id, WAL_FSYNC, round(leader_p90.value, 4), name="wal_fsync_p90"),
            window.evidence(
                fastest, WAL_FSYNC, round(p90s[fastest].value, 4), name="wal_fsync_p90"
            ),
        ),
        confidence=0.85,
        next_test=f"etcdscope move-leader {fastest}, then compare the fsync latencies",
    )


def _remote_zone_finding(window: Window, leader_id: str) -> Finding | None:
    """Return a finding if a quorum of voters is in one zone, and the leader in another."""
    zones = {
        binding.member.id: binding.node.zone
        for binding in bindings(window)
        if binding.node and binding.node.zone
    }
    if leader_id not in zones or len(window.voters) < 3:
        return None
    follower_zones = [zones.get(v.id, "") for v in window.voters if v.id != leader_id]
    majority_zone = max(set(follower_zones), key=follower_zones.count)
    if (
        not majority_zone
        or majority_zone == zones[leader_id]
        or follower_zones.count(majority_zone) < window.quorum
    ):
        return None
    candidate = next(v.id for v in window.voters if zones.get(v.id) == majority_zone)
    return Finding(
        Subject.member(leader_id),
        Severity.INFO,
        f"Leader {window.label(leader_id)} is in zone {zones[leader_id]},"
        " but a quorum of voters is in"
        f" {majority_zone}: every write crosses zones,"
        f" which it would not with {window.label(candidate)} as"
        " leader",
        (
            kubernetes_evidence(
                KUBE_NODES,
                zones[leader_id],
                f"zone of the leader {window.label(leader_id)}",
                leader_id,
            ),
            Evidence(
                "voters_in_zone",
                float(follower_zones.count(majority_zone)),
                "count",
                float(window.quorum),
                KUBE_NODES.source,
                candidate,
                says=majority_zone,
            ),
        ),
        confidence=0.8,
    )
