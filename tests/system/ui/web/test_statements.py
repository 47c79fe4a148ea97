"""What the views say about a real cluster is true, also after the agent has restarted."""

import asyncio
import os
from pathlib import Path

import pytest
from tests.agent.sources.registry.changes.running import load_view
from tests.clients.etcd.servers import free_port
from tests.system.e2e.agents import agent, configured
from tests.system.e2e.commands import run
from tests.system.e2e.test_closing import deleted_keys
from tests.system.e2e.test_on_call import answers
from tests.system.tools.undelete.control_plane import control_plane
from tests.system.ui.web.conftest import DESKTOP, PHONE
from tests.tools.undelete.running import kv

from etcdscope.agent.sources.registry.source import FIRST_SCAN_DELAY_SECONDS
from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [
    pytest.mark.etcd,
    pytest.mark.browser,
    pytest.mark.live,
    pytest.mark.timeout(600),
    pytest.mark.asyncio(loop_scope="session"),
]
OUTAGE_S, QUIET_S = 8, 20
SINGLE = LabSpec(members=1, network="loopback")


async def shown(pages, served, where, name, *texts):
    """Wait for these texts on a laptop and on a phone, and return all text of the laptop."""
    for size in (PHONE, DESKTOP):
        async with pages.at(f"{served.url}/", where, size=size) as look:
            await look.sees(*texts)
            assert await look.sideways() <= 0
            assert await look.barriers() == []
            if folder := os.environ.get("TEST_SCREENSHOTS"):
                await look.page.screenshot(path=Path(folder, f"{name}-{size[0]}.png"))
            text = await look.text()
    return text


async def put(lab, prefix, number, size):
    for name in range(number):
        await kv(lab, "Put", key=b"%s%d" % (prefix, name), value=b"x" * size)


async def test_load_names_the_writers_of_a_real_api_server(pages, tmp_path):
    async with control_plane(tmp_path, {"secrets": "aescbc"}, controllers=False) as plane:
        await plane.until(path := "/api/v1/namespaces/default")
        flags = *flags_of(plane.lab), "--data-dir", tmp_path / "data"
        async with configured(*flags, f"--kubeconfig={plane.kubeconfig}") as served:
            for manager, number in (("runaway-operator", 30), ("helm", 2)):
                for name in range(number):
                    body = {"metadata": {"name": f"{manager}-{name}"}, "data": {"a": "x" * 20_000}}
                    await plane.send("POST", f"{path}/configmaps?fieldManager={manager}", body)

            texts = "30 ConfigMaps in default within", "helm"
            load = await shown(pages, served, "#/c/default/load?last=300", "load-writers", *texts)
            await answers(
                served, "/clusters/default/availability", lambda m: "Kubernetes" in m["services"]
            )

    assert "unknown times" not in load


async def test_keys_without_an_api_server_are_counted_again_and_keep_their_times(pages, tmp_path):
    async with Lab.start(LabSpec(members=3, network="loopback")) as lab:
        endpoints, flags = ",".join(lab.endpoints), ("--data-dir", tmp_path)
        await put(lab, b"/registry/namespaces/", 2, 100)
        await put(lab, b"/app/jobs/", 20, 100_000)
        async with agent(endpoints, *flags) as served:
            await served.judged("ok")
            await shown(pages, served, "#/c/default/load", "load-undated", "unknown times")
            await asyncio.sleep(FIRST_SCAN_DELAY_SECONDS)
            registry = "/clusters/default/registry"
            await answers(served, registry, lambda count: count.get("keys") == 22)

            await put(lab, b"/registry/configmaps/runaway/", 80, 200_000)
            await answers(served, registry, lambda count: "has grown by" in count["headline"])
            where = "#/c/default/registry"
            await shown(pages, served, where, "registry", "Largest resource: configmaps", "runaway")

            await lab.fault("freeze", "m1,m2")
            await served.run.until(lambda: served.run.events("opened", cause="quorum-lost"))
            await asyncio.sleep(OUTAGE_S)
            await lab.heal()
            await served.judged("ok")
            await asyncio.sleep(QUIET_S)
            assert await served.run.end() == 0
        async with agent(endpoints, *flags) as served:
            await served.judged("ok")
            month = await shown(pages, served, "#/c/default/availability", "month", "could not for")
            recent = await load_view(served.url, last=QUIET_S)
            hour = await load_view(served.url, last=3600, namespace="runaway")

    assert "Kubernetes" not in month
    assert recent["writes"] == 0
    assert "80 ConfigMaps in runaway within " in hour["headline"]


async def test_a_failing_receiver_is_no_fault_of_a_cluster(pages, tmp_path):
    async with Lab.start(SINGLE) as lab, Lab.start(SINGLE) as other:
        (config := tmp_path / "etcdscope.toml").write_text(
            f"agent.webhook = ['http://127.0.0.1:{free_port()}/hook']\n"
            f"clusters.a.endpoints = {list(lab.endpoints)}\n"
            "clusters.a.limits.sink-failing.warning = 1\n"
            f"clusters.b.endpoints = {list(other.endpoints)}\n"
        )
        async with configured("--config", config, "--data-dir", tmp_path / "data") as served:
            await answers(served, "/clusters/b", lambda cluster: cluster["level"] == "ok")
            await other.fault("kill", "leader")
            await answers(served, "/clusters/a", lambda cluster: cluster["agent_failures"])

            fleet = await shown(pages, served, "#/", "fleet", "has accepted no alerts")
            await shown(pages, served, "#/c/a", "overview", "Healthy", "has accepted no alerts")

    assert "1 healthy" in fleet
    assert "degraded" not in fleet
    assert "≥" in fleet


async def test_both_lists_give_a_closed_incident_the_same_end_after_a_restart(pages, tmp_path):
    token = {"ETCDSCOPE_WRITE_TOKEN": "write"}
    async with deleted_keys("--data-dir", tmp_path, **token) as (lab, first):
        await run("silence", "close", "keys-deleted", "--agent", first.url, "--comment=ok", **token)
        await first.run.until(lambda: first.run.events("closed", cause="keys-deleted"))
        assert await first.run.end() == 0
        async with agent(lab.endpoints[0], "--data-dir", tmp_path) as served:
            texts = [
                await shown(pages, served, where, name, "closed after")
                for where, name in (("#/incidents", "all"), ("#/c/default/incidents", "own"))
            ]

    assert len({text.partition("closed after")[2].splitlines()[0] for text in texts}) == 1
