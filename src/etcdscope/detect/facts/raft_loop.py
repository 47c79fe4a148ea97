"""Whether a member's raft loop stands still, as it does while an fsync does not return.

WAL writes, ticks, messages to peers and the indexes of Maintenance.Status share one goroutine
(server/etcdserver/raft.go). Another one serves /debug/vars, and goes on.
"""

from collections.abc import Sequence
from math import ceil

from msgspec import Struct

from etcdscope.detect.facts.cpu import starved
from etcdscope.detect.facts.flags import longest_election_timeout
from etcdscope.detect.facts.liveness import is_up, own_stall
from etcdscope.detect.facts.member_lists import removed
from etcdscope.detect.facts.replication import LAGS, was_behind
from etcdscope.detect.facts.streams import NOBODY
from etcdscope.model.reading import Histogram
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    LEADER,
    PEER_RECEIVED_BYTES,
    PEER_SENT_BYTES,
    PROGRESS_MATCH,
    RAFT_APPLIED,
    RAFT_COMMIT,
    RAFT_LEAD,
    RAFT_STATE,
    RAFT_TERM,
    WAL_FSYNC,
)
from etcdscope.model.window import Sample, Window, once

# With slow fsyncs of 1.2 s raft still moves every 1.2 s. If it stands still for longer, although
# entries wait, the disk hangs.
HANGS = 1.7
# For so many seconds raft may stand still for other reasons than a disk that hangs.
EXCUSED = 8.0
# Two scrapes at the normal interval lie within this many seconds.
SCRAPES = 11.0
# rafthttp keeps both streams to a peer alive by itself. Raft's heartbeats are much more.
KEEP_ALIVE_BYTES, KEEP_ALIVE_EVERY = 60, 5 / 3


class Blocked(Struct, frozen=True):
    """A raft loop that stands still."""

    since: float
    applied: float
    waiting: float  # entries that it has in memory, and has not written
    follows: str  # raft's leader, if Maintenance.Status still names another one
    led: bool  # by Maintenance.Status


@once
def blocked(window: Window, member: str, least: float = HANGS) -> Blocked | None:
    """Return how the member has been blocked for `least` seconds or more; None if it is not."""
    points = window.samples(member, RAFT_APPLIED)
    if window.last(member, RAFT_APPLIED, within=1.5) is None or len(points) < 3:
        return None
    applied = points[-1].value
    moved = next((p.at for p in reversed(points) if p.value != applied), points[0].at)
    same = [p for p in points if p.at > moved]
    if not _lasts(window, same, least):
        return None
    since = same[0].at
    # A disk may hang while nothing waits for it: then the time counts from the next entry.
    ahead = [p for p in window.samples(member, RAFT_COMMIT) if p.at >= since and p.value > applied]
    waiting = ahead[-1].value - applied if _lasts(window, ahead, least) else 0.0
    waiting = waiting or _unsent(window, member, applied, since)
    follows = _other_leader(window, member, since)
    if not (waiting or follows or _never_times_out(window, member)):
        return None
    if _excused(window, member, since) or not _fsyncs_stopped(window, member, since):
        return None
    led = window.word(member, LEADER, within=60.0) == member
    return Blocked(since, applied, waiting, follows, led)


def _excused(window: Window, member: str, since: float) -> bool:
    """Return whether raft may wait for CPU, for a removed peer's streams, or to save a backlog."""
    if window.now - since >= EXCUSED:
        return False
    backlog = was_behind(window, window.word(member, RAFT_LEAD) or member, member, since - LAGS)
    return backlog or starved(window, member) or bool(removed(window, over=2 * EXCUSED))


def _lasts(window: Window, polls: Sequence[Sample], least: float) -> bool:
    """Return whether three polls or more cover so many seconds, less etcdscope's own delay."""
    if len(polls) < 3 or polls[-1].at - polls[0].at < least - 0.5:
        return False
    return window.now - polls[0].at >= least + own_stall(window)


def _unsent(window: Window, member: str, applied: float, since: float) -> float:
    """Return the entries of a leader that sends nothing, not even heartbeats, to its followers."""
    own = window.numbers(member, PROGRESS_MATCH, member, over=HANGS)
    if not own or min(own) <= applied or window.word(member, RAFT_LEAD) != member:
        return 0.0
    peers = [
        m.id
        for m in window.voters
        if m.id != member and is_up(window, m.id) and _waits_for(window, m.id, member, since)
    ]
    over = min(window.now - since, SCRAPES)
    silent = all(
        _only_keeps_alive(window.samples(member, PEER_SENT_BYTES, p, over=over)) for p in peers
    )
    return own[-1] - applied if silent and len(peers) + 1 >= window.quorum else 0.0


def _waits_for(window: Window, peer: str, lead: str, since: float) -> bool:
    """Return whether the peer has followed it since then, or has given up over a working link."""
    if window.word(peer, RAFT_LEAD) == "":
        alive = window.increase(peer, PEER_RECEIVED_BYTES, NOBODY, over=2 * KEEP_ALIVE_EVERY)
        return bool(alive) and window.number(peer, ACTIVE_PEERS, lead) == 1
    return window.held(peer, RAFT_LEAD, lead) > window.now - since


def _only_keeps_alive(sent: Sequence[Sample]) -> bool:
    if len(sent) < 2 or (seconds := sent[-1].at - sent[0].at) < KEEP_ALIVE_EVERY / 2:
        return False
    return sent[-1].value - sent[0].value <= KEEP_ALIVE_BYTES * ceil(seconds / KEEP_ALIVE_EVERY)


def _other_leader(window: Window, member: str, since: float) -> str:
    """Return raft's leader if Status has not learned of it in the last two polls; else empty.

    If Status has named it since then, Status is ahead: /debug/vars was only slow to answer.
    """
    named = window.word(member, LEADER)
    raft = [p for p in window.points(member, RAFT_LEAD) if p.at >= since][-2:]
    status = [p for p in window.points(member, LEADER) if p.at >= since][-2:]
    if not named or len(raft) < 2 or len(status) < 2:
        return ""
    follows = {str(p.value) for p in raft}
    known = window.values(member, LEADER, over=window.now - since)
    if len(follows) > 1 or "" in follows or not follows.isdisjoint(known):
        return ""
    return follows.pop()


def _never_times_out(window: Window, member: str) -> bool:
    """Return whether, two election timeouts later, it follows an old leader or awaits votes."""
    overdue = 2 * longest_election_timeout(window, member) + 1.0
    if window.held(member, RAFT_STATE, "candidate") > overdue:
        return len(set(window.values(member, RAFT_TERM, over=overdue))) == 1
    lead = window.word(member, RAFT_LEAD)
    if not lead or window.word(lead, RAFT_LEAD) != "":
        return False
    both = min(window.held(lead, RAFT_LEAD, ""), window.held(member, RAFT_LEAD, lead))
    return both > overdue


def _fsyncs_stopped(window: Window, member: str, since: float) -> bool:
    """Return whether no fsync has completed; True if metrics have not been read twice since."""
    counts = [
        p.value.count
        for p in window.points(member, WAL_FSYNC)
        if p.at > since + 0.2 and isinstance(p.value, Histogram)
    ]
    return len(set(counts)) <= 1
