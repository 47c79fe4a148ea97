"""What the page costs in Chromium: the first paint, the main thread, and memory over a day.

    python -m bench.page

CPU time is that of the page's main thread, so other work on the machine does not count.
"""

import asyncio
import time
from dataclasses import dataclass

from playwright.async_api import CDPSession, async_playwright
from tests.chromium import chromium
from tests.page import fake_data, stories
from tests.page.conftest import ARGS, OpenPage, Pages
from tests.page.fake_agent import FakeAgent, fleet
from tests.page.test_large import WALL, showing

WATCHED_S = 6.0


@dataclass(frozen=True, slots=True)
class Spent:
    """Of the main thread: CPU seconds a second; and the heap after a collection, in MB."""

    share: float
    heap: float


async def cpu(devtools: CDPSession) -> float:
    """Return the CPU seconds of the main thread so far, whatever else the machine does."""
    found = await devtools.send("Performance.getMetrics")
    values = {one["name"]: one["value"] for one in found["metrics"]}
    spent: float = values["TaskDuration"]
    return spent


async def heap(devtools: CDPSession) -> float:
    await devtools.send("HeapProfiler.collectGarbage")
    used = await devtools.send("Runtime.getHeapUsage")
    return float(used["usedSize"]) / 1e6


async def instruments(look: OpenPage) -> CDPSession:
    devtools = await look.devtools()
    await devtools.send("Performance.enable", {"timeDomain": "threadTicks"})
    return devtools


async def spent(devtools: CDPSession, seconds: float = WATCHED_S) -> Spent:
    before, begin = await cpu(devtools), time.monotonic()
    await asyncio.sleep(seconds)
    share = (await cpu(devtools) - before) / (time.monotonic() - begin)
    return Spent(share, await heap(devtools))


async def first_paint(pages: Pages) -> None:
    agent = FakeAgent({"prod": fake_data.Cluster("prod", time.time())})
    async with agent.open() as url, pages.at(url, "#/c/prod") as look:
        await look.sees("Healthy: 3 of 3 members up")
        painted = await look.page.evaluate(
            "performance.getEntriesByName('first-contentful-paint')[0].startTime"
        )

    print(f"first contentful paint: {painted:.0f} ms")


async def sixty_charts(pages: Pages) -> None:
    agent = FakeAgent({"prod": fake_data.Cluster("prod", time.time())})
    agent.charts = tuple((f"wal-fsync-p99-{i}", "disk", f"Chart {i}", "s", 0.1) for i in range(60))
    async with agent.open() as url, pages.at(url, "#/c/prod", size=WALL) as look:
        await look.page.get_by_role("button", name="58 more").click()
        await look.until("document.querySelectorAll('.uplot').length === 60")
        updating = asyncio.create_task(showing(agent))
        devtools = await instruments(look)
        await asyncio.sleep(1)
        found = await spent(devtools)
        updating.cancel()

    print(f"60 live charts: {found.share:.1%} of a core, {found.heap:.0f} MB")


async def three_hundred_clusters(pages: Pages) -> None:
    agent = FakeAgent(fleet(300))
    async with agent.open() as url, pages.at(url, "#/fleet") as look:
        await look.sees("300 clusters")
        updating = asyncio.create_task(showing(agent))
        devtools = await instruments(look)
        still = await spent(devtools)
        before = await cpu(devtools)
        await look.page.get_by_placeholder("Filter by").press_sequentially("prod eu")
        await look.sees("of 300")
        a_key = (await cpu(devtools) - before) / 7
        updating.cancel()

    print(f"300 clusters: {still.share:.1%} of a core, {a_key * 1000:.0f} ms for a key press")


async def memory_over_a_day(pages: Pages) -> None:
    """A day in steps of ten minutes: incidents come and go, charts move on, roles change."""
    agent = FakeAgent({"prod": fake_data.Cluster("prod", time.time())})
    cluster = agent.clusters["prod"]
    async with agent.open() as url, pages.at(url, None) as look:
        await look.page.clock.install(time=time.time())
        await look.go("#/c/prod")
        await look.sees("Healthy: 3 of 3 members up")
        devtools = await look.devtools()
        marks = []
        for step in range(144):
            cluster.now = time.time() + step * 600
            cluster.term += 1
            cluster.leader = step % 3
            incident = stories.slow_disk(cluster, cluster.now - 60, cluster.now)
            agent.publish("incident", incident | {"key": "prod"}, "prod")
            for _ in range(20):
                agent.show("prod")
            await look.page.clock.fast_forward(600_000)
            if step in (47, 143):
                marks.append(await heap(devtools))
        nodes = await look.page.evaluate("document.querySelectorAll('*').length")

    print(f"heap after 24 h: {marks[-1] / marks[0]:.2f} times that after 8 h; {nodes} elements")


async def main() -> None:
    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=chromium(), args=ARGS)
        for measure in (first_paint, sixty_charts, three_hundred_clusters, memory_over_a_day):
            await measure(Pages(browser))
        await browser.close()


if __name__ == "__main__":
    asyncio.run(main())
