"""Looks up how to distinguish two causes that look alike, for incidents and manual pages."""

from etcdscope.core.reference import look_alike_pairs
from etcdscope.model.finding import NextTest, Outcome

PAIR_SEPARATOR = " or "


def next_test(cause: str, other: str) -> NextTest | None:
    """Return the test that separates two causes, if any, with the outcome for ``cause`` first."""
    pairs = look_alike_pairs()
    entry = pairs.get(cause + PAIR_SEPARATOR + other) or pairs.get(other + PAIR_SEPARATOR + cause)
    if entry is None or not entry.test:
        return None
    outcomes = tuple(Outcome(entry.outcomes[name], name) for name in (cause, other))
    return NextTest(say=entry.test, run=entry.run, then=outcomes)


def look_alikes(cause: str) -> dict[str, str]:
    """Return the causes that look like this one, each with the difference and its test."""
    descriptions = {}
    for name, entry in look_alike_pairs().items():
        pair = set(name.split(PAIR_SEPARATOR))
        if cause in pair:
            (other,) = pair - {cause}
            test = next_test(cause, other)
            descriptions[other] = f"{entry.difference} {test}" if test else entry.difference
    return descriptions
