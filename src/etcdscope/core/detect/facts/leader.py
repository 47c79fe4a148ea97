"""The current and past leaders, and whether a quorum follows the leader."""

from itertools import pairwise

from etcdscope.core.detect.facts.liveness import responds
from etcdscope.model.reading import CONNECTION_FAILURES
from etcdscope.model.signal import (
    APPLIED_TERM,
    HAS_LEADER,
    LEADER,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    RAFT_LEAD,
    RAFT_STATE,
    RAFT_TERM,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window, cached_per_window

# A read that succeeds this long after a leader change was sent after it.
READ_IN_FLIGHT_SECONDS = 1.0
# This covers three polls through a pod, which are 2 s apart, and is longer than an election.
POD_CONFIRMATION_SECONDS = 3.5
# An isolated leader steps down within two election timeouts.
STEP_DOWN_SECONDS = 6.0


def leader_signal(window: Window, member: str) -> Signal:
    """Return the signal that holds the member's leader: from raft if available, else Status."""
    is_read = window.points(member, RAFT_LEAD) and not _raft_status_is_gone(window, member)
    return RAFT_LEAD if is_read else LEADER


def _raft_status_is_gone(window: Window, member: str) -> bool:
    """Return whether /debug/vars fails although the member responds."""
    polls = window.targets_of(member)
    raft, status = polls.get(SourceName.RAFTVARS), polls.get(SourceName.STATUS)
    if raft is None or raft.failure is None or window.fresh(member, RAFT_LEAD):
        return False
    if raft.failure not in CONNECTION_FAILURES:
        return True
    if status is None or status.failure:
        return False
    return min(raft.at, status.at) - max(raft.since, status.since) > RAFT_LEAD.fresh


def leader_reported_by(window: Window, member: str) -> str | None:
    """Return the leader id that a member reports: empty for no leader, None if unknown.

    If the raft status is unavailable, as when polling through pods, this falls back to Status and
    the metrics, which are updated later.
    """
    if leader_signal(window, member) is RAFT_LEAD:
        return window.string(member, RAFT_LEAD)
    reported, has_leader = window.last(member, LEADER), window.last(member, HAS_LEADER)
    if has_leader and has_leader.value == 0 and (reported is None or has_leader.at > reported.at):
        return ""
    terms = {m.id: window.number(m.id, APPLIED_TERM) or 0.0 for m in window.members}
    outdated = 0 < terms.get(member, 0.0) < max(terms.values(), default=0.0)
    return str(reported.value) if reported and (reported.value == "" or not outdated) else None


def stays_leaderless(window: Window, member: str) -> bool:
    """Return whether a member without raft status has had no leader for several polls."""
    if leader_signal(window, member) is RAFT_LEAD or leader_reported_by(window, member) != "":
        return False
    return (
        max(window.held_seconds(member, LEADER, ""), window.held_seconds(member, HAS_LEADER, 0.0))
        >= POD_CONFIRMATION_SECONDS
    )


@cached_per_window
def quorum_excluding(window: Window, member: str) -> tuple[str, ...]:
    """Return the quorum that follows a leader, while this member has had none for seconds.

    The result is empty if the member's raft status is available.
    """
    if not stays_leaderless(window, member):
        return ()
    leader_id = leader(window)
    others = tuple(
        m.id
        for m in window.voters
        if leader_reported_by(window, m.id) == leader_id
        and window.held_seconds(m.id, LEADER, leader_id) >= POD_CONFIRMATION_SECONDS
    )
    return others if leader_id and len(others) >= window.quorum else ()


@cached_per_window
def leader(window: Window) -> str:
    """Return the id of raft's leader according to most reachable members; empty for none."""
    votes: dict[str, int] = {}
    for m in window.members:
        leader_id = leader_reported_by(window, m.id)
        if leader_id and responds(window, m.id) and not _has_stale_term(window, m.id):
            votes[leader_id] = votes.get(leader_id, 0) + 1
    if not votes:
        return ""
    best = max(votes, key=lambda leader_id: (votes[leader_id], leader_id))
    # An isolated former leader still reports itself as leader. Choose by votes among the members
    # that claim leadership, or among all candidates if no such member can be polled.
    claims = [m for m in votes if window.string(m, RAFT_STATE) == "leader"]
    return best if best in claims or not claims else max(claims, key=lambda c: (votes[c], c))


def _has_stale_term(window: Window, member: str) -> bool:
    """Return whether the member's last poll failed, and others follow a leader of a later term."""
    poll = window.targets_of(member).get(SourceName.RAFTVARS)
    if poll is None or poll.failure is None:
        return False
    own_term = window.number(member, RAFT_TERM) or 0.0
    with_leader = (m.id for m in window.members if window.string(m.id, RAFT_LEAD))
    return any((window.number(other, RAFT_TERM) or 0.0) > own_term > 0 for other in with_leader)


def last_leader(window: Window, over: float) -> str:
    """Return the last known leader of the last ``over`` seconds; empty for none."""
    points = (p for m in window.members for p in window.points(m.id, RAFT_LEAD, over=over))
    last = max((p for p in points if p.value != ""), key=lambda p: p.at, default=None)
    return str(last.value) if last else ""


def leader_changes(window: Window, over: float) -> list[tuple[float, str, str]]:
    """Return time, old and new leader of the last leader changes, oldest first."""
    if len({t for m in window.members for t in window.values(m.id, RAFT_TERM, over=over)}) < 2:
        return []
    by_term: dict[float, tuple[float, str]] = {}  # raft elects at most one leader per term
    for member in window.members:
        terms = {p.at: p.value for p in window.points(member.id, RAFT_TERM, over=over)}
        for point in window.points(member.id, RAFT_LEAD, over=over):
            term = terms.get(point.at)
            if point.value != "" and isinstance(term, (int, float)):
                earliest = by_term.get(term)
                if earliest is None or point.at < earliest[0]:
                    by_term[term] = (point.at, str(point.value))
    leaders = [by_term[term] for term in sorted(by_term)]
    return [(new[0], old[1], new[1]) for old, new in pairwise(leaders)]


def was_recently_leader(window: Window, member: str, seconds_ago: float = 0.0) -> bool:
    return "leader" in window.values(member, RAFT_STATE, over=seconds_ago + STEP_DOWN_SECONDS)


def has_quorum(window: Window, member: str, since: float) -> bool:
    """Return whether a linearizable read succeeded after ``since``, which proves a quorum."""
    read = window.last(member, LINEARIZABLE_OK)
    if read is None or read.value != 1 or read.at <= since + READ_IN_FLIGHT_SECONDS:
        return False
    return last_read_sent_at(window, member) > since


def last_read_sent_at(window: Window, member: str) -> float:
    """A read is dated by the end of its poll, which a late agent may notice only seconds later."""
    ended_at = window.columns(member, LINEARIZABLE_OK).newest.at
    probe = window.targets_of(member).get(SourceName.PROBE)
    of_poll = probe.took if probe and probe.at == ended_at else 0.0
    return ended_at - max(of_poll, window.number(member, LINEARIZABLE_SECONDS) or 0.0)


def dual_leader_seconds(window: Window) -> float | None:
    """Return for how many seconds two members have claimed leadership, or None if they do not."""
    claims = [
        window.held_seconds(m.id, RAFT_STATE, "leader")
        for m in window.members
        if responds(window, m.id) and window.string(m.id, RAFT_STATE) == "leader"
    ]
    return sorted(claims)[-2] if len(claims) > 1 else None


def followed_for(window: Window, member: str, leader_id: str, seconds: float) -> bool:
    # A little more than the span, so that the interval between polls does not shorten it.
    return window.held_seconds(member, RAFT_LEAD, leader_id, over=seconds + 2.0) >= seconds
