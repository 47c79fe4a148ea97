"""Many clusters fail together, the chat is slow, and the agent crashes."""

import asyncio
import re
import signal
import time
from collections import Counter
from contextlib import asynccontextmanager

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from tests.deadline import HANG_S, until
from tests.system.e2e.agents import configured
from tests.system.e2e.test_on_call import answers, cluster

from etcdscope.agent.sinks.bursts import WAITS_SECONDS
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.live, pytest.mark.etcd]

# A busy machine causes incidents of its own.
MATCHERS = "cause=~member-down|quorum-lost|cluster-unreachable"


class SlowChat:
    """Accepts one message a second, like Slack, and reads which clusters each one names."""

    def __init__(self):
        self.url, self.messages, self._accepted_at = "", [], float("-inf")
        self.started, self.ended = Counter(), Counter()

    async def answer(self, request):
        body = await request.json()
        if time.monotonic() - self._accepted_at < 1:
            return web.Response(status=429, headers={"Retry-After": "1"})
        self._accepted_at = time.monotonic()
        self.messages.append(f"{body['text']}\n{body['attachments'][0]['text']}")
        self._read(self.messages[-1])
        return web.Response(text="ok")

    def _read(self, text):
        title, *groups = re.split(r"^\d+ ([a-z ]+): ", text, flags=re.MULTILINE)
        groups = groups or ["resolved" if "] Resolved: " in title else "new", title]
        for state, lines in zip(groups[::2], groups[1::2], strict=True):
            names = {*re.findall(r"site-\d+", lines)}
            if state in ("new", "started and resolved"):
                self.started.update(names)
            if state.endswith("resolved"):
                self.ended.update(names)

    @asynccontextmanager
    async def running(self):
        async with RawTestServer(self.answer) as server:
            self.url = str(server.make_url("/hook"))
            yield self


def healthy_clusters(served):
    return {one["cluster_name"] for one in served.run.events("verdict") if one.get("leader")}


async def has_all_clusters(reported, names):
    """Wait longer than usual: on a busy machine the burst lasts, and summaries become rarer."""
    async with asyncio.timeout(HANG_S + max(WAITS_SECONDS)):
        while reported.keys() != names:  # noqa: ASYNC110
            await asyncio.sleep(0.1)


async def crash_during_burst(served):
    """Kill the agent while it holds notifications back for the next summary."""
    await answers(served, "/receivers", lambda body: body["receivers"][0]["pending"] >= 3)
    await served.run.end(signal.SIGKILL)


@pytest.mark.parametrize(
    ("count", "workers"),
    [(12, "1"), (60, "2")],
)
async def test_every_start_and_end_reaches_a_slow_chat_through_crashes(tmp_path, count, workers):
    names = {f"site-{number:02}" for number in range(count)}
    config = tmp_path / "etcdscope.toml"
    flags = ("--config", config, "--data-dir", tmp_path / "data", "--workers", workers)
    runs = []
    async with (
        Lab.start(LabSpec(members=1, network="loopback")) as lab,
        SlowChat().running() as chat,
    ):
        config.write_text(
            "agent.external-url = 'https://etcdscope.example.com'\nagent.notify-after = 0\n"
            + "".join(cluster(name, lab.endpoints) for name in sorted(names))
            + f"[receivers.chat]\nmatchers = '{MATCHERS}'\nslack = ['{chat.url}']\n"
        )
        async with configured(*flags) as served:
            runs.append(served.run)
            await served.run.until(lambda: healthy_clusters(served) == names)
            fault = await lab.fault("kill", "m1")
            await until(lambda: chat.started)
            await crash_during_burst(served)
        assert chat.started.keys() < names

        async with configured(*flags) as served:
            runs.append(served.run)
            await has_all_clusters(chat.started, names)
            assert not chat.ended
            await lab.heal(fault)
            await served.run.until(lambda: served.run.events("closed"))
            await crash_during_burst(served)
        assert chat.ended.keys() < names

        async with configured(*flags) as served:
            runs.append(served.run)
            await has_all_clusters(chat.ended, names)
            assert await served.run.end() == 0

    # A cluster that had not paged before the crash has never answered the next run.
    paged = set()
    for run in runs:
        events = run.events("opened", "changed")
        pages = [e for e in events if e["severity"] != "info" and e["subject"]["kind"] != "self"]
        assert {page["cause"] for page in pages} <= {"member-down", "cluster-unreachable"}
        incidents = {(page["cluster_name"], page["incident"]) for page in pages}
        assert len(incidents) == len({name for name, _ in incidents})
        paged |= {name for name, _ in incidents}
    assert paged == names
    assert len(chat.messages) <= 3 * 5, "five for each run of the agent"
