"""Detects slow links between members, and a peer RTT metric that overstates their latency."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    on_member_or_its_links,
)
from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts.distance import latency
from etcdscope.core.detect.facts.flags import ROUND_TRIPS_PER_ELECTION, election_timeout
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.links import tcp_is_clean
from etcdscope.core.detect.facts.replication import (
    lag_evidence,
    replication_delay,
)
from etcdscope.core.detect.facts.round_trips import (
    BASELINE_AGE_SECONDS,
    delay_has_lasted,
    round_trip_evidence,
    round_trips,
)
from etcdscope.core.detect.facts.waits import LARGE_SHARE
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.status.links import network
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import Alternative, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.links import LinkDelay
from etcdscope.model.remedy import Procedure, remedy, restart_each
from etcdscope.model.signal import (
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    PEER_RTT,
    RAFT_LEAD,
)
from etcdscope.model.timeseries.window import Window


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
        GENERAL_SYMPTOMS,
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

    Signal:  the link's round trip, less what the members' own disks and processes may add, compared
             with a tenth of the election timeout (from its flag, else the default of 1 s). It is
             the time by which the follower's log lags steadily, if reads through it are as slow.
             With few writes, it is how much longer linearizable reads take than serializable ones.
    Source:  etcdscope's reads, progress at /debug/vars of the leader; never etcd's own RTT metric.
    Means:   A stretched cluster, a detour or a tunnel. Info if the latency was always there and the
             election timeout may have been raised where etcdscope cannot see it. Heavy packet
             loss can delay every read for some seconds, so the finding names both until the delay
             has lasted for 15 s, or the hosts are seen not to retransmit.
    """
    leader_id = leader(window)
    threshold = election_timeout(window, leader_id)[0] / limits["round_trips"]
    slow = {
        link[link[0] == leader_id]: delay.seconds
        for link, delay in network(window).delays.items()
        if leader_id in link and _is_slow(delay, threshold, is_known=limits.hysteresis_applied)
    }
    if len(slow) > 1 and len(slow) == len(window.voters) - 1:
        nearest = min(slow, key=lambda member: slow[member])
        yield _slow_link_finding(
            window, Subject.member(leader_id), nearest, slow[nearest], threshold
        )
        return
    for member, rtt in slow.items():
        yield _slow_link_finding(window, Subject.link(leader_id, member), member, rtt, threshold)


def _is_slow(delay: LinkDelay, threshold: float, *, is_known: bool) -> bool:
    """A link that is known to be slow stays so until its members can explain the whole delay."""
    if is_known:
        return delay.seconds > threshold and delay.of_network > 0
    return delay.is_proven and delay.of_network > max(threshold, LARGE_SHARE * delay.seconds)


def _slow_link_finding(
    window: Window, subject: Subject, member: str, rtt: float, threshold: float
) -> Finding:
    timeout_seconds, timeout_known = election_timeout(window, subject.name)
    name = window.label(subject.name)
    is_lossless = tcp_is_clean(window, (subject.name, member)) or delay_has_lasted(
        window, member, rtt
    )
    is_slow = "is slow" if is_lossless else "is slow, or loses packets"
    headline = (
        f"Link between {name} and {window.label(subject.to)} {is_slow}: round trip"
        if subject.kind == "link"
        else f"Network of leader {name} {is_slow}: round trip to its quorum"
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
        ruled_out=(RuledOut("link-lossy", "the delay is constant"),) if is_lossless else (),
        variant="" if is_lossless else "or-lossy",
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
    period=SLOW_PERIOD_SECONDS,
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
