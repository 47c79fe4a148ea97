"""Faults that were recorded on real etcd, each with the scenario line that imitates it.

`python -m tests.simulation.real_faults [NAME ...]` records them again. It needs root.
"""

import asyncio
import json
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory

from etcdscope.agent.store.recording import Recorder, open_recording
from etcdscope.agent.wiring.settings import Settings
from etcdscope.app.live import watch
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.protocols import Evaluation
from etcdscope.model.source import SourceName
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.spec import LoadSpec

RECORDED = Path(__file__).parents[1] / "recorded" / "signatures"
BEFORE_SECONDS, FAULT_SECONDS = 12.0, 25.0
WRITES_PER_SECOND = 50


@dataclass(frozen=True)
class RealFault:
    """A fault of the lab. In ``simulated``, m1 is the leader and m2 the affected follower."""

    kind: str
    target: str
    simulated: str
    options: dict = field(default_factory=dict)


REAL_FAULTS = {
    "leader-killed": RealFault("kill", "leader", "m1 killed"),
    "quorum-killed": RealFault("kill", "leader,follower", "m1,m2 killed"),
    "follower-stopped": RealFault("terminate", "follower", "m2 stopped drains=7s"),
    "leader-frozen": RealFault("freeze", "leader", "m1 frozen"),
    "follower-frozen": RealFault("freeze", "follower", "m2 frozen"),
    "leader-isolated": RealFault("isolate", "leader", "m1 isolated"),
    "link-cut": RealFault("cut-pair", "leader,follower", "m1-m2 cut"),
    "host-lost": RealFault("host-cut", "follower", "m2 host-lost"),
    "client-port-blocked": RealFault("client-cut", "follower", "m2 hidden port=client"),
    "link-slow": RealFault("latency", "follower", "m2 rtt=300ms", {"delay_s": 0.15}),
    "follower-disk-slow": RealFault("slow-disk", "follower", "m2 fsync=300ms", {"files": "wal"}),
    "leader-disk-slow": RealFault("slow-disk", "leader", "m1 fsync=300ms", {"files": "wal"}),
    # The writers that use the hung member wait, so the load falls.
    "follower-disk-hung": RealFault(
        "disk-hang", "follower", "m2 disk-hangs  writes=40/s", {"files": "wal"}
    ),
    "leader-disk-hung": RealFault("disk-hang", "leader", "m1 disk-hangs", {"files": "wal"}),
}


async def record(name, scratch):
    """Inject one fault into a new cluster, and save the readings around it."""
    fault, whole = REAL_FAULTS[name], scratch / "whole.recording"
    load = LoadSpec(watches=20, leases=2, rate=WRITES_PER_SECOND, reads=0.2)
    async with Lab.start(LabSpec(version="3.5", load=load, directory=scratch)) as lab:
        agent = asyncio.create_task(watch(Settings(access=Access(lab.endpoints), record=whole)))
        await asyncio.sleep(BEFORE_SECONDS)
        injected_at = time.time()
        injected = await lab.fault(fault.kind, fault.target, **fault.options)
        await asyncio.sleep(injected_at + FAULT_SECONDS - time.time())
        agent.cancel()
        await asyncio.gather(agent, return_exceptions=True)
        members = [lab.member(one).member_id for one in injected.members]
    with Recorder(RECORDED / f"{name}.recording", name) as recorder:
        for evaluation in open_recording(whole):
            readings = tuple(r for r in evaluation.readings if r.source is not SourceName.HOST)
            recorder.append(Evaluation(evaluation.now, readings))
    injection = {"at": round(injected_at, 3), "members": members}
    (RECORDED / f"{name}.json").write_text(json.dumps(injection) + "\n")


if __name__ == "__main__":
    for one in sys.argv[1:] or REAL_FAULTS:
        with TemporaryDirectory(dir="/dev/shm") as directory:
            asyncio.run(record(one, Path(directory)))
        sys.stdout.write(f"recorded {one}\n")
