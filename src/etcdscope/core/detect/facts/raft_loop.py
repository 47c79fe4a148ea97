"""Detects a blocked raft loop, which is the result of an fsync that does not return.

WAL writes, ticks, messages to peers and the indexes of Maintenance.Status share one goroutine
(server/etcdserver/raft.go). /debug/vars is served by another goroutine and keeps responding.
"""

from bisect import bisect_right
from collections.abc import Sequence
from itertools import pairwise
from math import ceil, floor, inf

from msgspec import Struct

from etcdscope.core.detect.facts.agent_lag import longest_lag
from etcdscope.core.detect.facts.arrivals import KEEPALIVE_SENDER_ID, SHORTEST_PERIOD_SECONDS
from etcdscope.core.detect.facts.flags import longest_election_timeout
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.member_lists import recently_removed
from etcdscope.core.detect.facts.peer_traffic import sizes_at
from etcdscope.core.detect.facts.replication import MIN_LAG_SECONDS, was_behind
from etcdscope.core.detect.facts.waits import waits
from etcdscope.model.knowledge.behaviours import ONE_RAFT_LOOP, OWN_MATCH_IS_UNSAVED
from etcdscope.model.reading import Histogram
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    APPLIED_INDEX,
    LEADER,
    METRICS_SECONDS,
    PEER_RECEIVED_BYTES,
    PEER_SENT_BYTES,
    PROGRESS_MATCH,
    PROPOSALS_FAILED,
    PROPOSALS_PENDING,
    RAFT_APPLIED,
    RAFT_COMMIT,
    RAFT_LEAD,
    RAFT_STATE,
    RAFT_TERM,
    WAL_FSYNC,
)
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.versions import holds
from etcdscope.model.timeseries.window import Sample, Window, cached_per_window

# With slow fsyncs of 1.2 s, raft still advances every 1.2 s. If it stalls for longer while entries
# are pending, the disk is hung.
RAFT_HANG_SECONDS = 1.7
# Raft may stall for this long for reasons other than a hung disk.
STALL_GRACE_SECONDS = 8.0
# Two scrapes at the normal interval lie within this many seconds.
TWO_SCRAPES_SECONDS = 11.0


class BlockedRaftLoop(Struct, frozen=True):
    """The state of a blocked raft loop."""

    since: float
    applied: float
    waiting: float  # entries that are in memory but not yet written
    raft_leader: str  # raft's leader, if Maintenance.Status still reports a different one
    was_leader: bool  # whether Maintenance.Status reports this member as leader
    may_be_older: bool = False  # no poll has seen the loop work, as after a restart of the agent

    def duration_text(self, now: float) -> str:
        return f"{'at least ' * self.may_be_older}{now - self.since:.1f} s"


@cached_per_window
def blocked_raft_loop(
    window: Window, member: str, min_seconds: float = RAFT_HANG_SECONDS
) -> BlockedRaftLoop | None:
    """Return the state of the member's raft loop if it has been blocked for long enough."""
    if (applied := window.number(member, RAFT_APPLIED, within=1.5)) is None:
        return None
    unchanged = _polls_without_progress(window, member)
    if not _polls_span(window, unchanged, min_seconds) or not holds(window, member, ONE_RAFT_LOOP):
        return None
    if (since := _without_fsync_since(window, member, unchanged[0])) is None:
        return None
    # A disk may hang while it is idle. In that case the time counts from the next entry.
    ahead = [p for p in _commits(window, member, applied) if p.at >= since and p.value > applied]
    waiting = (
        ahead[-1].value - applied
        if _polls_span(window, [p.at for p in ahead], min_seconds)
        else 0.0
    )
    waiting = waiting or _unsent_entries(window, member, applied, since)
    raft_leader = _other_leader(window, member, since)
    overdue = waiting or raft_leader or _missed_election_timeout(window, member)
    if not (overdue or _ignores_heartbeats(window, member, since)):
        return None
    if _has_other_explanation(window, member, since):
        return None
    was_leader = window.string(member, LEADER, within=60.0) == member
    may_be_older = (
        window.columns(member, RAFT_APPLIED).values[0] == applied and since == unchanged[0]
    )
    return BlockedRaftLoop(since, applied, waiting, raft_leader, was_leader, may_be_older)


@cached_per_window
def _polls_without_progress(window: Window, member: str) -> Sequence[float]:
    """Return the times of the latest polls that have shown the same applied index."""
    series = window.columns(member, RAFT_APPLIED)
    times, values, first = series.times, series.values, len(series) - 1
    # A process that did not respond for a while, such as a frozen one, could not write either.
    while first > 0 and values[first] == values[-1]:
        first -= 1
        if times[first + 1] - times[first] > STALL_GRACE_SECONDS:
            break
    return times[bisect_right(times, times[first]) :]


def _commits(window: Window, member: str, beyond: float) -> Sequence[Sample]:
    """Return the commit indexes, unless none is beyond that index, as in an idle cluster."""
    highest = max(window.numbers(member, RAFT_COMMIT, over=inf), default=beyond)
    return window.samples(member, RAFT_COMMIT) if highest > beyond else ()


def _has_other_explanation(window: Window, member: str, since: float) -> bool:
    """Return whether raft may run late, wait for a removed peer, or save a backlog."""
    if window.now - since >= STALL_GRACE_SECONDS:
        return False
    backlog = was_behind(
        window, window.string(member, RAFT_LEAD) or member, member, since - MIN_LAG_SECONDS
    )
    return (
        backlog
        or waits(window, member).is_late
        or bool(recently_removed(window, over=2 * STALL_GRACE_SECONDS))
    )


def _polls_span(window: Window, polls: Sequence[float], min_seconds: float) -> bool:
    """Return whether at least three polls span the duration, not counting the agent's own lag."""
    if len(polls) < 3 or polls[-1] - polls[0] < min_seconds - 0.5:
        return False
    return window.now - polls[0] >= min_seconds + longest_lag(window)


def _unsent_entries(window: Window, member: str, applied: float, since: float) -> float:
    """Return the entries of a leader that sends nothing, not even heartbeats, to its followers."""
    matches = window.numbers(member, PROGRESS_MATCH, member, over=RAFT_HANG_SECONDS)
    if not matches or window.string(member, RAFT_LEAD) != member:
        return 0.0
    if min(matches) > applied:
        entries = matches[-1] - applied
    elif not (entries := _unsaved_proposals(window, member, applied, since)):
        return 0.0
    peers = [
        m.id
        for m in window.voters
        if m.id != member and responds(window, m.id) and _waits_for(window, m.id, member, since)
    ]
    over = min(window.now - since, TWO_SCRAPES_SECONDS)
    silent = all(_keepalives_sent(window, member, peer, over) is not None for peer in peers)
    return entries if silent and len(peers) + 1 >= window.quorum else 0.0


def _unsaved_proposals(window: Window, member: str, applied: float, since: float) -> float:
    """Return the pending proposals of a leader, if they may be waiting for its WAL.

    From etcd 3.6 on, raft's status shows a leader's entries only once they are saved, or once a
    quorum of the others has them. Until then, nothing but these proposals shows them.
    """
    pending = [p for p in window.samples(member, PROPOSALS_PENDING) if p.at > since]
    if not any(p.value for p in pending) or holds(window, member, OWN_MATCH_IS_UNSAVED):
        return 0.0
    # Behind a defragmentation or a large transaction, proposals are pending although saved. But
    # heartbeats go on then, which only a single voter cannot show.
    if len(window.voters) > 1:
        return pending[-1].value
    indexes = window.samples(member, APPLIED_INDEX)
    idle_since = next((p.at for p in indexes if p.value >= applied), inf)
    if (first := next((p for p in pending if p.value and p.at > idle_since), None)) is None:
        return 0.0
    read_by = first.at + max(window.numbers(member, METRICS_SECONDS, over=inf), default=0.0)
    polls = [at for at in _polls_without_progress(window, member) if at > read_by]
    failed = Measurements(window, member).increase(PROPOSALS_FAILED, over=window.now - first.at)
    is_stuck = (pending[-1].value or failed) and _polls_span(window, polls, RAFT_HANG_SECONDS)
    return max(pending[-1].value, first.value) if is_stuck else 0.0


def _waits_for(window: Window, peer: str, leader_id: str, since: float) -> bool:
    """Return whether the peer still follows the leader, or timed out although the link works."""
    if window.string(peer, RAFT_LEAD) == "":
        alive = Measurements(window, peer).increase(
            PEER_RECEIVED_BYTES, KEEPALIVE_SENDER_ID, over=2 * SHORTEST_PERIOD_SECONDS
        )
        return bool(alive) and window.number(peer, ACTIVE_PEERS, leader_id) == 1
    return window.held_seconds(peer, RAFT_LEAD, leader_id) > window.now - since


@cached_per_window
def _ignores_heartbeats(window: Window, member: str, since: float) -> bool:
    """Return whether a follower hears its leader, but sends nothing back except keepalives.

    After a change of the leader this is the only sign, because the new one sends it no entries.
    On a link that is cut in one direction the follower still counts the replies that it sends.
    """
    leader_id = window.string(member, RAFT_LEAD)
    if not leader_id or leader_id == member:
        return False
    over = min(window.held_seconds(member, RAFT_LEAD, leader_id), window.now - since)
    sent = window.samples(member, PEER_SENT_BYTES, leader_id, over=over)
    if len(sent) < 2 or (seconds := sent[-1].at - sent[0].at) < RAFT_HANG_SECONDS:
        return False
    keepalives = _keepalives_sent(window, member, leader_id, over)
    received = window.samples(member, PEER_RECEIVED_BYTES, leader_id, over=over)
    return (
        keepalives is not None
        and keepalives >= floor(seconds / SHORTEST_PERIOD_SECONDS)
        and len(received) == len(sent)
        and all(new.value > old.value for old, new in pairwise(received))
        and received[-1].value - received[0].value > 2 * (sent[-1].value - sent[0].value)
    )


def _keepalives_sent(window: Window, member: str, peer: str, over: float) -> float | None:
    """Return how many keepalives each stream has sent, or None unless that was all that it sent.

    rafthttp sends them without the raft loop. Raft's heartbeats add up to far more bytes.
    """
    sent, sizes = window.samples(member, PEER_SENT_BYTES, peer, over=over), sizes_at(window, member)
    periods = (sent[-1].at - sent[0].at) / SHORTEST_PERIOD_SECONDS if sent else 0.0
    if sizes is None or periods < 0.5:
        return None
    keepalives = (sent[-1].value - sent[0].value) / sizes.sent_per_period
    return keepalives if keepalives <= ceil(periods) else None


def _other_leader(window: Window, member: str, since: float) -> str:
    """Return raft's leader if the last two Status polls do not report it yet, else "".

    If Status has reported that leader after ``since``, Status is ahead, and the /debug/vars
    response was merely delayed.
    """
    status_leader = window.string(member, LEADER)
    raft = [p for p in window.points(member, RAFT_LEAD)[-2:] if p.at >= since]
    status = [p for p in window.points(member, LEADER)[-2:] if p.at >= since]
    if not status_leader or len(raft) < 2 or len(status) < 2:
        return ""
    raft_leaders = {str(p.value) for p in raft}
    status_leaders = window.values(member, LEADER, over=window.now - since)
    if len(raft_leaders) > 1 or "" in raft_leaders or not raft_leaders.isdisjoint(status_leaders):
        return ""
    # In an idle cluster, both Status polls may be from before an ordinary election.
    known_since = raft[-1].at - window.held_seconds(member, RAFT_LEAD, raft[-1].value)
    return raft_leaders.pop() if status[-1].at > known_since else ""


@cached_per_window
def _missed_election_timeout(window: Window, member: str) -> bool:
    """Return whether the member keeps an outdated role beyond two election timeouts."""
    listed = window.member(member)
    if listed and listed.is_learner:  # it never campaigns, and keeps its last leader
        return False
    overdue = 2 * longest_election_timeout(window, member) + 1.0
    if window.held_seconds(member, RAFT_STATE, "candidate") > overdue:
        return len(set(window.values(member, RAFT_TERM, over=overdue))) == 1
    leader_id = window.string(member, RAFT_LEAD)
    if not leader_id or window.held_seconds(member, RAFT_LEAD, leader_id) <= overdue:
        return False
    leaderless = {
        voter.id
        for voter in window.voters
        if window.string(voter.id, RAFT_LEAD) == ""
        and window.held_seconds(voter.id, RAFT_LEAD, "") > overdue
    }
    if leader_id != member:
        return leader_id in leaderless
    # A leader whose loop runs steps down without a quorum. It counts only the peers that it tracks.
    lost = [peer for peer in leaderless if window.number(member, PROGRESS_MATCH, peer) is not None]
    return len(window.voters) - len(lost) < window.quorum


@cached_per_window
def _without_fsync_since(window: Window, member: str, since: float) -> float | None:
    """Return since when no fsync has completed, as far as scrapes show. None if they go on.

    A member whose entries are not committed yet may complete some after the last that it applied.
    """
    fsyncs = window.columns(member, WAL_FSYNC)
    counts = [
        (at, value.count)
        for at, value in zip(fsyncs.times, fsyncs.values, strict=True)
        if at > since + 0.2 and isinstance(value, Histogram)
    ]
    same = [at for at, count in counts if count == counts[-1][1]]
    if len(same) == len(counts):
        return since
    return same[0] if same[-1] - same[0] >= 2 * RAFT_HANG_SECONDS else None
