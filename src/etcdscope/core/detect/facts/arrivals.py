"""What the traffic counters of members show of the messages between them. This needs no leader.

etcd counts the Raft messages that it receives for each sender. Two followers exchange none, but
each of the two streams from a peer carries a *keepalive* at a fixed period. etcd counts those
under one name for all peers, so they show how many peers a member hears, and not which. The bytes
sent to a peer include both kinds. They go on growing over a cut link, until its buffer is full.
"""

from collections.abc import Collection, Mapping, Sequence
from itertools import combinations, pairwise
from math import ceil, floor, inf
from typing import Final

from msgspec import Struct

from etcdscope.core.detect.facts.keepalive_sizes import STREAMS_PER_PEER, KeepaliveSizes, Streams

KEEPALIVE_SENDER_ID: Final = "0"
# The period is a third of --raft-read-timeout, which is at least 5 s.
SHORTEST_PERIOD_SECONDS: Final = 5 / 3
# A keepalive may be counted so much earlier or later than it is due.
JITTER_SECONDS: Final = 0.25
# A peer is missing once so many of its keepalives were due. One late keepalive proves nothing.
MISSED_KEEPALIVES: Final = 2
# Each peer adds so many periods to the time in which their number is always certain.
PERIODS_PER_PEER: Final = 3
# So many scrapes show the pauses of a longer period.
PACE_SCRAPES: Final = 12
# At one scrape a second, a missing peer shows between some two of so many.
LATEST_SCRAPES: Final = 6
# A message that was sent before a scrape arrives a moment later.
IN_FLIGHT_SECONDS: Final = 0.05
# The members are scraped together, within this time of each other.
SAME_ROUND_SECONDS: Final = 0.3
# A leader's heartbeats are at most half a second apart.
MIN_STALL_SECONDS: Final = 0.8
# No request for a vote is larger.
MAX_VOTE_BYTES: Final = 70.0


class Traffic(Struct, frozen=True):
    """The byte counters of a member, which etcd read within ``uncertainty`` seconds of ``at``.

    ``inactive``: the peers to which it has given up its connections.
    """

    at: float
    keepalives: float
    received: Mapping[str, float]
    sent: Mapping[str, float]
    sizes: KeepaliveSizes
    inactive: frozenset[str] = frozenset()
    uncertainty: float = 0.0


Scrapes = Sequence[Traffic]  # of one process, oldest first


# --- keepalives ----------------------------------------------------------------------------------


class KeepalivePeriod(Struct, frozen=True):
    """The time between two keepalives is at least ``low`` seconds, and at most ``high``.

    ``is_assumed``: no stream shows it, so it is taken to be etcd's default.
    """

    low: float = SHORTEST_PERIOD_SECONDS
    high: float = SHORTEST_PERIOD_SECONDS
    is_assumed: bool = False

    def beats(
        self, first: Traffic, last: Traffic, jitter: float = JITTER_SECONDS
    ) -> tuple[int, int]:
        """Return the fewest and the most keepalives of one stream between two scrapes."""
        seconds, doubt = _span(first, last, jitter)
        return max(floor((seconds - doubt) / self.high), 0), ceil((seconds + doubt) / self.low)


USUAL_PERIOD: Final = KeepalivePeriod()


def keepalive_period(scrapes: Mapping[str, Scrapes]) -> KeepalivePeriod:
    """Measure it on the open streams that carry nothing else."""
    lows, highs = [], []
    for member, own in scrapes.items():
        for peer in scrapes.keys() - {member} if len(own) > 1 else ():
            if any(peer in b.inactive or _sent_raft(a, b, peer) for a, b in pairwise(own)):
                continue
            first, last = own[0], own[-1]
            seconds, doubt = _span(first, last, JITTER_SECONDS)
            beats = _sent(first, last, peer) / last.sizes.sent_per_period
            if USUAL_PERIOD.beats(first, last)[0] >= MISSED_KEEPALIVES and _keeps_pace(own, peer):
                return USUAL_PERIOD
            lows.append((seconds - doubt) / (beats + 1))
            highs.append((seconds + doubt) / (beats - 1) if beats > 1 else inf)
    if not lows:
        return KeepalivePeriod(is_assumed=True)
    return KeepalivePeriod(max(min(lows), SHORTEST_PERIOD_SECONDS), min(highs))


def _keeps_pace(scrapes: Scrapes, peer: str) -> bool:
    """Return whether the peer was sent all keepalives that the usual period makes due."""
    return all(
        _sent(first, last, peer) >= USUAL_PERIOD.beats(first, last)[0] * last.sizes.sent_per_period
        for first, last in combinations((scrapes[0], *scrapes[-PACE_SCRAPES:]), 2)
    )


class Heard(Struct, frozen=True):
    """From how many peers a member has received keepalives, in its scrapes from ``since`` on."""

    at_least: int
    at_most: int
    since: float


def peers_heard(
    scrapes: Scrapes, peers: Collection[str], period: KeepalivePeriod, jitter: float
) -> Heard:
    """Return the narrowest range that the latest scrapes agree on.

    For example, each stream has one or two keepalives in any 3 s. So eight keepalives in that time
    are those of two to four peers. Each further pair of scrapes narrows the range.
    """
    selections = scrapes[-1].sizes.of_some(peers)
    return _narrowest(scrapes, selections, STREAMS_PER_PEER, period, jitter)


def one_stream_stalls(scrapes: Scrapes, peers: Collection[str], period: KeepalivePeriod) -> bool:
    """Return whether a member has received keepalives on an odd number of streams.

    A cut silences both streams of a peer, whereas loss stalls each connection on its own.
    """
    if not scrapes:
        return False
    selections = scrapes[-1].sizes.of_some(peers, whole_peers=False)
    heard = _narrowest(scrapes, selections, 1, period, JITTER_SECONDS)
    return heard.at_least == heard.at_most and heard.at_least % 2 == 1


def _narrowest(
    scrapes: Scrapes,
    possible: Sequence[Streams],
    unit: int,
    period: KeepalivePeriod,
    jitter: float,
) -> Heard:
    """Return how many units of streams are heard. A surplus of bytes still means that all are."""
    sizes, streams = scrapes[-1].sizes, max(one.count for one in possible)
    units = streams // unit
    heard = Heard(0, units, scrapes[-1].at)
    for start in reversed(range(len(scrapes) - 1)):
        first, later = scrapes[start], scrapes[start + 1 :]
        for last in later:
            octets, beats = last.keepalives - first.keepalives, period.beats(first, last, jitter)
            possible = [
                one
                for one in possible
                if (
                    octets >= beats[0] * sizes.bytes_per_period(one)
                    if one.count == streams
                    else sizes.can_add_up(one, octets, beats)
                )
            ]
        if not possible:
            break  # the number changed before the later scrapes
        counts = [one.count // unit for one in possible]
        due, _ = period.beats(first, scrapes[-1], jitter)
        # A single interval may be long, and the number may have changed within it.
        has_lasted = due >= MISSED_KEEPALIVES and len(later) > 1
        heard = Heard(min(counts), max(counts) if has_lasted else units, first.at)
        if heard.at_least == heard.at_most or due > PERIODS_PER_PEER * (units + 1):
            break
    return heard


def may_miss_keepalives(scrapes: Scrapes, peers: Collection[str], period: KeepalivePeriod) -> bool:
    """Return whether a keepalive that was due between two of the latest scrapes has not arrived."""
    if not scrapes:
        return False
    octets = scrapes[-1].sizes.bytes_per_period(scrapes[-1].sizes.of_all(peers))
    return any(
        last.keepalives - first.keepalives < period.beats(first, last)[0] * octets
        for first, last in combinations(scrapes[-LATEST_SCRAPES:], 2)
    )


def backlogs(scrapes: Scrapes, peer: str, period: KeepalivePeriod) -> list[float]:
    """Return when a single peer's keepalives came in a burst that made up for a pause.

    More keepalives in all than one peer sends are no backlog, but those of a second peer.
    """

    def exceed(first: Traffic, last: Traffic) -> bool:
        octets = last.sizes.bytes_per_period(last.sizes.of_all((peer,), at_most=True))
        return last.keepalives - first.keepalives > period.beats(first, last)[1] * octets

    times = [-inf]
    for end, last in enumerate(scrapes):
        recent = (
            one for one in scrapes[max(end - PERIODS_PER_PEER, 0) : end] if one.at >= times[-1]
        )
        if any(exceed(first, last) for first in recent) and not exceed(scrapes[0], last):
            times.append(last.at)
    return times[1:]


def _sent(first: Traffic, last: Traffic, peer: str) -> float:
    return last.sent.get(peer, 0.0) - first.sent.get(peer, 0.0)


def _span(first: Traffic, last: Traffic, jitter: float) -> tuple[float, float]:
    """Return the seconds between two scrapes, and by how much that may be wrong."""
    return last.at - first.at, jitter + first.uncertainty + last.uncertainty


# --- Raft messages -------------------------------------------------------------------------------


class Flow(Struct, frozen=True):
    """The Raft messages of one direction, in the receiver's scrapes from ``since`` to ``at``.

    The last one arrived between ``heard_after`` and ``heard_by``; -inf if none was seen to.
    ``missed``: for each later interval in which the sender sent some, its start and its end.
    ``delays``: when messages arrived again after a stall.
    """

    since: float
    at: float
    heard_after: float = -inf
    heard_by: float = -inf
    missed: tuple[tuple[float, float], ...] = ()
    delays: tuple[float, ...] = ()


def flow(scrapes: Mapping[str, Scrapes], sender: str, receiver: str) -> Flow:
    """The receiver must have a scrape."""
    own = scrapes[receiver]
    sends = [pair for pair in pairwise(scrapes.get(sender, ())) if _sent_raft(*pair, receiver)]
    heard_after, heard_by, quiet_from, delays = -inf, -inf, own[0], []
    for before, after in pairwise(own):
        if after.received.get(sender, 0.0) > before.received.get(sender, 0.0):
            if heard_by > -inf and _has_stalled(sends, receiver, quiet_from, before):
                delays.append(after.at)
            heard_after, heard_by, quiet_from = before.at, after.at, after
    missed = _between(sends, quiet_from, own[-1])
    return Flow(own[0].at, own[-1].at, heard_after, heard_by, missed, tuple(delays))


def _sent_raft(before: Traffic, after: Traffic, peer: str) -> bool:
    """Return whether the bytes sent are too many for keepalives, or not whole keepalives."""
    octets, (_, most) = _sent(before, after, peer), USUAL_PERIOD.beats(before, after)
    return octets > most * after.sizes.sent_per_period or octets % after.sizes.own > 0


def _between(
    sends: Sequence[tuple[Traffic, Traffic]], first: Traffic, last: Traffic
) -> tuple[tuple[float, float], ...]:
    """Return the sender's intervals that lie wholly between two scrapes of the receiver."""
    start, end = first.at + first.uncertainty, last.at - last.uncertainty - IN_FLIGHT_SECONDS
    return tuple(
        (before.at, after.at)
        for before, after in sends
        if before.at - before.uncertainty >= start and after.at + after.uncertainty <= end
    )


def _has_stalled(
    sends: Sequence[tuple[Traffic, Traffic]], peer: str, first: Traffic, last: Traffic
) -> bool:
    """Return whether the sender kept sending while nothing arrived between these scrapes.

    One round is enough if it also sent in the rounds before and after, and more than single vote
    requests.
    """
    seconds, doubt = _span(first, last, 0.0)
    if seconds - doubt < MIN_STALL_SECONDS:
        return False
    start, end = first.at - SAME_ROUND_SECONDS, last.at + SAME_ROUND_SECONDS
    busy_rounds = sum(
        _sent(before, after, peer) > MAX_VOTE_BYTES + after.sizes.sent_per_period
        for before, after in sends
        if after.at >= start and before.at <= end
    )
    return busy_rounds > 2 or bool(_between(sends, first, last))
