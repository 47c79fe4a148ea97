"""Leaves healthy clusters under a real API server to an agent, which must send no message.

    python -m tests.series.quiet 3.6 3.7 3.6+3.7

Afterwards `check` must say "Healthy", and `ok-to-stop` must approve each member. The clusters run
side by side, and their agents' logs and recordings stay in build/quiet/. Exit code 1: one failed.
"""

import argparse
import asyncio
import shutil
import sys
from pathlib import Path

from bench.beside_prometheus.run import say
from bench.faults.overlap.trial import memory_directory
from bench.impact.agent import command, serving
from bench.impact.trial import Stand, grant_rights

from etcdscope_lab.access import flags_of
from etcdscope_lab.control_plane.plane import ControlPlane, Layout

KEPT = Path(__file__).parents[2] / "build" / "quiet"


async def complaints_about(cluster, seconds):
    series, folder = cluster.split("+"), KEPT / cluster
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    layout = Layout(servers=1, shared=True, external=True)
    async with ControlPlane.start(
        3, series[0], layout=layout, directory=memory_directory()
    ) as plane:
        lab = plane.lab
        await grant_rights(plane)
        for member in lab.members[1:] if len(series) > 1 else ():
            await lab.restart_member(member.name, version=series[-1])
        await plane.ready()
        async with serving(folder, await Stand(plane, []).agent_flags()) as agent:
            say(f"{cluster}: watching etcd {', '.join(member.version for member in lab.members)}")
            await asyncio.sleep(seconds)
            complaints = [f"The chat got: {message}" for message in agent.chat]
        flags = flags_of(lab, lab.endpoints[0])
        code, output = await command("check", *flags)
        complaints += [] if code == 0 and "Healthy" in output else [f"check: {output}"]
        for member in lab.members:
            code, output = await command("ok-to-stop", member.name, *flags)
            complaints += [f"ok-to-stop {member.name}: {output}"] if code else []
    say("\n".join((f"{cluster}: {'FAILED' if complaints else 'passed'}", *complaints)))
    return complaints


async def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("clusters", nargs="+", help="such as 3.7, or 3.6+3.7 for a mixed one")
    parser.add_argument("--minutes", type=float, default=30.0)
    options = parser.parse_args()
    runs = (complaints_about(one, 60 * options.minutes) for one in options.clusters)
    return int(any(await asyncio.gather(*runs)))


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
