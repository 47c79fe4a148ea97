"""Keeps what the search for bursts needs of a stream of changes, and describes the bursts."""

import shlex
from collections.abc import Callable, Sequence
from itertools import takewhile
from os.path import commonprefix
from typing import Final

from etcdscope.agent.sources.registry import places
from etcdscope.agent.sources.registry.bursts import Burst, find_bursts
from etcdscope.agent.sources.registry.deletion_history import DeletionCollector
from etcdscope.agent.sources.registry.object_marks import WriteMarks
from etcdscope.agent.sources.registry.reader.change import KeyChange
from etcdscope.agent.sources.registry.selection import CRDS, NAMESPACES, name_of
from etcdscope.model.changes.summary import DeletionBurst
from etcdscope.model.text.printable import shell_word

_MAX_CHANGES: Final = 60_000
_MAX_BURSTS: Final = 20


class DeletionLog:
    """The latest deletions, with the writes of their keys just before and after them.

    ``first``: the deletions after this revision are complete.
    ``for_incidents``: keys outside Kubernetes are named only by their prefixes.
    ``overflowed``: earlier ones were dropped to bound the memory.
    """

    def __init__(self, first: int, *, for_incidents: bool = False) -> None:
        self.first, self.overflowed = first, False
        self._for_incidents = for_incidents
        self._changes: list[tuple[KeyChange, float]] = []
        self._open: set[bytes] = set()  # the keys that are deleted or being deleted

    def concerns(self, change: KeyChange) -> bool:
        return _is_deletion(change) or change.key in self._open

    def add(self, change: KeyChange, previous: KeyChange | None, at: float) -> None:
        if previous and change.key not in self._open:
            self._changes.append((_without_managers(previous), 0.0))
        self._changes.append((_without_managers(change), at))
        (self._open.add if _is_deletion(change) else self._open.discard)(change.key)
        if len(self._changes) > _MAX_CHANGES:
            dropped = self._changes[: _MAX_CHANGES // 4]
            del self._changes[: len(dropped)]
            # One request can delete any number of keys: the rest of its revision stays.
            self.first = max(self.first, *(one.revision - 1 for one, _ in dropped))
            self._open &= {one.key for one, _ in self._changes}
            self.overflowed = True

    def bursts(self, after: int, is_loss: Callable[[bytes], bool]) -> tuple[DeletionBurst, ...]:
        """Return the largest bursts that ended after a revision, oldest first."""
        if not self._changes:
            return ()
        collector = DeletionCollector(self.first, 0)
        times = {}
        for one, at in sorted(self._changes, key=lambda pair: -pair[0].revision):
            if at:
                times[one.revision] = at
            if one.version:
                collector.written(one.key, one.revision, one.created, one.lease, one.marks)
            else:
                collector.deleted(one.key, one.revision)
        deletions = collector.history().deletions
        losses = (one for one in deletions if not one.leased and is_loss(one.key))
        found = [one for one in find_bursts(losses, deletions, boundary=after) if one.last > after]
        largest = sorted(found, key=lambda one: (one.remaining, one.last))[-_MAX_BURSTS:]
        return tuple(
            _describe(
                burst, times.get(burst.before + 1), self.first, for_incidents=self._for_incidents
            )
            for burst in sorted(largest, key=lambda one: one.last)
        )


def _is_deletion(change: KeyChange) -> bool:
    return not change.version or change.marks.is_terminating or change.marks.is_uninstalling


def _without_managers(change: KeyChange) -> KeyChange:
    if not change.version:
        return change
    marks = WriteMarks(0.0, change.marks.is_terminating, change.marks.is_uninstalling)
    return KeyChange(change.key, change.revision, 1, 0, change.created, change.lease, marks)


def _describe(burst: Burst, at: float | None, first: int, *, for_incidents: bool) -> DeletionBurst:
    keys = [one.key for one in burst.deletions]
    scopes: dict[str, set[str]] = {NAMESPACES: set(), CRDS: set()}
    for name in map(name_of, filter(places.is_kubernetes_key, keys)):
        if name.resource in scopes:
            scopes[name.resource].add(name.name)
    namespaces, definitions = tuple(sorted(scopes[NAMESPACES])), tuple(sorted(scopes[CRDS]))
    common = commonprefix(keys) or b""  # noqa: RUF071 - keys are not paths
    if for_incidents and not places.is_object_key(common):
        common = places.reported_prefix(common)
    prefix = places.key_text(common[: common.rfind(b"/") + 1])
    usual_gap = (burst.last - burst.before) / len(keys)
    flags = _selection_flags(keys, prefix, namespaces, definitions)
    command = f"etcdscope undelete {flags} --from-revision {burst.before}"
    return DeletionBurst(
        from_revision=burst.before,
        last_revision=burst.last,
        keys=len(keys),
        missing=burst.remaining,
        at=at,
        truncated=first > 1 and burst.before - first < 2 * usual_gap,
        namespaces=namespaces,
        definitions=definitions,
        prefix=prefix,
        command=command if burst.remaining else "",
    )


def _selection_flags(
    keys: Sequence[bytes], prefix: str, namespaces: Sequence[str], definitions: Sequence[str]
) -> str:
    """Return the narrowest flags of `undelete` that select all the keys, quoted for a shell."""
    if not all(map(places.is_kubernetes_key, keys)):
        return f"--prefix {_quoted(prefix)}"
    for flag, names, kind, field in (
        ("--namespace", namespaces, NAMESPACES, "namespace"),
        ("--resource", definitions, CRDS, "resource"),
    ):
        wanted = set(names)
        covered = (n.resource == kind or getattr(n, field) in wanted for n in map(name_of, keys))
        if (word := shell_word(",".join(names))) and all(covered):
            return f"{flag} {word}"
    return f"--prefix {_quoted(prefix)} --kubernetes"


def _quoted(prefix: str) -> str:
    """Widen the prefix to the last directory before a character that cannot be typed safely."""
    typable = "".join(takewhile(lambda char: " " <= char <= "~" and char != "\\", prefix))
    return "''" if typable.startswith("-") else shlex.quote(typable[: typable.rfind("/") + 1])
