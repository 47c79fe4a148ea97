"""When a member was last away or without a leader, and whether it still catches up."""

from math import inf
from typing import Final

from etcdscope.core.detect.facts.agent_lag import longest_lag
from etcdscope.core.detect.facts.leader import leader, leader_reported_by
from etcdscope.core.detect.facts.member_lists import is_new
from etcdscope.core.detect.facts.reachability import LINK_CUT_SECONDS
from etcdscope.core.detect.facts.replication import replication_lag
from etcdscope.core.detect.facts.silence import silent_since
from etcdscope.model.signal import PORT_STATE
from etcdscope.model.status import Condition, Indication, MemberAbsence, MemberStatus, TimeAway
from etcdscope.model.timeseries.window import STALE_AFTER_SCRAPES, Window

# Recovery is complete once every member has followed a leader for this long. A leader that freezes,
# or a link that breaks, every ten seconds never counts as recovered in between.
RECOVERY_STABLE_SECONDS: Final = 10.0
# Members are polled every half second, so a longer gap in what they report is no chance.
MAX_POLL_GAP_SECONDS: Final = 1.5
# An election that its first candidate wins takes less.
MIN_LEADERLESS_SECONDS: Final = 0.9
# A member that did not respond for longer has to catch up. Responses took 230 ms for two seconds
# after a freeze of 150 s.
LONG_PAUSE_SECONDS: Final = 5.0
# A member that is still behind catches up for at most this long. That took 30 s after a
# disconnection of 150 s.
MAX_CATCH_UP_SECONDS: Final = 40.0
# After these conditions, a member that responds is a new process.
_EXITED: Final = frozenset({Condition.STOPPED, Condition.DOWN, Condition.STARTING})


def next_absence(
    window: Window, member: str, before: MemberStatus, seen: Indication, *, responds: bool
) -> MemberAbsence:
    was, now = before.absence, window.now
    away, leaderless_since, leaderless_at = was.away, was.leaderless_since, was.leaderless_at
    if not before.responds and away.until == before.at > -inf:
        away = TimeAway(away.since, now)
    elif not responds and seen is not Indication.NOT_ASKED:
        away = TimeAway(silent_since(window, member), now)
    if before.condition is Condition.ISOLATED and leaderless_since < inf:
        leaderless_at = before.at  # that was no election, even if the agent saw only a moment of it
    if responds and leader_reported_by(window, member) == "":
        leaderless_since = min(leaderless_since, now)
        if now - leaderless_since >= MIN_LEADERLESS_SECONDS + longest_lag(window):
            leaderless_at = now
    elif responds:
        leaderless_since = inf
    has_returned = responds and _has_returned(window, member, before, leaderless_since)
    returned_at = now if has_returned else was.returned_at
    catches_up = responds and _catches_up(window, member, returned_at)
    return MemberAbsence(away, leaderless_since, leaderless_at, returned_at, catches_up)


def _has_returned(
    window: Window, member: str, before: MemberStatus, leaderless_since: float
) -> bool:
    """Return whether it is back just now: as a new member, from a restart, a pause or a cut."""
    was = before.absence
    if "refused" in window.values(member, PORT_STATE, "client", over=window.now - before.at):
        return True  # a restart may fit between two evaluations
    if before.responds and (leaderless_since < inf or was.leaderless_since == inf):
        return False
    between_polls = STALE_AFTER_SCRAPES * window.interval + window.pod_poll_interval(member)
    if before.responds:
        return window.now - was.leaderless_since > LINK_CUT_SECONDS + between_polls
    has_paused = was.away.seconds > LONG_PAUSE_SECONDS + between_polls
    return has_paused or before.condition in _EXITED or is_new(window, member)


def _catches_up(window: Window, member: str, returned_at: float) -> bool:
    """Return whether the member has just returned, or is still working off its backlog."""
    if returned_at < window.now - MAX_CATCH_UP_SECONDS:
        return False
    if returned_at > window.now - RECOVERY_STABLE_SECONDS:
        return True
    lag = replication_lag(window, leader(window), member, MAX_CATCH_UP_SECONDS)
    if lag is None or lag.since > returned_at + RECOVERY_STABLE_SECONDS:
        return False
    return window.now - max(lag.advanced_at, default=-inf) < MAX_POLL_GAP_SECONDS
