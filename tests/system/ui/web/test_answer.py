"""Going to a time in the web UI answers "Was it etcd?"."""

import asyncio

import pytest
import pytest_asyncio
from tests.frozen_leader import FROZEN, QUIET, served, simulate
from tests.system.ui.web.conftest import PHONE

pytestmark = [pytest.mark.browser, pytest.mark.slow, pytest.mark.asyncio(loop_scope="session")]


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def url(tmp_path_factory):
    data_dir = tmp_path_factory.mktemp("answer") / "data"
    async with served(data_dir, await asyncio.to_thread(simulate, data_dir)) as found:
        yield found


async def test_the_answer_replaces_the_verdict_of_the_second_and_can_be_copied(pages, url):
    context = {"timezone_id": "Asia/Tokyo", "permissions": ["clipboard-read", "clipboard-write"]}
    async with pages.at(url, f"#/c/default?at={FROZEN - 10:.0f}", **context) as look:
        page = look.page
        await look.sees("15:49:00 to 15:52:00 JST (UTC+09:00)", "Healthy: 3 of 3 members up")
        assert await page.locator("h1").all_inner_texts() == ["etcd disturbed its clients."]

        await look.go(f"#/c/default?at={QUIET:.0f}")
        await look.sees("It was not etcd")
        await page.get_by_role("button", name="Copy the answer").click()
        await look.until("navigator.clipboard.readText().then(Boolean)")
        copied = await page.evaluate("navigator.clipboard.readText()")

    assert copied.startswith("It was not etcd")
    assert "\n- Longest stall: none\n" in copied


async def test_a_period_can_be_linked_to_and_typed_on_a_phone(pages, url):
    where = f"#/c/default?period={FROZEN - 3600:.0f}-{FROZEN + 3600:.0f}"
    async with pages.at(url, where, size=PHONE, theme="dark", timezone_id="UTC") as look:
        page = look.page
        await look.sees("2026-11-22 05:50:10 to", "m1 served no request")
        assert await look.sideways() == 0
        assert await look.barriers() == []

        await page.get_by_label("Go to a time").fill("2026-11-22 06:47 to 06:49")
        await page.get_by_label("Go to a time").press("Enter")
        await look.sees("It was not etcd", "06:47:00 to 06:49:00 UTC")

        await page.get_by_role("button", name="Back to now", exact=True).click()
        await page.locator(".answer").wait_for(state="detached")
        assert "period" not in page.url
