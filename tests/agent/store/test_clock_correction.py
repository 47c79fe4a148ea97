"""The samples in the history after the clock was set back."""

import asyncio

import msgspec
import numpy as np
import pytest
from tests.virtual_time import T0

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.charts import Wanted
from etcdscope.agent.store.clock_correction import correct_history
from etcdscope.agent.store.database import FILE
from etcdscope.agent.store.settings import StoreSettings
from etcdscope.agent.store.writer import Batch, StoreWriter
from etcdscope.model.clock_correction import ClockCorrection
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import DB_IN_USE_BYTES
from etcdscope.model.source import SourceName


def write(directory, since, value):
    """Write a minute of samples. The next call merges them into chunks."""
    seen = (Observation(DB_IN_USE_BYTES, value),)
    evaluations = [
        Evaluation(at, (Reading(SourceName.STATUS, "a", at, member="a1", observations=seen),))
        for at in map(float, range(int(since), int(since) + 60, 5))
    ]
    writer = StoreWriter(directory / FILE, StoreSettings())
    writer.write({"c": Batch(evaluations)})
    writer.close()


def samples(directory):
    async def read():
        async with Archive.open(directory) as archive:
            wanted = [Wanted("a1", DB_IN_USE_BYTES.name, "")]
            return (await archive.charts("c", wanted, T0, T0 + 7500, 5.0))[0]

    points = asyncio.run(read())
    known = ~np.isnan(points.value)
    return dict(zip((points.at[known] - T0).tolist(), points.value[known].tolist(), strict=True))


@pytest.mark.parametrize("is_taken", [False, True])
def test_samples_move_to_their_right_time_unless_that_is_taken(tmp_path, is_taken):
    write(tmp_path, T0, 1.0)
    if is_taken:
        write(tmp_path, T0 + 3000, 9.0)
    write(tmp_path, T0 + 7260, 2.0)
    write(tmp_path, T0 + 7320, 3.0)
    before = samples(tmp_path)

    correct_history(tmp_path, ClockCorrection(7200.0, T0 + 7260, T0 + 7380))

    assert len(before) == 12 * (3 + is_taken)
    moved = {at % 7200: value for at, value in before.items()}
    assert samples(tmp_path) == (before if is_taken else moved)


def test_an_amount_that_looks_like_a_skipped_time_stays_as_it_is():
    now, ten_years, size = 1.8e9, 3.15e8, 1.9 * 2**30
    correction = ClockCorrection(ten_years, now + ten_years, now + ten_years + 60)

    corrected = correction.packed(msgspec.msgpack.encode([size, now + ten_years + 30]))

    assert msgspec.msgpack.decode(corrected) == [size, now + 30]
