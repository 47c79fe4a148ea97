"""Getting about: keys, the search, time travel, and addresses that can be passed on."""

import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio
from tests.system.ui.web import fake_data, stories
from tests.system.ui.web.conftest import OpenPage, Pages
from tests.system.ui.web.fake_agent import FakeAgent, fleet

pytestmark = [pytest.mark.browser, pytest.mark.asyncio(loop_scope="session")]


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def agent() -> AsyncIterator[str]:
    made_up = fleet(8)
    sick = made_up["sick"] = fake_data.Cluster("sick", time.time(), "critical")
    sick.incidents = [stories.slow_disk(sick, time.time() - 200)]
    async with FakeAgent(made_up).open() as url:
        yield url


@pytest_asyncio.fixture(loop_scope="session")
async def look(pages: Pages, agent: str) -> AsyncIterator[OpenPage]:
    async with pages.at(agent, "#/fleet") as opened:
        await opened.sees("9 clusters")
        yield opened


async def test_rows_can_be_opened_by_keyboard(look: OpenPage) -> None:
    keyboard = look.page.keyboard
    for key in ("j", "j", "k", "Enter"):
        await keyboard.press(key)

    await look.sees("almost certain")
    assert "#/c/" in look.page.url
    await keyboard.press("Escape")
    await look.sees("9 clusters")


async def test_search_opens_a_result(look: OpenPage) -> None:
    await look.page.keyboard.press("/")
    await look.page.keyboard.type("apply-lag")
    await look.page.get_by_role("option", name="apply-lag").first.wait_for()
    await look.page.keyboard.press("Enter")

    await look.sees("The member applies")
    assert look.page.url.endswith("#/catalogue/apply-lag")


async def test_the_search_has_the_focus_before_the_next_key_can_arrive(look: OpenPage) -> None:
    focused = await look.page.evaluate(
        """async () => {
          document.body.dispatchEvent(new KeyboardEvent("keydown", { key: "/", bubbles: true }));
          await Promise.resolve();
          return document.activeElement.role;
        }"""
    )

    assert focused == "combobox"


async def test_a_log_that_is_pasted_into_the_search_is_explained(look: OpenPage) -> None:
    log = Path(__file__).parents[3] / "recorded" / "cases" / "20-nospace-k3s-2026.log"
    await look.page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    await look.page.evaluate("(text) => navigator.clipboard.writeText(text)", log.read_text())
    await look.page.keyboard.press("/")
    await look.page.get_by_role("combobox", name="Search").press("Control+V")

    await look.sees("k3s etcd-snapshot save")
    assert "k3s" not in look.page.url

    await look.page.get_by_label("Commands for").select_option("rke2")
    await look.sees("rke2 etcd-snapshot save")

    await look.page.get_by_label("Text to explain").fill("etcdserver: request is too large")
    await look.page.get_by_role("button", name="Explain").click()
    await look.sees("One request exceeds --max-request-bytes")


async def test_theme_defaults_to_the_system(look: OpenPage) -> None:
    theme = "document.documentElement.dataset.theme"
    assert await look.page.evaluate(theme) == "light"
    await look.page.keyboard.press("t")
    assert await look.page.evaluate(theme) == "dark"
    await look.page.reload()
    await look.sees("9 clusters")
    assert await look.page.evaluate(theme) == "dark"


async def test_filter_is_kept_in_the_url(look: OpenPage) -> None:
    await look.page.get_by_placeholder("Filter by").fill("us-2")
    await look.sees("3 of 9")
    assert await look.page.locator("[data-cluster]").count() == 3

    await look.page.reload()
    await look.sees("3 of 9")


async def test_time_slider_shows_the_past_and_returns_to_now(look: OpenPage) -> None:
    await look.go("#/c/sick")
    await look.sees("Writes are slow: m1 waits 412 ms for its WAL disk.")
    track = look.page.locator(".track")
    box = await track.bounding_box()
    assert box
    await look.page.mouse.click(box["x"] + box["width"] * 0.3, box["y"] + box["height"] / 2)
    await look.sees("Past state:", "Healthy: 3 of 3 members up, leader m2")
    assert await look.page.evaluate("document.documentElement.dataset.past") == "true"

    address = look.page.url
    assert "at=" in address
    other = await look.page.context.new_page()
    await other.goto(address)  # whoever gets the address sees the same moment
    await other.get_by_text("Past state:").first.wait_for()
    await other.close()

    await look.page.keyboard.press("n")
    await look.sees("Writes are slow: m1 waits 412 ms for its WAL disk.")


async def test_drag_zooms_all_charts_and_double_click_resets(
    look: OpenPage,
) -> None:
    await look.go("#/c/sick")
    chart = look.page.locator("[data-chart=wal-fsync-p99] .u-over")
    await chart.scroll_into_view_if_needed()
    box = await chart.bounding_box()
    assert box
    mouse, y = look.page.mouse, box["y"] + box["height"] / 2
    await mouse.move(box["x"] + box["width"] * 0.3, y)
    await mouse.down()
    await mouse.move(box["x"] + box["width"] * 0.7, y, steps=6)
    await mouse.up()
    await look.page.wait_for_url("**from=*")
    await chart.dblclick()
    await look.page.wait_for_url(lambda url: "from=" not in url)


async def test_a_crosshair_is_shared(look: OpenPage) -> None:
    await look.go("#/c/sick")
    first = look.page.locator("[data-chart=wal-fsync-p99]")
    await first.locator(".u-over").hover()

    for name in ("wal-fsync-p99", "backend-commit-p99"):
        read = look.page.locator(f"[data-chart={name}] .chart-read")
        await read.filter(has_text="m1").wait_for()


async def test_tooltip_of_a_number_opens_by_keyboard(look: OpenPage) -> None:
    await look.go("#/c/sick")
    number = look.page.locator("[data-head='fsync p99'] button").first
    await number.focus()
    tip = look.page.get_by_role("tooltip")
    await tip.filter(has_text="etcd_disk_wal_fsync_duration_seconds").wait_for()
    shown = await tip.inner_text()

    assert "WAL fsync" in shown
    assert "412" in shown
    assert "ago" in shown
    assert await number.get_attribute("aria-describedby") == "tip"


async def test_a_tooltip_goes_with_its_view(look: OpenPage) -> None:
    await look.go("#/c/sick")
    await look.page.locator("[data-head='fsync p99'] button").first.hover()
    tip = look.page.get_by_role("tooltip").filter(has_text="WAL fsync")
    await tip.wait_for()

    await look.go("#/silences")

    await tip.wait_for(state="hidden")


async def test_a_phone_shows_the_name_of_the_cluster_at_a_past_time(
    pages: Pages, agent: str
) -> None:
    where = f"#/c/sick?at={time.time() - 60:.0f}"
    async with pages.at(agent, where, size=(375, 700), timezone_id="Europe/Berlin") as look:
        await look.sees("Past state")
        name = look.page.locator(".crumbs a").last
        box, search = await name.bounding_box(), await look.page.locator(".search").bounding_box()

        assert await name.evaluate("one => one.scrollWidth <= one.clientWidth")
        assert box
        assert search
        assert box["x"] + box["width"] <= search["x"]


async def test_with_reduced_motion_nothing_moves(pages: Pages, agent: str) -> None:
    async with pages.at(agent, "#/c/sick", reduced_motion="reduce") as look:
        await look.sees("almost certain")
        moving = await look.page.evaluate(
            """() => [...document.querySelectorAll("*")].filter(one => {
                const style = getComputedStyle(one);
                const lasts = parseFloat(style.transitionDuration) > 0;
                return lasts || style.animationName !== "none";
            }).length"""
        )

    assert moving == 0
