"""The page with many charts, clusters and incidents."""

import asyncio
import time

import pytest
from tests.deadline import HANG_S
from tests.system.ui.web import fake_data, stories
from tests.system.ui.web.fake_agent import FakeAgent, fleet

from etcdscope.ui.web import assets

pytestmark = pytest.mark.browser
in_browser = pytest.mark.asyncio(loop_scope="session")

# A tall window, so that no chart is out of sight and thereby at rest.
WALL = (1280, 8000)
PICTURES = "[...document.querySelectorAll('.uplot canvas')].map(one => one.toDataURL())"


async def showing(agent: FakeAgent) -> None:
    """Tell how every cluster stands, once a second."""
    while True:
        for key, cluster in agent.clusters.items():
            cluster.now = time.time()
            agent.show(key)
        await asyncio.sleep(1)


def test_all_files_together_are_small() -> None:
    files = assets.read().values()
    packed = sum(len(one.compressed or one.body) for one in files if one.type != "text/plain")

    assert packed <= 350_000


@in_browser
async def test_all_of_sixty_live_charts_are_redrawn(pages):
    agent = FakeAgent({"prod": fake_data.Cluster("prod", time.time())})
    agent.charts = tuple((f"wal-fsync-p99-{i}", "disk", f"Chart {i}", "s", 0.1) for i in range(60))
    async with agent.open() as url, pages.at(url, "#/c/prod", size=WALL) as look:
        await look.page.get_by_role("button", name="58 more").click()
        await look.until("document.querySelectorAll('.uplot').length === 60")
        updating = asyncio.create_task(showing(agent))
        before = await look.page.evaluate(PICTURES)
        async with asyncio.timeout(HANG_S):
            while {*before} & {*(after := await look.page.evaluate(PICTURES))}:  # noqa: ASYNC110
                await asyncio.sleep(2)
        updating.cancel()

    assert len(before) == len(after) == 60


@in_browser
async def test_three_hundred_clusters_can_be_filtered_while_they_change(pages):
    agent = FakeAgent(fleet(300))
    async with agent.open() as url, pages.at(url, "#/fleet") as look:
        await look.sees("300 clusters")
        updating = asyncio.create_task(showing(agent))
        await look.page.get_by_placeholder("Filter by").press_sequentially("prod eu")
        await look.sees("of 300")
        updating.cancel()


@in_browser
async def test_the_incidents_of_a_day_do_not_pile_up_in_the_document(pages):
    agent = FakeAgent({"prod": fake_data.Cluster("prod", time.time())})
    cluster = agent.clusters["prod"]
    async with agent.open() as url, pages.at(url, None) as look:
        await look.page.clock.install(time=time.time())
        await look.go("#/c/prod")
        await look.sees("Healthy: 3 of 3 members up")
        for step in range(144):
            cluster.now = time.time() + step * 600
            cluster.term += 1
            cluster.leader = step % 3
            incident = stories.slow_disk(cluster, cluster.now - 60, cluster.now)
            agent.publish("incident", incident | {"key": "prod"}, "prod")
            agent.show("prod")
            if step % 12 == 11:
                await look.page.clock.fast_forward(12 * 600_000)

        assert await look.page.evaluate("document.querySelectorAll('*').length") <= 6_000
