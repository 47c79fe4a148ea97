"""Detects links that are saturated by bulk traffic, by a snapshot, or after losing bandwidth."""

from collections.abc import Iterator
from math import inf

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    on_member_or_its_links,
)
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.flags import ROUND_TRIPS_PER_ELECTION, election_timeout
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.replication import (
    MIN_LAG_SECONDS,
    lag_evidence,
    replication_lag,
    was_behind,
)
from etcdscope.core.detect.facts.round_trips import (
    BASELINE_AGE_SECONDS,
    RoundTrips,
    is_rtt_outlier,
    own_delay,
    round_trip_evidence,
    round_trips,
)
from etcdscope.core.detect.facts.traffic import has_steady_low_throughput, receive_rates
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import (
    Alternative,
    Evidence,
    Finding,
    Limits,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.incident import Step
from etcdscope.model.signal import (
    PEER_RECEIVED_BYTES,
    PEER_SENT_BYTES,
    PROGRESS_STATE,
    RAFT_LEAD,
    SNAPSHOT_SENDS,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import size
from etcdscope.model.timeseries.measurements import Unknown
from etcdscope.model.timeseries.window import Window

# A saturated link has about the same throughput in both halves of this many one-second samples.
# Single samples vary too much: TCP may halve its rate in one second and double it in the next.
PLATEAU_SAMPLE_COUNT = 4
MIN_PLATEAU_RATIO = 0.7
# Traffic counts as specific to one follower if it is this many times the traffic to any other.
MIN_TRAFFIC_IMBALANCE_RATIO = 1.5


@detector(
    "link-saturated",
    depends_on=(SourceName.METRICS, SourceName.RAFTVARS),
    traits=Trait.NETWORK | Trait.DURING_RECOVERY,
    needs=(RAFT_LEAD, PEER_SENT_BYTES),
    limits={
        "times_before": 3.0,  # send rate, relative to its baseline
        "bytes_per_s": 100_000.0,
    },
    opens_after=0.5,
    closes_after=5.0,
    independent_fault=True,
    explains=(
        GENERAL_SYMPTOMS,
        on_member_or_its_links("apply-lag", "link-lossy", "link-slow", within=15),
    ),
    kubernetes="writes are slow",
    impact="The members' messages wait behind bulk traffic: writes can be slow, and followers can"
    " lag.",
    runbook=(
        Step(
            "Check the traffic on the link.",
            "ss -tin '( dport = :{peer_port} or sport = :{peer_port} )'",
        ),
        Step("Postpone backups and bulk writes. Replace only one member at a time."),
        Step("Give etcd's peer traffic more bandwidth, or a network of its own."),
    ),
)
def link_saturated(window: Window, limits: Limits) -> Iterator[Finding]:
    """Bulk traffic fills the network from the leader to a follower, and raft messages wait.

    Signal:  a snapshot in transfer, or several times the usual bytes, to that peer alone; or the
             peer receives the same number of bytes every second while the others receive more. At
             the same time round trips or logs lag, more than those of other followers. Without
             a past, the usual bytes are those that the other followers get.
    Source:  etcd_network_peer_sent_bytes_total, etcd_network_peer_received_bytes_total,
             etcd_network_snapshot_send_inflights_total, progress at /debug/vars, etcdscope's reads.
    Means:   A member catches up, or the network lost bandwidth.
    Not:     what clients write, which goes to all followers alike; the backlog of a member that was
             away.
    """
    leader_id = leader(window)
    if not leader_id:
        return
    rtts = round_trips(window, leader_id)
    threshold = election_timeout(window, leader_id)[0] / ROUND_TRIPS_PER_ELECTION
    for member in (m.id for m in window.members if m.id != leader_id):
        send_rate = observed(window, leader_id).rate(PEER_SENT_BYTES, member, over=5.0)
        capacity = _throughput_plateau(window, leader_id, member)
        if isinstance(send_rate, Unknown) or (
            send_rate < limits["bytes_per_s"] and capacity is None
        ):
            continue
        snapshot = _is_receiving_snapshot(window, leader_id, member)
        baseline_rate = observed(window, leader_id).earlier_rate(
            PEER_SENT_BYTES, member, ago=BASELINE_AGE_SECONDS
        )
        bulk_start = _bulk_traffic_start(window, leader_id, member, limits["bytes_per_s"])
        to_others = _rate_to_other_followers(window, leader_id, member)
        usual_rate = (to_others or inf) if isinstance(baseline_rate, Unknown) else baseline_rate
        has_bulk_traffic = (
            send_rate > limits["times_before"] * usual_rate
            and send_rate > MIN_TRAFFIC_IMBALANCE_RATIO * to_others
            and not was_behind(window, leader_id, member, bulk_start)
            and not status(window, member).was_away(BASELINE_AGE_SECONDS)
        )
        if (snapshot or has_bulk_traffic) and (
            delay_evidence := _follower_delay_evidence(
                window, leader_id, member, rtts, threshold, bulk_start, snapshot=snapshot
            )
        ):
            yield _bulk_traffic_finding(
                window,
                leader_id,
                member,
                send_rate,
                baseline_rate,
                delay_evidence,
                snapshot=snapshot,
            )
        # A link with too little capacity makes replication lag. Slow reads alone do not indicate
        # that, so the RTTs are not passed.
        elif capacity is not None and (
            delay_evidence := _follower_delay_evidence(window, leader_id, member, None, threshold)
        ):
            yield _low_bandwidth_finding(window, leader_id, member, capacity, delay_evidence)


def _rate_to_other_followers(window: Window, leader_id: str, member: str) -> float:
    """Return the most bytes a second that the leader sends to any other follower."""
    rates = (
        observed(window, leader_id).rate(PEER_SENT_BYTES, m.id, over=5.0) or 0.0
        for m in window.voters
        if m.id not in (leader_id, member)
    )
    return max(rates, default=0.0)


def _is_receiving_snapshot(window: Window, leader_id: str, member: str) -> bool:
    states = {p.value for p in window.points(leader_id, PROGRESS_STATE, member, over=3.0)}
    return "snapshot" in states or bool(
        window.number(leader_id, SNAPSHOT_SENDS, member, within=3.0)
    )


def _bulk_traffic_start(window: Window, leader_id: str, member: str, threshold: float) -> float:
    """Return the time at which the leader's send rate last rose above ``threshold`` bytes/s."""
    since = window.now
    for step in reversed(observed(window, leader_id).steps(PEER_SENT_BYTES, member)):
        if step.rate < threshold:
            break
        since = step.start
    return since


def _follower_delay_evidence(
    window: Window,
    leader_id: str,
    member: str,
    rtts: RoundTrips | None,
    threshold: float,
    since: float = 0.0,
    *,
    snapshot: bool = False,
) -> Evidence | None:
    """Return the lag or RTT of a delayed follower as evidence.

    While ``member`` receives a snapshot, the other followers are checked instead. Lag that began
    before the bulk traffic is ignored: after a cut link is repaired, the backlog causes the
    traffic.
    """
    affected = (
        [m.id for m in window.voters if m.id not in (leader_id, member)] if snapshot else [member]
    )
    for follower in affected:
        if own_delay(window, follower) > threshold or observed(window, follower).is_catching_up:
            continue
        lag = replication_lag(window, leader_id, follower)
        if lag and not lag.catching_up and lag.since >= since:
            return lag_evidence(window, leader_id, follower, lag.seconds, MIN_LAG_SECONDS)
        rtt = rtts.followers.get(follower, 0.0) if rtts else 0.0
        if rtt > threshold / 2 and is_rtt_outlier(rtts, follower):
            return round_trip_evidence(window, follower, rtt, threshold / 2)
    return None


def _throughput_plateau(window: Window, leader_id: str, member: str) -> float | None:
    """Return the member's receive rate in bytes/s, if the link's capacity limits that rate.

    On a saturated link, traffic never pauses, and its rate is constant and lower than another
    member's.
    """
    rates = receive_rates(window, leader_id, member)[-PLATEAU_SAMPLE_COUNT:]
    if len(rates) < PLATEAU_SAMPLE_COUNT or not has_steady_low_throughput(
        window, leader_id, member
    ):
        return None
    halves = sum(rates[: PLATEAU_SAMPLE_COUNT // 2]), sum(rates[PLATEAU_SAMPLE_COUNT // 2 :])
    return (
        sum(rates) / PLATEAU_SAMPLE_COUNT if min(halves) > MIN_PLATEAU_RATIO * max(halves) else None
    )


def _low_bandwidth_finding(
    window: Window, leader_id: str, member: str, capacity: float, delay_evidence: Evidence
) -> Finding:
    leader_name, member_name = window.label(leader_id), window.label(member)
    return Finding(
        Subject.link(leader_id, member),
        Severity.WARNING,
        f"Link from {leader_name} to {member_name} is saturated at {size(capacity)}/s",
        (
            window.evidence(
                member,
                PEER_RECEIVED_BYTES,
                round(capacity),
                name="received_bytes_per_s",
                says=f"from {leader_name}, constant; other members receive more",
            ),
            delay_evidence,
        ),
        ruled_out=(RuledOut("wal-fsync-slow", "fsyncs of the slow follower are fast"),),
        confidence=0.8,
        alternatives=(Alternative("link-lossy", 0.15, "packet loss also reduces throughput"),),
    )


def _bulk_traffic_finding(
    window: Window,
    leader_id: str,
    member: str,
    send_rate: float,
    baseline_rate: float | Unknown,
    delay_evidence: Evidence,
    *,
    snapshot: bool,
) -> Finding:
    traffic_kind = "a snapshot" if snapshot else "bulk traffic"
    may_be_backlog = isinstance(baseline_rate, Unknown) and not snapshot
    origin = f"; it may be what {window.label(member)} missed earlier" if may_be_backlog else ""
    return Finding(
        Subject.link(leader_id, member),
        Severity.WARNING,
        f"{traffic_kind.capitalize()} saturates the link from {window.label(leader_id)} to"
        f" {window.label(member)} ({size(send_rate)}/s){origin}",
        (
            window.evidence(
                leader_id,
                PEER_SENT_BYTES,
                round(send_rate),
                name="sent_bytes_per_s",
                says=f"to {window.label(member)}"
                + (
                    ""
                    if isinstance(baseline_rate, Unknown)
                    else f"; {size(baseline_rate)}/s before"
                ),
            ),
            delay_evidence,
        ),
        ruled_out=(
            RuledOut("link-slow", f"the delay began with {traffic_kind}"),
            RuledOut("wal-fsync-slow", "fsyncs of the slow follower are fast"),
        ),
        confidence=0.85,
        alternatives=(Alternative("link-lossy", 0.1, "packet loss also slows bulk traffic"),),
    )
