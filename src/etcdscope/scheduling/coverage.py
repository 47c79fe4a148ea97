"""Decides for which members a heartbeat replaces the frequent polls."""

from collections.abc import Collection
from typing import Final

from etcdscope.detect.detector import Detector
from etcdscope.diagnose.step import STABLE_AFTER_SECONDS, State
from etcdscope.diagnose.triage import AVAILABILITY_TRAITS
from etcdscope.model.signal import STATUS_SECONDS
from etcdscope.model.source import SourceName
from etcdscope.scheduling.pacing import Pacer

# A large fleet starts at several times its later cost, so it must not wait long.
FLEET_STABLE_AFTER_SECONDS: Final = 6.0
_FREQUENT_SOURCES: Final = frozenset({SourceName.RAFTVARS, SourceName.PROBE, SourceName.PORTS})


def rests_on_heartbeat(state: State, pacer: Pacer, now: float) -> bool:
    """Return whether the cluster has been unchanged for a while, and needs no frequent polls."""
    if pacer.fast or pacer.unresponsive or state.reported is None:
        return False
    changed_at = state.findings_changed_at if state.in_fleet else state.changed_at
    stable_after = FLEET_STABLE_AFTER_SECONDS if state.in_fleet else STABLE_AFTER_SECONDS
    if now - max(changed_at, pacer.woken_at, state.window.began) < stable_after:
        return False
    found = {finding.detector for finding in state.judged.findings}
    return not any(_needs_frequent_polls(d) for d in state.detectors if d.id in found)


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
