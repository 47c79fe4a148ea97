"""Reads the hours of a baseline from the history."""

from collections import defaultdict
from collections.abc import Sequence

from etcdscope.agent.store.reader import HistoryReader
from etcdscope.agent.store.series import How
from etcdscope.model.records import replace
from etcdscope.model.signal import DB_BYTES, DB_IN_USE_BYTES, WAL_FSYNC, Signal
from etcdscope.model.timeseries.hourly import (
    HOUR_SECONDS,
    LATENCY_HOURS,
    Hourly,
    PastHours,
    highest_of,
)


async def stored_hours(
    reader: HistoryReader, names: Sequence[str], until: float, hours: int
) -> PastHours:
    """``names``: of one cluster in the history. ``until``: a full hour. Errors: StoreError."""
    series = {name: await reader.known_series(name) for name in names}

    async def read(signal: Signal, how: How, length: int) -> dict[str, Hourly]:
        by_member = defaultdict(list)
        begin = until - length * HOUR_SECONDS
        for name, known in series.items():
            if wanted := [replace(one, how=how) for one in known if one.signal == signal.name]:
                lines = await reader.charts(name, wanted, begin, until, HOUR_SECONDS)
                for one, line in zip(wanted, lines, strict=True):
                    by_member[one.member].append(line.value[::-1].tolist())
        return {member: highest_of(values) for member, values in by_member.items()}

    signals = {one.signal for known in series.values() for one in known}
    size = DB_IN_USE_BYTES if DB_IN_USE_BYTES.name in signals else DB_BYTES
    lows, highs = await read(size, "min", hours), await read(size, "max", hours)
    fsyncs = await read(WAL_FSYNC, "p99", min(hours, LATENCY_HOURS))
    return PastHours(until, highest_of(lows.values()), highest_of(highs.values()), fsyncs)
