"""Leads a real cluster through the states of the matrix."""

import asyncio
import os
from itertools import count

from tests.deadline import HANG_S

from etcdscope_lab.faults.space import FILLER
from etcdscope_lab.gateway import encoded
from etcdscope_lab.spec import KIB, MIB, LabSpec

QUOTA_BYTES = 4 * MIB
KILLED = "m3"


def spec_of(setup):
    relayed = setup.version == "3.6.5"
    return LabSpec(
        like=setup.platform,
        version="3.5" if relayed else setup.version,
        status_as=setup.version if relayed else None,
        auth=True,
        rights=setup.rights,
        quota_bytes=QUOTA_BYTES,
    )


async def make_leader(lab, name):
    member_id = int(lab.member(name).member_id, 16)
    await lab.call("maintenance/transfer-leadership", targetID=str(member_id))
    await lab.ready()


async def states(lab):
    """Yield the name of each state once etcd itself shows it."""
    yield "healthy"
    await _fill(lab, 0.9)
    yield "90 % of the quota"
    await lab.fault("quota")
    yield "NOSPACE"
    await lab.heal()
    yield "healthy"
    await lab.fault("kill", KILLED)
    yield "a member killed"
    await lab.fault("kill", "m2")
    async with asyncio.timeout(HANG_S):
        while await _has_leader(lab, "m1"):  # noqa: ASYNC110
            await asyncio.sleep(0.5)
    yield "the quorum lost"


async def _has_leader(lab, name):
    return "etcd_server_has_leader 1" in await lab.gateway.get(lab.member(name).metrics_url)


async def _fill(lab, share):
    """Write small values in shrinking batches, so that the file ends close to the share."""
    numbers, value = count(), encoded(os.urandom(8 * KIB))
    while True:
        await lab.call("maintenance/hash", member="m1")  # commits, which updates the size
        size = int((await lab.call("maintenance/status", member="m1"))["dbSize"])
        if (missing := share * QUOTA_BYTES - size) <= 0:
            return
        batch = range(min(int(missing // (16 * KIB)) + 1, 64))
        keys = [encoded(FILLER + b"small/%d" % next(numbers)) for _ in batch]
        puts = [{"requestPut": {"key": key, "value": value}} for key in keys]
        await lab.call("kv/txn", member="m1", success=puts)
