"""Ranks the alternative causes of an incident, and finds a test to confirm the cause.

Alternatives come from three sources. The finding lists some itself. Other detected faults with
similar symptoms are added, because the causal table may have swapped cause and effect. If only a
symptom was detected, its possible causes are added if they could not be checked for lack of data (a
blind spot). Causes that were ruled out are excluded.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

from msgspec import Struct

from etcdscope.core.detect.causality import Where
from etcdscope.core.diagnose.causes import INDEPENDENT_FAULTS, TABLE, explanations_for
from etcdscope.model.finding import Alternative, BlindSpot, Evidence, Finding, NextTest, Subject
from etcdscope.model.records import replace

# At most this many alternatives, each with at least this confidence.
MAX_ALTERNATIVES = 3
MIN_CONFIDENCE = 0.02
# A finding with at least this confidence is not treated as a symptom of a hidden cause.
MAX_SYMPTOM_CONFIDENCE = 0.8

# Returns the test that distinguishes a cause from an alternative, given their ids.
FindTest = Callable[[str, str], NextTest | None]


class Ranked(Struct, frozen=True):
    """The alternatives by likelihood, their evidence against the cause, and the next test."""

    alternatives: tuple[Alternative, ...] = ()
    against: tuple[Evidence, ...] = ()
    test: NextTest | None = None


def no_test(_cause: str, _other: str) -> NextTest | None:
    """The default lookup, for callers that print no advice."""
    return None


def rank_alternatives(
    root: Finding,
    others: Iterable[Finding],
    blind_spots: Sequence[BlindSpot],
    find_test: FindTest = no_test,
) -> Ranked:
    """Return the alternatives to the cause ``root``, given the incident's other findings."""
    competing = [f for f in others if _is_competing_diagnosis(root, f)]
    excluded = {r.cause for r in root.ruled_out} | {root.detector}
    remainder = 1.0 - root.confidence
    candidates = [
        *root.alternatives,
        *(
            Alternative(f.detector, remainder * f.confidence, f"also found: {f.summary}")
            for f in competing
        ),
        *_hidden_causes(root, blind_spots, remainder),
    ]
    likeliest = sorted(candidates, key=lambda candidate: candidate.confidence, reverse=True)
    best: dict[str, Alternative] = {}
    for candidate in likeliest:
        if candidate.cause not in excluded:
            best.setdefault(candidate.cause, candidate)
    scaled = _normalize(best.values(), remainder)[:MAX_ALTERNATIVES]
    causes = {candidate.cause for candidate in scaled}
    against = tuple(
        replace(e, for_=False, says=f"{e.says}; suggests {f.detector}".removeprefix("; "))
        for f in competing
        if f.detector in causes
        for e in f.evidence[:1]
    )
    test = next(
        (t for candidate in scaled if (t := find_test(root.detector, candidate.cause))), None
    )
    return Ranked(tuple(scaled), against, test)


def _is_competing_diagnosis(root: Finding, finding: Finding) -> bool:
    """Return whether the finding is another fault on a related subject that may be the cause."""
    if finding.detector not in INDEPENDENT_FAULTS or finding.key == root.key:
        return False
    return any(
        row.where is not Where.ANYWHERE for row in explanations_for(root.detector, finding.detector)
    )


def _hidden_causes(
    root: Finding, spots: Sequence[BlindSpot], remainder: float
) -> Iterator[Alternative]:
    if root.confidence >= MAX_SYMPTOM_CONFIDENCE or root.detector in INDEPENDENT_FAULTS:
        return
    causes = {row.cause for row in TABLE if row.effect == root.detector} & INDEPENDENT_FAULTS
    hidden = [(s, c) for s in spots for c in s.hides if c in causes and _affects(s.subject, root)]
    for spot, cause in hidden:
        reason = f"etcdscope could not check it: {spot.source} ({spot.why.rstrip('.')})"
        yield Alternative(cause, remainder / (len(hidden) + 1), reason)


def _affects(subject: Subject, root: Finding) -> bool:
    everywhere = root.subject.kind == "cluster" or subject.kind != "member"
    return everywhere or root.subject.touches(subject.name)


def _normalize(candidates: Collection[Alternative], remainder: float) -> list[Alternative]:
    """Rank the alternatives, and scale their total confidence down to ``remainder`` at most."""
    total = sum(candidate.confidence for candidate in candidates)
    scale = min(remainder / total, 1.0) if total else 1.0
    scaled = [
        replace(candidate, confidence=round(candidate.confidence * scale, 3))
        for candidate in candidates
    ]
    kept = [candidate for candidate in scaled if candidate.confidence >= MIN_CONFIDENCE]
    return sorted(kept, key=lambda candidate: (-candidate.confidence, candidate.cause))
