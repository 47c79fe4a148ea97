"""What the stored samples show of a period. They have the counts that the service record lacks."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

import numpy as np
from msgspec import Struct

from etcdscope.core.detect.facts.answers import METHODS
from etcdscope.core.diagnose.period.elections import elections_in
from etcdscope.core.diagnose.period.lines import (
    Aggregation,
    Floats,
    LineKey,
    Measured,
    SampleKind,
    SampleLines,
    increases,
)
from etcdscope.model import signal as signals
from etcdscope.model.disruption import Interval, Requests
from etcdscope.model.knowledge.grpc_codes import code_of_counter
from etcdscope.model.knowledge.thresholds import SLOW_STEP_SECONDS
from etcdscope.model.records import replace
from etcdscope.model.signal_kubernetes import APISERVER_SECONDS, KUBE_DENIED
from etcdscope.model.source import HEARTBEAT_SECONDS, STEADY_SCRAPE_SECONDS

# A single read or fsync that takes this much longer than usual has held up clients.
HELD_UP_SECONDS: Final = 0.5
# Kubernetes' objective for a request about a single object.
SLOW_APISERVER_SECONDS: Final = 1.0

# The start of a process is known only to a second or two.
_START_JITTER_SECONDS: Final = 2.5
_KIND_OF: Final = {method: kind for kind, methods in METHODS.items() for method in methods}
_WRITING_VERBS: Final = frozenset({"APPLY", "DELETE", "PATCH", "POST", "PUT"})
_CONTROLLER_LEASES: Final = "the lease of "
_COUNTERS: Final = (
    signals.GRPC_HANDLED,
    signals.GRPC_STARTED,
    signals.GRPC_ERRORS,
    signals.LEADER_CHANGES,
    signals.LEASES_EXPIRED,
)
_AGGREGATIONS: Final[Mapping[str, tuple[Aggregation, ...]]] = {
    **{counter.name: ("last",) for counter in _COUNTERS},
    signals.RAFT_TERM.name: ("last",),
    signals.APPLIED_TERM.name: ("last",),
    signals.PROCESS_START.name: ("last",),
    signals.HAS_LEADER.name: ("min",),
    signals.LINEARIZABLE_OK.name: ("min",),
    signals.LINEARIZABLE_SECONDS.name: ("max",),
    signals.STATUS_SECONDS.name: ("max",),
    signals.READ_INTERVAL.name: ("max",),
    signals.WAL_FSYNC.name: ("max", "mean"),
    APISERVER_SECONDS.name: ("mean",),
    KUBE_DENIED.name: ("max",),
}


def needed(signal: str, key: str, *, hourly: bool) -> tuple[Aggregation, ...]:
    """Return the lines that the answer needs of a stored series."""
    is_irrelevant = {
        signals.GRPC_HANDLED.name: key not in ("", "OK"),
        signals.GRPC_STARTED.name: key not in _KIND_OF,
        signals.GRPC_ERRORS.name: key.rpartition("/")[0] not in _KIND_OF,
        APISERVER_SECONDS.name: key not in _WRITING_VERBS,
        KUBE_DENIED.name: not key.startswith(_CONTROLLER_LEASES),
    }
    hows = () if is_irrelevant.get(signal) else _AGGREGATIONS.get(signal, ())
    return ("last", "max") if hourly and hows == ("last",) else hows


class PeriodSamples(Struct, frozen=True, kw_only=True):
    """What was sampled in a period. None means that it was not measured.

    ``answered``, ``counted``: by member, when it answered at all, and when its requests were
    counted. ``failed``, ``rejected``: requests, by the fault of etcd and of the client.
    ``unserved``: a member had no leader, or failed the agent's read.
    ``slowest_fsync``, ``held_fsyncs``: the upper bound of their bucket. ``slow_disks``: the mean.
    """

    hours: Interval | None = None  # if only hourly summaries were read, the time that they cover
    scrape_seconds: float = 0.0
    read_seconds: float = HEARTBEAT_SECONDS  # between two of the agent's reads through a member
    through_prometheus: bool = False
    answered: Mapping[str, Sequence[Interval]] = {}
    counted: Mapping[str, Sequence[Interval]] = {}
    requests: float | None = None
    failed: tuple[Measured, ...] = ()
    rejected: tuple[Measured, ...] = ()
    elections: tuple[Measured, ...] | None = None
    expired_leases: tuple[Measured, ...] | None = None
    slowest_read: Measured | None = None
    slowest_fsync: Measured | None = None
    held_reads: tuple[Measured, ...] = ()
    held_fsyncs: tuple[Measured, ...] = ()
    unserved: tuple[Measured, ...] = ()
    restarts: tuple[Measured, ...] = ()
    slow_disks: tuple[Measured, ...] = ()
    slow_apiservers: tuple[Measured, ...] = ()
    sees_controllers: bool = False


def samples_of(lines: SampleLines, period: Interval) -> PeriodSamples:
    """``lines``: they reach beyond the period, so that its first and last increases are known."""
    return _Reader(lines, period).read() if lines.values else PeriodSamples()


class _Reader:
    def __init__(self, lines: SampleLines, period: Interval) -> None:
        self._lines, self._period = lines, period
        self._during = lines.during(period)
        self._step_starts = lines.at - lines.step
        self._scrapes = _combined(
            lines.by_member("min", signals.HAS_LEADER), lines.by_member("last", *_COUNTERS)
        )
        self._polls = _combined(
            lines.by_member("min", signals.LINEARIZABLE_OK),
            lines.by_member("max", signals.LINEARIZABLE_SECONDS, signals.STATUS_SECONDS),
        )
        self._calls = lines.by_member("last", signals.GRPC_HANDLED, signals.GRPC_STARTED)

    def read(self) -> PeriodSamples:
        lines, ends = self._lines, self._lines.at[self._during]
        intervals = [lines.usual_interval(line) for line in self._present(self._scrapes).values()]
        scrape_seconds = max(intervals, default=0.0)
        longest_interval = 2 * max(scrape_seconds, STEADY_SCRAPE_SECONDS)
        reads, fsyncs = [*self._reads()], [*self._fsyncs()]
        started = self._counts(signals.GRPC_STARTED, self._calls)
        if started is None and self._counts(signals.GRPC_HANDLED) is not None:
            started = ()
        errors = self._counts(signals.GRPC_ERRORS, self._calls) or ()
        elections = elections_in(lines)
        own_elections = self._within(elections or ())
        answered = self._present(_combined(self._scrapes, self._polls))
        denied = lines.by_member("max", KUBE_DENIED).values()
        return PeriodSamples(
            hours=(float(ends[0]) - lines.step, float(ends[-1])) if lines.is_hourly else None,
            scrape_seconds=scrape_seconds,
            read_seconds=self._read_interval(),
            through_prometheus=bool(intervals) and not self._present(self._polls),
            answered={lines.name(m): lines.coverage(line) for m, line in answered.items()},
            counted={
                lines.name(member): lines.coverage(increases(line), longest_interval)
                for member, line in self._calls.items()
            },
            requests=None if started is None else sum(one.value for one in started),
            failed=_as(SampleKind.ERRORS, (one for one in errors if _at_fault(one) == "server")),
            rejected=tuple(one for one in errors if _at_fault(one) == "client"),
            elections=own_elections or (() if answered and elections is not None else None),
            expired_leases=self._counts(signals.LEASES_EXPIRED),
            slowest_read=max((slowest for slowest, _ in reads), key=_value, default=None),
            slowest_fsync=_slowest([slowest for slowest, _ in fsyncs]),
            held_reads=_as(SampleKind.READ, (one for _, held in reads for one in held)),
            held_fsyncs=_as(SampleKind.FSYNC, (one for _, held in fsyncs for one in held)),
            unserved=_as(SampleKind.UNSERVED, self._unserved()),
            restarts=_as(SampleKind.RESTART, self._within([*self._restarts()])),
            slow_disks=_as(SampleKind.SLOW_DISK, self._slow_disks()),
            slow_apiservers=_as(SampleKind.SLOW_APISERVER, self._slow_apiservers()),
            sees_controllers=any(bool((line[self._during] == 0).any()) for line in denied),
        )

    def _read_interval(self) -> float:
        lines = (line for _, line in self._lines.of(signals.READ_INTERVAL, "max"))
        recorded = (float(np.nanmax(line)) for line in lines if not np.isnan(line).all())
        return max(recorded, default=HEARTBEAT_SECONDS)

    def _present(self, by_member: Mapping[str, Floats]) -> dict[str, Floats]:
        """Return the members with a sample in the period, or on both sides of a short one."""
        begin, end = self._period
        return {
            member: line
            for member, line in by_member.items()
            if any(first < end and last > begin for first, last in self._lines.coverage(line))
        }

    def _within(self, found: Sequence[Measured]) -> tuple[Measured, ...]:
        return tuple(one for one in found if one.overlaps(self._period))

    def _overlapping(self, sampled: Floats, line: Floats) -> tuple[Floats, Floats]:
        """Return a line of increases without those outside the period, and when each began."""
        began = self._lines.between_samples(sampled)
        overlaps = (self._lines.at > self._period[0]) & (began < self._period[1])
        return np.where(overlaps, line, np.nan), began

    def _counts(
        self, signal: signals.Signal, zero_with: Mapping[str, Floats] | None = None
    ) -> tuple[Measured, ...] | None:
        """``zero_with``: etcd leaves a series out until it has counted something."""
        found: list[Measured] = []
        is_measured = False
        for key, stored in self._lines.of(signal, "last"):
            scraped = (zero_with or {}).get(key.member, stored)
            line = np.where(np.isnan(stored) & ~np.isnan(scraped), 0.0, stored)
            highest = self._lines.values.get(LineKey(key.member, key.signal, key.key, "max"))
            grown, began = self._overlapping(line, increases(line, highest))
            is_measured |= not np.isnan(grown).all()
            found += self._lines.where(
                grown > 0, grown, began, self._lines.name(key.member), key.key
            )
        return tuple(found) if is_measured else None

    def _reads(self) -> Iterator[tuple[Measured, list[Measured]]]:
        """Yield each member's slowest read, and those that were held up."""
        for key, whole in self._lines.of(signals.LINEARIZABLE_SECONDS, "max"):
            line = np.where(self._during, whole, np.nan)
            if not np.isnan(line).all():
                limit = float(np.nanmin(whole)) + HELD_UP_SECONDS
                yield self._extremes(key.member, line, self._step_starts, limit)

    def _fsyncs(self) -> Iterator[tuple[Measured, list[Measured]]]:
        """A bucket's lower bound is half of its upper one."""
        for key, whole in self._lines.of(signals.WAL_FSYNC, "max"):
            line, began = self._overlapping(self._scrapes.get(key.member, whole), whole)
            if not np.isnan(line).all():
                yield self._extremes(key.member, line, began, 2 * HELD_UP_SECONDS)

    def _extremes(
        self, member: str, line: Floats, began: Floats, limit: float
    ) -> tuple[Measured, list[Measured]]:
        name = self._lines.name(member)
        slowest = next(self._lines.where(line == np.nanmax(line), line, began, name))
        return slowest, [*self._lines.where(line >= limit, line, began, name)]

    def _unserved(self) -> Iterator[Measured]:
        for signal in (signals.LINEARIZABLE_OK, signals.HAS_LEADER):
            for key, line in self._lines.of(signal, "min"):
                failed, name = self._during & (line == 0), self._lines.name(key.member)
                yield from self._lines.where(failed, line, self._step_starts, name)

    def _restarts(self) -> Iterator[Measured]:
        for key, starts in self._lines.of(signals.PROCESS_START, "last"):
            known = starts[~np.isnan(starts)]
            for at in known[1:][np.diff(known) > _START_JITTER_SECONDS].tolist():
                span = at - _START_JITTER_SECONDS, at + _START_JITTER_SECONDS
                yield Measured(*span, 1.0, self._lines.name(key.member))

    def _slow_disks(self) -> Iterator[Measured]:
        for key, whole in self._lines.of(signals.WAL_FSYNC, "mean"):
            line, began = self._overlapping(self._scrapes.get(key.member, whole), whole)
            name = self._lines.name(key.member)
            yield from self._lines.where(line >= SLOW_STEP_SECONDS, line, began, name)

    def _slow_apiservers(self) -> Iterator[Measured]:
        scrapes = self._lines.by_member("mean", APISERVER_SECONDS)
        for key, whole in self._lines.of(APISERVER_SECONDS, "mean"):
            line, began = self._overlapping(scrapes[key.member], whole)
            name = self._lines.name(key.member)
            yield from self._lines.where(line >= SLOW_APISERVER_SECONDS, line, began, name, key.key)


def _combined(*parts: Mapping[str, Floats]) -> dict[str, Floats]:
    """Return for each member a line that has a value wherever one of its lines has."""
    found: dict[str, Floats] = {}
    for part in parts:
        for member, line in part.items():
            found[member] = np.fmax(found.get(member, line), line)
    return found


def _as(kind: SampleKind, found: Iterable[Measured]) -> tuple[Measured, ...]:
    return tuple(replace(one, kind=kind) for one in found)


def _slowest(of_members: Sequence[Measured]) -> Measured | None:
    """A bucket that several members have reached does not show which of them was slower."""
    slowest = max(of_members, key=_value, default=None)
    if slowest and sum(one.value == slowest.value for one in of_members) > 1:
        return replace(slowest, who="")
    return slowest


def _value(one: Measured) -> float:
    return one.value


def code_of(error: Measured) -> str:
    return error.what.rpartition("/")[2]


def kind_of(error: Measured) -> Requests:
    return _KIND_OF[error.what.rpartition("/")[0]]


def _at_fault(error: Measured) -> str:
    """A write gets NotFound only for a lease that is gone."""
    if (kind_of(error), code_of(error)) == (Requests.WRITES, "NotFound"):
        return "client"
    code = code_of_counter(error.what)
    return code.at_fault if code else "usual"
