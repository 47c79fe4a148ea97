"""What clients do with a cluster right now: requests, errors, latency and watchers."""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from etcdscope.diagnose.step import State
from etcdscope.model import signal as signals
from etcdscope.model.signal import Signal
from etcdscope.model.timeseries.measurements import Measurements, or_none
from etcdscope.model.timeseries.window import Window
from etcdscope.surfaces.members import down_members
from etcdscope.surfaces.view.shapes import TrafficObject

OVER_SECONDS: Final = 15.0


def traffic(state: State) -> TrafficObject:
    """Return the totals of the members that respond. What none of them reports is None."""
    window, down = state.window, down_members(state.verdict)
    states = state.verdict.members if state.verdict else ()
    members = [m.id for m in states if m.reachable and m.id not in down]
    requests = {m: _rate(window, m, signals.GRPC_STARTED) for m in members}
    counted = [member for member, rate in requests.items() if rate is not None]
    writes = (
        Measurements(window, member).quantile(
            signals.WRITE_SECONDS, 0.99, method, over=OVER_SECONDS
        )
        for member in members
        for method in window.keys(member, signals.WRITE_SECONDS)
    )
    reads = (window.number(m, signals.LINEARIZABLE_SECONDS, within=OVER_SECONDS) for m in members)
    return TrafficObject(
        requests_per_s=_of_known(sum, requests.values()),
        # etcd has a series of errors only once there was one.
        errors_per_s=_of_known(
            sum, (_rate(window, m, signals.GRPC_ERRORS) or 0.0 for m in counted)
        ),
        writes_per_s=_of_known(max, (_rate(window, m, signals.COMMITTED_INDEX) for m in members)),
        read_seconds=_of_known(max, reads),
        write_p99=_of_known(max, (found.value for found in writes if found)),
        wal_fsync_p99=_of_known(max, (m.fsync_p99 for m in states if m.id in members)),
        watchers=_count(window, members, signals.WATCHERS),
        watch_streams=_count(window, members, signals.WATCH_STREAMS),
        members=len(counted),
    )


def _rate(window: Window, member: str, signal: Signal) -> float | None:
    if not window.fresh(member, signal):
        return None
    measured = Measurements(window, member)
    rates = (measured.rate(signal, key, over=OVER_SECONDS) for key in window.keys(member, signal))
    return _of_known(sum, map(or_none, rates))


def _count(window: Window, members: Sequence[str], signal: Signal) -> int | None:
    """Return the sum of a gauge. Some releases count watchers wrongly, down to below zero."""
    known = [number for m in members if (number := window.number(m, signal)) is not None]
    return int(sum(known)) if known and all(0 <= number < 2**53 for number in known) else None


def _of_known(
    combine: Callable[[list[float]], float], numbers: Iterable[float | None]
) -> float | None:
    known = [number for number in numbers if number is not None]
    return round(combine(known), 6) if known else None
