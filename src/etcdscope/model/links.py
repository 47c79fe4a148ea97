"""The status of each direction of each link between members, and who is to blame."""

from collections.abc import Iterable, Mapping
from enum import Enum, StrEnum
from itertools import combinations, starmap
from math import inf

from msgspec import Struct, field

Direction = tuple[str, str]  # the ids of the sender and of the receiver
Link = tuple[str, str]  # the ids of two members, in sorted order
# A tie usually ends within seconds, when a member asks for votes or all have been scraped.
MIN_TIE_SECONDS = 15.0


def link_of(one: str, other: str) -> Link:
    return (one, other) if one < other else (other, one)


def links_among(members: Iterable[str]) -> frozenset[Link]:
    return frozenset(combinations(sorted(members), 2))


def both_ways(link: Link) -> tuple[Direction, Direction]:
    return link, (link[1], link[0])


class LinkState(StrEnum):
    """Whether what one member sends reaches another."""

    WORKING = "working"
    LOSSY = "lossy"  # it arrives, but again and again only after TCP has sent it anew
    CUT = "cut"
    RECONNECTING = "reconnecting"  # a fault has ended, and TCP may not have retried yet
    UNKNOWN = "unknown"


class LinkSign(Enum):
    """The evidence for the state of a direction, as a clause."""

    MESSAGES_ARRIVE = "Raft messages from {sender} reach {receiver}"
    KEEPALIVES_ARRIVE = "keepalives from {sender} reach {receiver}"
    ARRIVES_LATE = "messages from {sender} reach {receiver} in late bursts"
    ONE_STREAM_STALLS = "messages from {sender} to {receiver} stall on one of two connections"
    MESSAGES_MISSING = "{receiver} receives none of the messages that {sender} sends"
    NOTHING_ARRIVES = "{receiver} receives nothing from {sender}, not even keepalives"
    KEEPALIVES_MISSING = "{receiver} receives no keepalives from {sender}"
    PRESUMED = "{sender} has lost its quorum, and no scrape shows that it still reaches {receiver}"
    GIVEN_UP = "{receiver} and {sender} call each other inactive"
    NONE = "nothing shows whether {sender} reaches {receiver}"


class DirectionStatus(Struct, frozen=True):
    """Times are Unix seconds.

    ``since``: when the state began. A direction that reconnects keeps the start of its silence.
    ``retry_by``: by when TCP has retried after the last fault. ``awaits_retry``: that may be why
    it is, or becomes, silent.
    ``delays``: when messages arrived after a stall, recently.
    ``repairs``: when it carried something again after both directions had been silent, recently.
    """

    state: LinkState = LinkState.UNKNOWN
    sign: LinkSign = LinkSign.NONE
    since: float = -inf
    retry_by: float = -inf
    awaits_retry: bool = False
    delays: tuple[float, ...] = ()
    repairs: tuple[float, ...] = ()

    @property
    def is_silent(self) -> bool:
        return self.state in (LinkState.CUT, LinkState.RECONNECTING)


class LossSign(Enum):
    """What replication shows of a lossy link between the leader and a follower, as a clause."""

    FALLS_BEHIND = "{follower} falls behind, and catches up in bursts"
    LOSES_LEADER = "{follower} loses its leader again and again"
    STAYS_BEHIND = "{follower} lags behind the leader, although packets still arrive"
    READS_WAIT = "reads through {follower} stall again and again"


class LinkLoss(Struct, frozen=True):
    """``times``: how often the sign was seen lately. ``resent``: the share of TCP retransmits.

    ``is_confirmed``: retransmits, or its earlier signs, leave no need for the sign to recur.
    """

    sign: LossSign
    follower: str
    times: int = 0
    resent: float = 0.0
    is_confirmed: bool = False


class LinkDelay(Struct, frozen=True):
    """A round trip in seconds, of which the members themselves may account for ``of_members``.

    ``is_proven``: nothing but the link's latency can explain the rest, such as loss or a backlog.
    """

    seconds: float
    of_members: float = 0.0
    is_proven: bool = True

    @property
    def of_network(self) -> float:
        return self.seconds - self.of_members


class Blame(Struct, frozen=True):
    """The fewest faults that explain which directions are silent.

    ``cut_off``: the members that reach none of the largest group. If no group is the largest, all.
    ``links``: the other cut links.
    ``port_blocked``: the member whose peer port none of the others reaches, if there is one.
    ``candidates``: links of which some are cut. The measurements cannot tell which.
    """

    cut_off: frozenset[str] = frozenset()
    links: frozenset[Link] = frozenset()
    candidates: frozenset[Link] = frozenset()
    port_blocked: str = ""

    def cuts(self, link: Link) -> bool:
        """Return whether the link is cut, or leads to a member that is cut off or blocked."""
        return link in self.links or self.port_blocked in link or not self.cut_off.isdisjoint(link)


class LinkStatuses(Struct, frozen=True):
    """The links of a cluster, as of its latest scrapes.

    ``inputs``: what they were computed from.
    ``has_usual_period``: the keepalives were seen to have etcd's default period.
    ``short_of_peers``: the members that get too few keepalives, for a reason not yet known.
    ``in_doubt_since``: since when the blame has had candidates.
    ``port_suspected``: the member whose peer port seems to be blocked, and since when.
    ``losses``, ``delays``: what replication and reads show of the leader's links.
    ``lost_at``: when each link was last among the losses.
    ``lossy_during``: the start and the end of the last time in which each link seemed lossy.
    """

    inputs: tuple[object, ...] = ()
    directions: Mapping[Direction, DirectionStatus] = field(default_factory=dict)
    blame: Blame = Blame()
    has_usual_period: bool = False
    short_of_peers: frozenset[str] = frozenset()
    in_doubt_since: float = inf
    port_suspected: tuple[str, float] = ("", inf)
    losses: Mapping[Link, LinkLoss] = field(default_factory=dict)
    lost_at: Mapping[Link, float] = field(default_factory=dict)
    lossy_during: Mapping[Link, tuple[float, float]] = field(default_factory=dict)
    delays: Mapping[Link, LinkDelay] = field(default_factory=dict)

    def direction(self, sender: str, receiver: str) -> DirectionStatus:
        return self.directions.get((sender, receiver), _UNKNOWN)

    def touching(self, member: str) -> list[DirectionStatus]:
        """Return the directions from and to a member."""
        return [one for direction, one in self.directions.items() if member in direction]

    def is_presumed_cut_off(self, member: str) -> bool:
        """Return whether a link of the member that counts as silent may still work."""
        own = (one for (sender, _), one in self.directions.items() if sender == member)
        return any(one.sign is LinkSign.PRESUMED for one in own)

    def hears_nobody(self, member: str) -> bool:
        """Return whether not even keepalives reach a member from any peer that responds."""
        signs = {one.sign for (_, to), one in self.directions.items() if to == member}
        is_silent = signs <= {LinkSign.NOTHING_ARRIVES, LinkSign.KEEPALIVES_MISSING}
        return bool(signs) and is_silent and not self.is_presumed_cut_off(member)

    def is_missed_by_all(self, member: str) -> bool:
        """Return whether each peer misses its messages, or the keepalives of somebody."""
        own = [(to, one) for (sender, to), one in self.directions.items() if sender == member]
        return len(own) > 1 and all(one.is_silent or to in self.short_of_peers for to, one in own)

    def is_tie(self, now: float) -> bool:
        """Return whether some links are cut, and waiting has not shown which."""
        return now - self.in_doubt_since >= MIN_TIE_SECONDS

    @property
    def cut(self) -> frozenset[Link]:
        """Return the links that are blamed, alone or with a member."""
        return frozenset(filter(self.blame.cuts, starmap(link_of, self.directions)))

    def links_in(self, state: LinkState) -> frozenset[Link]:
        """Return the links that have this state in at least one direction."""
        return frozenset(link_of(*d) for d, one in self.directions.items() if one.state is state)


_UNKNOWN = DirectionStatus()
