"""Everyday questions: how much traffic, what changed when, and which clusters fail together."""

import asyncio
import time
from datetime import UTC, datetime
from urllib.parse import quote

import pytest
import pytest_asyncio
from tests.deadline import until
from tests.system.ui.web import fake_data, stories
from tests.system.ui.web.conftest import PHONE
from tests.system.ui.web.fake_agent import FakeAgent

from etcdscope.agent.sinks.matchers import all_match, parse_matchers
from etcdscope.model.text import formatting

pytestmark = [pytest.mark.browser, pytest.mark.slow, pytest.mark.asyncio(loop_scope="session")]

LONG_NAME = "prod-eu-central-payments-2"


def sick(key, **more):
    cluster = fake_data.Cluster(key, time.time(), "critical", **more)
    cluster.incidents = [stories.slow_disk(cluster, time.time() - 200)]
    return cluster


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def agent():
    clusters = [sick(key, labels={"region": "eu", "id": key}) for key in (LONG_NAME, "a.b", "c")]
    clusters[0].incidents[0]["runbook"][0]["say"] = "It takes the flags of `check`."
    clusters.append(fake_data.Cluster("calm", time.time()))
    fake = FakeAgent({one.key: one for one in clusters})
    async with fake.open() as url:
        yield url, fake


async def test_nothing_is_green_once_the_agent_has_stopped(pages):
    fake = FakeAgent({key: fake_data.Cluster(key, time.time()) for key in "ab"})
    async with pages.at("", None) as look:
        green = look.page.locator(".level.is-ok, [data-level=ok]")
        async with fake.open() as look.url:
            await look.go("#/fleet")
            await look.sees("Both clusters are healthy.")
            await look.go("#/c/a")
            await look.sees("840/s", "no alarm, and requests succeed")
            assert await green.count() > 0

        await look.sees("No data since", "margin ?")
        await look.until("!document.querySelector('.level.is-ok, [data-level=ok]')")
        assert "840/s" not in await look.text()
        await look.go("#/fleet")
        await look.sees("No data from the agent: 2 clusters unknown.")
        assert await green.count() == 0


async def test_the_overview_leads_with_traffic_and_a_figure_opens_its_chart(pages, agent):
    async with pages.at(agent[0], "#/c/calm?span=1h") as look:
        page = look.page
        await look.sees("in 310 streams")
        figures = await page.locator(".traffic b").all_inner_texts()
        assert [" ".join(one.split()) for one in figures] == [
            "840/s", "0/s", "4.0 ms", "1.2 GiB", "1 900",
        ]  # fmt: skip
        assert await page.locator(".members button:not([tabindex='-1'])").count() == 1
        assert "span=1h" in await page.locator(".members a").first.get_attribute("href")

        await page.locator("[data-figure=db-size]").click()
        await page.locator(".chart-legend").get_by_text("m3").wait_for()
        assert page.url.endswith("?span=1h&chart=db-size")
        await page.locator("dialog .u-over").hover()
        await page.locator("dialog .chart-tip").filter(has_text="GiB").wait_for()
        assert await look.barriers() == []
        await page.keyboard.press("Escape")
        await page.wait_for_url(lambda url: "chart=" not in url)

        await page.locator("[data-chart=errors] .u-over").click()
        await page.get_by_role("dialog", name="Refused requests").wait_for()


async def test_a_time_can_be_typed(pages, agent):
    at = int(time.time() - 300) // 60 * 60
    async with pages.at(agent[0], "#/c/c", timezone_id="Asia/Tokyo", locale="en-US") as look:
        page, field = look.page, look.page.get_by_label("Go to a time")
        await field.fill(f"{datetime.fromtimestamp(at, UTC):%H:%M} UTC")
        await field.press("Enter")
        await page.wait_for_url(f"**at={at}")
        await look.sees(f"{datetime.fromtimestamp(at + 9 * 3600, UTC):%H:%M:%S} GMT+9.")
        await look.sees("Within five minutes of this time")

        await field.blur()
        await page.keyboard.press("/")
        for text, kind in (("5m ago", "time"), ("latency", "chart")):
            await page.get_by_role("combobox").fill(text)
            await page.locator(".hit-kind", has_text=kind).first.wait_for()


async def test_a_fresh_fleet_finds_incidents_and_labels_and_shows_whole_verdicts(pages, agent):
    async with pages.at(agent[0], "#/fleet?sort=days") as look:
        page = look.page
        await look.sees("Writes are slow")
        is_cut = "rows => rows.some((one) => one.scrollWidth > one.clientWidth)"
        assert not await page.locator(".row-say").evaluate_all(is_cut)

        await page.keyboard.press("/")
        for text, kind, count in (("412 ms", "incident", 3), ("id=a.b", "cluster", 1)):
            await page.get_by_role("combobox", name="Search").fill(text)
            hits = page.locator(".hit-kind", has_text=kind)
            await hits.nth(count - 1).wait_for()
            await hits.nth(count).wait_for(state="detached")


async def test_sizes_and_durations_read_as_in_the_terminal(pages, agent):
    numbers = [0, 2, 87.4, 1023, 1024, 20_480, 1.45 * 2**20 + 1, 2**24, 2**31, 3e13]
    async with pages.at(agent[0], "#/fleet") as look:
        found = await look.page.evaluate(
            """async (numbers) => {
              const { elapsed, size } = await import("./assets/lib/format.js");
              return numbers.map((one) => `${size(one)} ${elapsed(one)}`.replace(/\\s/g, " "));
            }""",
            numbers,
        )

    assert found == [f"{formatting.size(one)} {formatting.elapsed(one)}" for one in numbers]


async def test_a_phone_shows_the_name_of_the_cluster_and_whole_commands(pages, agent):
    url, fake = agent
    incident = quote(fake.clusters[LONG_NAME].incidents[0]["incident"], safe="")
    async with pages.at(url, f"#/c/{LONG_NAME}/incident/{incident}", size=PHONE) as look:
        await look.sees("It takes the flags of check.")

        assert await look.page.locator("main").get_by_text(LONG_NAME, exact=True).is_visible()
        cut = await look.page.locator(".command pre, .cluster-name").evaluate_all(
            "all => all.map((one) => one.scrollWidth > one.clientWidth)"
        )
        assert len(cut) > 1
        assert not any(cut)


async def test_clusters_that_fail_together_are_one_group_with_one_silence(pages, agent):
    async with pages.at(agent[0], "#/fleet", size=PHONE) as look:
        page = look.page
        await look.sees("3 clusters: wal-fsync-slow", "In common: region=eu")
        assert await page.locator("[data-cluster]").count() == 1
        await page.get_by_role("button", name="Show rows").click()
        await page.locator("[data-cluster=c]").get_by_text("since").wait_for()
        assert await look.sideways() <= 0
        assert await look.barriers() == []

        await page.get_by_role("link", name="Silence", exact=True).click()
        matchers = parse_matchers([await page.get_by_label("Matchers").input_value()])

    def silenced(cluster, cause="wal-fsync-slow"):
        return all_match(matchers, {"cluster": cluster, "cause": cause})

    assert all(map(silenced, (LONG_NAME, "a.b", "c")))
    assert not any([silenced("calm"), silenced("a-b"), silenced("c", "member-down")])


async def test_screen_readers_hear_of_a_new_level_but_not_of_new_numbers(pages):
    cluster = fake_data.Cluster("prod", time.time())
    fake = FakeAgent({"prod": cluster})
    async with fake.open() as url, pages.at(url, "#/c/prod") as look:
        announced = look.page.locator("[aria-live=polite]")
        await look.sees("leader m1")
        await until(lambda: "prod" in fake.listeners.values())
        cluster.leader, cluster.now = 1, time.time()
        fake.show("prod")
        await look.sees("leader m2")
        assert await announced.text_content() == ""

        cluster.level, cluster.now = "warning", time.time()
        fake.show("prod")
        await announced.filter(has_text="near its quota").wait_for(state="attached")


async def test_the_picture_of_the_quota_agrees_with_its_text_during_nospace(pages):
    class Full(fake_data.Cluster):
        def standing(self):
            return super().standing() | {"db_size": fake_data.QUOTA}

    cluster = Full("prod", time.time(), "critical")
    cluster.incidents = [stories.slow_disk(cluster, time.time()) | {"cause": "quota-exhausted"}]
    async with FakeAgent({"prod": cluster}).open() as url, pages.at(url, "#/c/prod") as look:
        await look.sees("uses 2.0 GiB of 2.0 GiB", "until its NOSPACE alarm is disarmed")
        line, dot, quota, cones = await look.page.locator(".forecast:has(.size)").evaluate(
            """(figure) => {
              const path = figure.querySelector(".size"), dot = figure.querySelector(".here");
              const end = path.getPointAtLength(path.getTotalLength());
              return [[end.x, end.y], [dot.cx.baseVal.value, dot.cy.baseVal.value],
                figure.querySelector(".quota").getBBox().y,
                figure.querySelectorAll(".cone").length];
            }"""
        )

    assert line == pytest.approx(dot, abs=0.2)
    assert (dot[1], cones) == (pytest.approx(quota, abs=0.2), 0)


@pytest.mark.parametrize("where", ["#/fleet", "#/c/a"])
async def test_the_age_of_the_data_includes_the_wait_for_a_silent_agent(pages, where):
    fake = FakeAgent({key: fake_data.Cluster(key, time.time()) for key in "ab"})
    async with pages.at("", None) as look:
        await look.page.clock.install()
        async with fake.open() as look.url:
            await look.go(where)
            await look.page.locator(".level.is-ok, [data-level=ok]").first.wait_for()
            fake.released = asyncio.Event()
            await look.page.clock.fast_forward(40_000)

            await look.sees("No connection to the agent.")
            age = await look.page.locator(".banner .since").inner_text()
            fake.released.set()

    assert int(age.strip("(). s\xa0")) >= 40


async def test_an_open_page_drops_the_incidents_of_a_former_cluster(pages):
    fake = FakeAgent({"a": sick("a")})
    async with fake.open() as url, pages.at(url, "#/c/a") as look:
        await look.sees("almost certain")
        await look.go("#/c/a/incidents")
        await look.page.locator(".incidents .day").wait_for()

        fake.clusters["a"], fake.started = fake_data.Cluster("a", time.time()), time.time()
        fake.drop()

        await look.sees("No incidents.")
