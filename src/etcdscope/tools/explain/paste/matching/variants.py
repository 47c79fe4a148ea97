"""Selects the variant of an entry that matches the pasted lines.

An entry describes a known problem in ``core/reference/``. Its ``when`` field lists variants, which
give more specific advice if a line matches their pattern. A variant replaces the explanation
(``means``) and the likely reasons (``because``), and can prepend steps (``first``).

A variant with its own runbook also drops the entry's alternative diagnoses (``instead``), and its
steps for clusters with and without a healthy majority (``several`` and ``alone``).
"""

from collections.abc import Iterable, Mapping

from etcdscope.core.reference.entries import SituationEntry, TroubleEntry, Variant
from etcdscope.core.reference.patterns import Patterns
from etcdscope.model.records import replace
from etcdscope.tools.explain.paste.matching.situations import readable_values, severity


def find_variant(
    entry: TroubleEntry, lines: Iterable[str]
) -> tuple[Variant, Mapping[str, str]] | None:
    """Return the variant of the first matching line, with its worst values."""
    patterns = Patterns([variant.line for variant in entry.when])
    matching = [(hits[0], line) for line in lines if (hits := patterns.found_in(line))]
    if not matching:
        return None
    first = matching[0][0]
    worst = max(
        (patterns.groups(index, line) for index, line in matching if index == first), key=severity
    )
    return entry.when[first], readable_values(worst)


def apply_variant(entry: TroubleEntry, variant: Variant) -> TroubleEntry:
    """Return the entry with the variant's text. The variant's steps, if any, replace its steps."""
    if variant.steps and isinstance(entry, SituationEntry):
        entry = replace(entry, several=(), alone=())
    steps = (
        *variant.first,
        *(step for step in variant.steps or entry.steps if step not in variant.first),
    )
    instead = {} if variant.steps else entry.instead
    return replace(
        entry,
        means=variant.means,
        because=variant.because,
        platforms=variant.platforms,
        steps=steps,
        instead=instead,
    )
