"""Testing the receivers of a running agent: who may do it, and what it leaves behind."""

import asyncio
import json
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import asynccontextmanager

import aiohttp
import pytest
from aiohttp import web
from tests.agent.sinks.fakes import AT, FakeClock, incident, opened, receiving
from tests.agent.sinks.receivers.test_on_call import to_pagerduty
from tests.agent.sinks.services import pagerduty
from tests.agent.sinks.test_paging import emptied
from tests.deadline import HANG_S, until

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.receivers.alertmanager import AlertmanagerOptions
from etcdscope.agent.sinks.receivers.heartbeat import HeartbeatOptions
from etcdscope.agent.sinks.receivers.slack import SlackOptions
from etcdscope.cli import main
from etcdscope.runtime.clock import SystemClock
from etcdscope.ui.federation.server import serving_agents
from etcdscope.ui.web.control import AgentControl
from etcdscope.ui.web.server import serving

WRITER = {"Authorization": "Bearer write"}


@asynccontextmanager
async def agent(*options, token="", write_token="write"):
    outbox = Outbox([queue for one in options for queue in one.queues(FakeClock())], SystemClock())
    outbox.router.external_url = "https://example.com/etcd"
    control = AgentControl(write_token, outbox)
    async with serving("127.0.0.1:0", token, [], lambda: AT, control=control) as server:
        yield server.url, outbox
    for delivery in outbox.deliveries:
        await delivery.close()


async def call(url, headers=WRITER, **body):
    address = f"{url}/api/v1/receivers/test"
    async with aiohttp.request("POST", address, json=body, headers=headers) as response:
        return response.status, await response.json()


@pytest.mark.parametrize(
    ("token", "write_token", "headers", "status"),
    [
        ("", "", {}, 403),
        ("", "write", {}, 403),
        ("", "write", WRITER, 200),
        ("", "write", WRITER | {"Content-Type": "text/plain"}, 415),
        ("read", "", {"Authorization": "Bearer read"}, 403),
        ("read", "write", {"Authorization": "Bearer read"}, 403),
        ("read", "write", {"Authorization": "Bearer write"}, 200),
    ],
)
async def test_only_who_may_silence_may_send_a_test(token, write_token, headers, status):
    async with (
        pagerduty() as service,
        agent(to_pagerduty(service.url), token=token, write_token=write_token) as (url, _),
    ):
        assert (await call(url, headers))[0] == status

    assert (len(service.pages), service.open) == (status == 200, {})


async def test_the_response_has_no_secret_that_the_receiver_repeats():
    path = "/services/T000/XXXsecretXXX"
    async with (
        receiving(answers=[web.Response(status=404, text=f"no {path}")]) as there,
        agent(SlackOptions(slack=(there.url + path,))) as (url, _),
    ):
        _, body = await call(url)

    (reply,) = body["replies"]
    assert (reply["ok"], "404" in reply["reply"]) == (False, True)
    assert "XXXsecretXXX" not in json.dumps(body)


async def test_a_failed_test_is_not_repeated_with_the_real_alerts():
    async with (
        receiving(usual=503) as there,
        agent(AlertmanagerOptions(alertmanager=(there.url,))) as (url, outbox),
    ):
        await call(url)
        there.usual = 200
        for number in (1, 2):
            outbox.put([opened(incident(number))])
            await emptied(outbox)

    alerts = json.loads(there.requests[-1].body)
    assert [alert["labels"]["alertname"] for alert in alerts] == ["wal-fsync-slow"] * 2


async def test_one_test_runs_at_a_time_and_ends_when_its_client_leaves():
    async with pagerduty() as service, agent(to_pagerduty(service.url)) as (url, _):
        first = asyncio.create_task(call(url, seconds=600))
        await until(lambda: service.open)
        assert (await call(url))[0] == 409

        first.cancel()
        await until(lambda: not service.open)

    assert len(service.pages) == 1


@pytest.mark.parametrize(
    ("body", "complaint"),
    [({"name": "slack"}, "The receivers are: pagerduty."), ({"seconds": 601}, "seconds:")],
)
async def test_an_invalid_test_is_refused(body, complaint):
    async with pagerduty() as service, agent(to_pagerduty(service.url)) as (url, _):
        status, response = await call(url, **body)

    assert (status, service.accepted) == (400, [])
    assert complaint in response["error"]


async def test_an_agent_without_receivers_of_its_own_says_so():
    async with (
        agent() as (url, _),
        serving_agents("127.0.0.1:0", "", [], lambda: AT, control=AgentControl("write")) as front,
    ):
        (alone, _), (in_front, response) = await call(url), await call(front.url)

    assert (alone, in_front) == (409, 409)
    assert "each agent behind it" in response["error"]


@pytest.mark.system
def test_the_command_prints_the_replies_of_the_agents_receivers(capsys, monkeypatch):
    monkeypatch.setenv("ETCDSCOPE_WRITE_TOKEN", "write")

    async def run_agent(urls, done):
        async with (
            pagerduty() as service,
            receiving(usual=404) as switch,
            agent(to_pagerduty(service.url), HeartbeatOptions(heartbeat=(switch.url,))) as (url, _),
        ):
            urls.set_result(url)
            await asyncio.wrap_future(done)
        return service

    urls, done = Future(), Future()
    with ThreadPoolExecutor() as pool:
        running = pool.submit(asyncio.run, run_agent(urls, done))
        try:
            command = ["receivers", "test", "--agent", urls.result(HANG_S)]
            codes = [main([*command, *more]) for more in ([], ["pagerduty"], ["--slack", "x"])]
        finally:
            done.set_result(None)

    printed = capsys.readouterr()
    assert codes == [1, 0, 64]
    assert [line.split()[:3] for line in printed.out.splitlines()[:3]] == [
        ["ok", "pagerduty", "start"],
        ["ok", "pagerduty", "end"],
        ["FAILED", "heartbeat", "heartbeat"],
    ]
    assert "--agent uses the agent's own" in printed.err
    assert running.result().accepted[0]["client_url"] == "https://example.com/etcd"
