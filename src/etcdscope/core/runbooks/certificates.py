"""Renewing the members' certificates with the platform's own tools, as `explain` describes it."""

from collections.abc import Iterable, Iterator

from etcdscope.core import reference
from etcdscope.core.reference.entries import PlaceEntry
from etcdscope.core.runbooks.platforms import COMMENT
from etcdscope.model.incident import Step
from etcdscope.model.remedy import RENEW_CERTIFICATES, RESTART_AFTER_RENEWAL, restart_each


def with_own_renewal(steps: Iterable[Step], platform: str) -> Iterator[Step]:
    """Replace the general steps of a renewal, unless only the reader knows who issued the files."""
    place = reference.places().get(platform)
    for step in steps:
        if not (place and place.commands):
            yield step
        elif step == RENEW_CERTIFICATES:
            yield from _shared("renew-certificates", place, restarts=place.renewal_restarts)
        elif step != RESTART_AFTER_RENEWAL:
            yield step
        elif not place.renewal_restarts:
            yield from _shared("restart-with-clients", place, restarts=True)


def _shared(name: str, place: PlaceEntry, *, restarts: bool) -> Iterator[Step]:
    for step in reference.steps([f"@{name}"], place.replaces):
        run = step.run.partition(COMMENT)[0]
        yield restart_each(step.say, run) if restarts and run else Step(step.say, run)
