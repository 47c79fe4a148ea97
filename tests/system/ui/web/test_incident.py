"""The first screen of an incident, from a simulated fault through the real API into Chromium."""

import asyncio
from itertools import pairwise
from urllib.parse import quote

import pytest
import pytest_asyncio
from tests.system.ui.web.common_incidents import CASES, Case, served, simulate
from tests.system.ui.web.conftest import PHONE

pytestmark = [pytest.mark.browser, pytest.mark.asyncio(loop_scope="session")]

LAPTOP = (1440, 900)
FULL_DATABASE = next(case for case in CASES if case.cause == "quota-exhausted")


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def resolved(tmp_path_factory):
    data_dir = tmp_path_factory.mktemp("incident") / "data"
    simulated = await asyncio.to_thread(simulate, FULL_DATABASE, data_dir, resolved=True)
    async with served(simulated) as url:
        yield f"{url}/", f"#/c/default/incident/{quote(simulated.incident.id, safe='')}"


@pytest.mark.parametrize(("size", "theme"), [(LAPTOP, "dark"), (PHONE, "light")])
async def test_the_first_screen_of_a_resolved_incident(pages, resolved, size, theme):
    async with pages.at(*resolved, size=size, theme=theme) as look:
        await look.sees("Resolved after", "could not save changes for", "A message was sent")
        assert (
            "could not save changes for" in await look.page.locator("[data-service]").inner_text()
        )
        await look.page.locator("[data-cause-chart=db-size] canvas").wait_for()

        for part in (".picture", ".ended li"):
            box = await look.page.locator(part).first.bounding_box()
            assert box["y"] + box["height"] <= size[1], part
        labels = await look.page.locator("[data-moment] span").all()
        boxes = sorted([await one.bounding_box() for one in labels], key=lambda b: (b["y"], b["x"]))
        assert len(boxes) == 3  # the start, the message and the end
        for first, second in pairwise(boxes):
            assert first["y"] != second["y"] or first["x"] + first["width"] <= second["x"]
        assert await look.sideways() <= 0
        assert await look.barriers() == []


async def test_one_button_saves_the_post_mortem_with_the_chart(pages, resolved):
    async with pages.at(*resolved) as look, look.page.expect_download() as download:
        await look.page.get_by_role("button", name="Save the post-mortem").click()
        await look.sees("Keys were deleted")
        ended = await look.page.locator(".ended li").all_text_contents()
        text = (await (await download.value).path()).read_text()

    assert ended == [
        "Keys were deleted: their number fell from 9 000 to 2 000.",
        "The history was compacted to revision 8000.",
        "The database of m1, m2 and m3 was defragmented from 2.0 GiB to 100 MiB.",
        "The alarm was disarmed.",
    ]
    assert all(f"<li>{line}</li>" in text for line in ended)
    assert (
        text.index("threshold 2.0 GiB") < text.index("Service to clients") < text.index("Timeline")
    )


async def test_the_use_of_the_culprit_stands_below_the_latency(pages, tmp_path):
    taken = "resource_use[memory]=taken-by:cache.service:8GiB:300"
    fault = f"m2 frozen  m2 {taken} neighbour_memory[cache.service]=7GiB"
    case = Case("memory-shared", "m2", "", fault, "", "m2 host_view=proc proc_pid=7")
    simulated = await asyncio.to_thread(simulate, case, tmp_path / "data")
    route = f"#/c/default/incident/{quote(simulated.incident.id, safe='')}"

    async with served(simulated) as url, pages.at(f"{url}/", route, size=LAPTOP) as look:
        await look.sees("cache.service is taking the memory", "Memory held by cache.service")
        latency = await look.page.locator("[data-cause-chart=linearizable-read]").bounding_box()
        use = await look.page.locator("[data-cause-chart=neighbour_memory]").bounding_box()

        assert (use["x"], use["width"]) == (latency["x"], latency["width"])
        assert use["y"] >= latency["y"] + latency["height"]
        assert await look.barriers() == []
