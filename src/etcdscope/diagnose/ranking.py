"""Alternative causes of an incident, ranked, and a test to confirm the cause.

Alternatives come from three places: the finding itself; look-alikes that were also found, and that
the causal table may have grouped the wrong way; and, if only a symptom was found, its causes behind
blind spots. A cause that was ruled out is no alternative.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence

from msgspec import Struct

from etcdscope.detect.causality import Where
from etcdscope.diagnose.causes import FAULTS, TABLE, rows
from etcdscope.diagnose.lookalikes import next_test
from etcdscope.model.finding import Alternative, BlindSpot, Evidence, Finding, NextTest, Subject
from etcdscope.model.records import replace

# At most this many alternatives, each with at least this confidence.
MOST = 3
LEAST = 0.02
# A finding with more confidence than this is no symptom of an unseen cause.
SYMPTOM = 0.8


class Ranked(Struct, frozen=True):
    """Alternatives, the likeliest first; their evidence against the cause; the next test."""

    alternatives: tuple[Alternative, ...] = ()
    against: tuple[Evidence, ...] = ()
    test: NextTest | None = None


def ranked(root: Finding, folded: Iterable[Finding], unseen: Sequence[BlindSpot]) -> Ranked:
    """Return the alternatives to the cause ``root``.

    ``folded``: the other findings of the incident. ``unseen``: the present blind spots.
    """
    rivals = [f for f in folded if _is_rival(root, f)]
    excluded = {r.cause for r in root.ruled_out} | {root.detector}
    rest = 1.0 - root.confidence
    given = [
        *root.alternatives,
        *(Alternative(f.detector, rest * f.confidence, f"also found: {f.summary}") for f in rivals),
        *_unseen(root, unseen, rest),
    ]
    likeliest = sorted(given, key=lambda one: one.confidence, reverse=True)
    best: dict[str, Alternative] = {}
    for one in likeliest:
        if one.cause not in excluded:
            best.setdefault(one.cause, one)
    scaled = _scaled(best.values(), rest)[:MOST]
    causes = {one.cause for one in scaled}
    against = tuple(
        replace(e, for_=False, says=f"{e.says}; suggests {f.detector}".removeprefix("; "))
        for f in rivals
        if f.detector in causes
        for e in f.evidence[:1]
    )
    test = next((t for one in scaled if (t := next_test(root.detector, one.cause))), None)
    return Ranked(tuple(scaled), against, test)


def _is_rival(root: Finding, found: Finding) -> bool:
    """Return whether it is a look-alike on the same subject, and not a consequence."""
    if found.detector not in FAULTS or found.key == root.key:
        return False
    return any(row.where is not Where.ANYWHERE for row in rows(root.detector, found.detector))


def _unseen(root: Finding, spots: Sequence[BlindSpot], rest: float) -> Iterator[Alternative]:
    if root.confidence >= SYMPTOM or root.detector in FAULTS:
        return
    causes = {row.cause for row in TABLE if row.effect == root.detector} & FAULTS
    blind = [(s, c) for s in spots for c in s.hides if c in causes and _near(s.subject, root)]
    for spot, cause in blind:
        why = f"etcdscope could not check it: {spot.source} ({spot.why.rstrip('.')})"
        yield Alternative(cause, rest / (len(blind) + 1), why)


def _near(subject: Subject, root: Finding) -> bool:
    everywhere = root.subject.kind == "cluster" or subject.kind != "member"
    return everywhere or root.subject.touches(subject.name)


def _scaled(found: Collection[Alternative], rest: float) -> list[Alternative]:
    """Rank, and scale so that the confidences together do not exceed ``rest``."""
    total = sum(one.confidence for one in found)
    scale = min(rest / total, 1.0) if total else 1.0
    scaled = [replace(one, confidence=round(one.confidence * scale, 3)) for one in found]
    kept = [one for one in scaled if one.confidence >= LEAST]
    return sorted(kept, key=lambda one: (-one.confidence, one.cause))
