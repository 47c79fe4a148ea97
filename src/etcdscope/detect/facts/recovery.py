"""Finds members that respond again after a fault, but have not fully recovered."""

from collections.abc import Mapping
from itertools import compress, pairwise
from math import inf
from operator import sub

from etcdscope.detect.facts.agent_lag import longest_lag, total_lag
from etcdscope.detect.facts.leader import leader, leader_reported_by, leader_signal
from etcdscope.detect.facts.liveness import responds
from etcdscope.detect.facts.member_lists import is_new
from etcdscope.detect.facts.reachability import LINK_CUT_SECONDS
from etcdscope.detect.facts.replication import replication_lag
from etcdscope.detect.facts.shutdown import disconnects
from etcdscope.model.cluster import MemberList
from etcdscope.model.signal import (
    MEMBER_LIST,
    PORT_STATE,
    PROGRESS_STATE,
    PROPOSALS_FAILED,
    RAFT_LEAD,
)
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import STALE_AFTER_SCRAPES, Window, cached_per_window

# Recovery is complete once every member has followed a leader for this long. A leader that freezes,
# or a link that breaks, every ten seconds never counts as recovered in between.
RECOVERY_STABLE_SECONDS = 10.0
# Members are polled every half second, so a longer gap means that a member was unresponsive.
MAX_POLL_GAP_SECONDS = 1.5
# Failing writes show up in the polls within this time.
FAILED_WRITES_LOOKBACK_SECONDS = 3.0
# Responses from before a longer absence are ignored.
MAX_ABSENCE_SECONDS = 150.0
# A member that did not respond for longer has to catch up. Responses took 230 ms for two seconds
# after a freeze of 150 s.
LONG_PAUSE_SECONDS = 5.0
# A member that is still behind catches up for at most this long. That took 30 s after a
# disconnection of 150 s.
MAX_CATCH_UP_SECONDS = 40.0


@cached_per_window
def recovering_members(window: Window) -> Mapping[str, str]:
    """Return the reason why each recovering member is not healthy yet, by member id."""
    leader_id = leader(window)
    reasons = {
        m.id: _sole_member_reason(window, m.id) or _recovery_reason(window, leader_id, m.id)
        for m in window.voters
    }
    return {member: reason for member, reason in reasons.items() if reason}


def _sole_member_reason(window: Window, member: str) -> str:
    """Return a reason if this member alone responds, and lists only itself.

    After --force-new-cluster, the window keeps the former members for some seconds.
    """
    own_list = window.typed_value(member, MEMBER_LIST, MemberList)
    if own_list is None or len(own_list.members) > 1 or len(window.members) == 1:
        return ""
    responding = [m.id for m in window.members if responds(window, m.id)]
    return f"{window.label(member)} lists no other member" if responding == [member] else ""


def _recovery_reason(window: Window, leader_id: str, member: str) -> str:
    name = window.label(member)
    if not responds(window, member):
        return ""  # reported as a separate finding
    if leader_reported_by(window, member) == "":
        return f"{name} has no leader yet"
    progress = window.points(leader_id, PROGRESS_STATE, member, over=RECOVERY_STABLE_SECONDS)
    if any(p.value == "snapshot" for p in progress) or replication_lag(window, leader_id, member):
        return f"{name} has not caught up with the leader yet"
    if _has_just_returned(window, member):
        return f"{name} has been back for less than {RECOVERY_STABLE_SECONDS:.0f} s"
    if was_unresponsive(window, member, over=RECOVERY_STABLE_SECONDS, leaderless=True):
        return f"{name} has had a leader again for less than {RECOVERY_STABLE_SECONDS:.0f} s"
    # TCP may still be retransmitting to the leader. In scrapes, only failed proposals show that.
    failed = Measurements(window, member).increase(
        PROPOSALS_FAILED,
        over=RECOVERY_STABLE_SECONDS if window.interval else FAILED_WRITES_LOOKBACK_SECONDS,
    )
    return f"writes through {name} have just failed" if failed else ""


def _has_just_returned(window: Window, member: str) -> bool:
    if disconnects(window, member, over=RECOVERY_STABLE_SECONDS) or was_unresponsive(
        window, member, over=RECOVERY_STABLE_SECONDS
    ):
        return True
    # There is no earlier response if the absence was long, or began before the agent started.
    responses = window.columns(member, RAFT_LEAD)
    first = responses.first_from(window.now - RECOVERY_STABLE_SECONDS - MAX_ABSENCE_SECONDS)
    if window.interval or first == len(responses):
        return False
    returned_at = responses[first].at
    return returned_at > max(
        window.now - RECOVERY_STABLE_SECONDS,
        window.began + MAX_POLL_GAP_SECONDS + longest_lag(window),
    )


@cached_per_window
def is_catching_up(window: Window, member: str) -> bool:
    """Return whether the member has just returned, or is still working off its backlog."""
    returned_at = _returned_at(window, member)
    if returned_at < window.now - MAX_CATCH_UP_SECONDS:
        return False
    if returned_at > window.now - RECOVERY_STABLE_SECONDS:
        return True
    lag = replication_lag(window, leader(window), member, MAX_CATCH_UP_SECONDS)
    if lag is None or lag.since > returned_at + RECOVERY_STABLE_SECONDS:
        return False
    return window.now - max(lag.advanced_at, default=-inf) < MAX_POLL_GAP_SECONDS


def _returned_at(window: Window, member: str) -> float:
    """Return when the member last came back: as a new member, from a restart, a pause or a cut."""
    series = window.columns(member, leader_signal(window, member))
    since = window.now - MAX_CATCH_UP_SECONDS
    first = max(series.first_from(since - LINK_CUT_SECONDS) - 1, 0)
    times, leaders = series.times[first:], series.values[first:]
    returns = [times[0]] if times and times[0] > since and is_new(window, member) else []
    if "refused" in window.values(member, PORT_STATE, "client", over=MAX_CATCH_UP_SECONDS):
        probes = window.points(member, PORT_STATE, "client", over=MAX_CATCH_UP_SECONDS)
        refused_at = max(probe.at for probe in probes if probe.value == "refused")
        returns.append(next((at for at in times if at > refused_at), window.now))
    if "" not in leaders and max(map(sub, times[1:], times), default=0.0) < LONG_PAUSE_SECONDS:
        return max(returns, default=-inf)  # fast path
    between_polls = STALE_AFTER_SCRAPES * window.interval + window.pod_poll_interval(member)
    following = [*times[:1], *compress(times, leaders)]
    for moments, max_gap in ((times, LONG_PAUSE_SECONDS), (following, LINK_CUT_SECONDS)):
        returns += [
            end
            for start, end in pairwise(moments)
            if end - start > max_gap + between_polls
            and end - start - total_lag(window, start, end + MAX_POLL_GAP_SECONDS) > max_gap
        ]
    return max(returns, default=-inf)


@cached_per_window
def was_unresponsive(window: Window, member: str, over: float, *, leaderless: bool = False) -> bool:
    """Return whether raft status polls failed for a while.

    With ``leaderless``, polls that found no leader count as failed.
    """
    max_gap = MAX_POLL_GAP_SECONDS + longest_lag(window) + STALE_AFTER_SCRAPES * window.interval
    later = window.now
    for at, leader_id in reversed(window.points(member, RAFT_LEAD)):
        if later <= window.now - over or at < window.now - over - MAX_ABSENCE_SECONDS:
            break
        if leader_id != "" or not leaderless:
            if later - at > max_gap:
                return True
            later = at
    return False
