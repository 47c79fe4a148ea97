"""Tells elections from the returns of one member, which etcd counts as leader changes too."""

from math import inf
from typing import Final

from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.shutdown import process_restarts
from etcdscope.model.signal import LEADER_CHANGES
from etcdscope.model.timeseries.measurements import Growth, Measurements
from etcdscope.model.timeseries.window import Window, cached_per_window

# The period over which leader changes are counted. A rolling restart causes three of them.
FLAP_LOOKBACK_SECONDS: Final = 300.0
# Between two scrapes that are further apart than so many intervals, one has failed.
_GAP_INTERVALS: Final = 1.5


@cached_per_window
def counted_elections(window: Window) -> tuple[float, str]:
    """Return how many leader changes a quorum has counted, and a member with that count."""
    counts = (
        (Measurements(window, m.id).increase(LEADER_CHANGES, over=FLAP_LOOKBACK_SECONDS), m.id)
        for m in window.voters
    )
    known = [(count, member) for count, member in counts if isinstance(count, (int, float))]
    return min(sorted(known)[-window.quorum :], default=(0.0, ""))


def returns_to_leader(window: Window, member: str) -> float:
    """Return how often a member has found its leader again, or 0 if it has not just done so."""
    others = (m.id for m in window.voters if m.id != member and responds(window, m.id))
    # An election that only this member's scrape shows so far is no return.
    until = min((window.columns(m, LEADER_CHANGES).newest.at for m in others), default=-inf)
    steps = Measurements(window, member).steps(LEADER_CHANGES, over=FLAP_LOOKBACK_SECONDS)
    grown = [
        step
        for step in steps
        if step.increase and step.end <= until and _had_quorum_without(window, member, step)
    ]
    if not grown or until - grown[-1].end > 2 * window.interval:
        return 0.0
    explained = counted_elections(window)[0] + process_restarts(
        window, member, FLAP_LOOKBACK_SECONDS
    )
    return max(sum(step.increase for step in grown) - explained, 0.0)


def _had_quorum_without(window: Window, member: str, step: Growth) -> bool:
    """Without enough other voters, a member loses its leader whenever one more of them fails."""
    others = (m.id for m in window.voters if m.id != member)
    return sum(_was_scraped_throughout(window, other, step) for other in others) >= window.quorum


def _was_scraped_throughout(window: Window, member: str, span: Growth) -> bool:
    steps = Measurements(window, member).steps(LEADER_CHANGES)
    unbroken = [one for one in steps if one.end - one.start < _GAP_INTERVALS * window.interval]
    return all(any(one.start <= at <= one.end for one in unbroken) for at in (span.start, span.end))
