"""Parses the Prometheus text format incrementally, by comparing each scrape with the previous one.

An endpoint sends the same lines in the same order each time, and most values are unchanged: 1,450
of etcd's 1,800 lines count unused gRPC methods. Only the lines that differ are parsed.
"""

from array import array
from itertools import compress
from operator import ne

from msgspec import Struct, field

from etcdscope.agent.sources.samples import (
    MAX_LINES,
    SeriesCache,
    TooLargeError,
    parse_number,
    parse_value,
)
from etcdscope.agent.sources.series import GroupIndexes, SeriesGroup, add_to_group, complete_groups
from etcdscope.model.reading import Observation

_NO_GROUP = -1
# About 1,200 of etcd's series contribute to a signal.
MAX_WANTED_SERIES = 10_000


class _Page(Struct):
    """The layout of an endpoint's last scrape, and the observations parsed from it."""

    member: str = ""
    version: str = ""
    # A 64-bit hash of each line detects changes in a fifth of the memory that the text needs.
    hashes: "array[int]" = field(default_factory=lambda: array("q"))
    # The metric name and labels of each line. Empty if any change to the line needs a full parse.
    prefixes: list[bytes] = field(default_factory=list)
    values: list[float] = field(default_factory=list)
    # The index of each line's group, or _NO_GROUP.
    line_groups: "array[int]" = field(default_factory=lambda: array("i"))
    # The remaining groups of the lines that belong to more than one.
    extra_groups: dict[int, list[int]] = field(default_factory=dict)
    groups: list[SeriesGroup] = field(default_factory=list)
    observations: list[Observation] = field(default_factory=list)  # one for each group

    def update(self, lines: list[bytes]) -> bool:
        """Parse the changed values. If the series differ, change nothing and return False."""
        hashes, prefixes, line_groups = self.hashes, self.prefixes, self.line_groups
        if len(lines) != len(hashes):
            return False
        changed = list(compress(range(len(lines)), map(ne, map(hash, lines), hashes)))
        values = {}
        for i in changed:
            line, prefix = lines[i], prefixes[i]
            if not prefix or not line.startswith(prefix):
                return False
            try:
                value = parse_number(line[len(prefix) :])
            except ValueError:
                return False
            if line_groups[i] != _NO_GROUP:
                values[i] = value
        for i, value in values.items():
            self.values[i] = value
        for i in changed:
            hashes[i] = hash(lines[i])
        touched = {line_groups[i] for i in values}
        touched.update(*(self.extra_groups[i] for i in values if i in self.extra_groups))
        for group_index in touched:
            self.observations[group_index] = self.groups[group_index].observe(self.values)
        return True

    def add_groups(self, index: GroupIndexes) -> None:
        """Store the complete groups and compute their observations."""
        for group in complete_groups(index):
            for i in group.lines():
                self._assign_line(i, len(self.groups))
            self.groups.append(group)
            self.observations.append(group.observe(self.values))

    def _assign_line(self, line: int, group: int) -> None:
        if self.line_groups[line] == _NO_GROUP:
            self.line_groups[line] = group
        else:
            self.extra_groups.setdefault(line, []).append(group)


class IncrementalParser:
    """Parses the scrapes of one endpoint, reusing the layout of the previous scrape."""

    def __init__(self, series_cache: SeriesCache) -> None:
        self._series_cache = series_cache
        self._page = _Page()

    @property
    def member(self) -> str:
        """Return the hex id of the member that sent the last body, empty if it has none."""
        return self._page.member

    @property
    def version(self) -> str:
        """Return the version of etcd in the last body, empty if it has none."""
        return self._page.version

    def read(self, body: bytes) -> tuple[Observation, ...]:
        """Return the observations of the wanted series. Errors: MalformedError.

        A last line without a newline may be cut off, and is ignored; so is a histogram without its
        +Inf bucket. The result does not depend on earlier bodies.
        """
        lines = body.split(b"\n", MAX_LINES + 1)
        if len(lines) > MAX_LINES + 1:
            raise TooLargeError(f"more than {MAX_LINES} lines")
        lines[-1] = b""
        if not self._page.update(lines):
            self._page = self._parse_all(lines)
        return tuple(self._page.observations)

    def _parse_all(self, lines: list[bytes]) -> _Page:
        page = _Page(hashes=array("q", map(hash, lines)))
        page.values = [0.0] * len(lines)
        page.line_groups = array("i", [_NO_GROUP]) * len(lines)
        index: GroupIndexes = {}
        parsed_series: set[tuple[bytes, frozenset[tuple[str, str]]]] = set()
        for i, line in enumerate(lines):
            sample = self._series_cache.parse(line, i)
            page.prefixes.append(sample.head if sample else b"")
            if sample is None:
                continue
            page.member = sample.member or page.member
            page.version = sample.version or page.version
            if not sample.uses or sample.series in parsed_series:
                continue  # like Prometheus, keep only the first of duplicate series
            parsed_series.add(sample.series)
            if len(parsed_series) > MAX_WANTED_SERIES:
                raise TooLargeError(f"more than {MAX_WANTED_SERIES} series that etcdscope reads")
            page.values[i] = parse_value(line, len(sample.head), i)
            for use in sample.uses:
                if use.part.signal.sparse and not page.values[i]:
                    page.prefixes[i] = b""  # a non-zero value will need a full parse
                else:
                    add_to_group(index, use.part, use.key, use.bound, i)
        page.add_groups(index)
        return page
