"""Two real agents on real etcd post to one chat."""

import signal
from contextlib import AsyncExitStack

import aiohttp
import pytest
from tests.clients.etcd.servers import free_ports
from tests.deadline import until
from tests.system.e2e.agents import Receiver, configured
from tests.system.e2e.test_on_call import cluster
from tests.system.lab.looks import eventually

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd

ENVIRON = {
    "ETCDSCOPE_TOKEN": "reader",
    "ETCDSCOPE_WRITE_TOKEN": "writer",
    "OTHER_AGENT_SERVICE_HOST": "127.0.0.1",
}


async def call(agent, path, body=None):
    method, headers = "POST" if body else "GET", {"Authorization": "Bearer writer"}
    url = f"{agent.url}/api/v1{path}"
    async with aiohttp.request(method, url, json=body, headers=headers) as response:
        assert response.ok
        return await response.json()


async def has(agent, field):
    async def is_set():
        return (await call(agent, "/pair"))[field]

    await eventually(is_set)


async def test_a_fault_is_posted_once_and_resolved_by_the_survivor(tmp_path):
    chat, config, ports = Receiver(), tmp_path / "etcdscope.toml", free_ports(2)
    async with (
        Lab.start(LabSpec(members=3, network="loopback")) as lab,
        chat.open(),
        AsyncExitStack() as stack,
    ):
        # A busy machine causes incidents of its own.
        config.write_text(
            f"agent.notify-after = '3s'\n{cluster('prod', lab.endpoints)}[receivers.chat]\n"
            f"matchers = 'cause=member-down'\nslack = ['{chat.url}']\n"
        )

        async def start(port, partner):
            flags = ("--config", config, "--data-dir", tmp_path / str(port))
            flags += ("--listen", f"127.0.0.1:{port}", "--partner", f"http://other-agent:{partner}")
            agent = await stack.enter_async_context(configured(*flags, **ENVIRON))
            await agent.judged("ok")
            return agent

        first, second = await start(*ports), await start(*reversed(ports))
        await call(second, "/silences", {"matchers": ["cluster=x"], "seconds": 900, "comment": "x"})
        await has(first, "silences")

        fault = await lab.fault("kill", "m3")
        await has(first, "open_threads")
        await has(second, "open_threads")
        await first.run.end(signal.SIGKILL)
        await lab.heal(fault)
        await until(lambda: "Resolved" in chat.taken[-1]["text"])
        assert await second.run.end() == 0

    start, _end = (one["text"] for one in chat.taken if "Update" not in one["text"])
    assert "m3 is down" in start
