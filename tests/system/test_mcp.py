import asyncio
import re
import sys
from contextlib import asynccontextmanager

import pytest
from mcp import Client, StdioServerParameters
from tests.deadline import HANG_S
from tests.test_mcp import call, in_process

from etcdscope.agent.wiring.settings import Settings
from etcdscope.app.live import serve
from etcdscope.clients.etcd.settings import Access
from etcdscope_lab.cluster import Lab, LabSpec


def started(*arguments, **variables):
    command = ["-m", "etcdscope", "mcp", *arguments]
    return Client(StdioServerParameters(command=sys.executable, args=command, env=variables))


@asynccontextmanager
async def agent_of(lab, data_dir):
    settings = Settings(
        access=Access(tuple(lab.endpoints)), listen="127.0.0.1:0", token="t0ken", data_dir=data_dir
    )
    address, events = asyncio.Future(), asyncio.Queue()

    def publish(new, _state):
        for event in new:
            events.put_nowait(event)

    async def until(holds):
        async with asyncio.timeout(HANG_S):
            while not holds(await events.get()):
                pass

    async with asyncio.TaskGroup() as group:
        serving = group.create_task(serve(settings, lambda _: publish, address.set_result))
        yield (await address).url.rstrip("/"), until
        serving.cancel()


@pytest.mark.etcd
async def test_two_calls_give_the_cause_evidence_and_steps_of_a_real_fault(tmp_path):
    async with Lab.start(LabSpec(version="3.5")) as lab, agent_of(lab, tmp_path) as (url, until):
        await until(lambda event: event.verdict and event.verdict.level.value == "ok")
        await lab.fault("kill", "m2")
        await until(lambda event: event.incident and event.incident.cause == "member-down")
        async with started("--agent", url, ETCDSCOPE_TOKEN="t0ken") as client:
            name = (await call(client, "list_clusters")).splitlines()[1].split()[0]
            checked = await call(client, "check_cluster", cluster=name)
            [incident] = re.findall(r"member-down/\S+", await call(client, "list_incidents"))
            story = await call(client, "get_incident", incident=incident)
            for word in ("last", "member-down"):
                assert incident in await call(client, "get_incident", incident=word)
            for word in ("quorum-lost", "no/such/id"):
                refusal = await call(client, "get_incident", incident=word, fails=True)
                assert "list_incidents" in refusal
        async with started("--endpoints", lab.endpoints[0]) as client:
            direct = await call(client, "check_cluster")
        async with in_process(url) as client:
            assert "token" in await call(client, "list_clusters", fails=True)

    for answer in (checked, story, direct):
        assert re.search(r"Cause: member-down.*\nEvidence: .*m2.*\nSteps:\n1\. ", answer, re.DOTALL)
    assert "Timeline:\n2" in story
