"""The figures of the month beside a client's own log. With ``-s`` it prints both."""

import asyncio
import time
from contextlib import asynccontextmanager, suppress
from itertools import pairwise

import pytest
from bench.faults.overlap.clients import keep_writing
from prometheus_client.parser import text_string_to_metric_families
from tests.system.e2e.agents import configured
from tests.system.e2e.commands import run

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.etcd, pytest.mark.live, pytest.mark.timeout(600)]
TOLERANCE_S = 3.0
# Healthy members complete nine writes a second.
PAUSE_S = 0.8
QUIET_S = 20.0


@asynccontextmanager
async def writing(lab):
    writes = []
    task = asyncio.create_task(keep_writing(lab, writes))
    try:
        yield writes
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


async def suffer(lab, fault, members, seconds):
    """Return the time from the fault until the cluster has been quiet again."""
    began = time.time()
    await lab.fault(fault, members)
    await asyncio.sleep(seconds)
    await lab.heal()
    await asyncio.sleep(QUIET_S)
    return f"{fault} {members}", began, time.time()


def without_writes(writes, began, until):
    completed = sorted(one.sent + one.seconds for one in writes if one.seconds is not None)
    pauses = (later - earlier for earlier, later in pairwise(completed) if began < later < until)
    return sum(seconds for seconds in pauses if seconds >= PAUSE_S)


async def test_the_month_has_each_outage_of_a_client_and_the_restart_of_the_agent(tmp_path):
    async with Lab.start(LabSpec(members=3, network="loopback")) as lab, writing(lab) as writes:
        endpoints = ",".join(member.client_url for member in lab.members)
        flags = "--endpoints", endpoints, "--data-dir", tmp_path, "--availability-target", "99.95"
        async with configured(*flags) as first:
            await first.judged("ok")
            await asyncio.sleep(QUIET_S)
            faults = [
                await suffer(lab, "kill", "leader", 10),
                await suffer(lab, "kill", "m1,m2", 20),
            ]
            stopped_at = time.time()
            assert await first.run.end() == 0
        await asyncio.sleep(15)
        async with configured(*flags) as second:
            await second.run.until(lambda: second.run.events("verdict"))
            back_at = time.time()
            await second.judged("ok")
            await asyncio.sleep(QUIET_S)
            faults += [
                await suffer(lab, "freeze", "leader", 10),
                await suffer(lab, "freeze", "m2,m3", 15),
            ]
            await asyncio.sleep(60)  # until the counters have settled
            month = await second.ask("/clusters/default/availability")
            _, metrics, _ = await second.get("/metrics")
    period = f"--since={month['since']}", f"--until={month['until']}"
    (reported,) = (await run("report", "--data-dir", tmp_path, "--json", *period)).json["clusters"]

    outages = [one for one in month["costs"] if one["is_outage"]]
    recorded = []
    for name, began, until in faults:
        own = [one for one in outages if began - TOLERANCE_S < one["began"] < until - TOLERANCE_S]
        recorded.append(sum(one["seconds"] for one in own))
        logged = without_writes(writes, began, until)
        print(f"{name}: client {logged:.1f} s, month {recorded[-1]:.1f} s")  # noqa: T201
        assert recorded[-1] == pytest.approx(logged, abs=TOLERANCE_S), name
    (gap,) = [one for one in month["gaps"] if one["began"] > faults[0][1]]
    missed = gap["until"] - gap["began"]
    print(f"no agent for {back_at - stopped_at:.1f} s, not observed for {missed:.1f} s")  # noqa: T201
    # A steady cluster is evaluated every 15 s, and the record ends with the last evaluation.
    assert stopped_at - 15 - TOLERANCE_S < gap["began"] < stopped_at + TOLERANCE_S
    assert gap["until"] == pytest.approx(back_at, abs=TOLERANCE_S)
    etcd = month["services"]["etcd"]
    print(f"slow or stalled for {etcd['slow_seconds']:.1f} s")  # noqa: T201
    assert etcd["unavailable_seconds"] == pytest.approx(sum(recorded), abs=0.01)
    assert [one["cause"] for one in outages if one["seconds"] > 10] == ["quorum-lost"] * 2
    assert month["changes"] == []
    for figure in ("available_seconds", "unavailable_seconds", "not_observed_seconds"):
        assert reported[figure] == pytest.approx(etcd[figure], abs=0.01)
    assert reported["allowance"] == pytest.approx(month["allowance"], abs=0.01)
    families = {one.name: one.samples for one in text_string_to_metric_families(metrics)}
    counted = {one.labels["state"]: one.value for one in families["etcdscope_service_seconds"]}
    assert counted["unavailable"] == pytest.approx(sum(recorded[2:]), abs=0.01)
    assert counted["not_observed"] == pytest.approx(missed, abs=0.01)


async def test_workers_give_the_month_and_the_target_of_each_cluster(tmp_path):
    config = tmp_path / "etcdscope.toml"
    async with Lab.start(LabSpec(members=1, network="loopback")) as lab:
        config.write_text(
            f"defaults.endpoints = ['{lab.members[0].client_url}']\n"
            "clusters.a.availability-target = 99.9\nclusters.b.availability-target = 99.99\n"
        )
        flags = "--config", config, "--workers", "2", "--data-dir", tmp_path / "data"
        async with configured(*flags) as agent, asyncio.timeout(120):
            allowances = {}
            while len(allowances) < 2:
                await asyncio.sleep(1)
                rows = (await agent.ask("/availability"))["clusters"]
                allowances = {one["key"]: one["allowance"] for one in rows if one["allowance"]}
            month = await agent.ask("/clusters/b/availability")
            _, metrics, _ = await agent.get("/metrics")

    assert {key: one["target"] for key, one in allowances.items()} == {"a": 0.999, "b": 0.9999}
    assert month["allowance"]["target"] == 0.9999
    assert 'etcdscope_availability_target_ratio{cluster="a"} 0.999\n' in metrics
