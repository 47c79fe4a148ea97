"""The Load view of a real agent that was started without options."""

import asyncio
import os
from pathlib import Path

import pytest
from tests.agent.sources.registry.changes.running import agent, load_view
from tests.deadline import HANG_S
from tests.system.ui.web.conftest import PHONE
from tests.tools.undelete.running import delete_prefix, kv

from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.runaway import rewrite_configmaps

pytestmark = [
    pytest.mark.etcd,
    pytest.mark.browser,
    pytest.mark.slow,
    pytest.mark.asyncio(loop_scope="session"),
]


async def test_the_view_names_the_writer_and_shows_what_changed_in_a_minute(pages):
    async with (
        Lab.start(LabSpec(members=1, network="loopback")) as lab,
        agent(f"--endpoints={lab.endpoints[0]}") as (_, url),
        asyncio.TaskGroup() as group,
    ):
        operator = group.create_task(rewrite_configmaps(lab))
        async with asyncio.timeout(HANG_S):
            while (await load_view(url))["writes"] < 10:
                pass
        for number in range(12):
            await kv(lab, "Put", key=b"/app/<b>jobs/%d" % number, value=b"job")
        before = await delete_prefix(lab, b"/app/")

        for size in ((1440, 900), PHONE):
            async with pages.at(f"{url}/", "#/c/default/load", size=size) as look:
                page = look.page
                await look.sees("5 ConfigMaps in team-3", "12 keys under /app/<b>jobs/")
                await look.sees(f"--from-revision {before}")
                assert (await page.locator("h1").inner_text()).startswith("runaway-operator rew")
                assert await look.sideways() <= 0
                assert await look.barriers() == []
                if folder := os.environ.get("TEST_SCREENSHOTS"):
                    await page.screenshot(path=Path(folder, f"load-{size[0]}.png"), full_page=True)

                await page.get_by_label("Key prefix").fill("/app/")
                await look.sees("An unknown client")
                assert "runaway-operator" not in await look.text()

                await page.get_by_role("region", name="Minutes").get_by_role("link").first.click()
                await page.get_by_role("region", name="Minutes").wait_for(state="detached")
                await look.sees("12 keys under /app/<b>jobs/")
        operator.cancel()
