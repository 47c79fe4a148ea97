"""A person closes the incident about an intended deletion: a real agent, etcd and chat."""

from contextlib import asynccontextmanager

import pytest
from tests.deadline import until
from tests.e2e.agents import agent
from tests.e2e.commands import run
from tests.e2e.test_on_call import answers
from tests.live.test_deletions import delete, put
from tests.sinks.services import any_json

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd


@asynccontextmanager
async def deleted_keys(*words, **environ):
    """Yield a lab and its agent, which has reported the deletion of /cache/."""
    async with Lab.start(LabSpec(members=1, network="loopback")) as lab:
        await put(lab, b"/users/", 200)
        await put(lab, b"/cache/", 400)
        async with agent(lab.endpoints[0], "--scrape-interval", "1s", *words, **environ) as served:
            # The traffic figures appear once the metrics, and so the number of keys, were read.
            await answers(
                served,
                "/clusters/default",
                lambda body: (body["traffic"] or {}).get("watchers") is not None,
            )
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
