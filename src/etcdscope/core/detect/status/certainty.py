"""Which of the blamed links have been silent for so long that nothing but a cut explains it."""

from collections.abc import Mapping
from typing import Final

from etcdscope.core.detect.facts.leader import leader, leader_reported_by
from etcdscope.core.detect.facts.links import loses_packets
from etcdscope.core.detect.facts.waits import waits
from etcdscope.core.detect.status.delays import separate
from etcdscope.core.detect.status.directions import MIN_CUT_SECONDS
from etcdscope.core.detect.status.transitions import MAX_STALL_SECONDS
from etcdscope.model.links import (
    Blame,
    Direction,
    DirectionStatus,
    Link,
    LinkSign,
    LinkState,
    both_ways,
    link_of,
)
from etcdscope.model.timeseries.window import Window

# Keepalives alone are weak evidence, so four must be missing, and at both ends.
KEEPALIVES_SECONDS: Final = 6.7
# On a lossy link one direction may pause for this long while the other works.
ONE_DIRECTION_SECONDS: Final = 4.0
Directions = Mapping[Direction, DirectionStatus]


def certain_cuts(
    window: Window, found: Blame, directions: Directions, port_suspected: tuple[str, float]
) -> Blame:
    """Leave out what is silent for another reason: loss, a recent fault, or a member's silence.

    A link that was blamed stays so while it is cut, even if a tie has arisen since.
    """
    before = window.network.blame
    excuses = (LinkState.LOSSY, LinkState.RECONNECTING)
    excused = {link_of(*d) for d, one in directions.items() if one.state in excuses}
    judged = {link_of(*direction) for direction in directions} - excused
    cut = {link_of(*d) for d, one in directions.items() if one.state is LinkState.CUT} & judged
    cut_off = frozenset(m for m in found.cut_off if any(m in link for link in cut))
    kept = {link for link in before.links & cut if cut_off.isdisjoint(link)}
    links = kept | {link for link in found.links & cut if _is_certain(window, link, directions)}
    candidates = {one for one in found.candidates & judged if not _works_one_way(one, directions)}
    # A candidate that is known to be silent for another reason may explain everything.
    is_tie = candidates.isdisjoint(links) and found.candidates.isdisjoint(excused)
    suspect, since = port_suspected
    is_blamed = suspect == before.port_blocked or any(suspect in link for link in links)
    blocked = suspect if is_blamed or _is_port_blocked(window, suspect, since, directions) else ""
    return Blame(cut_off, frozenset(links), frozenset(candidates if is_tie else ()), blocked)


def _is_port_blocked(window: Window, member: str, since: float, directions: Directions) -> bool:
    """A member that runs late, or whose links lose packets or reconnect, is missed by all too."""
    own = [one for direction, one in directions.items() if member in direction]
    is_excused = any(one.delays or one.awaits_retry or one.state is LinkState.LOSSY for one in own)
    has_lasted = window.now - since >= MIN_CUT_SECONDS
    return bool(own) and has_lasted and not is_excused and not waits(window, member).is_late


def _is_certain(window: Window, link: Link, directions: Directions) -> bool:
    silent = [one for d in both_ways(link) if (one := directions[d]).is_silent]
    signs, seconds = {one.sign for one in silent}, window.now - min(one.since for one in silent)
    is_confirmed = LinkSign.NOTHING_ARRIVES in signs
    if len(silent) == 1 and not is_confirmed and _works_one_way(link, directions):
        # Loss can stall one of a peer's two streams for long. And a peer that sends its messages as
        # POST requests sends no keepalives.
        return False
    if _may_be_lossy(window, link, directions):
        return seconds >= MAX_STALL_SECONDS
    if _has_lost_leader(window, link):
        return seconds >= MIN_CUT_SECONDS
    if is_confirmed:
        return seconds >= (MIN_CUT_SECONDS if silent[1:] else ONE_DIRECTION_SECONDS)
    return bool(silent[1:]) and seconds >= KEEPALIVES_SECONDS


def _works_one_way(link: Link, directions: Directions) -> bool:
    return any(directions[d].state is LinkState.WORKING for d in both_ways(link))


def _has_lost_leader(window: Window, link: Link) -> bool:
    return leader(window) in link and any(leader_reported_by(window, end) == "" for end in link)


def _may_be_lossy(window: Window, link: Link, directions: Directions) -> bool:
    """Return whether an end has just delivered late, or replication over the link showed loss."""
    own = (one for d, one in directions.items() if not set(d).isdisjoint(link))
    stalls, leader_id = separate([at for one in own for at in one.delays]), leader(window)
    if _has_lost_leader(window, link):
        return len(stalls) > 1
    member = link[link[0] == leader_id]
    return bool(stalls) or (leader_id in link and loses_packets(window, leader_id, member))
