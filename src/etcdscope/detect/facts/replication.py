"""The replication lag of followers: the leader's last index and each follower's match index."""

from itertools import pairwise
from statistics import median

from msgspec import Struct

from etcdscope.detect.facts.round_trips import SPAN
from etcdscope.model.finding import Evidence
from etcdscope.model.signal import APPLIED_INDEX, COMMITTED_INDEX, PROGRESS_MATCH, RAFT_COMMIT, Unit
from etcdscope.model.window import Window, once

# Over a lossy link a follower falls behind and catches up, again and again.
FALLS_OVER = 20.0
FALLS_STILL = 6.0
# The leader is polled every half second: a follower lags if it is two polls behind.
LAGS = 0.9
POLLS_BEHIND = 2
# A follower learns of a commit with the next heartbeat, a tenth of a second later.
KNOWS_WITHIN = 1.0
# A link that is full drops packets at first, and carries the same every second 3 to 10 s later. By
# then the cause of a lag is known.
LEVELS = 10.0
# With fewer writes per second, the delay cannot be measured.
WRITES = 10.0


class ReplicationLag(Struct, frozen=True):
    """``moved``: when the match index grew. ``shrinks``: the follower is catching up."""

    seconds: float
    entries: float
    since: float
    moved: tuple[float, ...]
    shrinks: bool


@once
def replication_lag(
    window: Window, lead: str, member: str, over: float = 12.0
) -> ReplicationLag | None:
    """Return how far the follower's log is behind the leader's, None if it does not lag.

    In seconds: the time since the leader's last index was the follower's present match index.
    """
    rows = _indexes(window, lead, member, over)
    if not rows or _behind(rows, rows[-1][2]) < LAGS:
        return None
    delays = [_behind(rows[: i + 1], match) for i, (_, _, match) in enumerate(rows)]
    first = len(delays)
    while first and delays[first - 1] >= LAGS:
        first -= 1
    run = rows[first:]
    lags = [last - match for _, last, match in run]
    return ReplicationLag(
        seconds=delays[-1],
        entries=lags[-1],
        since=run[0][0],
        moved=tuple(b[0] for a, b in pairwise(run) if b[2] > a[2]),
        shrinks=len(lags) > 2 and lags[-1] < 0.8 * lags[-3],
    )


@once
def _indexes(
    window: Window, lead: str, member: str, over: float
) -> list[tuple[float, float, float]]:
    """Return time, the leader's last index and the follower's match index of each poll."""
    last = dict(window.samples(lead, PROGRESS_MATCH, lead, over=over))
    matches = window.samples(lead, PROGRESS_MATCH, member, over=over)
    return [(at, last[at], match) for at, match in matches if at in last]


def _behind(rows: list[tuple[float, float, float]], match: float) -> float:
    there = max((i for i, (_, own, _) in enumerate(rows) if own <= match), default=0)
    return rows[-1][0] - rows[there][0] if len(rows) - there > POLLS_BEHIND else 0.0


def was_behind(window: Window, lead: str, member: str, at: float) -> bool:
    """Return whether the follower lagged at that time: what it gets afterwards is its backlog."""
    rows = _indexes(window, lead, member, window.now - at + 2 * LAGS)
    before = [row for row in rows if row[0] <= at]
    return bool(before) and _behind(before, before[-1][2]) >= LAGS


@once
def count_falls(window: Window, lead: str, member: str, over: float = FALLS_OVER) -> int:
    """Return how often the follower fell a second behind and caught up; 0 if not recently."""
    rows = _indexes(window, lead, member, over)
    times, before, i, last_late = 0, False, 0, 0.0
    for now, (at, _, match) in enumerate(rows):
        while i < now and rows[i + 1][1] <= match:
            i += 1  # the last poll at which the leader was where the follower is now
        late = at - rows[i][0] >= LAGS and now - i >= POLLS_BEHIND
        times += late and not before
        before, last_late = late, at if late else last_late
    return times - before if last_late > window.now - FALLS_STILL else 0


@once
def receives_in_time(window: Window, lead: str, member: str, over: float) -> bool:
    """Return whether at each poll the follower knew what the leader had committed a second before.

    If it does, and its match index stands still all the same, only its replies are lost.
    """
    committed = window.samples(lead, RAFT_COMMIT, over=over + 2 * KNOWS_WITHIN)
    return all(
        commit >= max((c.value for c in committed if c.at <= at - KNOWS_WITHIN), default=0.0)
        for at, commit in window.samples(member, RAFT_COMMIT, over=over)
    )


def idle(window: Window, behind: ReplicationLag) -> float:
    """Return the longest pause in the follower's progress, in seconds; inf without progress."""
    times = (*behind.moved, window.now)
    return max((b - a for a, b in pairwise(times)), default=float("inf"))


@once
def replication_delay(window: Window, lead: str, member: str) -> float | None:
    """Return how many seconds of writes the follower is behind; None with too few writes."""
    rows = _indexes(window, lead, member, SPAN)
    own = window.samples(lead, PROGRESS_MATCH, lead, over=SPAN)
    span = own[-1].at - own[0].at if own else 0.0
    if len(rows) < 4 or span <= 0 or (rate := (own[-1].value - own[0].value) / span) < WRITES:
        return None
    return median(last - match for _, last, match in rows) / rate


def lag_evidence(
    window: Window, lead: str, member: str, seconds: float, limit: float | None = None
) -> Evidence:
    name, says = "replication_delay", f"log of {window.label(member)} behind the leader's"
    return window.evidence(
        lead,
        PROGRESS_MATCH,
        round(seconds, 3),
        limit=limit,
        name=name,
        unit=Unit.SECONDS,
        says=says,
    )


def has_applied(window: Window, member: str, at: float, earlier: float) -> bool | None:
    """Return whether it had applied at ``at`` all entries committed ``earlier`` seconds before."""
    applied = [s.value for s in window.samples(member, APPLIED_INDEX) if s.at <= at]
    committed = [
        s.value
        for m in window.members
        for s in window.samples(m.id, COMMITTED_INDEX)
        if s.at < at - earlier
    ]
    return applied[-1] >= max(committed) if applied and committed else None
