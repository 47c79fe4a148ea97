"""A real outage, reported from the history of an agent that still runs."""

import asyncio

import pytest
from bench.operations import flags_of
from tests.deadline import HANG_S
from tests.e2e.commands import run, running

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd


async def test_an_outage_counts_as_unavailable_and_the_time_before_as_not_observed(tmp_path):
    data = f"--data-dir={tmp_path}"
    async with (
        Lab.start(LabSpec(members=1, network="loopback", quota_bytes=4 << 20)) as lab,
        running("watch", data, *flags_of(lab)) as agent,
        asyncio.timeout(HANG_S),
    ):
        await lab.fault("quota")
        await agent.until(lambda: agent.events("opened", "changed", cause="quota-exhausted"))
        cluster = {}
        while not cluster.get("unavailable_seconds"):
            ran = await run("report", data, "--since=1h", "--json")
            cluster = {} if ran.code else ran.json["clusters"][0]
        postmortem = await run("report", data, "quota-exhausted")

    assert cluster["not_observed_seconds"] > 3000
    assert [database["member"] for database in cluster["databases"]] == ["m1"]
    assert "The cluster refuses writes" in postmortem.out
