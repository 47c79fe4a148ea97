"""Detects a missing leader, leader changes and leader flapping."""

from collections import Counter
from collections.abc import Iterator, Sequence
from math import inf

from etcdscope.core.detect.causality import SLOW_REQUESTS, UNLIMITED_SECONDS, on_any_subject
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.leader import last_leader, leader_changes
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.maintenance_calls import transfer_requested
from etcdscope.core.detect.facts.out_of_reach import unasked_majority
from etcdscope.core.detect.facts.shutdown import (
    graceful_shutdown_age,
    graceful_shutdowns,
    max_shutdown_seconds,
)
from etcdscope.core.detect.status.voters import seconds_without_leader
from etcdscope.core.detect.status.wording import UNCONFIRMED, cut_off_or_no_quorum
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, Severity
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import (
    LEAD_TRANSFEREE,
    LIVENESS,
    RAFT_LEAD,
    RAFT_STATE,
    RAFT_TERM,
)
from etcdscope.model.timeseries.window import Window

# A leader change is reported for this long.
REPORT_DURATION_SECONDS = 20.0
# Leader changes within this period count towards flapping.
FLAPPING_LOOKBACK_SECONDS = 120.0
# Flapping is resolved after this long without a leader change.
FLAPPING_RESOLVE_SECONDS = 12.0


@detector(
    "leader-missing",
    vital_sign="quorum",
    traits=Trait.SYMPTOM | Trait.STOPS_WRITES,
    needs=(RAFT_LEAD,),
    # A normal election after the loss of a leader takes 1 to 2 s.
    opens_after=2.5,
    closes_after=1.0,
    explains=(
        on_any_subject("leader-changed", "proposals-failing", "quorum-margin-zero"),
        on_any_subject(*SLOW_REQUESTS, within=15),
    ),
    kubernetes="writes stop",
    impact="Until there is a leader, all writes and most reads wait or fail.",
    runbook=(
        Step(
            "Check which members answer, and their raft terms.",
            "etcdctl --endpoints {endpoints} endpoint status -w table",
        ),
        Step("Test the peer ports between the members.", "nc -vz {peer_host} {peer_port}"),
    ),
)
def leader_missing(window: Window, limits: Limits) -> Iterator[Finding]:
    """The cluster has no leader, although a quorum of members is up.

    Signal:  the raft of every reachable voter knows no leader, or names one that no longer leads.
    Source:  raft.status at /debug/vars.
    Means:   Elections fail or take too long, because of cut links or members that stall in turn.
             Until a quorum has reported that, it is a warning: those that did may be cut off.
    Not:     an ordinary election, which ends within two seconds.
    """
    if seconds_without_leader(window) is None or not (reachable := _without_leader(window)):
        return
    # The other voters could form a quorum and have a leader.
    certain = len(reachable) >= window.quorum
    unasked = unasked_majority(window)
    yield Finding(
        CLUSTER,
        Severity.CRITICAL if certain else Severity.WARNING,
        _no_leader_summary(window, reachable),
        tuple(
            window.evidence(
                m,
                RAFT_STATE,
                window.string(m, RAFT_STATE) or "unknown",
                says=_describe_followed_leader(window, m),
            )
            for m in reachable
        ),
        confidence=0.95 if certain else 0.6,
        variant="" if certain and not unasked else UNCONFIRMED,
    )


def _without_leader(window: Window) -> list[str]:
    """Return the voters that have answered since the first of them had no leader.

    A late agent needs many seconds to be sure that a member has stopped responding.
    """
    reports = {
        m.id: window.columns(m.id, RAFT_LEAD).newest
        for m in window.voters
        if m.id in window.evaluable_members and responds(window, m.id)
    }
    losses = (
        report.at - window.held_seconds(member, RAFT_LEAD, "")
        for member, report in reports.items()
        if report.value == ""
    )
    lost_at = min(losses, default=inf)
    return [member for member, report in reports.items() if report.at >= lost_at]


def _no_leader_summary(window: Window, answering: Sequence[str]) -> str:
    if unasked := unasked_majority(window):
        return cut_off_or_no_quorum(window, answering, unasked)
    if len(answering) < window.quorum:
        silent = [m.id for m in window.voters if m.id not in answering]
        why = f"{'has' if len(silent) == 1 else 'have'} not reported one since"
        return cut_off_or_no_quorum(window, answering, silent, why)
    previous_leader = last_leader(window, 600.0)
    return (
        f"No leader: {len(answering)} of {len(window.voters)} members answer, none has a leader"
        + (f" (last leader {window.label(previous_leader)})" if previous_leader else "")
    )


def _describe_followed_leader(window: Window, member: str) -> str:
    leader_id = window.string(member, RAFT_LEAD)
    return (
        f"still follows {window.label(leader_id)}, which does not lead"
        if leader_id
        else "has no leader"
    )


def _term_increase(window: Window, over: float) -> float:
    series = [window.numbers(m.id, RAFT_TERM, over=over) for m in window.members]
    return max((terms[-1] - terms[0] for terms in series if terms), default=0.0)


def _was_planned_change(window: Window, at: float, old_leader: str) -> bool:
    """Return whether a leadership transfer or a graceful shutdown caused the leader change."""
    transferred = any(
        p.value != "" and abs(p.at - at) < 5.0
        for p in window.points(old_leader, LEAD_TRANSFEREE, over=FLAPPING_LOOKBACK_SECONDS)
    )
    # A leader that shuts down keeps leading until its open watches have ended.
    stopped = any(
        -max_shutdown_seconds(window, old_leader) < shutdown_at - at < 6.0
        for shutdown_at in graceful_shutdowns(window, old_leader, FLAPPING_LOOKBACK_SECONDS)
    )
    return transferred or stopped or transfer_requested(window, old_leader, at)


def _old_leader_exited(window: Window, at: float, old_leader: str) -> bool:
    """Return whether the old leader's process exited around ``at``, which member-down reports."""
    return any(
        p.value == "gone" and abs(p.at - at) < 5.0 for p in window.points(old_leader, LIVENESS)
    )


@detector(
    "leader-changed",
    traits=Trait.SYMPTOM,
    momentary=True,
    # Wait, so that the cause of the election is detected first.
    opens_after=3.0,
    closes_after=1.0,
    explains=(
        on_any_subject("proposals-failing", max_effect_seconds=15),
        on_any_subject(*SLOW_REQUESTS, within=15),
        on_any_subject("errors-rising", within=20, max_effect_seconds=15),
    ),
    impact="Writes may have waited during the election.",
)
def leader_changed(window: Window, limits: Limits) -> Iterator[Finding]:
    """The cluster has elected another leader.

    Signal:  a new leader in a new term.
    Source:  raft.status at /debug/vars.
    Means:   The old leader went down, stalled or was cut off, or somebody moved the leadership.
    Next:    Look at the old leader first.
    """
    recent = leader_changes(window, REPORT_DURATION_SECONDS)
    if not recent:
        return
    at, old_leader, new_leader = recent[-1]
    reason = ""
    if graceful_shutdown_age(window, old_leader) is not None:
        reason = f" after a graceful shutdown of {window.label(old_leader)}"
    elif _was_planned_change(window, at, old_leader):
        reason = " by a leadership transfer"
    yield Finding(
        CLUSTER,
        Severity.INFO,
        f"Leader changed from {window.label(old_leader)} to {window.label(new_leader)}{reason}"
        if new_leader != old_leader
        else f"{window.label(new_leader)} was elected leader again{reason}",
        (window.evidence(old_leader, RAFT_LEAD, window.label(new_leader), says="new leader"),),
        confidence=0.95,
    )


@detector(
    "leader-flapping",
    traits=Trait.SYMPTOM,
    limits={"warning": 2, "critical": 12},
    closes_after=5.0,
    explains=(
        on_any_subject("leader-missing", "proposals-failing"),
        on_any_subject("leader-changed", before=UNLIMITED_SECONDS),
        on_any_subject(*SLOW_REQUESTS, within=15),
    ),
    kubernetes="writes are slow",
    impact="Each election can stop writes for a second or more. Controllers can lose their leases.",
    runbook=(
        Step("Check disk, CPU and network of the member that keeps losing leadership."),
        remedy(Procedure.MOVE_LEADER, "Move leadership to a healthy member."),
    ),
)
def leader_flapping(window: Window, limits: Limits) -> Iterator[Finding]:
    """The leader changes again and again.

    Signal:  three or more unplanned leader changes within two minutes, while the former leaders
             stay up.
    Source:  raft.status at /debug/vars (term and leader of every member).
    Means:   A symptom: the leader stalls (disk, CPU, pause), or its links do.
    Not:     a rolling restart or upgrade, in which a graceful shutdown or a transfer precedes every
             change.
    """
    if _term_increase(window, FLAPPING_LOOKBACK_SECONDS) <= limits["warning"]:
        # Every leader change increases the term, so there cannot have been enough changes.
        return
    unplanned = [
        change
        for change in leader_changes(window, FLAPPING_LOOKBACK_SECONDS)
        if not _was_planned_change(window, change[0], change[1])
        and not _old_leader_exited(window, change[0], change[1])
    ]
    severity = limits.severity_for(len(unplanned))
    if severity is None or unplanned[-1][0] < window.now - FLAPPING_RESOLVE_SECONDS:
        return
    losses = Counter(old_leader for _, old_leader, _ in unplanned)
    worst = max(losses, key=lambda m: (losses[m], m))
    count, note = float(len(unplanned)), "unplanned changes in 2 minutes"
    yield Finding(
        CLUSTER,
        severity,
        f"Leader changed {count:.0f} times in 2 minutes; {window.label(worst)} lost leadership"
        f" {losses[worst]} time{'s' if losses[worst] > 1 else ''}",
        (
            Evidence(
                "leader_changes",
                count,
                "count",
                limits["warning"],
                RAFT_LEAD.source,
                worst,
                says=note,
            ),
        ),
        confidence=0.8,
    )
