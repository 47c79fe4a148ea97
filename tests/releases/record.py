"""Records what a release writes while a real cluster fails; see docs/contributing/recipes.md.

Usage: python -m tests.releases.record NAME
"""

import asyncio
import json
import lzma
import shutil
import sys
import tarfile
import time
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
from tests.agent.store.test_summaries import run_agent
from tests.agent.store.weeks import DAY
from tests.directories import own_state_directory
from tests.releases.inventory import documented
from tests.releases.record_pair import observe_as_pair
from tests.releases.specimens import specimens
from tests.releases.test_stored_data import sql
from tests.system.e2e.agents import Receiver, configured

from etcdscope.agent.store.facts import plain
from etcdscope.agent.store.stored_types import STORED_TYPES
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.gateway import encoded

RELEASES = Path(__file__).parents[1] / "recorded" / "releases"
MERGED_AFTER_S = 130  # by then the keys are counted and the flight recorder has merged rows


async def outage(lab, agents):
    await lab.member("m3").kill()
    for agent in agents:
        await agent.run.until(lambda a=agent: a.run.events("opened", cause="member-down"))


async def answers(agent, begin):
    """Return what the API says about the past of the cluster `prod`, by path."""
    span = f"from={begin:.0f}&to={time.time() - 20:.0f}"
    paths = [f"/clusters/prod/{what}?{span}" for what in ("incidents", "ranges", "lanes")]
    incidents = (await agent.ask(paths[0]))["incidents"]
    paths += [f"/clusters/prod/incidents/{one['incident']}" for one in incidents]
    return {path: await agent.ask(path) for path in paths}


async def observe(prod, edge, work, **environ):
    """Run one agent for `prod` and one for both clusters. Their webhook never answers."""
    config = work / "config.toml"
    config.write_text(
        f"[clusters.prod]\nendpoints = {json.dumps(prod.endpoints)}\n"
        f"[clusters.edge]\nendpoints = {json.dumps(edge.endpoints)}\n"
    )
    flags = ("--config", config, "--webhook", Receiver().url)
    single = (*flags, "--cluster", "prod", "--data-dir", work / "single")
    fleet = (*flags, "--data-dir", work / "fleet")
    begin = time.time()
    async with (
        configured(*single, "--record", work / "recording", **environ) as one,
        configured(*fleet, **environ) as both,
    ):
        await one.judged("ok")
        await asyncio.sleep(15)
        await outage(prod, (one, both))
        await asyncio.sleep(10)
        await prod.start_member("m3")
        await one.run.until(lambda: one.run.events("closed", cause="member-down"))
        await asyncio.sleep(begin + MERGED_AFTER_S - time.time())
        await one.run.end()
        await both.run.end()
    # A start merges the samples into chunks. This second outage stays open.
    async with configured(*single, **environ) as one, configured(*fleet, **environ) as both:
        await one.judged("ok")
        await asyncio.sleep(10)
        await outage(prod, (one, both))
        (work / "metrics.txt").write_text((await one.get("/metrics"))[1])
        for name, agent in (("single", one), ("fleet", both)):
            (work / name / "answers.json").write_text(json.dumps(await answers(agent, begin)))
            await agent.run.end()


def summarize(work):
    """Copy the history of `single`, and age it until only its hourly summaries have values."""
    aged = shutil.copytree(work / "single", work / "aged")
    sql(aged, "DELETE FROM flight_fresh")  # a start would add samples from the last readings
    run_agent(aged, time.time() + 40 * DAY)


def pack(work, name):
    with tarfile.open(RELEASES / f"{name}.tar.xz", "x:xz") as archive:
        for path in sorted(work.rglob("*")):
            if path.is_file() and path.name != "lock":
                archive.add(path, path.relative_to(work))


def describe(work):
    values = [plain(value) for value in specimens(STORED_TYPES.values())]
    (work / "values.msgpack").write_bytes(msgspec.msgpack.encode(values))


def record_interfaces(name):
    with lzma.open(RELEASES / f"{name}.interfaces.xz", "xt") as file:
        file.writelines(f"{line}\n" for line in sorted(documented()))


async def add_pods(lab):
    for name in (b"namespaces/default", *(b"pods/default/web-%d" % n for n in range(20))):
        key = encoded(b"/registry/" + name)
        await lab.gateway.call(lab.endpoints[0], "kv/put", key=key, value=encoded(b"object"))


async def main(name):
    async with (
        Lab.start(LabSpec(network="loopback")) as prod,
        Lab.start(LabSpec(network="loopback", members=1)) as edge,
    ):
        await add_pods(prod)
        with TemporaryDirectory() as work:
            await observe(prod, edge, Path(work))
            await observe_as_pair(prod, Path(work) / "pair")
            summarize(Path(work))
            describe(Path(work))
            pack(Path(work), name)
    record_interfaces(name)


if __name__ == "__main__":
    with own_state_directory():
        asyncio.run(main(sys.argv[1]))
