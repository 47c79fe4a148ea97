"""The demo as it is run: a real cluster, a real fault, and the page that reports it."""

import asyncio
import re

import pytest
from tests.system.e2e.commands import PROGRAM

pytestmark = [
    pytest.mark.live,
    pytest.mark.etcd,
    pytest.mark.browser,
    pytest.mark.asyncio(loop_scope="session"),
]
WORDS = ("demo", "--fast", "--once", "kill", "--plain", "--no-browser", "--color", "never")


async def test_the_page_follows_the_tour(pages) -> None:
    async with pages.at("", None) as look:
        page = look.page
        demo = await asyncio.create_subprocess_exec(PROGRAM, *WORDS, stdout=asyncio.subprocess.PIPE)
        assert demo.stdout
        said = ""
        while not (found := re.search(r"The web UI is at (http://\S+)", said)):
            line = await demo.stdout.readline()
            assert line, said
            said += line.decode()
        await page.goto(found[1])
        tour = page.get_by_role("status", name="Tour")
        await tour.get_by_text("as a crash does").wait_for()
        await page.get_by_role("heading", level=1).get_by_text("is down").wait_for()
        step = await tour.locator(".tour-step").inner_text()
        await tour.get_by_text("The tour is over").wait_for()
        rest, _ = await demo.communicate()

    assert step == "1 of 1"
    assert demo.returncode == 0, said + rest.decode()
