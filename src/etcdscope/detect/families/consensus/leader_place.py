"""A leader with a slow disk, or far from the other members."""

from collections.abc import Iterator

from etcdscope.detect.causality import same
from etcdscope.detect.detector import detector
from etcdscope.detect.facts.leader import leader
from etcdscope.detect.facts.nodes import bindings, nodes, said
from etcdscope.model.finding import Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.formatting import duration
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import LEADER, WAL_FSYNC
from etcdscope.model.signal_kubernetes import KUBE_NODES
from etcdscope.model.window import Quantile, Window

# A younger leader may be gone before anybody acts.
LED_FOR = 60.0
OVER = 110.0  # fsyncs are kept for two minutes
COVERED = 60.0
LEAST = 100.0


@detector(
    "leader-misplaced",
    # A move pays off if the best disk is four times as fast, and by more than jitter. Above 100 ms
    # wal-fsync-slow reports the disk itself.
    limits={"times": 4.0, "seconds": 0.01, "slow": 0.1},
    opens_after=120.0,
    closes_after=30.0,
    explained_by=(same("backend-commit-slow", "cpu-starved", "disk-shared", "wal-fsync-slow"),),
    kubernetes="writes are slow",
    impact="Every write takes longer than with another leader.",
    runbook=(
        remedy(
            Procedure.MOVE_LEADER,
            "Move leadership to the best member, and compare after some minutes.",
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
    lead = leader(window)
    if not lead or window.held(lead, LEADER, lead) < LED_FOR:
        return
    found = _by_disk(window, lead, limits) or _by_zone(window, lead)
    if found:
        yield found


def _by_disk(window: Window, lead: str, limits: Limits) -> Finding | None:
    seen: dict[str, Quantile] = {}
    for voter in window.voters:
        fsync = window.quantile(voter.id, WAL_FSYNC, 0.9, over=OVER)
        if fsync and fsync.count >= LEAST and fsync.span >= COVERED and window.reachable(voter.id):
            seen[voter.id] = fsync
    own = seen.pop(lead, None)
    if own is None or not seen:
        return None
    best = min(seen, key=lambda m: seen[m].value)
    saved = own.value - seen[best].value
    if own.value < limits["times"] * seen[best].value or saved < limits["seconds"]:
        return None
    if own.value > limits["slow"]:
        return None  # wal-fsync-slow reports it
    return Finding(
        Subject.member(lead),
        Severity.INFO,
        f"Leader {window.label(lead)} has the slower disk (fsync p90 {duration(own.value)},"
        f" {window.label(best)} {duration(seen[best].value)}): each write takes about"
        f" {duration(saved)} longer",
        (
            window.evidence(lead, WAL_FSYNC, round(own.value, 4), name="wal_fsync_p90"),
            window.evidence(best, WAL_FSYNC, round(seen[best].value, 4), name="wal_fsync_p90"),
        ),
        confidence=0.85,
        next_test=f"etcdscope move-leader {best}, then compare the fsync latencies",
    )


def _by_zone(window: Window, lead: str) -> Finding | None:
    """Return a finding if a quorum of voters is in one zone, and the leader in another."""
    known = nodes(window)
    zones = {s.member.id: s.node.zone for s in bindings(window) if s.node and s.node.zone}
    if known is None or lead not in zones or len(window.voters) < 3:
        return None
    others = [zones.get(v.id, "") for v in window.voters if v.id != lead]
    most = max(set(others), key=others.count)
    if not most or most == zones[lead] or others.count(most) < window.quorum:
        return None
    there = next(v.id for v in window.voters if zones.get(v.id) == most)
    return Finding(
        Subject.member(lead),
        Severity.INFO,
        f"Leader {window.label(lead)} is in zone {zones[lead]}, but a quorum of voters is in"
        f" {most}: every write crosses zones, which it would not with {window.label(there)} as"
        " leader",
        (
            said(KUBE_NODES, zones[lead], f"zone of the leader {window.label(lead)}", lead),
            Evidence(
                "voters_in_zone", float(others.count(most)), "count", float(window.quorum),
                KUBE_NODES.source, there, says=most,
            ),
        ),
        confidence=0.8,
    )  # fmt: skip
