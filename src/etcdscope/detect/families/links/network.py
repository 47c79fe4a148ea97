"""Detects packet loss between members.

Measured on etcd 3.4 and 3.5 under load: over a lossy link, the follower's match index lags by
seconds but still advances. Over a cut link it stops. A slow disk also makes it lag, but then the
follower's fsyncs are slow.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from itertools import pairwise
from statistics import median

from etcdscope.detect.causality import LOSS, SLOW_REQUESTS, on_any_subject, on_member_or_its_links
from etcdscope.detect.detector import detector
from etcdscope.detect.facts.cpu import is_cpu_overloaded, is_cpu_starved
from etcdscope.detect.facts.disk import has_slow_fsyncs
from etcdscope.detect.facts.leader import followed_for, leader
from etcdscope.detect.facts.links import (
    LINK_SILENCE_SECONDS,
    LOSSY_RETRANSMIT_RATIO,
    RUNBOOK,
    has_unacknowledged_entries,
    retransmit_share,
    tcp_is_clean,
)
from etcdscope.detect.facts.liveness import responds
from etcdscope.detect.facts.member_lists import recently_removed
from etcdscope.detect.facts.reachability import LINK_CUT_SECONDS, not_following
from etcdscope.detect.facts.replication import (
    LAG_EPISODE_LOOKBACK_SECONDS,
    MIN_LAG_SECONDS,
    THROUGHPUT_SETTLE_SECONDS,
    ReplicationLag,
    count_lag_episodes,
    longest_progress_gap,
    receives_in_time,
    replication_lag,
)
from etcdscope.detect.facts.round_trips import MIN_READ_SAMPLES, ROUND_TRIP_LOOKBACK_SECONDS
from etcdscope.detect.facts.shutdown import graceful_shutdown_age
from etcdscope.detect.facts.traffic import has_steady_low_throughput, receives_less
from etcdscope.detect.observed import observed
from etcdscope.detect.status.delays import stalls_of
from etcdscope.detect.status.links import direction_evidence, network
from etcdscope.detect.status.members import status
from etcdscope.detect.status.transitions import MAX_STALL_SECONDS
from etcdscope.detect.traits import Trait
from etcdscope.model.finding import (
    Alternative,
    Evidence,
    Finding,
    Limits,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.links import Link, LinkSign, LinkState, both_ways, link_of
from etcdscope.model.signal import (
    LINEARIZABLE_SECONDS,
    LIVENESS,
    PEER_RECEIVED_BYTES,
    PROGRESS_MATCH,
    RAFT_LEAD,
    TCP_RETRANSMITTED,
    TCP_SENT,
    WAL_FSYNC,
    Unit,
)
from etcdscope.model.text.formatting import duration
from etcdscope.model.timeseries.window import Window

_RULED_OUT_CAUSES = (
    RuledOut("wal-fsync-slow", "its fsyncs are fast"),
    RuledOut("cpu-starved", "its answers from memory are fast"),
    RuledOut("link-one-way", "some packets still arrive"),
)
_SATURATION_ALTERNATIVE = (Alternative("link-saturated", 0.12, "a full link also drops packets"),)

# Two arrivals of entries at least this far apart indicate a lossy link, not a repaired one.
MIN_ARRIVAL_SPREAD_SECONDS = 0.9
# A follower may fall behind once more after its link is repaired. This was observed nine seconds
# after a repair.
RECOVERY_GRACE_SECONDS = 12.0
# Over a cut link TCP backs off: it retransmits 10 to 20 times per peer in each of the first four
# six-second intervals, and 1 to 5 times after that. With 30 % packet loss the count stays at 10 to
# 17. The two faults can therefore be distinguished after half a minute.
MIN_RETRANSMITS_PER_PEER = 8.0
RETRANSMIT_LOOKBACKS_SECONDS = (0.0, 6.0, 12.0, 18.0, 24.0, 30.0)
# Half of TCP's minimum retransmission timeout.
MIN_READ_DELAY_SECONDS = 0.1
# Over a lossy link some entries arrive within this time. A longer gap means that the link was cut.
MAX_FIRST_ARRIVAL_SECONDS = 3.0
# The fault is on one follower's link if its retransmit ratio is this multiple of the others'.
RETRANSMIT_OUTLIER_FACTOR = 3.0
# So many lossy links of one member are its fault, even if it has more.
MAX_LINKS_OF_ONE_FAULT = 3
# The removal of an unreachable member can stop replication to the others for this long. Their hosts
# also retransmit to the removed one, so that the stall looks like packet loss.
REMOVAL_STALL_SECONDS = 5.0


@detector(
    "link-lossy",
    traits=Trait.NETWORK | Trait.LOSSY | Trait.DURING_RECOVERY,
    needs=(RAFT_LEAD,),
    limits={
        "flips": 2,  # how often the follower lost its leader
        "backlogs": 2,  # how often messages arrived in a late burst
        "falls": 3,  # how often the follower fell behind and caught up
    },
    hysteresis={"falls": 2 / 3},
    opens_after=0.5,
    # Packet loss is intermittent.
    closes_after=15.0,
    independent_fault=True,
    explains=(
        on_any_subject(*LOSS, *SLOW_REQUESTS, "proposals-failing", within=15),
        on_member_or_its_links("apply-lag", "link-one-way", "member-isolated", within=15),
    ),
    kubernetes="one API server",
    impact="Write latency can vary. The follower can lag, and may lose its leader.",
    runbook=RUNBOOK,
)
def link_lossy(window: Window, limits: Limits) -> Iterator[Finding]:
    """The link between the leader and a follower loses packets.

    Signal:  the follower's match index lags the leader's last index by over a second and moves in
             bursts, or lags again and again; or the follower loses its leader again and again. Its
             own disk and CPU are fine, and it answers etcdscope quickly. Or it lags or has no
             leader, and its host has retransmitted packets for half a minute. Or its reads wait,
             and its host alone retransmits. Or, with or without a leader: the messages on a link
             stall and arrive in a burst, again and again, or stall on only one of its two
             connections. Once found, it lasts while the follower lags or its reads wait, and
             packets still arrive.
    Source:  progress at /debug/vars of the leader; WAL fsync of the follower; TCP retransmits on
             monitored hosts.
    Means:   A bad cable or port, an overloaded switch, or a wrong MTU. etcd's log may blame "clock
             drift", which is wrong.
    Not:     a follower that catches up after a restart, whose lag shrinks; or the stall of some
             seconds after an unreachable member was removed.
    """
    lossy = {**_stalling_links(window, limits), **_lagging_links(window, limits)}
    blocked = network(window).blame.port_blocked
    lossy = {link: evidence for link, evidence in lossy.items() if blocked not in link}
    members = [m.id for m in window.members if _loses_on_all_links(window, m.id, lossy, limits)]
    for member in members:
        own = [evidence for link, evidence in lossy.items() if member in link]
        if member != leader(window):
            name, note = window.label(member), "messages on its links arrive in late bursts"
        else:
            all_lag = len(own) == len(_peers(window, member))
            name = f"leader {window.label(member)}"
            note = "all followers lag" if all_lag else "not all followers keep up"
        yield _finding(Subject.member(member), f"Network of {name} loses packets: {note}", own)
    # For an existing finding, also yield each link, so that the runner can keep whichever subject
    # it has already reported.
    for link, evidence in lossy.items():
        if limits.hysteresis_applied or set(link).isdisjoint(members):
            first, second = sorted(link, key=lambda end: (end != leader(window), window.label(end)))
            others = {end for other in lossy for end in other} - {*link} if not members else ()
            yield _finding(
                Subject.link(first, second),
                f"Link between {window.label(first)} and {window.label(second)} loses packets:"
                f" {evidence.says}{f' (also {window.labels(others)})' if others else ''}",
                [evidence],
            )


def _finding(subject: Subject, summary: str, evidence: Sequence[Evidence]) -> Finding:
    return Finding(
        subject,
        Severity.WARNING,
        summary,
        tuple(evidence),
        ruled_out=_RULED_OUT_CAUSES,
        confidence=0.8,
        alternatives=_SATURATION_ALTERNATIVE,
    )


def _peers(window: Window, member: str) -> list[str]:
    """Return the voters that respond, and whose link to the member is not cut."""
    cut = network(window).cut
    others = (m.id for m in window.voters if m.id != member and responds(window, m.id))
    return [peer for peer in others if link_of(member, peer) not in cut]


def _loses_on_all_links(
    window: Window, member: str, lossy: Collection[Link], limits: Limits
) -> bool:
    """Return whether one member explains the lossy links better than as many faults would."""
    counts = Counter(end for link in lossy for end in link)
    own = counts.pop(member, 0)
    if limits.hysteresis_applied:
        return own > 0
    needed = max(min(len(_peers(window, member)), MAX_LINKS_OF_ONE_FAULT), 2)
    return own >= needed and own > max(counts.values())


def _stalling_links(window: Window, limits: Limits) -> dict[Link, Evidence]:
    """Return the links that their status shows to be lossy."""
    links = network(window)
    late = {direction: one.delays for direction, one in links.directions.items()}
    stalls = {link: len(stalls_of(late, link)) for link in sorted(links.links_in(LinkState.LOSSY))}
    bursts = {
        link: window.evidence(
            link[0],
            PEER_RECEIVED_BYTES,
            float(count),
            limit=limits["backlogs"],
            name="late_bursts",
            unit=Unit.COUNT,
            says=f"messages between {window.labels(link)} arrived in {count} late bursts",
        )
        for link, count in stalls.items()
        if count >= limits["backlogs"]
    }
    stalled = (d for d, one in links.directions.items() if one.sign is LinkSign.ONE_STREAM_STALLS)
    return {link_of(*d): direction_evidence(window, *d) for d in stalled} | bursts


def _lagging_links(window: Window, limits: Limits) -> dict[Link, Evidence]:
    """Return the leader's links on which replication shows loss, often before their status does."""
    leader_id = leader(window)
    return {
        link_of(leader_id, member): evidence
        for member in (m.id for m in window.voters if leader_id and m.id != leader_id)
        if responds(window, member)
        and not network(window).direction(leader_id, member).awaits_retry
        and (evidence := _packet_loss_evidence(window, leader_id, member, limits))
    }


def _retransmits_alone(window: Window, leader_id: str, member: str) -> bool:
    """Return whether the member's host retransmits much more than the other followers' hosts.

    A recent outage is excluded, because a cut of a few seconds also causes retransmits and one
    episode of lag.
    """
    others = tuple(m.id for m in window.voters if m.id not in (leader_id, member))
    own = retransmit_share(window, (member,))
    return (
        own >= LOSSY_RETRANSMIT_RATIO
        and own > RETRANSMIT_OUTLIER_FACTOR * retransmit_share(window, others)
        and not status(window, member).was_leaderless(LAG_EPISODE_LOOKBACK_SECONDS)
    )


def _retransmits_continuously(window: Window, member: str) -> bool:
    """Return whether the member's host retransmitted in every interval of the last 30 s.

    Two short cuts do not match, because the retransmits pause between them.
    """
    min_retransmits = MIN_RETRANSMITS_PER_PEER * (len(window.voters) - 1)
    totals = (
        observed(window, member).increase(TCP_RETRANSMITTED, over=over) or 0.0
        for over in RETRANSMIT_LOOKBACKS_SECONDS
    )
    return all(longer - shorter >= min_retransmits for shorter, longer in pairwise(totals))


def _packet_loss_evidence(
    window: Window, leader_id: str, member: str, limits: Limits
) -> Evidence | None:
    if _is_loss_ruled_out(window, leader_id, member):
        return None
    if limits.hysteresis_applied:
        return _continued_loss_evidence(window, leader_id, member) or _repeated_lag_evidence(
            window, leader_id, member, limits
        )
    evidence = _retransmit_evidence(window, leader_id, member) or _follower_symptom_evidence(
        window, leader_id, member, limits
    )
    stall_lookback = REMOVAL_STALL_SECONDS + LAG_EPISODE_LOOKBACK_SECONDS
    return None if evidence and recently_removed(window, over=stall_lookback) else evidence


def _follower_symptom_evidence(
    window: Window, leader_id: str, member: str, limits: Limits
) -> Evidence | None:
    if observed(window, member).is_catching_up:
        return None
    lag = replication_lag(window, leader_id, member)
    if lag and (
        _only_replies_lost(window, leader_id, member, lag)
        or _may_be_saturated(window, leader_id, member, lag)
    ):
        return None
    if lag and not lag.catching_up and _packets_keep_arriving(window, leader_id, member, lag):
        return _bursty_replication_evidence(window, leader_id, member, lag)
    return (
        _repeated_lag_evidence(window, leader_id, member, limits)
        or _leader_loss_evidence(window, leader_id, member, limits)
        or _delayed_reads_evidence(window, leader_id, member)
    )


def _continued_loss_evidence(window: Window, leader_id: str, member: str) -> Evidence | None:
    """Return evidence that a link already reported as lossy has neither recovered nor been cut.

    As TCP backs off, the bursts that first indicated the loss turn into long stalls.
    """
    directions = (network(window).direction(*d) for d in both_ways((leader_id, member)))
    if any(one.is_silent and window.now - one.since > MAX_STALL_SECONDS for one in directions):
        return None
    if not _has_fast_fsyncs(window, member, window.now - 10.0):
        return None
    name = window.label(member)
    if lag := replication_lag(window, leader_id, member):
        note = f"{name} is {lag.entries:.0f} entries behind"
        return window.evidence(leader_id, PROGRESS_MATCH, lag.entries, name="behind", says=note)
    member_reads, leader_reads = (
        window.numbers(m, LINEARIZABLE_SECONDS, over=ROUND_TRIP_LOOKBACK_SECONDS)
        for m in (member, leader_id)
    )
    if (
        not member_reads
        or not leader_reads
        or (delay := median(member_reads) - median(leader_reads)) < MIN_READ_DELAY_SECONDS
    ):
        return None
    note = f"reads through {name} wait {duration(delay)}"
    return window.evidence(
        member, LINEARIZABLE_SECONDS, round(delay, 3), limit=MIN_READ_DELAY_SECONDS, says=note
    )


def _only_replies_lost(window: Window, leader_id: str, member: str, lag: ReplicationLag) -> bool:
    return (
        not lag.advanced_at
        and has_unacknowledged_entries(window, leader_id, member)
        and receives_in_time(window, leader_id, member, LINK_SILENCE_SECONDS)
    )


def _may_be_saturated(window: Window, leader_id: str, member: str, lag: ReplicationLag) -> bool:
    """Return whether the link may be saturated, which link-saturated takes seconds to detect.

    TCP may pause when the link's queue first overflows, but then only the leader retransmits.
    """
    return window.now - lag.since < THROUGHPUT_SETTLE_SECONDS and (
        has_steady_low_throughput(window, leader_id, member)
        or (
            receives_less(window, leader_id, member)
            and not _retransmits_alone(window, leader_id, member)
        )
    )


def _is_loss_ruled_out(window: Window, leader_id: str, member: str) -> bool:
    """Return whether TCP shows no retransmits, or the lag is explained by a stalled process.

    A process that was frozen or starved of CPU for seconds also falls behind and then catches up.
    """
    ends = (leader_id, member)
    if graceful_shutdown_age(window, member) is not None or is_cpu_starved(window, member):
        return True
    if all(is_cpu_overloaded(window, end) for end in ends):
        return retransmit_share(window, ends) < LOSSY_RETRANSMIT_RATIO
    return tcp_is_clean(window, ends) or (
        not all(window.fresh(end, TCP_SENT) for end in ends)
        and any(status(window, end).was_away(RECOVERY_GRACE_SECONDS) for end in ends)
    )


def _retransmit_evidence(window: Window, leader_id: str, member: str) -> Evidence | None:
    """Return evidence that the host keeps retransmitting while its member lags or has no leader.

    On a repaired link, the retransmits stop within two intervals after the member regains its
    leader.
    """
    leaderless = not_following(window, member, leader_id) is not None
    if not leaderless and not (
        replication_lag(window, leader_id, member)
        and followed_for(window, member, leader_id, RETRANSMIT_LOOKBACKS_SECONDS[2])
    ):
        return None
    retransmit_ratio = retransmit_share(window, (member,))
    if retransmit_ratio < LOSSY_RETRANSMIT_RATIO or not _retransmits_continuously(window, member):
        return None
    return window.evidence(
        member,
        TCP_RETRANSMITTED,
        round(retransmit_ratio, 3),
        limit=LOSSY_RETRANSMIT_RATIO,
        name="sent_again",
        unit=Unit.RATIO,
        says=f"{window.label(member)} {'has no leader' if leaderless else 'lags'}, with"
        f" {retransmit_ratio:.0%} TCP retransmits",
    )


def _bursty_replication_evidence(
    window: Window, leader_id: str, member: str, lag: ReplicationLag
) -> Evidence | None:
    is_bursty = window.now - lag.since >= 1.0 and _advances_in_bursts(window, lag)
    if not lag.advanced_at and any(map(network(window).is_missed_by_all, (leader_id, member))):
        return None  # its peer port may be blocked
    if not is_bursty or not _has_fast_fsyncs(window, member, lag.since):
        return None
    return window.evidence(
        leader_id,
        PROGRESS_MATCH,
        round(lag.seconds, 1),
        limit=MIN_LAG_SECONDS,
        name="replication_delay",
        unit=Unit.SECONDS,
        says=f"{window.label(member)} lags {lag.seconds:.1f} s"
        + (" and catches up in bursts" if lag.advanced_at else ", although packets still arrive"),
    )


def _repeated_lag_evidence(
    window: Window, leader_id: str, member: str, limits: Limits
) -> Evidence | None:
    episodes = count_lag_episodes(window, leader_id, member)
    if episodes and is_cpu_overloaded(window, leader_id):
        # An overloaded leader processes replies late, which looks like follower lag.
        return None
    retransmit_ratio = retransmit_share(window, (leader_id, member))
    min_episodes = (
        limits["falls"]
        - (retransmit_ratio >= LOSSY_RETRANSMIT_RATIO)
        - _retransmits_alone(window, leader_id, member)
    )
    if episodes < max(min_episodes, 1) or not _has_fast_fsyncs(window, member, window.now - 10.0):
        return None
    if retransmit_ratio < LOSSY_RETRANSMIT_RATIO and has_slow_fsyncs(
        window, member, LAG_EPISODE_LOOKBACK_SECONDS
    ):
        # A slow disk on the follower explains the lag.
        return None
    frequency = "once" if episodes == 1 else f"{episodes} times"
    retransmit_note = (
        f", {retransmit_ratio:.0%} TCP retransmits"
        if retransmit_ratio >= LOSSY_RETRANSMIT_RATIO
        else ""
    )
    return window.evidence(
        leader_id,
        PROGRESS_MATCH,
        float(episodes),
        limit=min_episodes,
        name="fell_behind",
        unit=Unit.COUNT,
        says=f"{window.label(member)} fell behind {frequency}"
        f" in {LAG_EPISODE_LOOKBACK_SECONDS:.0f} s{retransmit_note}",
    )


def _delayed_reads_evidence(window: Window, leader_id: str, member: str) -> Evidence | None:
    """Return evidence that most reads through the member wait for a retransmission.

    This detects loss in a cluster with few writes, where replication hardly lags.
    """
    member_reads, leader_reads = (
        window.numbers(m, LINEARIZABLE_SECONDS, over=ROUND_TRIP_LOOKBACK_SECONDS)
        for m in (member, leader_id)
    )
    if (
        min(len(member_reads), len(leader_reads)) < MIN_READ_SAMPLES
        or (delay := median(member_reads) - median(leader_reads)) < MIN_READ_DELAY_SECONDS
    ):
        return None
    if not _retransmits_alone(window, leader_id, member) or not _has_fast_fsyncs(
        window, member, window.now - ROUND_TRIP_LOOKBACK_SECONDS
    ):
        return None
    retransmit_ratio = retransmit_share(window, (member,))
    note = (
        f"reads through {window.label(member)} wait {duration(delay)},"
        f" {retransmit_ratio:.0%} TCP retransmits"
    )
    return window.evidence(
        member, LINEARIZABLE_SECONDS, round(delay, 3), limit=MIN_READ_DELAY_SECONDS, says=note
    )


def _leader_loss_evidence(
    window: Window, leader_id: str, member: str, limits: Limits
) -> Evidence | None:
    losses = _count_leader_losses(window, member, leader_id)
    if losses and window.string(member, RAFT_LEAD) == "":
        # If the member lost the leader again before it caught up, the link was not repaired.
        lag = replication_lag(window, leader_id, member)
        losses += (
            bool(lag and lag.advanced_at)
            and retransmit_share(window, (member,)) >= LOSSY_RETRANSMIT_RATIO
        )
    if losses < limits["flips"] or not _has_fast_fsyncs(window, member, window.now - 10.0):
        return None
    return window.evidence(
        member,
        RAFT_LEAD,
        float(losses),
        limit=limits["flips"],
        name="lost_sight_of_leader",
        says=f"{window.label(member)} lost the leader {losses} times in 15 s",
    )


def _advances_in_bursts(window: Window, lag: ReplicationLag) -> bool:
    """Return whether the follower's log advances in bursts.

    Over a slow link the log advances steadily, after a single pause of one round trip.
    """
    if not lag.advanced_at and lag.seconds < LINK_SILENCE_SECONDS:
        return False
    return longest_progress_gap(window, lag) >= MIN_LAG_SECONDS


def _packets_keep_arriving(
    window: Window, leader_id: str, member: str, lag: ReplicationLag
) -> bool:
    """Return whether packets have arrived repeatedly since the follower fell behind.

    A single arrival, or a long gap in one direction, indicates a cut link that is being repaired.
    On such a link, one direction recovers seconds before the other.
    """
    lookback_start = lag.since - RECOVERY_GRACE_SECONDS
    over = window.now - lookback_start + 4 * LINK_CUT_SECONDS
    received = (
        observed(window, leader_id).steps(PEER_RECEIVED_BYTES, member, over=over),
        observed(window, member).steps(PEER_RECEIVED_BYTES, leader_id, over=over),
    )
    directions = [[step for step in steps if step.increase] for steps in received if steps]
    byte_arrivals = [step.end for steps in directions for step in steps if step.start >= lag.since]
    arrivals = sorted((*lag.advanced_at, *byte_arrivals))
    if (
        not arrivals
        or arrivals[0] - lag.since > MAX_FIRST_ARRIVAL_SECONDS
        or arrivals[-1] - arrivals[0] < MIN_ARRIVAL_SPREAD_SECONDS
    ):
        return False
    spans = [[(step.start, step.end) for step in steps] for steps in directions]
    return all(
        _longest_gap_seconds(one, window.now, lookback_start) < LINK_CUT_SECONDS
        for one in spans or [[(at, at) for at in arrivals]]
    )


def _longest_gap_seconds(spans: list[tuple[float, float]], now: float, since: float) -> float:
    """Return the longest gap in the arrivals since then. A long span with traffic is no gap."""
    pairs = pairwise((*spans, (now, now)))
    gaps = ((start - last, end - start) for (_, last), (start, end) in pairs if end >= since)
    return max(
        (gap + (span if span < LINK_CUT_SECONDS else 0.0) for gap, span in gaps), default=0.0
    )


def _has_fast_fsyncs(window: Window, member: str, since: float) -> bool:
    """Return whether recent fsyncs were fast, or False if there is no scrape after ``since``."""
    if not window.points(member, WAL_FSYNC, over=window.now - since):
        return False
    p90 = observed(window, member).quantile(WAL_FSYNC, 0.9, over=6.0)
    return not p90 or p90.value < 0.1


def _count_leader_losses(window: Window, member: str, leader_id: str) -> int:
    """Count how often the member lost and regained the same leader in 15 s without a restart."""
    points = window.points(member, RAFT_LEAD, over=15.0)
    regained_at = [
        later.at
        for earlier, later in pairwise(points)
        if earlier.value == "" and later.value == leader_id
    ]
    if (
        not regained_at
        or regained_at[-1] < window.now - 6.0
        or {p.value for p in points} - {"", leader_id}
    ):
        return 0
    if window.held_seconds(member, RAFT_LEAD, "") > LINK_SILENCE_SECONDS:
        return 0
    if "" in window.values(leader_id, RAFT_LEAD, over=15.0):
        return 0  # the leader itself was elected again
    if any(p.value == "gone" for p in window.points(member, LIVENESS, over=30.0)):
        return 0
    return len(regained_at)
