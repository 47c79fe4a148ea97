"""Detects slow links between members, and a peer RTT metric that overstates their latency."""

from collections.abc import Iterator
from statistics import median

from etcdscope.detect.causality import (
    ELECTIONS,
    SLOW_REQUESTS,
    on_any_subject,
    on_member_or_its_links,
)
from etcdscope.detect.detector import detector
from etcdscope.detect.facts.cpu import is_cpu_starved
from etcdscope.detect.facts.distance import latency
from etcdscope.detect.facts.flags import ROUND_TRIPS_PER_ELECTION, election_timeout
from etcdscope.detect.facts.leader import leader
from etcdscope.detect.facts.links import LOSSY_RETRANSMIT_RATIO, retransmit_share
from etcdscope.detect.facts.replication import (
    MIN_LAG_SECONDS,
    apply_gaps,
    count_lag_episodes,
    lag_evidence,
    longest_progress_gap,
    replication_delay,
    replication_lag,
)
from etcdscope.detect.facts.round_trips import (
    BASELINE_AGE_SECONDS,
    ROUND_TRIP_LOOKBACK_SECONDS,
    RoundTrips,
    disk_and_cpu_fine,
    exceeds_cpu_delay,
    is_rtt_outlier,
    round_trip_evidence,
    round_trips,
)
from etcdscope.detect.facts.traffic import receives_less
from etcdscope.detect.observed import observed
from etcdscope.detect.traits import Trait
from etcdscope.model.finding import Alternative, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy, restart_each
from etcdscope.model.signal import (
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    PEER_RTT,
    RAFT_LEAD,
    WAL_FSYNC,
)
from etcdscope.model.timeseries.window import Window

# A poll may find this many committed but unapplied entries on a healthy member.
MAX_UNAPPLIED_ENTRIES = 3.0
# A slow link causes constant lag. Repeatedly falling behind and catching up indicates packet loss
# instead, but a single episode may have another cause.
PACKET_LOSS_LAG_EPISODES = 2
# A round trip may include this many fsyncs of the leader.
MAX_FSYNCS_PER_ROUND_TRIP = 3.0
# Latency alone does not delay replication by more than this many round trips.
MAX_LAG_ROUND_TRIPS = 5.0


def _leader_disk_delay_seconds(window: Window, leader_id: str) -> float:
    """Return how many seconds the leader's disk may add to a read through a follower.

    Raft messages wait for the leader's WAL, sometimes for two fsyncs. Fsyncs of 125 ms caused a
    delay of 300 ms.
    """
    fsync = observed(window, leader_id).quantile(WAL_FSYNC, 0.9, over=8.0)
    return MAX_FSYNCS_PER_ROUND_TRIP * fsync.value if fsync else 0.0


def _applies_promptly(window: Window, member: str) -> bool:
    """Return whether the member applies committed entries without lag, or True if unknown."""
    gaps = apply_gaps(window, member, ROUND_TRIP_LOOKBACK_SECONDS)
    return not gaps or median(gaps) <= MAX_UNAPPLIED_ENTRIES


@detector(
    "link-slow",
    traits=Trait.NETWORK | Trait.DURING_RECOVERY,
    needs=(RAFT_LEAD, LINEARIZABLE_OK),
    limits={"round_trips": ROUND_TRIPS_PER_ELECTION},
    hysteresis={"round_trips": 1.25},
    opens_after=0.5,
    # A single fast read among slow ones must not count as a recovery.
    closes_after=10.0,
    independent_fault=True,
    explains=(
        on_any_subject(*ELECTIONS, *SLOW_REQUESTS, "proposals-failing", within=15),
        on_member_or_its_links("apply-lag", "link-lossy", within=15),
    ),
    kubernetes="writes are slow",
    impact="Writes and most reads that cross this link can take no less than one round trip. The"
    " leader may lose its leadership, because its heartbeats arrive late.",
    runbook=(
        Step("Measure the latency between the hosts.", "ping -c 20 {peer_host}"),
        restart_each(
            "If the latency is permanent: set --heartbeat-interval to one round trip and"
            " --election-timeout to at least ten, the same on all members. Restart them one by one."
        ),
        remedy(
            Procedure.MOVE_LEADER,
            "Move leadership to the member with the lowest latency to the others.",
        ),
    ),
)
def link_slow(window: Window, limits: Limits) -> Iterator[Finding]:
    """The network between the leader and other members is slow compared with raft's timeouts.

    Signal:  how much longer linearizable reads take than serializable ones, as the minimum over
             five seconds, compared with a tenth of the election timeout (from its flag, else the
             default of 1 s). Under writes the follower's log lags by the same time.
    Source:  etcdscope's reads, progress at /debug/vars of the leader; never etcd's own RTT metric.
    Means:   A stretched cluster, a detour or a tunnel. Info if the latency was always there and the
             election timeout may have been raised where etcdscope cannot see it.
    """
    leader_id = leader(window)
    if not leader_id:
        return
    timeout_seconds, _ = election_timeout(window, leader_id)
    threshold = timeout_seconds / limits["round_trips"]
    rtts = round_trips(window, leader_id)
    if not _applies_promptly(window, leader_id):
        # Reads on every member are waiting for entries to be applied, not for the network.
        return
    if rtts and rtts.quorum > threshold and disk_and_cpu_fine(window, leader_id, threshold):
        yield from _check_leader_network(window, leader_id, rtts, threshold)
        return
    if is_cpu_starved(window, leader_id):
        return
    slow_rtts = {
        m.id: rtt
        for m in window.voters
        if (rtt := _slow_round_trip(window, leader_id, m.id, rtts, threshold)) is not None
        and rtt > _leader_disk_delay_seconds(window, leader_id)
        and exceeds_cpu_delay(window, rtt, threshold, leader_id, m.id)
        and disk_and_cpu_fine(window, m.id, threshold)
    }
    # Keep an existing finding while replication lags. Read latencies may be missing, because the
    # agent is overloaded or the reads time out.
    if limits.hysteresis_applied:
        slow_rtts = _lagging_follower_delays(window, leader_id, rtts, threshold) | slow_rtts
    if len(slow_rtts) > 1 and len(slow_rtts) == len(window.voters) - 1:
        nearest = min(slow_rtts, key=lambda m: slow_rtts[m])
        yield _slow_link_finding(
            window, Subject.member(leader_id), nearest, slow_rtts[nearest], threshold
        )
        return
    for member, rtt in slow_rtts.items():
        yield _slow_link_finding(window, Subject.link(leader_id, member), member, rtt, threshold)


def _lagging_follower_delays(
    window: Window, leader_id: str, rtts: RoundTrips | None, threshold: float
) -> dict[str, float]:
    """Return the delays of followers that lag, unless their reads prove the link fast."""
    fast = {
        leader_id,
        *(m for m, rtt in (rtts.followers if rtts else {}).items() if rtt <= threshold),
    }
    delays = {
        m.id: replication_delay(window, leader_id, m.id) for m in window.voters if m.id not in fast
    }
    return {member: delay for member, delay in delays.items() if delay and delay > threshold}


def _check_leader_network(
    window: Window, leader_id: str, rtts: RoundTrips, threshold: float
) -> Iterator[Finding]:
    delays = [
        delay
        for m in window.voters
        if m.id != leader_id and (delay := replication_delay(window, leader_id, m.id)) is not None
    ]
    long_delays = [delay for delay in delays if delay > threshold / 2]
    followers = [m.id for m in window.voters if window.string(m.id, RAFT_LEAD) == leader_id != m.id]
    if delays and len(long_delays) <= len(delays) / 2:
        # At least half of the followers keep up, so the leader's network is not slow.
        return
    if any(_replicates_in_bursts(window, leader_id, m, rtts.quorum) for m in followers):
        return
    if not any(exceeds_cpu_delay(window, rtts.quorum, threshold, leader_id, m) for m in followers):
        return
    if not all(disk_and_cpu_fine(window, m, threshold) for m in followers):
        return
    subject = (
        Subject.member(leader_id) if len(followers) > 1 else Subject.link(leader_id, followers[0])
    )
    yield _slow_link_finding(window, subject, leader_id, rtts.quorum, threshold)


def _replicates_in_bursts(window: Window, leader_id: str, member: str, rtt: float) -> bool:
    """Return whether the follower's log advances in bursts, which indicates packet loss."""
    lag = replication_lag(window, leader_id, member)
    if lag and lag.seconds > MAX_LAG_ROUND_TRIPS * rtt:
        return True
    return rtt < MIN_LAG_SECONDS / 2 and count_lag_episodes(window, leader_id, member) > 0


def _slow_round_trip(
    window: Window, leader_id: str, member: str, rtts: RoundTrips | None, threshold: float
) -> float | None:
    """Return the RTT between the leader and a follower if it exceeds the threshold."""
    rtt = rtts.followers.get(member) if rtts else None
    is_fast = rtt is not None and rtt <= threshold
    if is_fast or member == leader_id or window.string(member, RAFT_LEAD) != leader_id:
        return None
    lag_varies = count_lag_episodes(window, leader_id, member) >= PACKET_LOSS_LAG_EPISODES
    retransmits = retransmit_share(window, (leader_id, member)) >= LOSSY_RETRANSMIT_RATIO
    if lag_varies or retransmits or receives_less(window, leader_id, member):
        # Varying lag, retransmits and missing bytes indicate packet loss, not latency.
        return None
    delay = replication_delay(window, leader_id, member)
    if rtt is not None:
        if delay is None and not _applies_promptly(window, member):
            return None
        # A slow link delays replication as much as reads. On a busy member, some reads are delayed
        # more than replication.
        confirmed = is_rtt_outlier(rtts, member) if delay is None else delay > rtt / 2
        return rtt if confirmed else None
    # If the RTT exceeds the timeout of etcdscope's reads, use the replication delay. The follower's
    # log then lags by over a second, but advances steadily.
    lag = replication_lag(window, leader_id, member)
    if lag is None or lag.catching_up or window.number(member, LINEARIZABLE_OK) != 0:
        return None
    advances_steadily = (
        len(lag.advanced_at) >= 5 and longest_progress_gap(window, lag) < MIN_LAG_SECONDS
    )
    return delay if advances_steadily and delay is not None and threshold < delay < 5.0 else None


def _slow_link_finding(
    window: Window, subject: Subject, member: str, rtt: float, threshold: float
) -> Finding:
    timeout_seconds, timeout_known = election_timeout(window, subject.name)
    name = window.label(subject.name)
    headline = (
        f"Link between {name} and {window.label(subject.to)} is slow: round trip"
        if subject.kind == "link"
        else f"Network of leader {name} is slow: round trip to its quorum"
    )
    followers = [subject.to] if subject.to else [m.id for m in window.voters]
    lags = tuple(
        lag_evidence(window, subject.name, m, delay)
        for m in followers
        if m != subject.name and (delay := replication_delay(window, subject.name, m)) is not None
    )
    return Finding(
        subject,
        Severity.WARNING
        if timeout_known or _latency_increased(window, member, rtt)
        else Severity.INFO,
        f"{headline} {rtt * 1000:.0f} ms, {'' if timeout_known else 'default '}election timeout"
        f" {timeout_seconds * 1000:.0f} ms",
        (round_trip_evidence(window, member, rtt, threshold), *lags),
        ruled_out=(
            RuledOut("wal-fsync-slow", "fsyncs and serializable reads are fast"),
            RuledOut("cpu-starved", "answers from memory are fast"),
            RuledOut("link-lossy", "the delay is constant"),
        ),
        confidence=0.9 if lags else 0.75,
        alternatives=()
        if lags
        else (Alternative("apply-lag", 0.15, "without writes the log cannot confirm the delay"),),
    )


def _latency_increased(window: Window, member: str, rtt: float) -> bool:
    """Return whether earlier reads took less than a third of the current RTT."""
    read_latencies, agent_rtt = (
        window.samples(member, LINEARIZABLE_SECONDS),
        latency(window, member).min_seconds,
    )
    return any(
        s.value - agent_rtt < rtt / 3
        for s in read_latencies
        if s.at < window.now - BASELINE_AGE_SECONDS
    )


@detector(
    "rtt-metric-misleading",
    needs=(RAFT_LEAD, PEER_RTT),
    # The etcd-mixin alerts when the metric exceeds 150 ms for ten minutes. After any member fault,
    # the metric takes minutes to return to normal.
    limits={
        "says": 0.15,  # round trip in seconds that etcd's metric reports
        "times": 4.0,  # that metric, relative to the measured round trip
    },
    opens_after=600.0,
    closes_after=10.0,
    impact="None for etcd. Alerts on etcd_network_peer_round_trip_time_seconds are false.",
    runbook=(
        Step("Measure the latency between the hosts.", "ping -c 20 {peer_host}"),
        Step("Remove alerts on this metric; see etcd issues 17837 and 11781."),
    ),
)
def rtt_metric_misleading(window: Window, limits: Limits) -> Iterator[Finding]:
    """etcd's peer round-trip metric is high, although the network is fast.

    Signal:  the mean of the metric's last observations compared with the round trip that
             linearizable reads and the leader's progress show.
    Source:  etcd_network_peer_round_trip_time_seconds; etcdscope's reads.
    Means:   The metric is smoothed (an eighth of each new value, starting at zero), updated every
             30 s, and mixes two probers, one of them on fresh TLS connections (etcd's
             probing_status.go).
    """
    leader_id = leader(window)
    rtts = round_trips(window, leader_id) if leader_id else None
    for member, rtt in rtts.followers.items() if rtts else ():
        actual = max(rtt, replication_delay(window, leader_id, member) or 0.0)
        means = [
            (mean.value, reporter, peer)
            for reporter, peer in ((leader_id, member), (member, leader_id))
            if (mean := observed(window, reporter).mean(PEER_RTT, peer, over=70.0))
        ]
        worst = max(means, default=None)
        if worst and worst[0] > limits["says"] and actual < worst[0] / limits["times"]:
            yield _misleading_metric_finding(window, *worst, actual, limits["says"])


def _misleading_metric_finding(
    window: Window, metric: float, reporter: str, peer: str, actual: float, threshold: float
) -> Finding:
    reporter_name, peer_name = window.label(reporter), window.label(peer)
    return Finding(
        Subject.link(reporter, peer),
        Severity.INFO,
        f"Peer RTT metric of {reporter_name} is wrong: {metric * 1000:.0f} ms to {peer_name},"
        f" actually {max(actual, 0.001) * 1000:.0f} ms",
        (
            window.evidence(
                reporter, PEER_RTT, round(metric, 3), limit=threshold, says=f"mean, to {peer_name}"
            ),
            round_trip_evidence(window, reporter, actual),
        ),
        ruled_out=(RuledOut("link-slow", "linearizable reads are fast, and the log does not lag"),),
        confidence=0.9,
    )
