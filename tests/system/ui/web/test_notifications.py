"""All incidents, the receivers and who was notified, on a real agent with two workers."""

import pytest
from playwright.async_api import expect
from tests.agent.sinks.services import any_json
from tests.deadline import HANG_S
from tests.system.e2e.agents import configured
from tests.system.e2e.test_on_call import DOWN, cluster, sees_members
from tests.system.ui.web.conftest import DESKTOP, PHONE

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.etcd, pytest.mark.browser, pytest.mark.asyncio(loop_scope="session")]


async def assert_usable(look):
    assert await look.barriers() == []
    for width, height in (PHONE, DESKTOP):
        await look.page.set_viewport_size({"width": width, "height": height})
        assert await look.sideways() <= 0


async def test_an_outage_of_several_clusters_and_of_a_receiver(pages, tmp_path):
    config, one_member = tmp_path / "etcdscope.toml", LabSpec(members=1, network="loopback")
    async with Lab.start(one_member) as lab, any_json() as chat, any_json() as broken:
        broken.outage = 404
        teams = {"alpha": "db", "beta": "web", "gamma": "web"}
        config.write_text(
            "".join(cluster(name, lab.endpoints, team) for name, team in teams.items())
            + f"[receivers.all]\nmatchers = '{DOWN}'\nslack = ['{chat.url}']\n"
            + f"[receivers.db]\nmatchers = 'team=db, {DOWN}'\nteams = ['{broken.url}/s3cret']\n"
            + f"[receivers.late]\nnotify-after = '1h'\nslack = ['{chat.url}/late']\n"
            + "[agent]\nnotify-after = '2s'\n"
        )
        async with (
            configured("--config", config, "--workers", "2") as served,
            pages.at(served.url + "/", "#/fleet") as look,
        ):
            page = look.page
            await sees_members(served, 3)
            fault = await lab.fault("kill", "m1")

            await page.get_by_role("link", name="Incidents", exact=True).click()
            rows = page.locator(".inc.is-critical")
            await expect(rows).to_have_count(3, timeout=HANG_S * 1000)
            await assert_usable(look)
            await page.get_by_placeholder("Filter by cluster").fill("team=db")
            await expect(rows.locator(".inc-owner")).to_have_text(["alpha"], timeout=HANG_S * 1000)

            await rows.click()
            receivers = page.locator(".deliveries li")
            await receivers.filter(has_text="all: slack").get_by_text("Notified at").wait_for()
            await receivers.filter(has_text="db: teams").get_by_text("Not notified").wait_for()
            await receivers.filter(has_text="late: slack").get_by_text("not yet lasted").wait_for()
            await assert_usable(look)

            await page.get_by_role("link", name="All receivers").click()
            await look.sees("1 of 3 failing", "answered 404", 'team="db"', "Last delivery at")
            assert "s3cret" not in await look.text()
            await assert_usable(look)

            await look.go("#/incidents")
            await rows.first.wait_for()
            await lab.heal(fault)
            await page.get_by_text("was critical, resolved after").first.click()
            await look.sees("Resolved after", "resolved at", "It ended before a message was due")
