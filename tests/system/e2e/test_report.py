"""A real outage, reported from the history of an agent that still runs."""

import pytest
from tests.system.e2e.agents import configured
from tests.system.e2e.commands import assert_pages, run, running
from tests.system.e2e.history import until_sampled

from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd


async def test_an_outage_counts_as_unavailable_and_the_time_before_as_not_observed(tmp_path, exact):
    data = f"--data-dir={tmp_path}"
    async with (
        Lab.start(LabSpec(members=1, network="loopback", quota_bytes=4 << 20)) as lab,
        running("watch", data, *flags_of(lab)) as agent,
    ):
        await lab.fault("quota")
        await agent.until(lambda: agent.events("opened", "changed", cause="quota-exhausted"))
        await until_sampled(tmp_path)
        ran = await run("report", data, "--since=1h", "--json")
        postmortem = await run("report", data, "quota-exhausted")

    assert ran.code == 0, ran.told
    (cluster,) = ran.json["clusters"]
    assert_pages([agent], ["quota-exhausted"], exact=exact)
    assert cluster["unavailable_seconds"] > 0
    assert cluster["not_observed_seconds"] > 3000
    assert [database["member"] for database in cluster["databases"]] == ["m1"]
    assert "The cluster refuses writes" in postmortem.out


@pytest.mark.nightly
async def test_commands_find_an_agent_by_its_address_or_its_file(tmp_path):
    data, config = tmp_path / "data", tmp_path / "etcdscope.toml"
    tokens = {"ETCDSCOPE_TOKEN": "reader", "ETCDSCOPE_WRITE_TOKEN": "writer"}
    async with (
        Lab.start(LabSpec(members=1, network="loopback", quota_bytes=4 << 20)) as lab,
        configured("--data-dir", data, *flags_of(lab), **tokens) as agent,
    ):
        address = agent.url.removeprefix("http://")
        config.write_text(
            f"[agent]\nlisten = '{address}'\ntoken = 'reader'\nwrite-token = 'writer'"
        )
        await lab.fault("quota")
        await agent.run.until(
            lambda: agent.run.events("opened", "changed", cause="quota-exhausted")
        )
        await until_sampled(data)
        checked = await run("--agent", address, "check", ETCDSCOPE_TOKEN="reader")
        postmortem = await run("report", "quota-exhausted", "--config", config)
        silenced = await run("silence", "add", "quota-exhausted", "-c", "known", "--config", config)

    assert (checked.code, postmortem.code, silenced.code) == (2, 0, 0), postmortem.err
    assert "The cluster refuses writes" in checked.out
    assert "# Incident report: quota-exhausted" in postmortem.out
