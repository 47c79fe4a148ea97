"""Decides for which members a heartbeat replaces the frequent polls."""

from collections.abc import Collection
from math import inf
from typing import Final

from etcdscope.detect.detector import Detector
from etcdscope.detect.facts.leader import leader
from etcdscope.diagnose.polling import MAX_UNAPPLIED_ENTRIES
from etcdscope.diagnose.step import STABLE_AFTER_SECONDS, State
from etcdscope.diagnose.triage import AVAILABILITY_TRAITS
from etcdscope.model.signal import (
    APPLIED_INDEX,
    COMMITTED_INDEX,
    IS_LEARNER,
    PROGRESS_MATCH,
    REVISION,
    STATUS_SECONDS,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.measurements import Measurements, Unknown
from etcdscope.model.timeseries.window import Window
from etcdscope.scheduling.pacing import Pacer

# A large fleet starts at several times its later cost, so it must not wait long.
FLEET_STABLE_AFTER_SECONDS: Final = 6.0
# A member that is behind by the writes of this time may lag, which only frequent polls can show.
MAX_BACKLOG_SECONDS: Final = 0.3
WRITE_RATE_SECONDS: Final = 25.0
_FREQUENT_SOURCES: Final = frozenset({SourceName.RAFTVARS, SourceName.PROBE, SourceName.PORTS})


def rests_on_heartbeat(state: State, pacer: Pacer, now: float) -> bool:
    """Return whether the cluster has been unchanged for a while, and needs no frequent polls."""
    explained = pacer.rationed and not state.unexplained
    if (pacer.fast and not explained) or pacer.unresponsive or state.reported is None:
        return False
    changed_at = state.findings_changed_at if state.in_fleet else state.changed_at
    stable_after = FLEET_STABLE_AFTER_SECONDS if state.in_fleet else STABLE_AFTER_SECONDS
    woken_at = -inf if state.in_fleet and pacer.woken_by_single_delay else pacer.woken_at
    if now - max(changed_at, woken_at, state.window.began) < stable_after:
        return False
    found = {finding.detector for finding in state.judged.findings}
    if any(_needs_frequent_polls(d) for d in state.detectors if d.id in found):
        return False
    return not any(is_odd(state.window) for is_odd in _ODDITIES)


def heartbeat_endpoints(
    state: State, pacer: Pacer, polled: Collection[str], now: float
) -> Collection[str]:
    """Return all endpoints of a healthy cluster, and in a rationed outage those that respond."""
    if pacer.rationed and pacer.unresponsive:
        return [endpoint for endpoint in polled if endpoint not in pacer.unresponsive]
    return polled if rests_on_heartbeat(state, pacer, now) else ()


def _needs_frequent_polls(detector: Detector) -> bool:
    """Return whether a finding of this detector would end for lack of samples."""
    sampled = any(s.read_by in _FREQUENT_SOURCES or s is STATUS_SECONDS for s in detector.needs)
    about_liveness = detector.planned or bool(detector.traits & AVAILABILITY_TRAITS)
    return not detector.momentary and (sampled or about_liveness)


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
