"""A person closes the incident about an intended deletion: a real agent, etcd and chat."""

from contextlib import AsyncExitStack, asynccontextmanager
from itertools import product

import pytest
from tests.agent.sinks.services import any_json
from tests.clients.etcd.servers import free_ports
from tests.deadline import until
from tests.system.e2e.agents import agent, configured
from tests.system.e2e.commands import run
from tests.system.e2e.test_on_call import answers, cluster, sees_members
from tests.system.live.test_deletions import delete, put

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd


async def has_counted_keys(served, name):
    """The traffic figures appear once the metrics, and so the number of keys, were read."""
    await answers(
        served,
        f"/clusters/{name}",
        lambda body: (body["traffic"] or {}).get("watchers") is not None,
    )


@asynccontextmanager
async def deleted_keys(*words, **environ):
    """Yield a lab and its agent, which has reported the deletion of /cache/."""
    async with Lab.start(LabSpec(members=1, network="loopback")) as lab:
        await put(lab, b"/users/", 200)
        await put(lab, b"/cache/", 400)
        async with agent(lab.endpoints[0], "--scrape-interval", "1s", *words, **environ) as served:
            await has_counted_keys(served, "default")
            await delete(lab, b"/cache/")
            await served.run.until(lambda: served.run.events("opened", cause="keys-deleted"))
            yield lab, served


async def test_an_intended_deletion_is_closed_and_the_next_one_alerts(tmp_path):
    token = {"ETCDSCOPE_WRITE_TOKEN": "write"}
    async with (
        any_json() as chat,
        deleted_keys("--slack", chat.url, "--data-dir", tmp_path, **token) as (lab, served),
    ):
        flags = ("--agent", served.url, "--comment", "old cache", "--author", "ana")
        await until(lambda: chat.accepted)

        refused = await run("silence", "close", "keys-deleted", *flags)
        closed = await run("silence", "close", "keys-deleted", *flags, **token)
        await until(lambda: len(chat.accepted) == 2)
        await delete(lab, b"/users/")
        await until(lambda: len(chat.accepted) == 3)

        await lab.fault("kill", "leader")
        await served.run.until(lambda: served.run.events("opened", cause="member-down"))
        present = await run("silence", "close", "member-down", *flags, **token)

    assert (bool(refused.code), "write token" in refused.err) == (True, True)
    assert (closed.code, "by ana: old cache" in closed.out) == (0, True)
    assert (bool(present.code), "silence add" in present.err) == (True, True)
    first, end, second = map(str, chat.accepted[:3])
    assert "400 of 600 keys" in first
    assert "Closed as intended by ana: old cache" in end
    assert "200 of 200 keys" in second
    assert "Closed as intended by ana" in (await run("replay", "--data-dir", tmp_path)).out


@pytest.mark.live
async def test_a_closure_reaches_the_workers_of_the_partner_and_only_its_cluster(tmp_path):
    config, ports = tmp_path / "etcdscope.toml", free_ports(2)
    async with Lab.start(LabSpec(members=1, network="loopback")) as lab, AsyncExitStack() as stack:
        await put(lab, b"/cache/", 400)
        often = "scrape-interval = '1s'\n"
        config.write_text("".join(cluster(name, lab.endpoints) + often for name in ("a", "b")))
        agents = []
        for port, partner in (ports, ports[::-1]):
            flags = ("--config", config, "--workers", "2", "--listen", f"127.0.0.1:{port}")
            partnered = configured(*flags, "--partner", f"http://127.0.0.1:{partner}")
            agents.append(await stack.enter_async_context(partnered))
        for served, name in product(agents, "ab"):
            await sees_members(served, 2)
            await has_counted_keys(served, name)
        await delete(lab, b"/cache/")
        for served in agents:
            await answers(served, "/incidents?state=open", lambda body: deleted_in(body) == "ab")

        flags = ("--agent", agents[0].url, "--cluster", "b", "--comment", "old cache")
        assert (await run("silence", "close", "keys-deleted", *flags)).code == 0

        for served in agents:
            await answers(served, "/incidents?state=open", lambda body: deleted_in(body) == "a")


def deleted_in(listed):
    return "".join(sorted(i["key"] for i in listed["incidents"] if i["cause"] == "keys-deleted"))
