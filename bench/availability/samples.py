"""The samples of a story, a day at a time, in the history's slots of 5 s."""

from collections.abc import Iterator
from math import inf
from typing import Final

import numpy as np

from bench.availability.story import DAY, NAMES, Kind, Story
from etcdscope.agent.store.chunks import Floats
from etcdscope.agent.store.sampler import SLOT, SeriesKey, bounds_text
from etcdscope.model import signal as signals

READ_SECONDS, FSYNC_SECONDS, SLOW_FSYNC_SECONDS = 0.003, 0.0015, 0.4
READS_PER_SECOND, WRITES_PER_SECOND = 600.0, 150.0
WORDS: Final = ("follower", "leader", *NAMES)
_BOUNDS: Final = (0.001, 0.004, 0.016, 0.064, 0.256, 0.512, inf)
_RANGE, _TXN = "etcdserverpb.KV/Range", "etcdserverpb.KV/Txn"


def leader_at(story: Story, at: float) -> str:
    """m1 leads, and takes turns with m2 whenever the leader freezes."""
    return [*NAMES][sum(one.kind == "frozen" and one.until <= at for one in story.faults) % 2]


class DaySamples:
    """Yields one day after another, so that counters continue. Words are indexes in ``WORDS``."""

    def __init__(self, story: Story) -> None:
        self._story = story
        self._random = np.random.default_rng(1)
        self._totals: dict[SeriesKey, Floats] = {}
        self._at = np.empty(0)

    def of_day(self, day: int) -> Iterator[tuple[SeriesKey, Floats]]:
        story = self._story
        self._at = at = day * DAY + np.arange(0.0, DAY, SLOT)
        observed = (story.began <= at) & (at < story.until) & ~self._during("gap")
        freezes = np.searchsorted(
            [f.until for f in story.faults if f.kind == "frozen"], at, "right"
        )
        for number, member in enumerate(NAMES):
            is_down = self._during("quorum") & (number > 0)
            is_frozen = self._during("frozen") & (freezes % 2 == number)
            answers = observed & ~is_down & ~is_frozen
            for key, values in self._of_member(member, number, freezes.astype(float)):
                yield (
                    key,
                    np.where(answers if values.ndim == 1 else answers[:, None], values, np.nan),
                )

    def _during(self, kind: Kind) -> np.ndarray:
        found = np.zeros(len(self._at), np.bool_)
        for one in self._story.faults:
            if one.kind == kind and self._at[0] <= one.until and one.began <= self._at[-1] + SLOT:
                found |= (one.began < self._at + SLOT) & (self._at + SLOT <= one.until)
        return found

    def _of_member(
        self, member: str, number: int, freezes: Floats
    ) -> Iterator[tuple[SeriesKey, Floats]]:
        at, ones = self._at, np.ones(len(self._at))
        load, latency = 1 + 0.25 * np.sin(2 * np.pi * at / DAY), ones.copy()
        for upgrade in self._story.upgrades:
            load[at >= upgrade.at] *= upgrade.load
            latency[at >= upgrade.at] *= upgrade.latency
        latency *= 0.7 + 0.3 * load
        works = (~self._during("quorum") & ~self._during("frozen")).astype(float)
        leads = freezes % 2 == number
        served = load * works * ~self._during("apiservers") * SLOT
        writes = np.round(WRITES_PER_SECOND * served)
        reads = READ_SECONDS * latency * self._random.lognormal(0.0, 0.1, len(at))
        fsync = np.where(self._during("disk") & leads, SLOW_FSYNC_SECONDS, FSYNC_SECONDS)

        def key(signal: signals.Signal, name: str = "", bounds: str = "") -> SeriesKey:
            return SeriesKey(member, signal.name, name, bounds)

        yield key(signals.LINEARIZABLE_OK), works
        yield key(signals.LINEARIZABLE_SECONDS), np.where(works == 1, reads, np.nan)
        yield key(signals.HAS_LEADER), works
        yield key(signals.RAFT_TERM), 14 + freezes
        yield key(signals.RAFT_STATE), leads * works
        yield key(signals.RAFT_LEAD), WORDS.index("a1") + freezes % 2
        yield key(signals.LEADER), WORDS.index("a1") + freezes % 2
        yield key(signals.DB_BYTES), 6e8 * ones
        yield key(signals.DB_IN_USE_BYTES), 4e8 * ones
        yield key(signals.QUOTA_BYTES), 2**31 * ones
        yield key(signals.LEASES_EXPIRED), 0 * ones
        for signal in (signals.PROPOSALS_COMMITTED, signals.COMMITTED_INDEX, signals.APPLIED_INDEX):
            yield self._counter(key(signal), writes)
        requests = {_RANGE: np.round(READS_PER_SECOND / 3 * served), _TXN: np.round(writes / 3)}
        for method, increases in requests.items():
            yield self._counter(key(signals.GRPC_STARTED, method), increases)
        yield self._counter(key(signals.GRPC_HANDLED, "OK"), requests[_RANGE] + requests[_TXN])
        fsyncs = np.minimum(writes, np.floor(SLOT / fsync))
        buckets = [fsyncs * (fsync <= bound) for bound in _BOUNDS]
        histogram = key(signals.WAL_FSYNC, bounds=bounds_text(_BOUNDS))
        yield self._counter(histogram, np.column_stack([*buckets, fsyncs * fsync]))

    def _counter(self, key: SeriesKey, increases: Floats) -> tuple[SeriesKey, Floats]:
        values = self._totals.get(key, 0.0) + np.cumsum(increases, axis=0)
        self._totals[key] = values[-1]
        return key, values
