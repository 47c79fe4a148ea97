"""Narrows an entry down to the one of its reasons that the pasted lines show."""

from collections.abc import Iterable, Mapping

from etcdscope.model.records import replace
from etcdscope.paste.matching.situations import readable_values, severity
from etcdscope.reference.entries import SituationEntry, TroubleEntry, Variant
from etcdscope.reference.patterns import Patterns


def variant_in(
    entry: TroubleEntry, lines: Iterable[str]
) -> tuple[Variant, Mapping[str, str]] | None:
    """Return the variant that the first deciding line shows, with its worst values."""
    patterns = Patterns([variant.line for variant in entry.when])
    deciding = [(fitting[0], line) for line in lines if (fitting := patterns.found_in(line))]
    if not deciding:
        return None
    first = deciding[0][0]
    worst = max((patterns.groups(at, line) for at, line in deciding if at == first), key=severity)
    return entry.when[first], readable_values(worst)


def narrowed(entry: TroubleEntry, variant: Variant) -> TroubleEntry:
    """Return the entry in the words of a variant. Steps of its own replace all of the entry's."""
    if variant.steps and isinstance(entry, SituationEntry):
        entry = replace(entry, several=(), alone=())
    steps = (
        *variant.first,
        *(one for one in variant.steps or entry.steps if one not in variant.first),
    )
    instead = {} if variant.steps else entry.instead
    return replace(
        entry, means=variant.means, because=variant.because, steps=steps, instead=instead
    )
