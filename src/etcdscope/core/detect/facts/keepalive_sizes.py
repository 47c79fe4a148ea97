"""How many bytes a member counts for the keepalives of its peers.

A member counts a message at the size that it would send it with. That size differs between the
series of etcd, and an older sender fills fields that a newer one leaves out. So a 3.7 member counts
4 bytes for the two keepalives of a 3.7 peer, and 22 for those of a 3.6 peer.
"""

from collections.abc import Collection, Mapping
from functools import cache
from math import ceil, floor
from typing import Final

from msgspec import Struct

from etcdscope.model.knowledge.behaviours import KEEPALIVE_BYTES, KEEPALIVE_BYTES_FROM_OLDER
from etcdscope.model.knowledge.version import Version

STREAMS_PER_PEER: Final = 2


class Streams(Struct, frozen=True):
    """So many streams carry keepalives of the member's own size, and so many the larger ones."""

    usual: int
    larger: int = 0

    @property
    def count(self) -> int:
        return self.usual + self.larger


class KeepaliveSizes(Struct, frozen=True):
    """``own``: the bytes of each keepalive that the member sends, and of most that it receives.

    ``larger``: those on one of the two streams from each peer in ``older``, and perhaps from each
    in ``unknown``.
    """

    own: int
    larger: int = 0
    older: frozenset[str] = frozenset()
    unknown: frozenset[str] = frozenset()

    @property
    def sent_per_period(self) -> int:
        """Return the bytes of keepalives to one peer."""
        return STREAMS_PER_PEER * self.own

    def bytes_per_period(self, streams: Streams) -> int:
        return streams.usual * self.own + streams.larger * self.larger

    def of_all(self, peers: Collection[str], *, at_most: bool = False) -> Streams:
        """Return the streams of all these peers, with the fewest bytes or with the most."""
        larger = len(self.older.intersection(peers))
        larger += len(self.unknown.intersection(peers)) if at_most else 0
        return Streams(STREAMS_PER_PEER * len(peers) - larger, larger)

    def of_some(self, peers: Collection[str], *, whole_peers: bool = True) -> tuple[Streams, ...]:
        """Return the streams of each selection of these peers, or each selection of streams."""
        fewest, most = self.of_all(peers), self.of_all(peers, at_most=True)
        return _selections(len(peers), fewest.larger, most.larger, whole_peers=whole_peers)

    def can_add_up(self, streams: Streams, octets: float, beats: tuple[int, int]) -> bool:
        """Return whether these streams give these bytes, with so many keepalives on each."""
        fewest, most = beats
        least_usual, most_usual = (streams.usual * self.own * one for one in beats)
        if not streams.larger:
            return least_usual <= octets <= most_usual
        at_least = max(ceil((octets - most_usual) / self.larger), streams.larger * fewest)
        return at_least <= min(floor((octets - least_usual) / self.larger), streams.larger * most)


@cache
def _selections(
    peers: int, fewest_older: int, most_older: int, *, whole_peers: bool
) -> tuple[Streams, ...]:
    if not whole_peers:
        return tuple(
            Streams(usual, larger)
            for larger in range(most_older + 1)
            for usual in range(STREAMS_PER_PEER * peers - max(larger, fewest_older) + 1)
        )
    return tuple(
        Streams(STREAMS_PER_PEER * others + older, older)
        for older in range(most_older + 1)
        for others in range(peers - max(older, fewest_older) + 1)
    )


def keepalive_sizes(
    version: Version | None, of_peers: Mapping[str, Version | None]
) -> KeepaliveSizes | None:
    """Return None if the member's version is unknown, or if we do not know some member's series."""
    own, larger = KEEPALIVE_BYTES.of(version), KEEPALIVE_BYTES_FROM_OLDER.of(version)
    if version is None or own is None or larger is None:
        return None
    if any(one and KEEPALIVE_BYTES.of(one) is None for one in of_peers.values()):
        return None
    if larger == own:
        return KeepaliveSizes(own)
    older = (peer for peer, one in of_peers.items() if one and one[:2] < version[:2])
    unknown = (peer for peer, one in of_peers.items() if one is None)
    return KeepaliveSizes(own, larger, frozenset(older), frozenset(unknown))
