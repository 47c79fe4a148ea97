"""The faults with natural causes: what they do to clients, and that they leave no cgroup."""

import asyncio
import time

import pytest
from bench.faults.overlap.clients import TIMEOUT_SECONDS, Clients, keep_writing
from bench.faults.overlap.trial import background

from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from etcdscope_lab.faults.machine import CGROUPS

pytestmark = [pytest.mark.live, pytest.mark.alone, pytest.mark.etcd]

HARMLESS = ("small-host", "busy-process", "crowded-core")
HARMFUL = ("cpu-hog", "cpu-limit", "disk-hog", "memory-hog", "volume-throttled")
FAULT_SECONDS = 6.0
# An idle member stays below its CPU limit.
LOAD = LoadSpec(rate=50.0, reads=0.2, workers=2, watches=5, leases=0)


@pytest.mark.parametrize("name", [*HARMLESS, *HARMFUL])
async def test_only_a_harmful_neighbour_slows_writes_down(name):
    writes = []
    async with Lab.start(LabSpec(members=1, version="3.5", network="loopback", load=LOAD)) as lab:
        await lab.fault(name, "m1")
        began = time.time()
        async with background(keep_writing(lab, writes)):
            await asyncio.sleep(FAULT_SECONDS + TIMEOUT_SECONDS)

    suffered = Clients(["m1"], writes).bad_episodes(["m1"], began, began + FAULT_SECONDS)
    assert bool(suffered) is (name in HARMFUL)
    assert not [*CGROUPS.glob(f"**/etcdscope-lab-{lab.lab_id}-*")]
