"""Which peers still receive from a member, and whether it follows the leader of a quorum.

The leader and each follower exchange heartbeats ten times a second, so the bytes received from a
living peer grow every second. ``etcd_network_active_peers`` notices a closed socket at once, but
silence only after rafthttp's read timeout of 5 s.

A follower without leader sends pre-vote requests to its peers, 49 bytes about once a second;
otherwise followers send each other nothing (measured on etcd 3.5.30). So the counter of a follower
shows whether such requests still arrive.
"""

from collections.abc import Sequence
from itertools import pairwise

from msgspec import Struct

from etcdscope.detect.facts.distance import travel_time
from etcdscope.detect.facts.flags import election_timeout
from etcdscope.detect.facts.leader import leader_signal
from etcdscope.detect.facts.liveness import FAILS_AFTER, others_up, own_stall
from etcdscope.model.finding import Evidence
from etcdscope.model.series import Point, Series
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    LINEARIZABLE_OK,
    PEER_RECEIVED_BYTES,
    PROGRESS_MATCH,
    RAFT_LEAD,
    RAFT_STATE,
    RAFT_TERM,
)
from etcdscope.model.window import Window, once

# Two scrapes closer together than this cannot show that heartbeats stopped.
HEARTBEATS_SHOW = 0.8
# The normal interval between two scrapes, and a little.
SCRAPED = 6.5
# A message that was sent before a poll arrives a moment later.
ON_ITS_WAY = 0.05
# TCP retries after 0.2 s, 0.4 s and so on: over a link that loses a third, something arrives within
# seconds. After a longer silence the link was cut, and is being repaired.
WAS_CUT = 8.0
# A member without leader asks for votes every one or two election timeouts.
CAMPAIGNS = 3.0


class PeerReachability(Struct, frozen=True):
    """Peers that still receive from a member, and peers that lost it."""

    reached: tuple[str, ...] = ()
    lost: tuple[str, ...] = ()


@once
def peer_reachability(window: Window, member: str, since: float) -> PeerReachability:
    """Return what the peers have seen of the member after ``since``."""
    seen = {peer: _reaches(window, peer, member, since) for peer in others_up(window, member)}
    return PeerReachability(
        tuple(peer for peer, reaches in seen.items() if reaches),
        tuple(peer for peer, reaches in seen.items() if reaches is False),
    )


def _reaches(window: Window, peer: str, member: str, since: float) -> bool | None:
    active = window.last(peer, ACTIVE_PEERS, member)
    if active and active.at > since and active.value == 0:
        return False
    match = window.points(peer, PROGRESS_MATCH, member, over=window.now - since)
    if len({p.value for p in match}) > 1:
        return True
    received = window.points(peer, PEER_RECEIVED_BYTES, member, over=window.now - since)
    if len(received) >= 2:
        if received[-1].value != received[0].value:
            return True
        heartbeats = not _leaders(window, since).isdisjoint((member, peer))
        if heartbeats and received[-1].at - received[0].at >= HEARTBEATS_SHOW:
            return False
    return None


def _leaders(window: Window, since: float) -> set[str]:
    """Return all leaders that any member has followed since shortly before ``since``."""
    return {
        str(p.value)
        for m in window.members
        for p in window.points(m.id, leader_signal(window, m.id), over=window.now - since + 2.0)
        if p.value != ""
    }


class NotFollowing(Struct, frozen=True):
    """A member that does not follow the leader of a quorum.

    ``since``: the latest time at which it may have followed. ``shown``: the first poll that shows
    it. ``seconds``: from there to the last poll. ``agreeing``: members that follow the leader.
    """

    since: float
    seconds: float
    agreeing: tuple[str, ...]
    shown: float = 0.0


@once
def not_following(window: Window, member: str, lead: str) -> NotFollowing | None:
    """Return since when a reachable member has not followed ``lead`` while a quorum does.

    A member that calls itself leader in an older term does not follow either.
    """
    fresh = 1.0 + own_stall(window) + travel_time(window, member)
    if member == lead or window.word(member, RAFT_LEAD, within=2.0) in (lead, None):
        return None
    if not window.reachable(member, within=fresh) or _knows_a_newer_leader(window, member, lead):
        return None
    agreeing = tuple(
        m.id
        for m in window.voters
        if m.id != member and window.word(m.id, RAFT_LEAD, within=fresh) == lead
    )
    if len(agreeing) < window.quorum:
        return None
    points = window.points(member, RAFT_LEAD)
    followed = [p.at for p in points if p.value == lead]
    settled = min(_followed_since(window, m, lead) for m in agreeing)
    since = max([settled, *followed[-1:]])
    shown = [p.at for p in points if p.at > since]
    return NotFollowing(since, shown[-1] - shown[0], agreeing, shown[0]) if shown else None


def _knows_a_newer_leader(window: Window, member: str, lead: str) -> bool:
    """Return whether it names the leader of a later term, which the others do not know yet."""
    own, theirs = window.number(member, RAFT_TERM), window.number(lead, RAFT_TERM)
    return bool(window.word(member, RAFT_LEAD) and own and theirs and own > theirs)


def _followed_since(window: Window, member: str, lead: str) -> float:
    since = window.now
    for point in reversed(window.points(member, RAFT_LEAD)):
        if point.value != lead:
            break
        since = point.at
    return since


def received_growth(window: Window, peer: str, member: str, since: float) -> float | None:
    """Return how many bytes the peer received from the member after ``since``, if known."""
    received = window.numbers(peer, PEER_RECEIVED_BYTES, member, over=window.now - since)
    return received[-1] - received[0] if len(received) > 1 else None


def peer_evidence(
    window: Window, member: str, peers: Sequence[str], *, reached: bool
) -> tuple[Evidence, ...]:
    """Return the peers that still receive from a member, or that lost it, as evidence."""
    if not peers:
        return ()
    s = "s" if len(peers) == 1 else ""
    how = f"still receive{s} from it" if reached else "lost it too"
    return (
        Evidence(
            "peers_that_hear_it" if reached else "peers_that_lost_it",
            float(len(peers)),
            source="/metrics, /debug/vars",
            member=member,
            says=f"{window.labels(peers)} {how}",
        ),
    )


@once
def keeps_quorum(window: Window, lead: str, member: str, since: float) -> bool | None:
    """Return whether the leader has reached a quorum without the member; None: not known yet.

    Members follow an old leader that is cut off until they notice, for a second or two.
    """
    others = [m.id for m in window.voters if m.id not in (lead, member)]
    reads = [window.last(m, LINEARIZABLE_OK) for m in (lead, *others)]
    if any(read and read.at > since and read.value == 1 for read in reads):
        return True
    if any(
        _acknowledged(window, lead, m, since) or received_growth(window, lead, m, since)
        for m in others
    ):
        return True
    own = reads[0]
    return False if own and own.at > since - 0.5 and own.value == 0 else None


def _acknowledged(window: Window, lead: str, follower: str, since: float) -> bool:
    """Return whether the follower has acknowledged an entry since then."""
    points = window.points(lead, PROGRESS_MATCH, follower)
    after = [p.value for p in points if p.at > since]
    before = [p.value for p in points if p.at <= since][-1:]
    return len({*before, *after}) > 1


@once
def receives(window: Window, peer: str, member: str, lead: str, alone: NotFollowing) -> bool | None:
    """Return whether the peer still receives from a member without leader; None: not known."""
    scrapes = _scrapes(window, peer)
    before = [at for at in scrapes if alone.since - SCRAPED <= at <= alone.since]
    if peer == lead or not before or not _no_votes(window, (peer, member), lead, alone.since):
        grown = received_growth(window, peer, member, alone.since + FAILS_AFTER)
        return None if grown is None else grown > 0
    if scrapes[-1] <= alone.since:
        return None
    received = window.points(peer, PEER_RECEIVED_BYTES, member)
    then, now = _at(received, before[-1]), _at(received, scrapes[-1])
    if then is None or now is None:
        return None
    if now > then:
        return True
    return False if scrapes[-1] > alone.shown + ON_ITS_WAY else None


@once
def receives_again_for(window: Window, peer: str, member: str, since: float) -> float | None:
    """Return for how many seconds the peer has received from the member again after a cut.

    ``since``: when the member lost its leader. None if the peer received from it all along.
    """
    points = window.points(peer, PEER_RECEIVED_BYTES, member, over=window.now - since)
    if points and len(points) == len(window.points(peer, PEER_RECEIVED_BYTES, member)):
        # The counter appears with the first message, and followers may never have talked.
        empty = (Point(at, 0.0) for at in _scrapes(window, peer) if since <= at < points[0].at)
        points = (*empty, *points)
    heard = points[0].at if points else since  # what was before is forgotten
    back = None
    for a, b in pairwise(points):
        if b.value != a.value:
            # Between two polls that are far apart it may have received all along.
            if a.at - heard > CAMPAIGNS * election_timeout(window, member)[0]:
                back = b.at
            heard = b.at
    return None if back is None else window.now - back


def _no_votes(window: Window, members: tuple[str, ...], lead: str, until: float) -> bool:
    """Return whether all followed the leader in the seconds before, and none asked for votes."""
    for member in members:
        points = window.points(member, RAFT_LEAD)
        before = [p.value for p in points if until - SCRAPED - 1.0 <= p.at <= until]
        if not before or set(before) != {lead}:
            return False
        states = window.points(member, RAFT_STATE)
        if any(p.value == "leader" for p in states if p.at > until - SCRAPED - 1.0):
            return False
    return True


def _scrapes(window: Window, member: str) -> tuple[float, ...]:
    """Return when the member's metrics were read; a peer that sent nothing yet has no series."""
    keys = window.keys(member, PEER_RECEIVED_BYTES)
    return tuple(
        sorted({p.at for k in keys for p in window.points(member, PEER_RECEIVED_BYTES, k)})
    )


def _at(points: Series, at: float) -> float | None:
    """Return the counter at a scrape; 0 before the series began, None if it is missing."""
    if not points or points[0].at > at:
        return 0.0
    value = next((p.value for p in points if p.at == at), None)
    return float(value) if isinstance(value, (int, float)) else None
