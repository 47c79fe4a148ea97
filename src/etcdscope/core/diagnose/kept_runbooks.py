"""Keeps the runbooks of the open incidents until something that they are made of changes."""

from collections.abc import Hashable, Mapping
from math import inf
from typing import Final

from msgspec import Struct, field

from etcdscope.core.diagnose.cluster_state import cluster_state
from etcdscope.core.diagnose.description import RunbookRenderer
from etcdscope.core.diagnose.news import News
from etcdscope.core.diagnose.placeholders import Values
from etcdscope.core.diagnose.tracks import Key
from etcdscope.model.incident import Step
from etcdscope.model.plan import ClusterState
from etcdscope.model.records import replace
from etcdscope.model.source import MEASURING_SOURCES
from etcdscope.model.timeseries.window import Window, cached_per_window

# The numbers in a step, such as a size or a revision, are at most this old.
RENEW_AFTER_SECONDS: Final = 60.0


class KeptRunbooks(Struct, frozen=True):
    """The runbooks that were rendered for these faults, by what else they are made of."""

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

    def continued(
        self, window: Window, render: RunbookRenderer
    ) -> tuple["KeptRunbooks", RunbookRenderer]:
        """Return a copy, and a renderer that looks there first and adds what it renders."""
        rendered = dict(self.rendered)

        def kept_or_rendered(steps: tuple[Step, ...], values: Values) -> tuple[Step, ...]:
            key = steps, _deciding_facts(window), *values.items()
            if (runbook := rendered.get(key)) is None:
                runbook = rendered[key] = render(steps, values)
            return runbook

        return KeptRunbooks(self.since, self.faults, rendered), kept_or_rendered


@cached_per_window
def _deciding_facts(window: Window) -> ClusterState:
    """Return what procedures plan from, without the numbers that change with every write.

    They count without a leader and under an alarm, where they decide which member is used and how.
    """
    cluster = cluster_state(window)
    members = [replace(m, fsync_seconds=None, disk_free_bytes=None) for m in cluster.members]
    if cluster.leader_id and not cluster.alarms:
        members = [
            replace(m, raft_index=None, db_bytes=None, db_in_use_bytes=None) for m in members
        ]
        cluster = replace(cluster, revision=None, old_revision=None)
    return replace(cluster, members=tuple(members))
