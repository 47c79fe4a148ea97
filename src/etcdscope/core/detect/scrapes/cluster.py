"""Detects quorum and leadership faults from scrapes, and reports the blind spots of scraping."""

from collections.abc import Iterator
from datetime import UTC
from itertools import pairwise

from etcdscope.core.detect.facts.leader import last_leader
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.scrapes import (
    DELAYED,
    PARTIAL,
    QUERY,
    RESTART_GRACE_SECONDS,
    claims_leadership,
    failing_since,
    failing_target,
    has_no_leader,
    is_cluster_leaderless,
    just_lost,
    last_scrape,
    raft_blocked,
    receives_from_any_peer,
    scrape_failure_seconds,
    scrape_problem,
    scrapes_overdue,
    seconds_unreached,
    unscraped_members,
)
from etcdscope.core.detect.facts.shutdown import process_restarts
from etcdscope.core.detect.families.consensus.forced import RESTART_EFFECTS_SECONDS
from etcdscope.core.detect.scrapes.elections import FLAP_LOOKBACK_SECONDS, counted_elections
from etcdscope.core.detect.scrapes.evidence import failed_scrape
from etcdscope.core.detect.status.voters import quorum_loss_summary, voters
from etcdscope.model.cluster import MemberList
from etcdscope.model.finding import (
    CLUSTER,
    BlindSpot,
    Evidence,
    Finding,
    Limits,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    DB_BYTES,
    GRPC_HANDLED,
    HAS_LEADER,
    IS_LEADER,
    LEADER_CHANGES,
    MEMBER_LIST,
    PEER_SENT_BYTES,
    PROCESS_START,
    PUTS,
    QUOTA_BYTES,
    RAFT_LEAD,
    SERVER_ID,
    WAL_FSYNC,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import clock, duration, join_with_and
from etcdscope.model.timeseries.hourly import DAY_SECONDS, WEEK_DAYS
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window

# These identify the members and show the vital signs.
_ESSENTIAL = (
    HAS_LEADER,
    IS_LEADER,
    ACTIVE_PEERS,
    GRPC_HANDLED,
    DB_BYTES,
    QUOTA_BYTES,
    PROCESS_START,
    PUTS,
)
ESSENTIAL_METRICS = (SERVER_ID, *(signal.names[0] for signal in _ESSENTIAL))


def split_brain(window: Window, limits: Limits) -> Iterator[Finding]:
    """Detect a leader without peer traffic. It would step down unless it were its own cluster."""
    up = (m.id for m in window.members if responds(window, m.id))
    leading = [m for m in up if claims_leadership(window, m) and not raft_blocked(window, m)]
    alone = [m for m in leading if not receives_from_any_peer(window, m)]
    for member in alone if len(alone) < len(leading) else ():
        yield Finding(
            Subject.member(member),
            Severity.CRITICAL,
            f"Split brain: {window.label(member)} leads a cluster of its own",
            tuple(window.evidence(m, IS_LEADER, 1.0, says="in two scrapes") for m in leading),
            confidence=0.8,
            next_test="Compare the output of etcdctl member list on both leaders.",
        )


def quorum_lost(window: Window, limits: Limits) -> Iterator[Finding]:
    all_voters, states = window.voters, voters(window)
    up = states.available + states.lagging
    # No election lasts for two scrapes. If all scraped voters have been leaderless for that long, a
    # failed scrape needs no confirmation by peers.
    all_leaderless = up and all(has_no_leader(window, m) for m in up)
    # A member that was cut off before those scrapes failed says nothing about their members.
    seen_at = min((window.last_response_at(m) or 0.0 for m in up), default=0.0)
    lost = [
        m for m in states.unsure if failing_target(window, m) and failing_since(window, m) < seen_at
    ]
    unsure = [m for m in states.unsure if not (all_leaderless and m in lost)]
    # Members that die together are scraped at different moments. The first is not reported alone.
    durations = (
        *(seconds_unreached(window, m) for m in states.unavailable),
        *(window.held_seconds(m, HAS_LEADER, 0.0) for m in up),
    )
    if max(durations, default=0.0) >= RESTART_GRACE_SECONDS:
        up = tuple(m for m in up if not just_lost(window, m))
        unsure = [m for m in unsure if not just_lost(window, m)]
    if len(all_voters) < 2 or len(up) + len(unsure) >= window.quorum:
        yield from _no_election(window)
        return
    if any(_has_leader(window, m) and not raft_blocked(window, m) for m in up):
        return  # there is still a leader, so only Prometheus has lost the other members
    missing = [m.id for m in all_voters if m.id not in up]
    if not any(window.keys(m, HAS_LEADER) for m in up):
        up = ()  # a keep list has dropped what they could confirm
    if not up and min(scrape_failure_seconds(window, m) for m in missing) < RESTART_GRACE_SECONDS:
        return  # perhaps only Prometheus was cut off for a moment
    yield Finding(
        CLUSTER,
        Severity.CRITICAL,
        quorum_loss_summary(window, missing) + ("" if up else ", unless only their scrapes fail"),
        (
            *(failed_scrape(window, m) for m in missing),
            *(_no_leader_evidence(window, m) for m in up),
        ),
        ruled_out=(RuledOut("member-unreachable", f"{window.labels(up)} has no leader"),)
        if up
        else (),
        confidence=0.95 if up else 0.6,
        next_test="" if up else "Run etcdctl endpoint status on a member's host.",
    )


def cluster_unreachable(window: Window, limits: Limits) -> Iterator[Finding]:
    """A rejected certificate fails a scrape as quickly as a closed port does."""
    ids, states = [m.id for m in window.members], voters(window)
    if not ids or min(scrape_failure_seconds(window, m) for m in ids) < RESTART_GRACE_SECONDS:
        return
    if len(window.voters) - len(states.unavailable) < window.quorum:
        return  # their peers had lost a majority before, which quorum-lost reports
    yield Finding(
        CLUSTER,
        Severity.CRITICAL,
        "No etcd member answers Prometheus: etcd was stopped or has failed, or only the scrapes"
        f" of {window.labels(ids)} fail",
        tuple(failed_scrape(window, m) for m in ids),
        confidence=0.6,
        next_test="Open /targets in Prometheus, and run etcdctl endpoint status on a member's"
        " host.",
    )


def _has_leader(window: Window, member: str) -> bool:
    if window.fresh(member, IS_LEADER):
        return bool(window.string(member, RAFT_LEAD))
    return window.number(member, HAS_LEADER) == 1


def _no_election(window: Window) -> Iterator[Finding]:
    """Detect a double fault: a voter is down, and the remaining quorum elects no leader."""
    missing = [m for m in voters(window).unavailable if failing_target(window, m)]
    if not missing or not is_cluster_leaderless(window):
        return
    up = [m.id for m in window.voters if responds(window, m.id)]
    yield Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"{quorum_loss_summary(window, missing)}, and {window.labels(up)} have no working leader",
        (
            *(failed_scrape(window, m) for m in missing),
            *(_no_leader_evidence(window, m) for m in up),
        ),
        confidence=0.9,
        next_test=f"Test the peer ports between {window.labels(up)}, and their disks.",
    )


def _no_leader_evidence(window: Window, member: str) -> Evidence:
    name = window.label(member)
    if raft_blocked(window, member):
        return window.evidence(
            member, WAL_FSYNC, "none", says=f"{name} neither writes nor responds"
        )
    return window.evidence(member, HAS_LEADER, 0.0, says=f"{name} has no leader")


def leader_missing(window: Window, limits: Limits) -> Iterator[Finding]:
    if not is_cluster_leaderless(window):
        return
    up = [m.id for m in window.voters if responds(window, m.id)]
    last = last_leader(window, 600.0)
    yield Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"No leader: {len(up)} of {len(window.voters)} members answer, none has a leader"
        + (f" (last leader {window.label(last)})" if last else ""),
        tuple(_no_leader_evidence(window, m) for m in up),
        confidence=0.9,
    )


def _leader_history(window: Window, over: float) -> list[tuple[float, str]]:
    """Return the time and the member id of each new claim of leadership, oldest first."""
    claims = sorted(
        (p.at, m.id)
        for m in window.members
        for p in window.points(m.id, IS_LEADER, over=over)
        if p.value == 1
    )
    return [b for a, b in pairwise([(0.0, ""), *claims]) if a[1] != b[1]]


def leader_changed(window: Window, limits: Limits) -> Iterator[Finding]:
    history = _leader_history(window, LEADER_CHANGES.keep)
    if len(history) < 2 or history[-1][0] < window.now - 2 * window.interval:
        return
    (_, old), (_, new) = history[-2:]
    yield Finding(
        CLUSTER,
        Severity.INFO,
        f"Leader changed from {window.label(old)} to {window.label(new)}",
        (window.evidence(new, IS_LEADER, 1.0, says="new leader"),),
        confidence=0.95,
    )


def leader_flapping(window: Window, limits: Limits) -> Iterator[Finding]:
    elections, member = counted_elections(window)
    restarted = sum(process_restarts(window, m.id, FLAP_LOOKBACK_SECONDS) for m in window.members)
    recent = any(
        Measurements(window, m.id).increase(LEADER_CHANGES, over=2 * window.interval)
        for m in window.members
    )
    if not recent or not (severity := limits.severity_for(elections - restarted)):
        return
    yield Finding(
        CLUSTER,
        severity,
        f"Leader changed {elections:.0f} times in {duration(FLAP_LOOKBACK_SECONDS)}",
        (window.evidence(member, LEADER_CHANGES, elections, limit=limits["warning"]),),
        confidence=0.8,
    )


def scrape_blind_spots(
    hidden: tuple[str, ...], window: Window, limits: Limits
) -> Iterator[BlindSpot]:
    yield from _missing_data(window)
    yield BlindSpot(
        SourceName.METRICS,
        CLUSTER,
        f"metrics every {window.interval:.0f} s do not show packet loss, CPU shortage, damaged"
        " data, alarms, certificates, hosts, logs and Kubernetes",
        "to monitor those too, give --endpoints or --kubernetes instead of --prometheus",
        hidden,
    )


def _missing_data(window: Window) -> Iterator[BlindSpot]:
    check_targets = "check /targets in Prometheus"
    if scrapes_overdue(window):
        failed, last = scrape_problem(window, QUERY), last_scrape(window)
        since = f"since {clock(last, UTC)} UTC" if last else "in the last minutes"
        reason = failed or f"no member scraped {since}"
        yield BlindSpot(SourceName.PROMETHEUS, CLUSTER, reason, "" if failed else check_targets)
    elif missing := unscraped_members(window):
        reason = f"Prometheus has no recent scrape of {window.labels(missing)}"
        yield BlindSpot("prometheus-targets", CLUSTER, reason, check_targets)
    up = (m.id for m in window.members if responds(window, m.id))
    if lacking := [member for member in up if not window.fresh(member, HAS_LEADER)]:
        reason = f"the scrapes of {window.labels(lacking)} lack {HAS_LEADER.metrics[0]}"
        remedy = f"check remote write, and add to any keep list: {'|'.join(ESSENTIAL_METRICS)}"
        yield BlindSpot("prometheus-series", CLUSTER, reason, remedy)
    if reason := scrape_problem(window, PARTIAL):
        yield BlindSpot("prometheus-partial", CLUSTER, reason, "check the stores that it queries")
    if reason := scrape_problem(window, DELAYED):
        remedy = "check the remote write queues, and the clocks of Prometheus and etcdscope"
        yield BlindSpot("prometheus-delay", CLUSTER, f"{reason}, and so do incidents", remedy)


def forced_single_voter(window: Window, limits: Limits) -> Iterator[Finding]:
    """Scrapes show a new process without peers, but not whether they were removed before."""
    lists = window.points("", MEMBER_LIST)  # there is a new one only when it changes
    if len(lists) < 2 or len(window.members) != 1:
        return
    member, former, present = window.members[0], lists[-2].value, lists[-1]
    listed = former.members if isinstance(former, MemberList) else ()
    # A member is named by its id if it never had a target, like the former id of a wiped member.
    dropped = [m for m in listed if m.id not in (member.id, m.name)]
    if not dropped or window.now - present.at > WEEK_DAYS * DAY_SECONDS:
        return
    sent_at = max(window.columns(member.id, PEER_SENT_BYTES, m.id).newest.at for m in dropped)
    if sent_at < present.at - window.interval:
        yield Finding(
            CLUSTER,
            Severity.WARNING,
            f"{member.label} is the only member left: it was restarted with --force-new-cluster,"
            f" or somebody removed {join_with_and(m.label for m in dropped)}",
            (window.evidence(member.id, IS_LEADER, 1.0, says="it leads, and has no peers"),),
            confidence=0.7,
            latent=window.now - present.at > RESTART_EFFECTS_SECONDS,
        )
