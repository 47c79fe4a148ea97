"""Which state of a direction follows from its earlier one and new evidence."""

from collections.abc import Iterator, Mapping
from typing import Final

from etcdscope.core.detect.facts.peer_traffic import LOOKBACK_SECONDS
from etcdscope.core.detect.status.directions import MIN_CUT_SECONDS, LinkSample
from etcdscope.core.detect.status.members import status
from etcdscope.model.links import (
    Direction,
    DirectionStatus,
    LinkSign,
    LinkState,
    LinkStatuses,
    link_of,
)
from etcdscope.model.timeseries.window import Window

# After a repair, one end may reconnect at once and the other only at TCP's next retry. That took
# 14 s on etcd 3.5.
RECONNECT_SECONDS: Final = 20.0
# TCP doubles its retry interval up to two minutes, so it may wait for as long as a cut has lasted.
# After a cut of 150 s, a follower had no leader for 65 s more.
MAX_TCP_BACKOFF_SECONDS: Final = 120.0
# A lossy link counts as cut once it has carried nothing for this long.
MAX_STALL_SECONDS: Final = 20.0
# A direction that has worked for this long has both its streams back.
SETTLED_SECONDS: Final = 10.0
# A member that lacks CPU may pause for this long, and still send all its keepalives.
PAUSE_SECONDS: Final = 2.5


def next_status(
    window: Window,
    direction: Direction,
    evidence: Mapping[Direction, LinkSample],
    *,
    is_lossy: bool,
) -> DirectionStatus:
    """TCP's pauses on a lossy link, or after a fault, are no cut."""
    before, now = window.network.direction(*direction), window.now
    seen = evidence.get(direction, LinkSample(LinkSign.NONE, now))
    retry_by = max([before.retry_by, *_retries(window, direction, evidence)])
    awaits_retry = now < retry_by and (before.awaits_retry or retry_by > before.retry_by)
    if not seen.is_silent:
        plain = LinkState.UNKNOWN if seen.sign is LinkSign.NONE else LinkState.WORKING
        state = LinkState.LOSSY if is_lossy else plain
    elif (is_lossy or before.state is LinkState.LOSSY) and now - seen.since < MAX_STALL_SECONDS:
        state = LinkState.LOSSY
    else:
        state = LinkState.RECONNECTING if awaits_retry else LinkState.CUT
    goes_on = state is before.state or (before.is_silent and seen.is_silent)
    since = before.since if goes_on else seen.since if seen.is_silent else now
    is_settled = state is LinkState.WORKING and now - since >= SETTLED_SECONDS
    is_late = state is LinkState.LOSSY and seen.sign is not LinkSign.ONE_STREAM_STALLS
    return DirectionStatus(
        state,
        LinkSign.ARRIVES_LATE if is_late else seen.sign,
        since,
        retry_by=retry_by,
        awaits_retry=awaits_retry and not is_settled,
        repairs=(
            *(at for at in before.repairs if at > now - LOOKBACK_SECONDS),
            *([now] if is_cut_both_ways(window, direction) and not seen.is_silent else []),
        ),
    )


def is_cut_both_ways(window: Window, direction: Direction) -> bool:
    """Return whether the link was silent at the last scrapes. Loss stalls each connection alone."""
    both = (window.network.direction(*one) for one in (direction, direction[::-1]))
    return all(one.is_silent and window.now - one.since >= MIN_CUT_SECONDS for one in both)


def _retries(
    window: Window, direction: Direction, evidence: Mapping[Direction, LinkSample]
) -> Iterator[float]:
    """Yield by when TCP has retried on a direction, for each of its faults that has ended.

    A fault has ended if the member is back, or if something gets through the same cut again.
    """
    for away in (status(window, end).away for end in direction):
        if away.seconds > PAUSE_SECONDS:
            yield away.until + _backoff(away.seconds)
    one = window.network.direction(*direction)
    together = _cut_together(window.network, direction) if one.state is LinkState.CUT else ()
    if any(other in evidence and not evidence[other].is_silent for other in together):
        yield window.now + _backoff(window.now - one.since)


def _backoff(seconds_silent: float) -> float:
    return min(max(seconds_silent, RECONNECT_SECONDS), MAX_TCP_BACKOFF_SECONDS)


def _cut_together(before: LinkStatuses, direction: Direction) -> Iterator[Direction]:
    """Yield the directions that the fault which was blamed for this one has cut, itself too."""
    link, cut_off = link_of(*direction), before.blame.cut_off
    cut_off = frozenset() if cut_off.isdisjoint(direction) else cut_off
    for other, one in before.directions.items():
        is_same_link = link_of(*other) == link and link in before.blame.links
        if one.state is LinkState.CUT and (is_same_link or not cut_off.isdisjoint(other)):
            yield other
