"""Keeps the runbooks of the open incidents until something that they are made of changes."""

from collections.abc import Hashable, Mapping
from math import inf
from typing import Final

from msgspec import Struct, field

from etcdscope.diagnose.description import RunbookRenderer
from etcdscope.diagnose.news import News
from etcdscope.diagnose.placeholders import Values
from etcdscope.diagnose.tracks import Key
from etcdscope.model.incident import Step
from etcdscope.model.source import MEASURING_SOURCES

# The numbers in a step, such as a size or a revision, are at most this old.
RENEW_AFTER_SECONDS: Final = 30.0


class KeptRunbooks(Struct, frozen=True):
    """The runbooks that were rendered for these faults, by their steps and placeholder values."""

    since: float = -inf
    faults: frozenset[Key] = frozenset()
    rendered: Mapping[Hashable, tuple[Step, ...]] = field(default_factory=dict)

    def still_valid(self, news: News, faults: frozenset[Key]) -> bool:
        return (
            faults == self.faults
            and news.at - self.since < RENEW_AFTER_SECONDS
            and news.sources <= MEASURING_SOURCES
            and not (news.changes_situation or news.changes_everything)
        )

    def continued(self, render: RunbookRenderer) -> tuple["KeptRunbooks", RunbookRenderer]:
        """Return a copy, and a renderer that looks there first and adds what it renders."""
        rendered = dict(self.rendered)

        def kept_or_rendered(steps: tuple[Step, ...], values: Values) -> tuple[Step, ...]:
            key = steps, *values.items()
            if (runbook := rendered.get(key)) is None:
                runbook = rendered[key] = render(steps, values)
            return runbook

        return KeptRunbooks(self.since, self.faults, rendered), kept_or_rendered
