"""Takes pictures of the real page during a real tour: build/tour/*.png and when each was taken.

    python -m scripts.tour_frames kill slow quorum

`make tour-picture` does this, and makes the animated picture of README.md from it. Needs
Chromium, and root for faults of disk and network.
"""

import asyncio
import json
import shutil
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from playwright.async_api import Browser, Page

from etcdscope_lab.demo import Demo, demo
from etcdscope_lab.tour import STOPS, StopResult, TourTiming
from scripts.browser import open_browser

OUT = Path(__file__).parents[1] / "build" / "tour"
SIZE = {"width": 1280, "height": 860}
EVERY = 0.5  # seconds between two pictures
# Long enough to read a caption, short enough for a picture of a minute.
TIMING = TourTiming(reading=9.0, pause=2.5)


async def main(names: Sequence[str]) -> int:
    """Record the stops of these names; fail if a reported cause is wrong."""
    stops = [stop for stop in STOPS if stop.name in names] or list(STOPS)
    shutil.rmtree(OUT, ignore_errors=True)
    OUT.mkdir(parents=True)
    served: asyncio.Future[str] = asyncio.get_running_loop().create_future()
    results: list[StopResult] = []
    shown = Demo(
        stops=stops,
        timing=TIMING,
        report=lambda *_: None,
        show_caption=lambda title, text: sys.stderr.write(f"{title} {text}\n"),
        done=results.append,
        served=served.set_result,
    )
    async with open_browser() as browser, asyncio.TaskGroup() as group:
        recording = group.create_task(record(browser, served))
        await demo(shown)
        recording.cancel()
    return 0 if all(result.correct for result in results) else 1


async def record(browser: Browser, served: "asyncio.Future[str]") -> None:
    """Take a picture now and again, until cancelled; what was taken is written down last."""
    page: Page = await browser.new_page(viewport=SIZE, reduced_motion="reduce")
    await page.goto(await served)
    await page.wait_for_selector(".tour")
    await page.get_by_text("Healthy:").first.wait_for()  # the first frame is also the still picture
    began, taken = time.monotonic(), []
    try:
        while True:
            at = time.monotonic() - began
            await page.screenshot(path=OUT / f"{len(taken):04}.png")
            taken.append(round(at, 3))
            await asyncio.sleep(max(EVERY - (time.monotonic() - began - at), 0.05))
    finally:
        (OUT / "taken.json").write_text(json.dumps(taken))


if __name__ == "__main__":
    sys.exit(asyncio.run(main(sys.argv[1:])))
