"""Outages, and the surge of load that follows one."""

from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from etcdscope.core.diagnose.causes import OUTAGE, STOPS_WRITES
from etcdscope.core.diagnose.tracks import Track
from etcdscope.model.finding import Finding, Severity

# After an outage nodes boot, and API servers start and list everything, all at once.
SURGE_SECONDS: Final = 90.0


class Outage(Struct, frozen=True):
    """A time in which the cluster served no requests. ``ended_at`` is None while it lasts."""

    ended_at: float | None = None

    def in_surge_period(self, now: float) -> bool:
        return self.ended_at is not None and 0.0 <= now - self.ended_at <= SURGE_SECONDS


def shows_outage(track: Track, now: float) -> bool:
    finding = track.finding
    return (
        track.last == now and finding.detector in OUTAGE and finding.severity is Severity.CRITICAL
    )


def present_outage(tracks: Iterable[Track], now: float) -> Finding | None:
    """Return the worst finding that clients are not served now, if there is one."""
    present = (t.finding for t in tracks if t.observed == now and not t.finding.aftermath)
    states = (f for f in present if f.detector in OUTAGE | STOPS_WRITES)
    return max(states, key=lambda finding: (finding.severity, finding.key), default=None)


def updated_outage(before: Outage | None, tracks: Iterable[Track], now: float) -> Outage | None:
    """Return the outage state of an incident with these findings.

    A second outage during the surge period does not extend that period.
    """
    if any(shows_outage(track, now) for track in tracks):
        return before if before and before.in_surge_period(now) else Outage()
    return Outage(ended_at=now) if before and before.ended_at is None else before
