"""Weeks of a cluster's sizes and fsyncs, for a history or for a Prometheus."""

from collections.abc import Iterable
from contextlib import closing
from math import inf
from pathlib import Path

from etcdscope.agent.store import ledger, samples
from etcdscope.agent.store.database import FILE, open_for_writing, transaction
from etcdscope.agent.store.sampler import Sampler
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Histogram, Observation, Reading
from etcdscope.model.signal import DB_BYTES, DB_IN_USE_BYTES, QUOTA_BYTES, WAL_FSYNC
from etcdscope.model.source import SourceName

HOUR, DAY, MIB, GIB = 3600, 86_400, 2**20, 2**30
BOUNDS = (0.001, 0.002, 0.032, 0.064, inf)
SLOW_FOR = 6 * HOUR


def past(end, members, *, days=8, size=GIB, a_day=0, quota=2 * GIB, slowed=(), every=HOUR):
    """Yield readings up to ``end``. In the last hours, the fsyncs of the ``slowed`` take 60 ms."""
    for age in range(days * DAY, -1, -every):
        for member in members:
            fsyncs = float(days * DAY - age)
            slow = max(SLOW_FOR - age, 0) if member in slowed else 0
            counts = (0.0, fsyncs - slow, fsyncs - slow, fsyncs, fsyncs)
            in_use = float(max(round(size - a_day * age / DAY), MIB))
            observations = (
                Observation(DB_BYTES, in_use),
                Observation(DB_IN_USE_BYTES, in_use),
                Observation(QUOTA_BYTES, float(quota)),
                Observation(WAL_FSYNC, Histogram(BOUNDS, counts, 0.002 * fsyncs + 0.058 * slow)),
            )
            yield Reading(SourceName.METRICS, member, end - age, 0.0, member, observations)


def write_history(directory: Path, cluster: str, readings: Iterable[Reading]) -> None:
    """Store the samples of the readings, as an agent would have."""
    directory.mkdir(exist_ok=True)
    sampler, names = Sampler(), samples.NameTable()
    slots = [slot for one in readings for slot in sampler.add(Evaluation(one.at, (one,)))]
    with closing(open_for_writing(directory / FILE)) as connection:
        with transaction(connection):
            row = ledger.cluster_id(connection, cluster)
            for slot in filter(None, (*slots, sampler.rest())):
                samples.keep(connection, names, row, slot)
        while [*samples.compact(connection, row, lambda: None)]:
            pass
