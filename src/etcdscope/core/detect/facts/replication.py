"""The replication lag of followers: the leader's last index and each follower's match index.

From etcd 3.6 on, the leader's is the last that it has saved, so a follower may be ahead of it.
"""

from bisect import bisect_right
from itertools import pairwise
from statistics import median

from msgspec import Struct

from etcdscope.core.detect.facts.round_trips import ROUND_TRIP_LOOKBACK_SECONDS
from etcdscope.model.finding import Evidence
from etcdscope.model.knowledge.behaviours import CATCH_UP_ENTRIES
from etcdscope.model.signal import (
    APPLIED_INDEX,
    COMMITTED_INDEX,
    PROGRESS_MATCH,
    PROGRESS_STATE,
    RAFT_COMMIT,
    Unit,
)
from etcdscope.model.source import RAFT_POLL_SECONDS
from etcdscope.model.timeseries.window import Window, cached_per_window

# Over a lossy link a follower falls behind and catches up, again and again.
BURST_LOOKBACK_SECONDS = 20.0
# The leader is polled every half second: a follower lags if it is two polls behind.
MIN_LAG_SECONDS = 0.9
POLLS_BEHIND = 2
# A late agent polls unevenly, and two polls in quick succession prove no lag.
MIN_PROVEN_LAG_SECONDS = MIN_LAG_SECONDS / POLLS_BEHIND
RARE_POLL_SECONDS = 2.5
# A follower learns of a commit with the next heartbeat, a tenth of a second later.
COMMIT_PROPAGATION_SECONDS = 1.0
# A saturated link drops packets at first, and reaches a constant throughput 3 to 10 s later. By
# then the cause of the lag can be determined.
THROUGHPUT_SETTLE_SECONDS = 10.0
# With fewer writes per second, the delay cannot be measured.
MIN_WRITES_PER_SECOND = 10.0


class ReplicationLag(Struct, frozen=True):
    """A follower's lag behind the leader.

    ``advanced_at`` holds the times at which its match index advanced. ``catching_up`` is true if
    the follower is catching up.
    """

    seconds: float
    entries: float
    since: float
    advanced_at: tuple[float, ...]
    catching_up: bool


@cached_per_window
def replication_lag(
    window: Window, leader_id: str, member: str, over: float = 12.0
) -> ReplicationLag | None:
    """Return how far the follower's log is behind the leader's, None if it does not lag.

    The lag in seconds is the time since the leader's log ended at the follower's current match
    index.
    """
    rows = _indexes(window, leader_id, member, over)
    if not rows or _seconds_behind(rows, rows[-1][2]) < MIN_LAG_SECONDS:
        return None
    delays = [_seconds_behind(rows[: i + 1], match) for i, (_, _, match) in enumerate(rows)]
    first = len(delays)
    while first and delays[first - 1] >= MIN_LAG_SECONDS:
        first -= 1
    lagging_rows = rows[first:]
    lags = [last - match for _, last, match in lagging_rows]
    return ReplicationLag(
        seconds=delays[-1],
        entries=lags[-1],
        since=lagging_rows[0][0],
        advanced_at=tuple(b[0] for a, b in pairwise(lagging_rows) if b[2] > a[2]),
        catching_up=len(lags) > 2 and lags[-1] < 0.8 * lags[-3],
    )


@cached_per_window
def _indexes(
    window: Window, leader_id: str, member: str, over: float
) -> list[tuple[float, float, float]]:
    """Return time, the leader's last index and the follower's match index of each poll."""
    last = dict(window.samples(leader_id, PROGRESS_MATCH, leader_id, over=over))
    matches = window.samples(leader_id, PROGRESS_MATCH, member, over=over)
    rows = [(at, last[at], match) for at, match in matches if at in last]
    # Under a heartbeat, polls are seconds apart. That time is no evidence of a lag.
    dated = (
        (later[0] - RAFT_POLL_SECONDS, *row[1:]) if later[0] - row[0] > RARE_POLL_SECONDS else row
        for row, later in pairwise(rows)
    )
    return [*dated, *rows[-1:]]


def _seconds_behind(rows: list[tuple[float, float, float]], match: float) -> float:
    matched_poll = max(
        (i for i, (_, leader_index, _) in enumerate(rows) if leader_index <= match), default=0
    )
    return rows[-1][0] - rows[matched_poll][0] if len(rows) - matched_poll > POLLS_BEHIND else 0.0


def was_behind(window: Window, leader_id: str, member: str, at: float) -> bool:
    """Return whether the follower lagged at that time, so that later traffic is its backlog."""
    rows = _indexes(window, leader_id, member, window.now - at + 2 * MIN_LAG_SECONDS)
    before = [row for row in rows if row[0] <= at]
    return bool(before) and _seconds_behind(before, before[-1][2]) >= MIN_LAG_SECONDS


@cached_per_window
def late_arrivals(
    window: Window, leader_id: str, member: str, over: float = BURST_LOOKBACK_SECONDS
) -> tuple[float, ...]:
    """Return when the follower's log advanced, after it had stood still behind the leader's."""
    rows, arrivals, still_from = _indexes(window, leader_id, member, over), [], 0
    for poll, ((_, _, before), (at, _, match)) in enumerate(pairwise(rows), 1):
        if match <= before:
            continue
        behind = [row[0] for row in rows[still_from:poll] if row[1] > before]
        if len(behind) >= POLLS_BEHIND and behind[-1] - behind[0] >= MIN_PROVEN_LAG_SECONDS:
            arrivals.append(at)
        still_from = poll
    return tuple(arrivals)


@cached_per_window
def receives_in_time(window: Window, leader_id: str, member: str, over: float) -> bool:
    """Return whether the follower's commit index stayed within a second of the leader's.

    If it did while its match index is stuck, only its replies are being lost.
    """
    committed = window.samples(leader_id, RAFT_COMMIT, over=over + 2 * COMMIT_PROPAGATION_SECONDS)
    return all(
        commit
        >= max((c.value for c in committed if c.at <= at - COMMIT_PROPAGATION_SECONDS), default=0.0)
        for at, commit in window.samples(member, RAFT_COMMIT, over=over)
    )


def longest_progress_gap(window: Window, lag: ReplicationLag) -> float:
    """Return the longest pause in the follower's progress, in seconds; inf without progress."""
    times = (*lag.advanced_at, window.now)
    return max((b - a for a, b in pairwise(times)), default=float("inf"))


@cached_per_window
def replication_delay(window: Window, leader_id: str, member: str) -> float | None:
    """Return how many seconds of writes the follower is behind; None with too few writes."""
    rows = _indexes(window, leader_id, member, ROUND_TRIP_LOOKBACK_SECONDS)
    leader_log = window.samples(
        leader_id, PROGRESS_MATCH, leader_id, over=ROUND_TRIP_LOOKBACK_SECONDS
    )
    span = leader_log[-1].at - leader_log[0].at if leader_log else 0.0
    if (
        len(rows) < 4
        or span <= 0
        or (rate := (leader_log[-1].value - leader_log[0].value) / span) < MIN_WRITES_PER_SECOND
    ):
        return None
    return max(median(last - match for _, last, match in rows), 0.0) / rate


def lag_evidence(
    window: Window, leader_id: str, member: str, seconds: float, threshold: float | None = None
) -> Evidence:
    name, description = "replication_delay", f"log of {window.label(member)} behind the leader's"
    return window.evidence(
        leader_id,
        PROGRESS_MATCH,
        round(seconds, 3),
        limit=threshold,
        name=name,
        unit=Unit.SECONDS,
        says=description,
    )


def apply_gaps(window: Window, member: str, over: float) -> list[float]:
    """Return how many committed entries the member had yet to apply at each recent poll."""
    indexes = window.paired(member, COMMITTED_INDEX, APPLIED_INDEX, over=over)
    return [committed - applied for committed, applied in indexes]


def has_applied(window: Window, member: str, at: float, earlier: float) -> bool | None:
    """Return whether by ``at`` the member had applied all commits older than ``earlier`` s."""
    own = window.columns(member, APPLIED_INDEX)
    applied = own.numbers(bisect_right(own.times, at))
    commits = (window.columns(m.id, COMMITTED_INDEX) for m in window.members)
    committed = [max(old) for one in commits if (old := one.numbers(one.first_from(at - earlier)))]
    return applied[-1] >= max(committed) if applied and committed else None


def needs_snapshot(window: Window, leader_id: str, member: str) -> bool:
    if window.string(leader_id, PROGRESS_STATE, member) == "snapshot":
        return True
    match = window.number(leader_id, PROGRESS_MATCH, member)
    commit = window.number(leader_id, RAFT_COMMIT)
    return match is not None and commit is not None and commit - match > CATCH_UP_ENTRIES.constant
