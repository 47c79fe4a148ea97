"""Finds lossy links from the moments at which messages arrived late. This needs no leader."""

from collections.abc import Mapping, Sequence
from itertools import permutations
from typing import Final

from etcdscope.core.detect.facts.arrivals import Flow, KeepalivePeriod, Scrapes, backlogs
from etcdscope.core.detect.facts.disk import has_slow_fsyncs
from etcdscope.core.detect.facts.peer_traffic import LOOKBACK_SECONDS
from etcdscope.core.detect.facts.waits import waits
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.status.transitions import is_cut_both_ways
from etcdscope.model.links import Direction, Link, both_ways, link_of
from etcdscope.model.timeseries.window import Window

# The streams of one link recover from the same stall within this time.
SAME_STALL_SECONDS: Final = 2.0
# A repaired cut delivers late once in each direction. With 30 % loss, a busy link stalled every
# 3 to 12 s.
MIN_STALLS: Final = 3
MAX_PAUSE_SECONDS: Final = 15.0


def delays(
    window: Window,
    scrapes: Mapping[str, Scrapes],
    messages: Mapping[Direction, Flow],
    period: KeepalivePeriod,
    changed_at: float,
) -> dict[Direction, tuple[float, ...]]:
    """Return when each direction delivered late. A process that pauses makes that unknown.

    Late keepalives have a known sender only since the receiver has had a single peer.
    """
    late = {direction: one.delays for direction, one in messages.items()}
    before = window.network
    cut_since = (one.since for m in before.blame.cut_off for one in before.touching(m))
    alone_since = max([changed_at, *cut_since]) + SAME_STALL_SECONDS
    if len(pair := scrapes.keys() - before.blame.cut_off) == 2:
        for sender, receiver in permutations(pair):
            own = [one for one in scrapes[receiver] if one.at > alone_since]
            bursts = backlogs(own, sender, period)
            late[sender, receiver] = (*late.get((sender, receiver), ()), *bursts)
    return {
        direction: times
        for direction, found in late.items()
        if found
        and (times := _without_recoveries(window, direction, found))
        and not any(waits(window, end).is_slow_without_disk for end in direction)
        and not has_slow_fsyncs(window, direction[0], LOOKBACK_SECONDS)
    }


def _without_recoveries(
    window: Window, direction: Direction, times: Sequence[float]
) -> tuple[float, ...]:
    """Leave out the backlog that arrives when a member returns, or when a cut is repaired."""
    back_at = max(status(window, end).away.until for end in direction) + SAME_STALL_SECONDS
    both = (window.network.direction(*one) for one in (direction, direction[::-1]))
    repairs = [at for one in both for at in one.repairs]
    repairs += [window.now] if is_cut_both_ways(window, direction) else []
    return tuple(
        at
        for at in sorted(times)
        if at > back_at and all(abs(at - repair) > SAME_STALL_SECONDS for repair in repairs)
    )


def separate(times: Sequence[float]) -> list[float]:
    """Return one time for each stall, oldest first."""
    stalls: list[float] = []
    for at in sorted(times):
        if not stalls or at - stalls[-1] > SAME_STALL_SECONDS:
            stalls.append(at)
    return stalls


def stalls_of(late: Mapping[Direction, Sequence[float]], link: Link) -> list[float]:
    return separate([at for direction in both_ways(link) for at in late.get(direction, ())])


def is_unsteady(late: Mapping[Direction, Sequence[float]], now: float) -> bool:
    return any(times and times[-1] > now - MAX_PAUSE_SECONDS for times in late.values())


def lossy_links(late: Mapping[Direction, Sequence[float]], now: float) -> set[Link]:
    """Return the links that stall again and again, alone or with other links of the same member.

    A member that loses packets forces elections, so none of its links may be busy for long.
    """
    stalls = {link: stalls_of(late, link) for link in {link_of(*d) for d in late}}
    members = {member for link in stalls for member in link}
    lossy = {link for link, times in stalls.items() if _recur(times, MIN_STALLS, now)}
    for member in members:
        own = {link: times for link, times in stalls.items() if member in link and len(times) > 1}
        if _recur(separate([at for times in own.values() for at in times]), MIN_STALLS + 1, now):
            lossy |= own.keys()
    return lossy


def _recur(stalls: Sequence[float], at_least: int, now: float) -> bool:
    return len(stalls) >= at_least and stalls[-1] > now - MAX_PAUSE_SECONDS
