"""Dates a stream of changes, names their writers, and counts those that a query selects."""

from collections.abc import Iterable, Iterator
from typing import Final

from etcdscope.agent.sources.registry import places
from etcdscope.agent.sources.registry.bursts import is_routine
from etcdscope.agent.sources.registry.changes.counts import MAX_KEYS, ChangeCounts
from etcdscope.agent.sources.registry.changes.deletions import DeletionLog
from etcdscope.agent.sources.registry.changes.times import RevisionTimes
from etcdscope.agent.sources.registry.reader.change import KeyChange, writer_of
from etcdscope.agent.sources.registry.selection import selects
from etcdscope.model.changes.selection import KeySelection
from etcdscope.model.changes.summary import ChangeQuery, ChangeSummary
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count

# The last write is remembered for this many keys, and for up to as many older ones.
_RECENT_KEYS: Final = 15_000
# A client may store any time in an object. One that is further ahead is not used as a clock.
_MAX_CLOCK_SKEW_SECONDS: Final = 300.0
# Samples and the Leases of Kubernetes are closer together. A change whose latest known time is
# further before the period may be in it, or long before it.
_MAX_TIME_GAP_SECONDS: Final = 30.0
# A summary has no start if more than this share of its changes have no time. Under Kubernetes, the
# first few of the history often have none.
_MAX_UNDATED_RATIO: Final = 0.1


class ChangeSummarizer:
    """Takes the changes of all keys after the revision ``first``, oldest first.

    The time of a change is the latest that is known not to be after it, from ``times`` and from the
    objects up to it. A change is left out only if it is known to be outside the query's period.

    ``revision``: the last one that was taken. ``done``: the rest is after the query's period.
    """

    def __init__(self, query: ChangeQuery, first: int, times: RevisionTimes, now: float) -> None:
        self.revision, self.done = first, False
        self._query, self._times, self._now = query, times, now
        self._selects_all = query.selection == KeySelection()
        self._after = max(first, query.from_revision, times.revision_at(query.since or 0.0))
        self._counts = self._new_counts()
        self._deletions = DeletionLog(first, for_incidents=query.for_incidents)
        # By key: its last write, and the object time at which its managers last changed.
        self._recent: dict[bytes, tuple[KeyChange, float]] = {}
        self._older: dict[bytes, tuple[KeyChange, float]] = {}
        self._object_time = self._sampled_time = self._sampled_until = 0.0
        self._began_at, self._undated_until, self._undated = 0.0, 0, 0

    def add(self, changes: Iterable[KeyChange]) -> None:
        query = self._query
        until, last = query.until or float("inf"), query.to_revision or float("inf")
        for change in changes:
            written_at = change.marks.not_before
            is_newest = self._object_time <= written_at < self._now + _MAX_CLOCK_SKEW_SECONDS
            object_time = written_at if is_newest else self._object_time
            if change.is_context:
                self._object_time = object_time
                self._remember(change, written_at)
                continue
            if change.revision > self._sampled_until:
                self._sampled_time, self._sampled_until = self._times.not_before(change.revision)
            at = max(object_time, self._sampled_time)
            if at > until or change.revision > last:
                self.done = True
                return
            # Objects have whole seconds.
            if is_newest and at < int(query.since or 0.0) and self._has_set_its_time(change):
                self._skip_to(change.revision)
            self._object_time, self.revision = object_time, change.revision
            self._take(change, at)

    def restart(self, now: float) -> None:
        """Count from zero again. A burst of deletions that goes on keeps its beginning."""
        self._skip_to(self.revision)
        self._now, self._sampled_until = now, 0.0

    def summary(self, limit: int, ended_at: float | None = None) -> ChangeSummary:
        """``ended_at``: the time of the last revision, if that is known."""
        query = self._query
        last_at = max(self._object_time, self._sampled_time) or None
        until = query.until if self.done and query.until else last_at
        if ended_at and last_at and not self.done:
            until = min(ended_at, query.until or ended_at)
        counted = self._counts.summary(limit, self._name)
        since = max(self._began_at, min(query.since or 0.0, until or 0.0)) or None
        has_start = self._undated <= _MAX_UNDATED_RATIO * (counted.writes + counted.deletions)
        return replace(
            counted,
            from_revision=min(self._after, self.revision),
            to_revision=self.revision,
            since=since if has_start else None,
            until=until,
            bursts=self._deletions.bursts(self._after, self._is_loss),
            notes=tuple(self._notes()),
        )

    def _has_set_its_time(self, change: KeyChange) -> bool:
        """A write that leaves the times in its object as they were may be much later."""
        previous, _ = self._recent.get(change.key) or self._older.get(change.key) or (None, 0.0)
        if previous is None:
            return change.version == 1 and change.marks.not_before > 0
        return change.marks.not_before > previous.marks.not_before

    def _skip_to(self, revision: int) -> None:
        self._after = max(self._after, revision)
        self._began_at, self._undated_until, self._undated = 0.0, 0, 0
        if self._counts:
            self._counts = self._new_counts()

    def _new_counts(self) -> ChangeCounts:
        query = self._query
        return ChangeCounts(query.selection.prefixes, for_incidents=query.for_incidents)

    def _take(self, change: KeyChange, at: float) -> None:
        key, writer = change.key, ""
        previous, stamped_at = self._recent.get(key) or self._older.get(key) or (None, 0.0)
        if change.version:
            writer = writer_of(change, previous, self._object_time, stamped_at)
            if previous is None or (writer and previous.marks.managers != change.marks.managers):
                stamped_at = self._object_time if writer else 0.0
            self._remember(change, stamped_at)
        else:
            self._recent.pop(key, None)
            self._older.pop(key, None)
        if self._deletions.concerns(change) and self._may_be_loss(key):
            self._deletions.add(change, previous, at)
        if change.revision > self._after:
            if at < (self._query.since or 0.0) - _MAX_TIME_GAP_SECONDS:
                at = 0.0
            self._began_at = self._began_at or at
            if not at:
                self._undated_until = change.revision
            if self._selects_all or self._selects(key):
                self._counts.add(change, writer, at)
                self._undated += not at

    def _remember(self, write: KeyChange, stamped_at: float) -> None:
        if len(self._recent) >= _RECENT_KEYS:
            self._older, self._recent = self._recent, {}
        self._recent[write.key] = write, stamped_at

    def _name(self, key: bytes) -> str:
        return places.hashed_text(key) if self._query.hashed else places.key_text(key)

    def _selects(self, key: bytes) -> bool:
        selection = self._query.selection
        if selection.names_objects and not places.is_kubernetes_key(key):
            return False
        if self._query.hashed and places.SECRETS in key:  # a search must not reveal the name
            key = places.hashed_text(key).encode()
        return selects(selection, key)

    def _may_be_loss(self, key: bytes) -> bool:
        return not is_routine(key) or bool(self._query.selection.resources and self._selects(key))

    def _is_loss(self, key: bytes) -> bool:
        return self._selects_all or self._selects(key)

    def _notes(self) -> Iterator[str]:
        query = self._query
        if self._undated_until:
            some = f"The revisions up to {count(self._undated_until)}"
            ignored = " They are counted whatever period was asked for." * bool(
                query.since or query.until
            )
            yield (
                f"{some if self._began_at else 'These revisions'} have no known time: etcd stores"
                f" none, and etcdscope has found no other source for one.{ignored}"
            )
        if self._counts.dropped_keys:
            yield (
                f"More than {count(MAX_KEYS)} keys changed. The numbers of keys are upper bounds,"
                " and the counts of single keys are lower bounds. All other sums are exact."
            )
        if self._deletions.overflowed:
            yield (
                "There are too many deletions to group them all: the bursts cover only the last"
                f" ones, after revision {count(self._deletions.first)}. `undelete --since` finds"
                " where a larger one began."
            )
