"""Detects slow or failing proposals and reads, apply lag, and followers that never catch up."""

from collections.abc import Iterator
from itertools import pairwise

from etcdscope.core.detect.causality import (
    KUBERNETES,
    SLOW_REQUESTS,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector, without_none
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.refusals import REFUSAL_GAP_ENTRIES
from etcdscope.core.detect.facts.replication import (
    THROUGHPUT_SETTLE_SECONDS,
    apply_gaps,
    replication_lag,
)
from etcdscope.core.detect.facts.round_trips import process_delay, quorum_wait_seconds
from etcdscope.core.detect.facts.scrapes import REQUEST_TIMEOUT_SECONDS
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge import thresholds
from etcdscope.model.remedy import restart_each
from etcdscope.model.signal import (
    APPLIED_INDEX,
    COMMITTED_INDEX,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    PROCESS_START,
    PROGRESS_STATE,
    PROPOSALS_FAILED,
    PROPOSALS_PENDING,
    RAFT_STATE,
    SERIALIZABLE_SECONDS,
    SLOW_APPLIES,
    SLOW_READ_INDEXES,
    SNAPSHOT_SEND_FAILURES,
    SNAPSHOT_SENDS,
    SNAPSHOTS_SENT,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.measurements import Unknown
from etcdscope.model.timeseries.window import Window

# The lookback is short, so that the finding ends soon after the failures stop.
FAILURE_LOOKBACK_SECONDS = 3.0


@detector(
    "apply-lag",
    traits=Trait.SYMPTOM,
    needs=(COMMITTED_INDEX, APPLIED_INDEX),
    limits={"warning": thresholds.APPLY_LAG_ENTRIES, "critical": REFUSAL_GAP_ENTRIES},
    hysteresis={"warning": 0.5},
    opens_after=1.0,
    explains=(
        on_any_subject(*SLOW_REQUESTS, within=15),
        on_same_subject("proposals-failing"),
    ),
    kubernetes="reads wait",
    impact="Most reads through this member can wait. When it is 5,000 entries behind, it refuses"
    " writes.",
    runbook=(
        Step(
            "Check for a running defragmentation or compaction.",
            "curl -s {endpoint}/metrics | grep -E 'defrag_inflight|compaction'",
        ),
        Step("Stop the load that causes the lag: a huge transaction, or a burst of writes."),
    ),
)
def apply_lag(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member applies committed entries more slowly than they arrive.

    Signal:  the committed index minus the applied index, in entries, as the minimum over five
             seconds, so that a single burst does not count.
    Source:  Maintenance.Status of every member (etcd >= 3.4).
    Means:   Linearizable reads wait. Past 5,000 entries etcd refuses writes.
    Next:    Look for slow backend commits, a defragmentation, or one very large transaction.
    """
    for member in window.evaluable_members:
        gaps = apply_gaps(window, member, 5.0)
        if len(gaps) < 2 or not (severity := limits.severity_for(min(gaps))):
            continue
        yield Finding(
            Subject.member(member),
            severity,
            f"{window.label(member)} lags: {min(gaps):.0f} committed entries not yet applied",
            (
                window.evidence(
                    member,
                    APPLIED_INDEX,
                    min(gaps),
                    limit=limits["warning"],
                    name="apply_gap",
                    says="entries behind the commit index",
                ),
            ),
        )


@detector(
    "proposals-failing",
    traits=Trait.SYMPTOM | Trait.SPREADS,
    needs=(PROPOSALS_FAILED,),
    limits={"warning": 2},
    opens_after=3.0,
    closes_after=3.0,
    momentary=True,  # past failures must not keep an incident open
    explains=(on_any_subject("errors-rising", within=20), on_any_subject(*KUBERNETES, within=60)),
    kubernetes="writes stop",
    impact="Writes through this member can time out.",
    runbook=(
        Step(
            "Check that the member has a leader.",
            "etcdctl --endpoints {endpoints} endpoint status -w table",
        ),
    ),
)
def proposals_failing(window: Window, limits: Limits) -> Iterator[Finding]:
    """Writes that clients send to the member fail.

    Signal:  failed proposals between the last scrapes.
    Source:  etcd_server_proposals_failed_total; etcd_server_proposals_pending.
    Means:   A follower cannot forward the writes to the leader; a leader cannot commit them.
    Next:    This is a symptom: check the quorum, the leader, its links and its disk.
    """
    for member in window.evaluable_members:
        growth = observed(window, member).growth(PROPOSALS_FAILED, over=FAILURE_LOOKBACK_SECONDS)
        if not growth or not (severity := limits.severity_for(growth.increase)):
            continue
        if _is_from_a_past_fault(window, member, growth.start):
            continue
        failed, seconds = growth.increase, growth.seconds
        pending = window.number(member, PROPOSALS_PENDING)
        is_leader = window.string(member, RAFT_STATE) == "leader"
        reason = "the leader cannot commit" if is_leader else "it cannot forward them to the leader"
        counted_from = window.columns(member, PROPOSALS_FAILED).newest.at - seconds
        if (window.number(member, PROCESS_START) or 0.0) > counted_from:
            reason = "it has restarted meanwhile"
        yield Finding(
            Subject.member(member),
            severity,
            f"{failed:.0f} writes through {window.label(member)} failed in {seconds:.0f} s:"
            f" {reason}",
            without_none(
                window.evidence(
                    member,
                    PROPOSALS_FAILED,
                    failed,
                    limit=limits["warning"],
                    says=f"in {seconds:.0f} s",
                ),
                window.evidence(member, PROPOSALS_PENDING, pending) if pending else None,
            ),
            confidence=0.7,
        )


def _is_from_a_past_fault(window: Window, member: str, counted_from: float) -> bool:
    """A rare scrape has the failures of a fault from which the member has long since recovered."""
    failed_until = observed(window, member).status.impaired_at + REQUEST_TIMEOUT_SECONDS
    is_over = counted_from <= failed_until < window.now - REQUEST_TIMEOUT_SECONDS
    return is_over and not window.through_prometheus


# For comparison, etcd drops a proposal after 5 s plus two election timeouts.
PROPOSAL_WAIT_WARNING_SECONDS = 1.0
# This covers three scrapes at the fast polling interval, or two at the normal one.
MIN_BACKLOG_SECONDS = 3.0


@detector(
    "proposals-piling",
    traits=Trait.SYMPTOM,
    needs=(PROPOSALS_PENDING, COMMITTED_INDEX),
    limits={"pending": 10, "warning": PROPOSAL_WAIT_WARNING_SECONDS, "critical": 5.0},
    # This is a symptom. Wait, so that its cause is detected first.
    opens_after=3.0,
    closes_after=1.0,
    explains=(on_any_subject(*KUBERNETES, within=60),),
    kubernetes="writes are slow",
    impact="Writes through this member can wait for seconds. If they wait for 7 s, they fail, and"
    " clients retry.",
    runbook=(
        Step(
            "On a follower, check the network to the leader. On the leader, check its disk and its"
            " followers.",
            "etcdctl --endpoints {endpoints} endpoint status -w table",
        ),
        Step("Reduce the write load: retries after timeouts add to it."),
    ),
)
def proposals_piling(window: Window, limits: Limits) -> Iterator[Finding]:
    """Writes wait on the member for longer than a second, and the queue does not shrink.

    Signal:  the fewest pending proposals of the last scrapes, divided by the entries that the
             cluster commits per second: the least time that each one waits (Little's law).
    Source:  etcd_server_proposals_pending; the commit index of Maintenance.Status.
    Means:   If only a follower has pending proposals, it cannot forward them to the leader. If the
             leader has them, it cannot commit (disk, quorum). If all have them, clients write more
             than the cluster can take.
    Not:     a busy cluster, which commits many pending proposals within milliseconds.
    """
    rate = max(_commit_rate(window), 1e-3)
    for member in window.evaluable_members:
        pending = observed(window, member).recent_values(
            PROPOSALS_PENDING, cover=MIN_BACKLOG_SECONDS
        )
        if not pending or (min_pending := min(pending)) < limits["pending"]:
            continue
        if not (severity := limits.severity_for(min_pending / rate)):
            continue
        reason = (
            "commits are slow" if leader(window) == member else "the leader does not commit them"
        )
        source, note = COMMITTED_INDEX.source, "entries committed by the cluster"
        yield Finding(
            Subject.member(member),
            severity,
            f"{pending[0]:.0f} writes are pending on {window.label(member)}: {reason}",
            (
                window.evidence(
                    member, PROPOSALS_PENDING, min_pending, limit=limits["pending"], says="at least"
                ),
                Evidence("commits_per_second", round(rate, 1), source=source, says=note),
            ),
            confidence=0.6,
            next_test="Write through another member: if that is fast, check the network from this"
            " member to the leader; if not, the leader and its followers.",
        )


def _commit_rate(window: Window) -> float:
    """Return how many entries the cluster commits per second."""
    rates = (observed(window, m.id).rate(COMMITTED_INDEX, over=4.5) for m in window.members)
    return max((rate for rate in rates if rate), default=0.0)


@detector(
    "read-index-slow",
    traits=Trait.SYMPTOM | Trait.SPREADS,
    needs=(LINEARIZABLE_OK,),
    limits={"warning": 0.25},
    hysteresis={"warning": 0.6},
    # This is a symptom. Five seconds are enough to detect its cause first, even a lossy link.
    opens_after=5.0,
    closes_after=1.0,
    kubernetes="reads wait",
    impact="Most reads through this member can wait or fail, including those of Kubernetes.",
    runbook=(
        Step(
            "Compare a normal read with one that does not ask the leader.",
            "time etcdctl --endpoints {endpoint} get x; "
            "time etcdctl --endpoints {endpoint} get x --consistency=s",
        ),
        Step(
            "Find the longest step in etcd's log: 'agreement among raft nodes' means the leader or"
            " the network, 'applied index is now lower' means that this member applies slowly.",
            "grep linearizableReadLoop /var/log/etcd.log | tail",
        ),
    ),
)
def read_index_slow(window: Window, limits: Limits) -> Iterator[Finding]:
    """Linearizable reads are slow or fail, while serializable ones are fast.

    Signal:  how much longer a linearizable read takes than a serializable one, as the minimum over
             five seconds; or a linearizable read without answer for three seconds.
    Source:  etcdscope's reads. Two metrics mislead here: slow_read_indexes_total counts timeouts
             and misses most slow rounds, and slow_apply_total also counts slow reads.
    Means:   The leader, its quorum or the network to the leader is slow; or the member applies
             entries too slowly.
    Not:     an election, which ends within two seconds.
    """
    voters = {m.id for m in window.voters}  # a learner refuses linearizable reads
    waits = {
        m: _slow_read_wait_seconds(window, m, limits["warning"])
        for m in window.evaluable_members
        if m in voters
    }
    leader_id = leader(window)
    leader_wait = quorum_wait_seconds(window, leader_id)
    leader_fast_note = (
        ", but not on the leader"
        if leader_wait is not None and leader_wait < limits["warning"]
        else ""
    )
    leader_note = ", also on the leader" if waits.get(leader_id) else leader_fast_note
    for member, wait in waits.items():
        if wait is None:
            continue
        lag = replication_lag(window, leader_id, member)
        if lag and lag.advanced_at and window.now - lag.since < THROUGHPUT_SETTLE_SECONDS:
            # The reads wait for replication. The next scrapes will show why the member lags.
            continue
        timed_out = wait == float("inf")
        yield Finding(
            Subject.member(member),
            Severity.WARNING,
            f"Reads through {window.label(member)} "
            + ("time out" if timed_out else f"wait {wait * 1000:.0f} ms")
            + leader_note,
            (
                window.evidence(
                    member,
                    LINEARIZABLE_SECONDS,
                    "no answer" if timed_out else round(wait, 3),
                    limit=limits["warning"],
                    name="read_index_wait",
                    says="longer than a serializable read, at least",
                ),
                *_misleading_metric_evidence(window, member),
            ),
            ruled_out=(RuledOut("range-expensive", "a serializable read of the same key is fast"),),
            confidence=0.6,
            next_test="Compare its applied with its committed index: if they differ, it applies"
            " slowly; if not, check the leader and the network to it.",
        )


def _misleading_metric_evidence(window: Window, member: str) -> Iterator[Evidence]:
    """Yield the counters that give a wrong picture while linearizable reads are slow.

    The slow read index counter may stay flat, and the slow apply counter may rise.
    """
    for signal in (SLOW_READ_INDEXES, SLOW_APPLIES):
        increase = observed(window, member).increase(signal, over=10.0)
        if not isinstance(increase, Unknown) and (increase == 0) == (signal is SLOW_READ_INDEXES):
            yield window.evidence(member, signal, increase, for_=False, says="misleading metric")


def _slow_read_wait_seconds(window: Window, member: str, threshold: float) -> float | None:
    """Return how long linearizable reads wait if that exceeds the threshold, or inf on timeout."""
    serializable = window.numbers(member, SERIALIZABLE_SECONDS, over=4.0)
    if not serializable or min(serializable) > threshold / 2 or not responds(window, member):
        return None
    if window.held_seconds(member, LINEARIZABLE_OK, 0.0) >= MIN_BACKLOG_SECONDS - 0.5:
        return float("inf") if window.number(member, LINEARIZABLE_OK) == 0 else None
    wait = quorum_wait_seconds(window, member)
    of_members = sum(process_delay(window, one) for one in {member, leader(window) or member})
    return wait if wait is not None and wait - of_members > threshold else None


# A new, restored or long-stopped member needs one snapshot, or two if the first was outdated on
# arrival.
STORM_SNAPSHOT_COUNT = 3
STORM_LOOKBACK_SECONDS = 300.0
# In a storm each snapshot follows the previous one immediately, so a pause this long ends it.
STORM_RESOLVE_SECONDS = 30.0


@detector(
    "snapshot-storm",
    depends_on=(SourceName.METRICS, SourceName.RAFTVARS),
    needs=(RAFT_STATE,),
    limits={"warning": STORM_SNAPSHOT_COUNT - 1},
    opens_after=1.0,
    closes_after=10.0,
    explains=(
        on_any_subject(*SLOW_REQUESTS, within=15),
        on_any_subject("quorum-margin-zero", before=UNLIMITED_SECONDS, within=30),
        on_member_or_its_links("apply-lag", "link-lossy", "link-saturated", "link-slow", within=30),
    ),
    kubernetes="one API server",
    impact="The follower does not count for the quorum, and its clients can read old data."
    " Snapshots load the disks and the network of both members.",
    runbook=(
        Step(
            "Watch the leader's snapshot counters.",
            "curl -s {leader_url}/metrics | grep etcd_network_snapshot_send",
        ),
        Step("Throttle writes until the follower has caught up."),
        restart_each(
            "Make the leader keep more entries: --snapshot-catchup-entries (etcd >= 3.6), in"
            " 3.5 --experimental-snapshot-catchup-entries. Or give the follower more bandwidth."
        ),
    ),
)
def snapshot_storm(window: Window, limits: Limits) -> Iterator[Finding]:
    """The leader sends snapshot after snapshot to a follower that never catches up.

    Signal:  three or more snapshots sent or started within five minutes, while the follower's log
             still lags.
    Source:  etcd_network_snapshot_send_success and _failures, progress at /debug/vars.
    Means:   Before the follower has stored a snapshot, the leader drops the entries after it (it
             keeps 5,000 by default): a slow disk, a link that breaks, or many writes.
    Not:     a replaced or long-stopped member, which needs one snapshot and then follows.
    """
    leader_id = leader(window)
    for member in window.members:
        if not leader_id or member.id == leader_id:
            continue
        count = max(
            _snapshot_count_from_metrics(window, leader_id, member.id),
            float(_snapshot_count_from_progress(window, leader_id, member.id)),
        )
        if not (severity := limits.severity_for(count)):
            continue
        yield Finding(
            Subject.member(member.id),
            severity,
            f"{member.label} does not catch up:"
            f" {count:.0f} snapshots from {window.label(leader_id)} in"
            f" {STORM_LOOKBACK_SECONDS / 60:.0f} minutes",
            (
                window.evidence(
                    leader_id,
                    SNAPSHOTS_SENT,
                    count,
                    limit=limits["warning"],
                    says=f"to {member.label}",
                ),
                window.evidence(
                    leader_id,
                    PROGRESS_STATE,
                    window.string(leader_id, PROGRESS_STATE, member.id) or "unknown",
                    says="raft progress on the leader",
                ),
            ),
            ruled_out=(RuledOut("link-lossy", "the leader sends snapshots, not entries"),),
            confidence=0.9,
        )


def _snapshot_count_from_metrics(window: Window, leader_id: str, member: str) -> float:
    """Return how many snapshots the leader's metrics count, or 0 if none of them is recent."""
    increase, signals = (
        observed(window, leader_id).increase,
        (SNAPSHOTS_SENT, SNAPSHOT_SEND_FAILURES),
    )
    total, recent = (
        sum(increase(signal, member, over=over) or 0.0 for signal in signals)
        for over in (STORM_LOOKBACK_SECONDS, STORM_RESOLVE_SECONDS)
    )
    in_flight = bool(window.number(leader_id, SNAPSHOT_SENDS, member))
    return total + in_flight if recent or in_flight else 0.0


def _snapshot_count_from_progress(window: Window, leader_id: str, member: str) -> int:
    """Return how often the follower entered Raft's snapshot state, or 0 if not recently."""
    points = window.changes(leader_id, PROGRESS_STATE, member, over=STORM_LOOKBACK_SECONDS)
    start_times = [
        current.at
        for previous, current in pairwise(points)
        if current.value == "snapshot" and previous.value != "snapshot"
    ]
    return (
        len(start_times)
        if start_times and start_times[-1] > window.now - STORM_RESOLVE_SECONDS
        else 0
    )
