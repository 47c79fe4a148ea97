"""Recent observations of one cluster by member and signal, and functions over them.

A window is immutable: ``slide`` (sliding.py) returns a new one. All times are unix seconds.

A signal is one kind of measurement, such as a metric or a field of the Status response. A key
distinguishes its series on one member, like a Prometheus label. The agent is the etcdscope process
that polls the members.
"""

from array import array
from bisect import bisect_left
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import wraps
from itertools import groupby
from operator import countOf
from typing import Any, Concatenate, NamedTuple, ParamSpec, TypeVar, cast

from msgspec import Struct, field

from etcdscope.model.cluster import Member, quorum
from etcdscope.model.finding import Evidence
from etcdscope.model.knowledge.grace import Grace
from etcdscope.model.links import LinkStatuses
from etcdscope.model.persisted import PersistedState
from etcdscope.model.reading import TargetHealth, Value
from etcdscope.model.roster import RosterEntry, updated_roster
from etcdscope.model.signal import (
    POD_POLL_INTERVAL,
    READ_INTERVAL,
    REVISION,
    SCRAPE_INTERVAL,
    STATUS_DENIED,
    Signal,
    Unit,
)
from etcdscope.model.source import (
    CONFIRMED_BY_HEARTBEAT,
    HEARTBEAT_SECONDS,
    SourceName,
)
from etcdscope.model.status import MemberStatus
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.series import NO_POINTS, Columns, Point, Series

P = ParamSpec("P")
R = TypeVar("R")
T = TypeVar("T")

# A poll through a pod starts every 2 s, and can take another 2 s on a busy node.
POD_POLL_STALE_SECONDS = 6.0
# A scraped value stays fresh for a little over two scrape intervals, to tolerate one lost scrape.
STALE_AFTER_SCRAPES = 2.2


class Sample(NamedTuple):
    """A timestamp and a numeric value."""

    at: float
    value: float


_NUMBER_TYPES = (int, float)
_METRICS = SourceName.METRICS  # a global is read several times as fast as a member of an enum
_NO_SERIES: Mapping[str, Columns] = {}
_NOT_CACHED: Any = object()


def cached_per_window(
    function: "Callable[Concatenate[Window, P], R]",
) -> "Callable[Concatenate[Window, P], R]":
    """Cache the function's results per window while detectors run. Arguments must be hashable.

    Many detectors need the same facts: which member leads, which members respond.
    """

    @wraps(function)
    def cached(window: "Window", /, *args: P.args, **kwargs: P.kwargs) -> R:
        memo = window.memo
        if memo is None:
            return function(window, *args, **kwargs)
        key = (function, args, tuple(kwargs.items())) if kwargs else (function, args)
        result: R = memo.get(key, _NOT_CACHED)
        if result is _NOT_CACHED:
            result = memo[key] = function(window, *args, **kwargs)
        return result

    return cached


class Window(Struct, frozen=True):
    """The data of one cluster at ``now``.

    ``began``: the time of the first poll.
    ``series``: indexed by (hex member id, signal), then by key.
    ``members``: the trusted member list.
    ``removed_but_listed``: removed members that etcd still lists. They are not in ``members``.
    ``endpoints``: member ids by URL.
    ``evaluable_members``: ids of the members with all the data that the running detector needs.
    ``memo``: the cache of ``cached_per_window``.
    ``persisted``: the state saved before the last restart.
    ``interval``: the Prometheus scrape interval in seconds, or 0 if members are polled directly.
    ``unknown_since``: since when there has been neither evidence of health nor an incident.
    ``grace``: how long gracefully stopped members may stay down.
    ``statuses``: by member id, as of the last evaluation. ``core/detect/status/`` advances them.
    ``network``: likewise, the status of the links.
    ``runs_in``: the platform that the user has named.
    ``has_backup_files``: the user has named backups, even if their first check has not ended yet.
    """

    now: float = 0.0
    began: float = 0.0
    series: Mapping[tuple[str, Signal], Mapping[str, Columns]] = field(default_factory=dict)
    targets: Mapping[tuple[SourceName, str], TargetHealth] = field(default_factory=dict)
    members: tuple[Member, ...] = ()
    removed_but_listed: tuple[Member, ...] = ()
    endpoints: Mapping[str, str] = field(default_factory=dict)
    evaluable_members: tuple[str, ...] = ()
    memo: dict[Hashable, Any] | None = None
    persisted: PersistedState = field(default_factory=PersistedState)
    interval: float = 0.0
    unknown_since: float | None = None
    grace: Grace = field(default_factory=Grace)
    statuses: Mapping[str, MemberStatus] = field(default_factory=dict)
    network: LinkStatuses = field(default_factory=LinkStatuses)
    runs_in: str = ""
    has_backup_files: bool = False

    # --- membership ----------------------------------------------------------------------------

    @property
    def voters(self) -> tuple[Member, ...]:
        return tuple([m for m in self.members if not m.is_learner])

    @property
    def quorum(self) -> int:
        return quorum(len(self.voters))

    def member(self, member_id: str) -> Member | None:
        for member in self.members:  # hot path
            if member.id == member_id:
                return member
        return None

    def label(self, member_id: str) -> str:
        member = self.member(member_id)
        return member.label if member else member_id

    def labels(self, member_ids: Iterable[str]) -> str:
        """Return the labels for a sentence: ``m1, m2 and m3``."""
        return join_with_and(sorted(map(self.label, member_ids)))

    @cached_per_window
    def roster(self) -> Mapping[str, RosterEntry]:
        """Return the names and marks of the present and former members, by id."""
        roster = updated_roster(self.persisted.roster, self.members)
        return {entry.id: entry for entry in roster}

    # --- values --------------------------------------------------------------------------------

    def points(
        self, member: str, signal: Signal, key: str = "", *, over: float | None = None
    ) -> Series:
        """Return the points of the last ``over`` seconds (by default all), oldest first."""
        series = self.series.get((member, signal), _NO_SERIES).get(key)
        if series is None:
            return ()
        return series if over is None else series.tail(series.first_from(self.now - over))

    def values(self, member: str, signal: Signal, key: str = "", *, over: float) -> Sequence[Value]:
        """Return the values of the last ``over`` seconds; much faster than ``points``."""
        series = self.series.get((member, signal), _NO_SERIES).get(key, NO_POINTS)  # hot path
        return series.values[bisect_left(series.times, self.now - over) :]

    def changes(
        self, member: str, signal: Signal, key: str = "", *, over: float | None = None
    ) -> Series:
        """Like ``points``, but keep only the first and last point of each run of equal values."""
        series, result = self.columns(member, signal, key), []
        index = 0 if over is None else series.first_from(self.now - over)
        for _, run in groupby(series.values[index:]):
            first, index = index, index + len([*run])
            result += [series[first], series[index - 1]][: index - first]
        return result

    def columns(self, member: str, signal: Signal, key: str = "") -> Columns:
        return self.series.get((member, signal), _NO_SERIES).get(key, NO_POINTS)

    def keys(self, member: str, signal: Signal) -> tuple[str, ...]:
        """Return the keys of the signal on that member: peers, ports, gRPC codes."""
        return tuple(self.series.get((member, signal), _NO_SERIES))

    def last(
        self, member: str, signal: Signal, key: str = "", *, within: float | None = None
    ) -> Point | None:
        """Return the newest point, or None if it is stale.

        The maximum age is ``within`` seconds, by default ``signal.fresh``. It is longer for members
        that are polled infrequently.
        """
        series = self.series.get((member, signal), _NO_SERIES).get(key, NO_POINTS)
        if series is NO_POINTS:
            return None
        point = series.newest
        if point.at >= self.now - (within or signal.fresh):
            return point
        if point.at >= self.now - self._slow_poll_max_age(member, signal, within):
            return point
        return point if not within and self._is_confirmed(member, signal, point) else None

    def fresh(self, member: str, signal: Signal) -> bool:
        """Return whether the signal has a fresh value under any key."""
        for series in self.series.get((member, signal), _NO_SERIES).values():  # hot path
            age = self.now - series.newest.at
            if (
                age <= signal.fresh
                or age <= self._slow_poll_max_age(member, signal)
                or self._is_confirmed(member, signal, series.newest)
            ):
                return True
        return False

    def _is_confirmed(self, member: str, signal: Signal, point: Point) -> bool:
        """Return whether the point is of its source's latest reading, and a heartbeat is fresh."""
        if signal.read_by not in CONFIRMED_BY_HEARTBEAT or point is NO_POINTS.newest:
            return False
        polls = self.targets_of(member)
        heartbeat, poll = polls.get(SourceName.HEARTBEAT), polls.get(signal.read_by)
        if heartbeat is None or poll is None:
            return False
        return point.at >= poll.at and heartbeat.at >= self.now - signal.fresh - self.read_delay

    @property
    def read_delay(self) -> float:
        """Return by how many seconds a member's heartbeats are further apart than usual."""
        at, interval = self.columns("", READ_INTERVAL).newest
        is_current = at >= self.now - READ_INTERVAL.keep  # a reload may have ended the fleet
        return interval - HEARTBEAT_SECONDS if is_current and isinstance(interval, float) else 0.0

    @property
    def through_prometheus(self) -> bool:
        """Return whether the members are known only from a Prometheus' scrapes."""
        return self.interval > 0

    def through_pod(self, member: str) -> bool:
        """Return whether the member is polled by exec in its pod: less often, without probes."""
        return bool(self.pod_poll_interval(member))

    def pod_poll_interval(self, member: str) -> float:
        """Return the last known interval of polls through the pod in seconds, or 0 if none."""
        seconds = self.columns(member, POD_POLL_INTERVAL).newest.value
        return seconds if isinstance(seconds, (int, float)) else 0.0

    def scrape_interval(self, member: str, signal: Signal) -> float:
        """Return the --scrape-interval if it is set and applies to the signal, otherwise 0."""
        source = self.source_of(member, signal) if signal.fallbacks else signal.read_by
        if source is not _METRICS:
            return 0.0
        seconds = self.columns(member, SCRAPE_INTERVAL).newest.value
        return seconds if isinstance(seconds, (int, float)) else 0.0

    def denies_status(self, member: str) -> bool:
        """Return whether the member has denied Status since it last answered it."""
        if (member, STATUS_DENIED) not in self.series:
            return False
        denial, answer = (self.columns(member, s).newest for s in (STATUS_DENIED, REVISION))
        return denial.at > answer.at

    def source_of(self, member: str, signal: Signal) -> SourceName:
        """Return the source that replaces a denied Status for the signal, or its usual one."""
        replaceable = signal.fallbacks and signal.read_by is SourceName.STATUS
        return signal.fallbacks[0] if replaceable and self.denies_status(member) else signal.read_by

    def _slow_poll_max_age(self, member: str, signal: Signal, within: float | None = None) -> float:
        """Return the maximum age of a fresh value that is scraped or polled through a pod."""
        if not within and (scrape_interval := self.scrape_interval(member, signal)):
            return STALE_AFTER_SCRAPES * scrape_interval
        if not within and signal.fallbacks and self.denies_status(member):
            return self.source_of(member, signal).fresh
        polled_through_pod = not within and (member, POD_POLL_INTERVAL) in self.series
        return POD_POLL_STALE_SECONDS if polled_through_pod else STALE_AFTER_SCRAPES * self.interval

    def number(
        self, member: str, signal: Signal, key: str = "", *, within: float | None = None
    ) -> float | None:
        """Return the newest number, None if it is stale or missing."""
        point = self.last(member, signal, key, within=within)
        return point.value if point and isinstance(point.value, (int, float)) else None

    def string(
        self, member: str, signal: Signal, key: str = "", *, within: float | None = None
    ) -> str | None:
        """Return the newest string (a state or an id), None if it is stale or missing."""
        point = self.last(member, signal, key, within=within)
        return point.value if point and isinstance(point.value, str) else None

    def typed_value(
        self,
        member: str,
        signal: Signal,
        kind: type[T],
        key: str = "",
        *,
        within: float | None = None,
    ) -> T | None:
        """Return the newest value of that type, None if it is too old or missing."""
        point = self.last(member, signal, key, within=within)
        return point.value if point and isinstance(point.value, kind) else None

    def samples(
        self, member: str, signal: Signal, key: str = "", *, over: float | None = None
    ) -> tuple[Sample, ...]:
        """Return the numeric points, oldest first."""
        series = self.columns(member, signal, key)
        if series is NO_POINTS:
            return ()
        points = series.tail(0 if over is None else series.first_from(self.now - over))
        if isinstance(series.values, tuple):  # not all are numbers
            points = tuple([p for p in points if isinstance(p[1], _NUMBER_TYPES)])
        return cast("tuple[Sample, ...]", points)

    def numbers(
        self, member: str, signal: Signal, key: str = "", *, over: float
    ) -> tuple[float, ...]:
        return _numbers(self.values(member, signal, key, over=over))

    def held_seconds(
        self, member: str, signal: Signal, value: Value, key: str = "", *, over: float | None = None
    ) -> float:
        """Return for how many seconds the signal has had this value, up to the newest point."""
        series = self.columns(member, signal, key)
        first = 0 if over is None else series.first_from(self.now - over)
        values, run_start = series.values, len(series)
        if countOf(values[first:], value) == run_start - first:  # fast path: the value is constant
            run_start = first
        while run_start > first and values[run_start - 1] == value:
            run_start -= 1
        return series.newest.at - series.times[run_start] if run_start < len(series) else 0.0

    def paired(
        self, member: str, first: Signal, second: Signal, *, over: float
    ) -> Iterator[tuple[float, float]]:
        """Yield pairs of numbers that two signals had in the same readings."""
        second_values = {p.at: p.value for p in self.points(member, second, over=over)}
        for point in self.points(member, first, over=over):
            value = second_values.get(point.at)
            if isinstance(point.value, (int, float)) and isinstance(value, (int, float)):
                yield point.value, value

    @cached_per_window
    def polled_url(self, member: str) -> str:
        """Return the polled URL of the member, else one that it advertises."""
        polled = {endpoint for _, endpoint in self.targets}
        urls = [url for url, owner in self.endpoints.items() if owner == member]
        return next((u for u in urls if u in polled), urls[0] if urls else "")

    # --- polls -----------------------------------------------------------------------------------

    @cached_per_window
    def targets_of(self, member: str) -> Mapping[SourceName, TargetHealth]:
        """Return the health of every source that polls the member."""
        return {t.source: t for t in self.targets.values() if t.member == member}

    @cached_per_window
    def last_response_at(self, member: str) -> float | None:
        """Return when the member last responded, None for never."""
        return max(
            (
                target.last_ok
                for target in self.targets.values()
                if target.last_ok and target.member == member and target.source.proves_alive
            ),
            default=None,
        )

    def evidence(
        self,
        member: str,
        signal: Signal,
        value: float | str,
        *,
        limit: float | None = None,
        says: str = "",
        for_: bool = True,
        name: str = "",
        unit: Unit | None = None,
    ) -> Evidence:
        """Build evidence from a signal. Pass ``name`` and ``unit`` for a derived value.

        ``limit`` is the threshold that the value was compared with. ``says`` is a remark that is
        printed after the value. ``for_`` is True if the evidence supports the finding, and False if
        it contradicts the finding.
        """
        source = SourceName.METRICS.reads if self.interval else signal.source
        if (actual := self.source_of(member, signal)) is not signal.read_by:
            source = actual.reads
        unit = signal.unit if unit is None else unit
        name, derived_from = (name, signal.name) if name else (signal.name, "")
        return Evidence(name, value, unit.value, limit, source, member, for_, says, derived_from)


def _numbers(values: Sequence[Value]) -> tuple[float, ...]:
    if isinstance(values, array):
        return tuple(values)
    return tuple([value for value in values if isinstance(value, (int, float))])
