"""The silence API: who may use it, what it refuses, and several agents behind one."""

from contextlib import AsyncExitStack, asynccontextmanager

import aiohttp
import pytest
from tests.agent.sinks.fakes import AT, FakeClock

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.model.public.reshaping import moment
from etcdscope.ui.federation.agent import RemoteAgent
from etcdscope.ui.federation.server import serving_agents
from etcdscope.ui.web.control import AgentControl
from etcdscope.ui.web.server import serving

NEW = {"matchers": ["cluster=prod"], "seconds": 60, "comment": "work"}
WRITER = {"Authorization": "Bearer write"}


@asynccontextmanager
async def agent(token="", write_token="write"):
    outbox = Outbox([], FakeClock())
    outbox.describe(ClusterLabels("prod", {"team": "db"}))
    control = AgentControl(write_token, outbox)
    async with serving("127.0.0.1:0", token, [], lambda: AT, control=control) as server:
        yield server.url, outbox.router.silences


async def call(url, method="POST", path="", body=NEW, headers=WRITER):
    address, body = f"{url}/api/v1/silences{path}", body if method == "POST" else None
    async with aiohttp.request(method, address, json=body, headers=headers) as response:
        return response.status, await response.json()


@pytest.mark.parametrize(
    ("tokens", "headers", "status"),
    [
        (("", ""), {}, 403),
        (("", ""), {"Authorization": "Bearer "}, 403),
        (("", ""), {"Origin": "http://127.0.0.1:1"}, 403),
        (("", ""), {"Host": "example.com", "Origin": "http://example.com"}, 403),
        (("read", ""), {}, 401),
        (("read", ""), {"Authorization": "Bearer read"}, 403),
        (("read", "write"), {"Authorization": "Bearer read"}, 403),
        (("read", "write"), {"Authorization": "Bearer write"}, 200),
        (("", "write"), {}, 403),
    ],
)
async def test_only_the_write_token_changes_silences(tokens, headers, status):
    async with agent(*tokens) as (url, silences):
        created, _ = await call(url, body=NEW | {"id": "one"}, headers=headers)
        expired, _ = await call(url, "DELETE", "/one", headers=headers)

    assert (created, expired, bool(silences.all())) == (status, status, status == 200)


async def test_the_content_type_of_an_html_form_is_refused():
    async with agent() as (url, _):
        assert (await call(url, headers=WRITER | {"Content-Type": "text/plain"}))[0] == 415


@pytest.mark.parametrize(
    ("changes", "complaint"),
    [
        ({"matchers": ["{}"]}, "must require a value"),
        ({"matchers": ["cluster=~.*"]}, "must require a value"),
        ({"matchers": ["prod"]}, "is not a matcher"),
        ({"matchers": ["a=" + "b" * 5_000]}, "at most 4096"),
        ({"comment": " "}, "needs a comment"),
        ({"seconds": None}, "either seconds or ends_at"),
        ({"seconds": None, "ends_at": AT - 1}, "must end in the future"),
        ({"seconds": None, "ends_at": AT * 1000}, "ends_at:"),
        ({"every": "Sun 22:00-06:00"}, "needs a timezone"),
        ({"every": "", "timezone": "UTC"}, "is not a recurring window"),
        ({"every": "Sun", "timezone": "Europe/Berln"}, "write Europe/Berlin"),
        ({"every": "Mon", "timezone": "UTC"}, "before its first window"),
        ({"timezone": "UTC"}, "Give every as well"),
    ],
)
async def test_an_invalid_silence_is_refused(changes, complaint):
    async with agent() as (url, silences):
        status, body = await call(url, body=NEW | changes)

    assert (status, silences.all()) == (400, [])
    assert complaint in body["error"]


async def test_every_agent_gets_a_silence_and_one_that_does_not_is_named():
    async with AsyncExitStack() as stack:
        agents, stores = [], []
        for name, token in (("a", "write"), ("b", "write"), ("c", "read")):
            url, silences = await stack.enter_async_context(agent("read", "write"))
            agents.append(RemoteAgent(AgentAddress(name, url, token)))
            stores.append(silences)
        front = await stack.enter_async_context(
            serving_agents("127.0.0.1:0", "", agents, lambda: AT, control=AgentControl("write"))
        )

        _, created = await call(front.url)
        assert [len(store.active()) for store in stores] == [1, 1, 0]
        (listed,) = (await call(front.url, "GET"))[1]["silences"]
        await call(front.url, "DELETE", f"/{listed['id']}")

    assert created["failures"] == [
        "c refuses changes. Put its write token into --agents-token-file."
    ]
    assert not any(store.active() for store in stores)


@pytest.mark.parametrize(
    ("matchers", "selects"), [("team=db, member=m1", True), ("cluster=prdo", False)]
)
async def test_a_silence_says_whether_it_selects_any_cluster(matchers, selects):
    async with agent() as (url, _):
        _, body = await call(url, body=NEW | {"matchers": [matchers]})

    assert body["silences"][0]["selects_cluster"] is selects


async def test_a_recurring_silence_is_listed_with_its_next_window():
    recurrence = {"every": "Sun 22:00-06:00", "timezone": "Europe/Berlin"}
    async with agent() as (url, _):
        _, body = await call(url, body=NEW | recurrence | {"seconds": None})

    (one,) = body["silences"]
    assert (one["state"], one["recurrence"]) == ("pending", recurrence | {"until": None})
    assert moment(one["starts_at"]) == "2026-11-22T21:00:00.000Z"
    assert moment(one["ends_at"]) == "2026-11-23T05:00:00.000Z"
