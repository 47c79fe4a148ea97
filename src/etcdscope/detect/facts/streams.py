"""Finds cut links between followers, from the heartbeats of rafthttp's streams.

Followers exchange no raft messages, but each of the two streams from a peer carries a heartbeat
every 1.7 s (ConnReadTimeout / 3 in rafthttp). etcd counts them as received bytes with From="0",
summed over all peers. What a follower sends to another follower is the share of one peer, so the
ratio of the two is the number of peers that it hears, whatever size its version gives a heartbeat.
On etcd 3.5.30 that number falls at once with a cut, while active_peers stays 1 for over a minute.
"""

from collections.abc import Collection, Mapping, Sequence
from itertools import combinations
from math import ceil, floor, inf

from msgspec import Struct

from etcdscope.model.margin import FollowerLinks, Link, links_among
from etcdscope.model.timeseries.window import Window

KEEPALIVE_SENDER_ID = "0"
HEARTBEAT_SECONDS = 5 / 3
# A heartbeat may be counted so much earlier or later than it is due.
JITTER_SECONDS = 0.25
# One late heartbeat proves nothing, so a link counts as broken only after two were due.
MIN_SILENCE_SECONDS = 2 * HEARTBEAT_SECONDS + JITTER_SECONDS
# This span has three or four heartbeats of each peer, so that one more or less does not matter.
SECONDS_PER_PEER = 5.0
# The tolerance for the time of the oldest scrape.
SCRAPE_TOLERANCE_SECONDS = 0.5


class StreamCounters(Struct, frozen=True):
    """One scrape of a member: the heartbeat bytes from all peers, and the bytes sent to each.

    etcd read the counters within ``uncertainty`` seconds of ``at``.
    """

    at: float
    received: float
    sent: Mapping[str, float]
    uncertainty: float = 0.0


def rate_span(window: Window) -> float:
    """Return the seconds over which heartbeats are counted."""
    return max(SECONDS_PER_PEER * (len(window.members) - 1), 10.0)


def follower_links(scrapes: Mapping[str, Sequence[StreamCounters]], members: int) -> FollowerLinks:
    """Return the state of the links among the followers, from the scrapes of each, oldest first.

    All of them must have followed the leader meanwhile. ``members``: how many members may be
    sending heartbeats, also those that do not follow.
    """
    followers = set(scrapes)
    heard = {m: _peers_heard(scrapes[m], followers - {m}, members - 1) for m in followers}
    # A member that does not follow may still send heartbeats, as when its disk hangs.
    expected = max([len(followers), *filter(None, heard.values())])
    missed = {m: expected - count for m, count in heard.items() if count is not None}
    deaf = {m for m, count in missed.items() if count}
    links = links_among(followers)
    cut = links_among(deaf) | {link for link in links if _is_closed(scrapes, link)}
    unexplained = {m for m in deaf if missed[m] > sum(m in link for link in cut)}
    suspect = frozenset(link for link in links - cut if unexplained.intersection(link))
    unseen = frozenset(link for link in links - cut - suspect if not missed.keys() >= set(link))
    return FollowerLinks(cut, suspect, unseen)


def _peers_heard(
    scrapes: Sequence[StreamCounters], followers: Collection[str], peers: int
) -> int | None:
    """Return from how many peers a follower receives heartbeats, or None if that is not certain."""
    if len(scrapes) < 2:
        return None
    least, most = _bytes_per_beat(scrapes, [one.received for one in scrapes])
    if not least:
        return 0 if _is_long_enough(scrapes) else None
    sent = (_bytes_per_beat(scrapes, [one.sent.get(m, 0.0) for one in scrapes]) for m in followers)
    least_share, most_share = min(
        (share for share in sent if share[0] and share[1]), default=(0, 0)
    )
    if not least_share or inf in (most, most_share):
        return None
    at_least, at_most = ceil(round(least / most_share, 2)), floor(round(most / least_share, 2))
    if at_least >= peers:
        return peers
    return at_least if at_least == at_most and _is_long_enough(scrapes) else None


def _bytes_per_beat(
    scrapes: Sequence[StreamCounters], counter: Sequence[float]
) -> tuple[float, float]:
    """Return the least and the most that a counter can be growing by in each heartbeat interval.

    For example, every stream has one or two heartbeats in any 3 s. A growth of 240 bytes in that
    time means 120 to 240 bytes an interval. Each further pair of scrapes narrows the range.
    """
    least, most = 0.0, inf
    for (first, before), (last, after) in combinations(zip(scrapes, counter, strict=True), 2):
        seconds, doubt = last.at - first.at, JITTER_SECONDS + first.uncertainty + last.uncertainty
        least = max(least, (after - before) / ceil((seconds + doubt) / HEARTBEAT_SECONDS))
        if (certain_beats := floor((seconds - doubt) / HEARTBEAT_SECONDS)) > 0:
            most = min(most, max(after - before, 0.0) / certain_beats)
    return least, most


def _is_closed(scrapes: Mapping[str, Sequence[StreamCounters]], link: Link) -> bool:
    """Return whether neither end has a stream to the other, on which it would send heartbeats."""
    return all(
        _is_long_enough(scrapes[member])
        and len({one.sent.get(peer, 0.0) for one in scrapes[member]}) == 1
        for member, peer in (link, link[::-1])
    )


def _is_long_enough(scrapes: Sequence[StreamCounters]) -> bool:
    if not scrapes:
        return False
    first, last = scrapes[0], scrapes[-1]
    return last.at - first.at - first.uncertainty - last.uncertainty >= MIN_SILENCE_SECONDS
