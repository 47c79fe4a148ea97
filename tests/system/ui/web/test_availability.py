"""The Availability view and the fleet's order by it, over generated histories."""

from contextlib import AsyncExitStack
from pathlib import Path

import pytest
import pytest_asyncio
from bench.availability.history import served, write_record, write_story
from bench.availability.story import KEY, Fault, Story
from tests.system.ui.web.conftest import DESKTOP, PHONE
from tests.tools.report.test_month import NOW, STORY, TARGET, at

from etcdscope.agent.store.archive import Archive
from etcdscope.core.diagnose.step import State
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.server import serving

pytestmark = [pytest.mark.browser, pytest.mark.slow, pytest.mark.asyncio(loop_scope="session")]
VIEW = "/#/c/prod/availability"


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def agent(tmp_path_factory):
    directory = tmp_path_factory.mktemp("month")
    write_story(directory, STORY, sample_days=1, target=TARGET)
    async with served(directory, lambda: NOW, target=TARGET) as url:
        yield url


@pytest.mark.parametrize(
    ("size", "theme"),
    [
        (DESKTOP, "light"),
        (PHONE, "dark"),
        pytest.param(DESKTOP, "dark", marks=pytest.mark.nightly),
        pytest.param(PHONE, "light", marks=pytest.mark.nightly),
    ],
)
async def test_the_month_shows_its_text_and_fits_the_screen(pages, agent, size, theme):
    async with pages.at(agent, VIEW, size=size, theme=theme, timezone_id="UTC") as look:
        await look.sees(
            "Kubernetes could save changes for 99.974 %",
            "The target of 99.95 % allows",
            "The disk of member m1 was slow.",
            "Slower at a similar load",
            "The loads differ too much",
        )

        assert await look.page.locator(".month-day .is-outage").count() == 3
        assert await look.sideways() <= 0
        assert await look.barriers() == []


async def test_days_are_those_of_the_zone_and_the_report_is_that_of_the_month(pages, agent):
    async with pages.at(agent, VIEW, timezone_id="America/New_York") as look:
        await look.page.get_by_label("Previous month").click()
        await look.sees("It could not for 111 s")
        day = await look.page.locator("[data-date='2026-11-30']").get_attribute("href")
        outage = await look.page.locator(".month-costs a").get_attribute("href")
        await look.sees("30 Nov 18:59")
        async with look.page.expect_download() as saving:
            await look.page.get_by_role("button", name="Save the report").click()
        download = await saving.value
        assert "Sav" in await look.page.evaluate(
            "document.activeElement.closest('button').innerText"
        )
        report = Path(await download.path()).read_text()  # noqa: ASYNC240
        await look.page.get_by_label("Time zone").select_option("UTC")
        await look.sees("It could not for 60 s")

    assert day == f"#/c/prod?period={at('11-30 05:00'):.0f}-{at('12-01 05:00'):.0f}"
    assert outage == f"#/c/prod?at={at('11-30 23:59'):.0f}"
    assert download.suggested_filename == "etcd-report-prod-2026-11.html"
    assert "From 2026-11-01 00:00:00 to 2026-12-01 00:00:00" in report
    assert "Unavailable: 111 s" in report


async def test_the_fleet_is_sorted_by_availability_and_by_the_allowance_left(pages, tmp_path):
    clusters = {"alpha": (20, None), "beta": (300, 0.999), "gamma": (100, 0.99999)}
    async with AsyncExitStack() as stack:
        handles = []
        for name, (seconds, target) in clusters.items():
            outage = Fault("quorum", at("12-02 10:00"), seconds)
            write_record(tmp_path / name, Story(STORY.began, NOW, (outage,)))
            handle = ClusterHandle(
                name,
                lambda: State(()),
                archive=await stack.enter_async_context(Archive.open(tmp_path / name)),
                stored_as=lambda: (KEY,),
                availability_target=lambda target=target: target,
            )
            handles.append(handle)
        server = await stack.enter_async_context(serving("127.0.0.1:0", "", handles, lambda: NOW))
        async with pages.at(server.url, "/#/fleet?sort=availability", timezone_id="UTC") as look:
            await look.sees("99.922 %", "missed by 73 s", "no target")
            by_availability = await look.page.locator(".row-name").all_text_contents()
            await look.page.get_by_label("Sort by").select_option("allowance")
            await look.until("document.querySelector('.row-name').textContent === 'gamma'")
            by_allowance = await look.page.locator(".row-name").all_text_contents()
            assert await look.barriers() == []

    assert by_availability == ["beta", "gamma", "alpha"]
    assert by_allowance == ["gamma", "beta", "alpha"]
