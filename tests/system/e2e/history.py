"""Waits until a running agent has written to its history, which lags behind its events."""

import time

import numpy as np
from tests.system.lab.looks import eventually

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.sampler import SLOT
from etcdscope.model.signal import DB_BYTES


async def until_stored(data_dir, incident, *, closed=False):
    """Wait for the incident with this id, or for its end."""

    async def stored():
        found = [await archive.incident(key, incident) for key in await archive.clusters()]
        return any(one and (one.closed_at or not closed) for one in found)

    async with Archive.open(data_dir) as archive:
        await eventually(stored)


async def until_sampled(data_dir):
    """Wait for the samples of a slot that has not begun yet."""
    begin = (time.time() // SLOT + 1) * SLOT

    async def sampled():
        end = max(time.time(), begin + SLOT)
        for key in await archive.clusters():
            sizes = [one for one in await archive.known_series(key) if one.signal == DB_BYTES.name]
            lines = await archive.charts(key, sizes, begin, end, SLOT)
            if any(np.isfinite(line.value).any() for line in lines):
                return True
        return False

    async with Archive.open(data_dir) as archive:
        await eventually(sampled)
