"""Runs the detectors that are due. The others keep their last results.

What is due follows from the state, the window and the recorded depth alone, so a replay runs the
same detectors as the agent did.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from math import inf
from typing import Final

from msgspec import Struct, field

from etcdscope.core.detect.detector import Detector
from etcdscope.core.diagnose.causes import TABLE
from etcdscope.core.diagnose.lifecycle.state import Tracking
from etcdscope.core.diagnose.news import News
from etcdscope.core.diagnose.triage import unexplained
from etcdscope.model.evaluation import Depth
from etcdscope.model.incident import DetectionResult

_POSSIBLE_CAUSES: Final[defaultdict[str, set[str]]] = defaultdict(set)
for _row in TABLE:
    _POSSIBLE_CAUSES[_row.effect].add(_row.cause)

# Runs one detector, and returns its results and the time by which it must run again.
Run = Callable[[Detector], tuple[DetectionResult, float]]


class DetectorRuns(Struct, frozen=True):
    """By detector id: when it is due, and its last results if it had any."""

    due_at: Mapping[str, float] = field(default_factory=dict)
    results: Mapping[str, DetectionResult] = field(default_factory=dict)


def run_due_detectors(
    detectors: Sequence[Detector],
    before: DetectorRuns,
    news: News,
    depth: Depth,
    run: Run,
    *,
    tracking: Tracking,
    reported_blind_spots: Collection[object],
) -> DetectorRuns:
    """Run what is due, and then the possible causes of each finding that has no cause yet.

    Those cannot wait, or the symptom would page in their place. In a triage, new inputs and periods
    must wait.
    """
    due_at = {
        one.id: -inf if news.concern(one) else before.due_at.get(one.id, -inf) for one in detectors
    }
    results = {cause: found for cause, found in before.results.items() if cause in due_at}
    pending = {entry.incident.cause for entry in tracking.open}
    pending.update(
        cause
        for cause, found in results.items()
        if found.findings or any(spot.key not in reported_blind_spots for spot in found.blind_spots)
    )
    pending.update(
        one.id
        for one in detectors
        if depth is Depth.ALL
        or one.planned
        or one.reports_availability
        or (depth is Depth.AFFECTED and due_at[one.id] <= news.at)
    )
    waiting = {one.id: one for one in detectors}
    while ready := [one for cause, one in waiting.items() if cause in pending]:
        for one in ready:
            del waiting[one.id]
            found, due_at[one.id] = run(one)
            results.pop(one.id, None)
            if found.findings or found.blind_spots:
                results[one.id] = found
                for finding in unexplained(tracking, found.findings):
                    pending |= _POSSIBLE_CAUSES[finding.detector]
    return DetectorRuns(due_at, {cause: results[cause] for cause in due_at if cause in results})
