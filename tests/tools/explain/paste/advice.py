"""Every step that etcdscope advises, as it reads in each place."""

from collections.abc import Iterator
from functools import cache

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.reference import (
    alerts,
    errors,
    flags,
    messages,
    metrics,
    places,
    situations,
    steps,
    terms,
)
from etcdscope.core.reference.entries import Variant
from etcdscope.core.runbooks.advice import advise
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Remedy

PLACES = ("", *places())


def lists() -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield each entry's name, with the steps for a cluster of several as they are written."""
    for table in (alerts, errors, flags, messages, metrics, terms):
        yield from ((name, entry.steps) for name, entry in table().items())
    for name, situation in situations().items():
        yield name, (*situation.steps, *situation.several, *situation.alone)
    yield from ((name, variant.first + variant.steps) for name, variant in variants())


def variants() -> Iterator[tuple[str, Variant]]:
    """Yield every variant with the name of its entry."""
    for table in (errors, messages, situations):
        yield from ((name, one) for name, entry in table().items() for one in entry.when)


@cache
def advised(name: str) -> tuple[Step, ...]:
    """Return the distinct steps with a command, of entries and of runbooks; "" is no place."""
    place = places().get(name)
    texts = {text for _, written in lists() for text in written}
    written = set(steps(texts, place.replaces if place else {}))
    written |= {one for known in DETECTORS for one in known.runbook}
    remedies = (one for one in written if isinstance(one, Remedy) and one.platform in ("", name))
    plain = {one.run: one for one in sorted(written, key=lambda one: one.say)}
    plain.pop("")
    every = advise([*plain.values(), *sorted(remedies, key=repr)], name, filled=lambda step: step)
    return tuple(one for one in every if one.run)


def commands(name: str) -> list[str]:
    """Return the commands of a place, without their comments."""
    return [one.run.partition("   # ")[0] for one in advised(name)]
