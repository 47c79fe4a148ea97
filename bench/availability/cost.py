"""The Availability view with 13 months of history: ``python -m bench.availability.cost``.

Two histories have the same story, one with 30 days of samples and one with a single day. Their
requests take turns, so that the machine's speed cancels out. It needs Chromium.
An optional argument is a directory that keeps both histories for the next run.
"""

import asyncio
import os
import shutil
import sys
import tempfile
import time
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from statistics import median

import aiohttp
from playwright.async_api import async_playwright
from tests.chromium import chromium

from bench.availability.history import CLUSTER_NAME, served, write_story
from bench.availability.story import DAY, troubled_year
from etcdscope.agent.store.chunks import LENGTH
from etcdscope.agent.store.database import FILE, open_for_writing, rows

# The end of the month, so that all samples are in it.
NOW = datetime(2026, 12, 31, 23, 0, tzinfo=UTC).timestamp()
REQUESTS, PAGE_LOADS = 15, 7
TABLES = ("disruption", "observed", "cause", "setup")


def without_older_samples(source: Path, copy: Path) -> None:
    shutil.copytree(source, copy)
    with closing(open_for_writing(copy / FILE)) as file:
        file.execute("DELETE FROM sample WHERE chunk < ?", (int(NOW // DAY) * 24,))
        file.execute("VACUUM")


def describe(directory: Path) -> str:
    """The size of the tables is what the file loses without them."""
    path = directory / FILE
    with closing(open_for_writing(path)) as file:
        [(chunks, disruptions)] = rows(
            file, "SELECT (SELECT count(*) FROM sample), (SELECT count(*) FROM disruption)"
        )
        file.execute("BEGIN")
        free = file.pragma("freelist_count")
        for table in TABLES:
            file.execute(f"DROP TABLE {table}")
        size = (file.pragma("freelist_count") - free) * file.pragma("page_size")
        file.execute("ROLLBACK")
    return (
        f"{chunks * LENGTH / 1e6:.1f} million samples; {disruptions} disruptions with their causes"
        f" and setups take {size / 1e6:.1f} MB of {path.stat().st_size / 1e6:.1f} MB"
    )


async def cpu_of_requests(urls: list[str]) -> list[float]:
    """Return the median CPU seconds for each server, which runs in this process."""
    seconds: list[list[float]] = [[] for _ in urls]
    async with aiohttp.ClientSession(raise_for_status=True) as session:
        for _ in range(REQUESTS):
            for url, own in zip(urls, seconds, strict=True):
                began = time.process_time()
                async with session.get(f"{url}/api/v1/clusters/{CLUSTER_NAME}/availability") as got:
                    month = await got.json()
                own.append(time.process_time() - began)
                assert month["cost_count"] > 50
                assert [one["outcome"] for one in month["changes"]] == ["unchanged"] * 2
    return [*map(median, seconds)]


async def page_loads(url: str) -> list[tuple[float, float]]:
    """Return the seconds from entering the URL, with an empty cache, until the days are shown.

    Each comes with the CPU seconds of the agent and of all of Chromium, which a busy machine
    does not stretch.
    """
    found = []
    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(
            executable_path=chromium(), args=["--no-sandbox", "--disable-gpu"]
        )
        devtools = await browser.new_browser_cdp_session()

        async def cpu_seconds() -> dict[int, float]:
            processes = (await devtools.send("SystemInfo.getProcessInfo"))["processInfo"]
            return {one["id"]: one["cpuTime"] for one in processes} | {0: time.process_time()}

        for _ in range(PAGE_LOADS):
            page = await browser.new_page(timezone_id="UTC")
            before, began = await cpu_seconds(), time.monotonic()
            await page.goto(f"{url}/#/c/{CLUSTER_NAME}/availability", wait_until="commit")
            await page.locator("a[data-date]").first.wait_for()
            seconds, after = time.monotonic() - began, await cpu_seconds()
            found.append((seconds, sum(cpu - before.get(pid, 0.0) for pid, cpu in after.items())))
            await page.close()
        await browser.close()
    return found


async def measure(many: Path, few: Path) -> None:
    async with served(many, lambda: NOW) as first, served(few, lambda: NOW) as second:
        with_many, with_few = await cpu_of_requests([first, second])
        print(
            f"CPU for a month: {1000 * with_many:.0f} ms with 30 days of samples,"
            f" {1000 * with_few:.0f} ms with one; ratio {with_many / with_few:.2f}"
        )
        seconds, cpu = zip(*await page_loads(first), strict=True)
        print(
            f"The view opens in {median(seconds):.2f} s, at most {max(seconds):.2f} s, with"
            f" {median(cpu):.2f} CPU s; load average {os.getloadavg()[0]:.0f}"
        )


def main() -> None:
    with tempfile.TemporaryDirectory() as temporary:
        place = Path(sys.argv[1] if len(sys.argv) > 1 else temporary)
        many, few = place / "many", place / "few"
        if not few.exists():
            write_story(many, troubled_year(NOW))
            without_older_samples(many, few)
        print(describe(many), describe(few), sep="\n")
        asyncio.run(measure(many, few))


if __name__ == "__main__":
    main()
