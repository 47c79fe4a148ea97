"""The web UI lists the events near a past time."""

import asyncio

import pytest
import pytest_asyncio
from tests.frozen_leader import served
from tests.restarted_agent import RESTARTED, simulate

pytestmark = [pytest.mark.browser, pytest.mark.slow, pytest.mark.asyncio(loop_scope="session")]

NEAR = "[aria-labelledby=h-near]"


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def url(tmp_path_factory):
    data_dir = tmp_path_factory.mktemp("near") / "data"
    async with served(data_dir, await asyncio.to_thread(simulate, data_dir)) as found:
        yield found


async def test_a_period_lists_the_events_around_it_and_a_restart_is_no_election(pages, url):
    async with pages.at(url, f"#/c/default?period={RESTARTED:.0f}-{RESTARTED + 20:.0f}") as look:
        await look.page.locator(NEAR).get_by_text("Quorum lost").first.wait_for()
        listed = await look.page.locator(f"{NEAR} li").all_inner_texts()

    first = next(one for one in listed if "elected" in one)
    assert "m1 was elected" not in first
    assert first.endswith("while the agent was not running")
