"""A storm of logins, at etcd's default cost of a password hash."""

import asyncio
from contextlib import suppress

import aiohttp
import pytest
from tests.system.live.watched import watching
from tests.versions import SERIES

from etcdscope_lab.cluster import LabSpec

pytestmark = [pytest.mark.etcd, pytest.mark.live, pytest.mark.alone]

CLIENTS = 48
LOGIN = {"name": "app", "password": "secret"}


async def keep_logging_in(session, url):
    while True:
        with suppress(aiohttp.ClientError, TimeoutError):
            async with asyncio.timeout(5), session.post(url, json=LOGIN) as response:
                await response.read()


async def test_logins_are_named_as_what_the_member_spends_its_cpu_on():
    async with watching(LabSpec(1, SERIES, "loopback", auth=True)) as watched:
        lab = watched.lab
        await lab.fault("flags", "all", say="--bcrypt-cost=10")
        await lab.call("auth/user/add", **LOGIN)
        url = f"{lab.members[0].gateway_url}/v3/auth/authenticate"

        def is_named():
            return any("logins a second" in one.summary for one in watched.serious)

        async with aiohttp.ClientSession() as session, asyncio.TaskGroup() as group:
            clients = [group.create_task(keep_logging_in(session, url)) for _ in range(CLIENTS)]
            await watched.until(is_named)
            incidents = watched.serious
            for client in clients:
                client.cancel()

        starved = [one for one in incidents if one.cause == "cpu-starved"]
        assert starved, [one.summary for one in incidents]
        assert "logins a second" in starved[0].summary
        assert any("reuse their token" in step.say for step in starved[0].runbook)
