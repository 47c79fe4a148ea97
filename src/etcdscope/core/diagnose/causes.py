"""Sets of causes by trait, and the causal table, both built from the detectors' declarations.

The causal table has no cycles (a test checks that), so every chain ends at one cause.

A cause is identified by the id of its detector. ``core/detect/traits.py`` defines each trait.
"""

from collections import defaultdict
from collections.abc import Iterator

from msgspec.structs import asdict

from etcdscope.core.detect.catalog import DETECTORS, causes_with
from etcdscope.core.detect.causality import FAILED_WRITE_EFFECTS, LOSS, Relation, Where
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.model.records import replace

INDEPENDENT_FAULTS = frozenset(d.id for d in DETECTORS if d.independent_fault)
ONE_INCIDENT_PER_CLUSTER = frozenset(d.id for d in DETECTORS if d.one_incident_per_cluster)
VITAL_SIGN_OF = {d.id: d.vital_sign for d in DETECTORS if d.vital_sign}
NETWORK = causes_with(Trait.NETWORK)
STORAGE = causes_with(Trait.STORAGE)
CUT = causes_with(Trait.CUT)
LOSSY = causes_with(Trait.LOSSY)
ABSENT = causes_with(Trait.ABSENT)
CRASHED = causes_with(Trait.CRASHED)
ISOLATED = causes_with(Trait.ISOLATED)
UNREACHABLE = causes_with(Trait.UNREACHABLE)
WRONG_DATA = causes_with(Trait.WRONG_DATA)
BY_MAJORITY = causes_with(Trait.BY_MAJORITY)
OUTAGE = causes_with(Trait.OUTAGE)
STOPS_WRITES = causes_with(Trait.STOPS_WRITES)
NEEDS_MEMBERS_BACK = causes_with(Trait.NEEDS_MEMBERS_BACK)
PAST_EVENTS = causes_with(Trait.PAST_EVENT)
EPISODIC = causes_with(Trait.EPISODIC)
EXPLAINS_SILENCE = causes_with(Trait.EXPLAINS_SILENCE)
SYMPTOMS = causes_with(Trait.SYMPTOM)
DURING_RECOVERY = causes_with(Trait.DURING_RECOVERY)
AFTER_OUTAGE = causes_with(Trait.AFTER_OUTAGE)
SPREADS = causes_with(Trait.SPREADS)


class Explanation(Relation, frozen=True, kw_only=True):
    """One row: ``cause`` explains ``effect``; ``core/detect/causality.py`` documents the fields.

    A fault must begin while its cause lasts; symptoms and states may begin later.
    """

    cause: str
    effect: str


def _row(cause: str, effect: str, relation: Relation) -> Explanation:
    if effect not in INDEPENDENT_FAULTS:
        relation = replace(relation, may_start_after_cause=True)
    return Explanation(**asdict(relation), cause=cause, effect=effect)


def _rows() -> Iterator[Explanation]:
    for detector in DETECTORS:
        declared = {(e, one.where): one for one in detector.explains for e in one.ids}
        yield from (_row(detector.id, effect, one) for (effect, _), one in declared.items())
        fails_writes = any(effect == "proposals-failing" for effect, _ in declared)
        if fails_writes and not (detector.planned or detector.momentary):
            for relation in FAILED_WRITE_EFFECTS:
                implied = (e for e in relation.ids if (e, relation.where) not in declared)
                yield from (
                    _row(detector.id, effect, relation)
                    for effect in implied
                    if effect != detector.id
                )
        for relation in detector.explained_by:
            yield from (_row(cause, detector.id, relation) for cause in relation.ids)


TABLE = tuple(_rows())
# Causes that take members out of Raft, or delay them.
DISTURBING = frozenset(row.cause for row in TABLE if row.effect in (*LOSS, "apply-lag"))
HARM_CLIENTS = DISTURBING | SYMPTOMS | OUTAGE | STOPS_WRITES
_ABOUT_QUORUM = (DISTURBING | SYMPTOMS | UNREACHABLE | OUTAGE) - PAST_EVENTS

_BY_PAIR: defaultdict[tuple[str, str], list[Explanation]] = defaultdict(list)
for _explanation in TABLE:
    _BY_PAIR[_explanation.cause, _explanation.effect].append(_explanation)


def explanations_for(cause: str, effect: str) -> list[Explanation]:
    return _BY_PAIR.get((cause, effect), [])


def subjects_match(where: Where, cause: Subject, effect: Subject) -> bool:
    """Return whether the subjects of two findings are related as ``where`` requires."""
    if where is Where.ANYWHERE:
        return True
    if where is Where.SAME:
        return cause == effect
    if where is Where.WITHIN:
        return cause in (effect, CLUSTER)
    if _are_different_links(cause, effect):
        return False
    return effect == CLUSTER or effect.touches(cause.name) or cause.touches(effect.name)


def _are_different_links(first: Subject, second: Subject) -> bool:
    return bool(first.to and second.to) and {first.name, first.to} != {second.name, second.to}


def subjects_overlap(first: Subject, second: Subject) -> bool:
    """Return whether two subjects have a member in common."""
    ends = (second.name, second.to)
    return CLUSTER in (first, second) or any(first.touches(end) for end in ends if end)


def concern_same_place(first: tuple[str, Subject], second: tuple[str, Subject]) -> bool:
    """Loss follows its member from leader to leader, but a cut stays on its own link."""
    if not _are_different_links(first[1], second[1]) or CUT.isdisjoint((first[0], second[0])):
        return subjects_overlap(first[1], second[1])
    (_, cut), (cause, other) = sorted((first, second), key=lambda key: key[0] not in CUT)
    return cause not in CUT and cut.touches(other.to)  # that end is the follower


def may_take_quorum(cause: str) -> bool:
    """Return whether a lost quorum can be an effect of this cause, or be what it shows."""
    return cause in _ABOUT_QUORUM
