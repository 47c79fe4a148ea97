"""Decides for which members a heartbeat replaces the frequent polls."""

from collections.abc import Collection
from math import inf
from typing import Final

from etcdscope.core.detect.facts.agent_lag import may_poll_less
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.diagnose.step import State
from etcdscope.core.scheduling.impaired import needs_frequent_polls
from etcdscope.core.scheduling.profile import FLEET
from etcdscope.core.scheduling.state import ClusterPace, ClusterSchedule
from etcdscope.model.knowledge.thresholds import MAX_UNAPPLIED_ENTRIES
from etcdscope.model.signal import (
    APPLIED_INDEX,
    COMMITTED_INDEX,
    IS_LEARNER,
    PROGRESS_MATCH,
    REVISION,
)
from etcdscope.model.timeseries.measurements import Measurements, Unknown
from etcdscope.model.timeseries.window import Window

# A member that is behind by the writes of this time may lag, which only frequent polls can show.
MAX_BACKLOG_SECONDS: Final = 0.3
WRITE_RATE_SECONDS: Final = 25.0
# An incident closes once its member has followed the leader for ten seconds, which begin
# a little after its return.
RECOVERY_SECONDS: Final = 12.0


def heartbeat_endpoints(
    schedule: ClusterSchedule, state: State, polled: Collection[str], now: float
) -> Collection[str]:
    """Return all endpoints of a healthy cluster, or of a rationed one those without a fault."""
    is_recovering = schedule.returned_at > now - RECOVERY_SECONDS
    if schedule.pace is ClusterPace.RATIONED and (schedule.missing or is_recovering):
        return [endpoint for endpoint in polled if endpoint not in schedule.missing]
    if schedule.is_settled:
        return [endpoint for endpoint in polled if endpoint not in schedule.activity.impaired]
    return polled if _rests_on_heartbeat(schedule, state, now) else ()


def _rests_on_heartbeat(schedule: ClusterSchedule, state: State, now: float) -> bool:
    """Return whether the cluster has been unchanged for a while, and needs no frequent polls.

    The late agent of a fleet does not wait, because those polls would keep it late.
    """
    profile, activity = schedule.profile, schedule.activity
    explained = schedule.pace is ClusterPace.RATIONED and not activity.unexplained
    if (schedule.suspects_fault and not explained) or schedule.missing or state.reported is None:
        return False
    if now - state.window.began < profile.first_cover_after:
        return False
    uncovered_at = -inf if profile is FLEET and schedule.single_delay else schedule.uncovered_at
    changed_at = max(activity.unchanged_since(profile), uncovered_at)
    is_start = profile is FLEET and changed_at < state.window.began + profile.first_cover_after
    must_save = profile is FLEET and may_poll_less(state.window)
    if now - changed_at < profile.cover_after and not (is_start or must_save):
        return False
    found = {finding.detector for finding in state.judged.findings}
    if any(needs_frequent_polls(d) for d in state.detectors if d.id in found):
        return False
    return not any(is_odd(state.window) for is_odd in _ODDITIES)


def _has_backlog(window: Window) -> bool:
    """Return whether a member has not applied, or has not received, many entries."""
    leader_id = leader(window)
    last_index = window.number(leader_id, PROGRESS_MATCH, leader_id)
    gaps = [0.0]
    for member in (m.id for m in window.members):
        pairs = (
            (window.number(member, COMMITTED_INDEX), window.number(member, APPLIED_INDEX)),
            (last_index, window.number(leader_id, PROGRESS_MATCH, member)),
        )
        gaps += [ahead - behind for ahead, behind in pairs if ahead and behind is not None]
    if max(gaps) <= MAX_UNAPPLIED_ENTRIES:
        return False
    rate = Measurements(window, leader_id).rate(COMMITTED_INDEX, over=WRITE_RATE_SECONDS)
    return isinstance(rate, Unknown) or max(gaps) > MAX_BACKLOG_SECONDS * rate


def _revisions_differ(window: Window) -> bool:
    """Return whether members with the same applied index report different revisions."""
    positions = {
        (window.number(m.id, APPLIED_INDEX), window.number(m.id, REVISION)) for m in window.members
    }
    return len(positions) > len({applied for applied, _ in positions})


def _members_differ(window: Window) -> bool:
    """Return whether the leader's peers, or a member's role, are not those of the member list."""
    leader_id = leader(window)
    peers = window.keys(leader_id, PROGRESS_MATCH)
    tracked = {peer for peer in peers if window.last(leader_id, PROGRESS_MATCH, peer)}
    promoted = any(m.is_learner and window.number(m.id, IS_LEARNER) == 0 for m in window.members)
    return promoted or (bool(tracked) and tracked != {m.id for m in window.members})


# What a round of polls can show although the heartbeats are as expected.
_ODDITIES: Final = (_has_backlog, _revisions_differ, _members_differ)
