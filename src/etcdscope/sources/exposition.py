"""Parses Prometheus' text format by comparing each scrape with the last one.

An endpoint sends the same lines in the same order each time, and most with the same value: 1,450 of
etcd's 1,800 lines count gRPC methods that nobody calls. So only lines that differ are parsed.
"""

from array import array
from itertools import compress
from operator import ne

from msgspec import Struct, field

from etcdscope.model.reading import Observation
from etcdscope.sources.samples import (
    MOST_LINES,
    KnownSeries,
    TooLargeError,
    number_of,
    value_of,
)
from etcdscope.sources.series import Found, SeriesGroup, join, settled

_NOBODY = -1
# etcd has 1,200 wanted lines.
MOST_WANTED = 10_000


class _Page(Struct):
    """One endpoint's last body, its layout, and the observations from it."""

    member: str = ""
    # Of each line: 64 bits tell whether it has changed, in a fifth of the memory.
    hashes: "array[int]" = field(default_factory=lambda: array("q"))
    # Name and labels at a line's start; empty if the whole line must stay the same.
    heads: list[bytes] = field(default_factory=list)
    values: list[float] = field(default_factory=list)
    # Of each line the group, or _NOBODY.
    owners: "array[int]" = field(default_factory=lambda: array("i"))
    beside: dict[int, list[int]] = field(default_factory=dict)  # a line's further groups
    groups: list[SeriesGroup] = field(default_factory=list)
    seen: list[Observation] = field(default_factory=list)  # one a group

    def follow(self, lines: list[bytes]) -> bool:
        """Parse the changed values; return False, changing nothing, if the series are others."""
        before, heads, owners = self.hashes, self.heads, self.owners
        if len(lines) != len(before):
            return False
        changed = list(compress(range(len(lines)), map(ne, map(hash, lines), before)))
        values = {}
        for i in changed:
            line, head = lines[i], heads[i]
            if not head or not line.startswith(head):
                return False
            try:
                value = number_of(line[len(head) :])
            except ValueError:
                return False
            if owners[i] != _NOBODY:
                values[i] = value
        for i, value in values.items():
            self.values[i] = value
        for i in changed:
            before[i] = hash(lines[i])
        touched = {owners[i] for i in values}
        touched.update(*(self.beside[i] for i in values if i in self.beside))
        for owner in touched:
            self.seen[owner] = self.groups[owner].observe(self.values)
        return True

    def settle(self, found: Found) -> None:
        """Keep the groups that are whole."""
        for group in settled(found):
            for i in group.lines():
                self._belongs(i, len(self.groups))
            self.groups.append(group)
            self.seen.append(group.observe(self.values))

    def _belongs(self, line: int, group: int) -> None:
        if self.owners[line] == _NOBODY:
            self.owners[line] = group
        else:
            self.beside.setdefault(line, []).append(group)


class Layout:
    """Parses the bodies of one endpoint, each by its difference from the last one."""

    def __init__(self, known: KnownSeries) -> None:
        self._known = known
        self._page = _Page()

    @property
    def member(self) -> str:
        """Return the hex id of the member that sent the last body, empty if it has none."""
        return self._page.member

    def read(self, body: bytes) -> tuple[Observation, ...]:
        """Return the observations of the wanted series. Errors: MalformedError.

        A last line without a newline may be cut off, and is ignored; so is a histogram without its
        +Inf bucket. The result does not depend on earlier bodies.
        """
        lines = body.split(b"\n", MOST_LINES + 1)
        if len(lines) > MOST_LINES + 1:
            raise TooLargeError(f"more than {MOST_LINES} lines")
        lines[-1] = b""
        if not self._page.follow(lines):
            self._page = self._learn(lines)
        return tuple(self._page.seen)

    def _learn(self, lines: list[bytes]) -> _Page:
        page = _Page(hashes=array("q", map(hash, lines)))
        page.values = [0.0] * len(lines)
        page.owners = array("i", [_NOBODY]) * len(lines)
        found: Found = {}
        read: set[tuple[bytes, frozenset[tuple[str, str]]]] = set()
        for i, line in enumerate(lines):
            sample = self._known.parse(line, i)
            page.heads.append(sample.head if sample else b"")
            if sample is None:
                continue
            page.member = sample.member or page.member
            if not sample.uses or sample.series in read:
                continue  # of a repeated series, Prometheus takes the first as well
            read.add(sample.series)
            if len(read) > MOST_WANTED:
                raise TooLargeError(f"more than {MOST_WANTED} series that etcdscope reads")
            page.values[i] = value_of(line, len(sample.head), i)
            for use in sample.uses:
                if use.part.signal.sparse and not page.values[i]:
                    page.heads[i] = b""  # any other value is news
                else:
                    join(found, use.part, use.key, use.bound, i)
        page.settle(found)
        return page
