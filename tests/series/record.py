"""Records an agent beside real clusters of one series, and of it mixed with the one before.

    python -m tests.series.record 3.7                       # "3.7" and "3.6+3.7", in each situation
    python -m tests.series.record 3.6+3.7 --only killed     # one of them

It needs root, and the etcd of both series on PATH. Each recording lasts a fixed time, whatever
the agent says. `pytest tests/series` then replays them.
"""

import argparse
import asyncio
import json
import os
import shutil
import sys
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from bench.beside_prometheus.rows import HOSTED_MEMBER
from bench.beside_prometheus.run import say
from bench.faults.overlap.trial import OWN_PROCESSES, memory_directory, stop_group
from bench.impact.trial import stand_of
from bench.monitors import ETCDSCOPE
from tests.deadline import until
from tests.series.situations import RECORDED, SITUATIONS, series_before, situations_of, upgrade_to

from etcdscope_lab.children import spawn
from etcdscope_lab.cluster import Lab, LabError, LabSpec, LoadSpec
from etcdscope_lab.faults.neighbours import beside

# By then the agent has measured the links, and polls at its usual pace.
WARM_SECONDS = 22.0


@asynccontextmanager
async def cluster_for(row, members, oldest, newest):
    """Yield the lab and the agent's flags. The newest series has the smallest majority."""
    settings = {"directory": memory_directory(), "quota_bytes": row.quota_bytes}
    async with AsyncExitStack() as stack:
        if row.setting == "kubernetes":
            stand = await stack.enter_async_context(stand_of(3, etcd=oldest, **settings))
            lab, flags = stand.plane.lab, await stand.agent_flags()
        else:
            spec = LabSpec(members, oldest, network="namespaces", **settings)
            lab = await stack.enter_async_context(Lab.start(spec))
            flags = ["--endpoints", ",".join(lab.endpoints)]
            await lab.network.arm()
        for member in lab.members[members // 2 :] if newest != oldest else ():
            await lab.restart_member(member.name, version=newest)
        if row.setting == "kubernetes":
            await stand.plane.ready()
        else:
            await lab.start_load(LoadSpec(rate=row.rate, reads=0.2, workers=2, watches=3, leases=1))
        if row.prepare:
            await row.prepare(lab)
        yield lab, flags


async def record(cluster, name, scratch):
    situation, series = SITUATIONS[name], cluster.split("+")
    row, oldest, newest = situation.row, series[0], series[-1]
    if row is None:
        row = upgrade_to(newest)
        oldest = newest = series_before(newest)
    recording = scratch / f"{name}.recording"
    async with cluster_for(row, situation.members, oldest, newest) as (lab, flags):
        prefix = beside(lab, HOSTED_MEMBER) if row.setting == "host" else OWN_PROCESSES
        argv = (*prefix, ETCDSCOPE, "watch", *flags, "--record", str(recording))
        agent = await spawn(argv, lab_id=lab.lab_id, log=scratch / "agent.log")
        try:
            await until(lambda: recording.exists() or agent.returncode is not None)
            await asyncio.sleep(WARM_SECONDS)
            onset = await row.begin(lab)
            await asyncio.sleep(situation.seconds)
            if agent.returncode is not None:
                raise LabError((scratch / "agent.log").read_text())
        finally:
            await stop_group(agent)
        truth = {
            "at": round(onset.at, 3),
            "faulty": [lab.member(one).member_id for one in onset.members],
            "versions": [member.version for member in lab.members],
        }
    folder = RECORDED / cluster
    folder.mkdir(parents=True, exist_ok=True)
    shutil.move(recording, folder / recording.name)
    (folder / f"{name}.json").write_text(json.dumps(truth) + "\n")


async def record_all(wanted, lanes):
    """Return whether each was recorded."""
    turn = asyncio.Semaphore(lanes)

    async def one(cluster, name):
        async with turn:
            with TemporaryDirectory() as scratch:
                try:
                    await record(cluster, name, Path(scratch))
                except LabError as error:
                    say(f"{cluster} {name}: FAILED: {error}")
                    return False
            say(f"{cluster} {name}: recorded")
            return True

    return all(await asyncio.gather(*(one(*pair) for pair in wanted)))


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("series", help='such as 3.7, or "3.6+3.7" for only the mixed cluster')
    parser.add_argument(
        "--only",
        nargs="+",
        choices=SITUATIONS,
        default=SITUATIONS,
        help="record only these, on only that cluster",
    )
    parser.add_argument("--lanes", type=int, default=3, help="clusters that run side by side")
    options = parser.parse_args()
    series = options.series
    is_one = "+" in series or options.only is not SITUATIONS
    clusters = [series] if is_one else [series, f"{series_before(series)}+{series}"]
    wanted = [
        (one, name) for one in clusters for name in situations_of(one) if name in options.only
    ]
    os.environ["GOMAXPROCS"] = "1"  # idle threads of the members would spin
    return 0 if asyncio.run(record_all(wanted, options.lanes)) else 1


if __name__ == "__main__":
    sys.exit(main())
