"""What clients do with a cluster right now: requests, errors, latency and watchers."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from etcdscope.agent.views.shapes import TrafficObject
from etcdscope.core.diagnose.step import State
from etcdscope.model import signal as signals
from etcdscope.model.cluster_facts import down_members
from etcdscope.model.signal import Signal
from etcdscope.model.timeseries.measurements import Measurements, or_none
from etcdscope.model.timeseries.window import Window

OVER_SECONDS: Final = 15.0
_WRITE_METHODS: Final = frozenset(
    {"Put", "Txn", "DeleteRange", "Compact", "LeaseGrant", "LeaseRevoke"}
)


class _Calls(NamedTuple):
    """The calls of one method through one member, per second."""

    method: str
    requests: float
    errors: float


def traffic(state: State) -> TrafficObject:
    """Return the totals of the members that respond. What none of them reports is None."""
    window, down = state.window, down_members(state.verdict)
    states = state.verdict.members if state.verdict else ()
    members = [m.id for m in states if m.reachable and m.id not in down]
    counted = [m for m in members if _rate(window, m, signals.GRPC_STARTED) is not None]
    calls = [one for member in counted for one in _calls(window, member)]
    committed = _of_known(max, (_rate(window, m, signals.COMMITTED_INDEX) for m in members))
    writes = (
        Measurements(window, member).quantile(
            signals.WRITE_SECONDS, 0.99, method, over=OVER_SECONDS
        )
        for member in members
        for method in window.keys(member, signals.WRITE_SECONDS)
    )
    reads = (window.number(m, signals.LINEARIZABLE_SECONDS, within=OVER_SECONDS) for m in members)
    return TrafficObject(
        requests_per_s=_of_known(sum, (one.requests for one in calls)),
        errors_per_s=_of_known(sum, (one.errors for one in calls)),
        writes_per_s=committed and _writes(committed, calls, are_all=counted == members),
        # A late agent subtracts its own lag. If that leaves 0, the duration is unknown.
        read_seconds=_of_known(max, reads) or None,
        write_p99=_of_known(max, (found.value for found in writes if found)),
        wal_fsync_p99=_of_known(max, (m.fsync_p99 for m in states if m.id in members)),
        watchers=_count(window, members, signals.WATCHERS),
        watch_streams=_count(window, members, signals.WATCH_STREAMS),
        members=len(counted),
    )


def _calls(window: Window, member: str) -> Iterator[_Calls]:
    """etcd counts a request at its start and an error at its end, which may be a span later."""
    started = _rates(window, member, signals.GRPC_STARTED)
    failed = defaultdict[str, float](float)
    for key, rate in _rates(window, member, signals.GRPC_ERRORS).items():
        failed[key.rpartition("/")[0]] += rate
    for path in started.keys() | failed.keys():
        requests = max(started.get(path, 0.0), failed[path])
        yield _Calls(path.rpartition("/")[2], requests, failed[path])


def _writes(committed: float, calls: Sequence[_Calls], *, are_all: bool) -> float:
    """Leave out refused writes: under an alarm, raft commits an entry for each of them too.

    ``are_all``: the calls of every responding member are known.
    """
    writes = [one for one in calls if one.method in _WRITE_METHODS]
    refused = sum(one.errors for one in writes)
    if not refused:
        return committed
    accepted = sum(one.requests - one.errors for one in writes)
    return round(min(committed, accepted if are_all else max(accepted, committed - refused)), 6)


def _rate(window: Window, member: str, signal: Signal) -> float | None:
    return _of_known(sum, _rates(window, member, signal).values())


def _rates(window: Window, member: str, signal: Signal) -> dict[str, float]:
    """Return the known rates by key."""
    measured = Measurements(window, member)
    keys = window.keys(member, signal) if window.fresh(member, signal) else ()
    rates = {key: or_none(measured.rate(signal, key, over=OVER_SECONDS)) for key in keys}
    return {key: rate for key, rate in rates.items() if rate is not None}


def _count(window: Window, members: Sequence[str], signal: Signal) -> int | None:
    """Return the sum of a gauge. Some releases count watchers wrongly, down to below zero."""
    known = [number for m in members if (number := window.number(m, signal)) is not None]
    return int(sum(known)) if known and all(0 <= number < 2**53 for number in known) else None


def _of_known(
    combine: Callable[[list[float]], float], numbers: Iterable[float | None]
) -> float | None:
    known = [number for number in numbers if number is not None]
    return round(combine(known), 6) if known else None
