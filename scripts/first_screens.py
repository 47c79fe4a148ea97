"""Renders the first screen and the first chat message of twenty common incidents.

    python -m scripts.first_screens DIRECTORY [--resolved] [CAUSE ...]

The files in DIRECTORY have numbers for names, so that a reader can be asked what is broken, since
when, why, and what to do. The answers are beside it, in DIRECTORY.key.json. Needs Chromium.
"""

import argparse
import asyncio
import json
import random
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import quote

from playwright.async_api import Page
from tests.system.ui.web.common_incidents import CASES, START, Case, Simulated, served, simulate
from tests.virtual_time import T0

from etcdscope.agent.sinks.chat_text import fitting_lines, heading_of
from etcdscope.model.public.reshaping import moment
from etcdscope.ui.web.handle import ONLY
from scripts.browser import open_browser

LAPTOP, PHONE = (1440, 900), (390, 844)
# By name: the size of the screen, and whether it is dark.
LOOKS = {"laptop-light": (LAPTOP, False), "laptop-dark": (LAPTOP, True), "phone": (PHONE, False)}
TIMEOUT_SECONDS = 120
# The chart follows a new size or theme after a few frames.
AFTER_DRAWING = """async () => {
  for (let frame = 0; frame < 8; frame++) await new Promise(requestAnimationFrame);
}"""


async def main(directory: Path, causes: list[str], *, resolved: bool) -> None:
    shuffled = random.Random(0).sample(CASES, len(CASES))  # noqa: S311  # only an order
    numbered = {f"{number:02}": case for number, case in enumerate(shuffled, 1)}
    key = {number: answers(case) for number, case in numbered.items()}
    directory.with_name(f"{directory.name}.key.json").write_text(json.dumps(key, indent=1) + "\n")
    async with open_browser() as browser:
        page = await browser.new_page(timezone_id="UTC", reduced_motion="reduce")
        page.set_default_timeout(TIMEOUT_SECONDS * 1000)
        for number, case in numbered.items():
            if causes and case.cause not in causes:
                continue
            with TemporaryDirectory() as folder:
                data_dir = Path(folder) / "data"
                simulated = await asyncio.to_thread(simulate, case, data_dir, resolved=resolved)
                await save_screens(page, simulated, directory / number)
            save_message(simulated, directory / f"{number}-message.txt")


def answers(case: Case) -> dict[str, str]:
    start = moment(T0 + (START if case.fault else 0))
    return {"cause": case.cause, "member": case.member, "start": start, "truth": case.truth}


def save_message(simulated: Simulated, path: Path) -> None:
    lines = heading_of(simulated.message).title, *fitting_lines(simulated.message, lambda _: True)
    path.write_text("".join(f"{line}\n" for line in lines))


async def save_screens(page: Page, simulated: Simulated, stem: Path) -> None:
    where = f"#/c/{ONLY}/incident/{quote(simulated.incident.id, safe='')}"
    await page.clock.set_fixed_time(simulated.state.evaluated_at)
    async with served(simulated) as url:
        await page.goto(f"{url}/{where}")
        await page.locator("[data-moment=notified]").wait_for(state="attached")
        for name, ((width, height), is_dark) in LOOKS.items():
            await page.set_viewport_size({"width": width, "height": height})
            await page.emulate_media(color_scheme="dark" if is_dark else "light")
            await page.evaluate(AFTER_DRAWING)
            await page.screenshot(path=f"{stem}-{name}.png")
        await page.goto("about:blank")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("directory", type=Path)
    parser.add_argument("causes", nargs="*", help="only the incidents of these causes")
    parser.add_argument("--resolved", action="store_true", help="look after the repair")
    arguments = parser.parse_intermixed_args()
    arguments.directory.mkdir(parents=True, exist_ok=True)
    asyncio.run(main(arguments.directory.resolve(), arguments.causes, resolved=arguments.resolved))
