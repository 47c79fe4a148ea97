"""A silence is created and ended in Chromium, on a real agent with a real incident."""

from urllib.parse import quote

import pytest
from tests.system.e2e.agents import agent, configured
from tests.system.e2e.test_accepted import ACCEPT, EXPIRING, REASON, with_tls
from tests.system.e2e.test_closing import deleted_keys
from tests.system.e2e.test_on_call import THREE, sees_members
from tests.system.ui.web.conftest import PHONE

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.etcd, pytest.mark.browser, pytest.mark.asyncio(loop_scope="session")]

COMMENT = "<b>new disk</b> for @all"


@pytest.mark.sampled(1)
@pytest.mark.parametrize("token", ["", "write"])
async def test_an_incident_is_silenced_and_the_silence_is_expired(pages, token):
    async with (
        Lab.start(THREE) as lab,
        agent(",".join(lab.endpoints), ETCDSCOPE_WRITE_TOKEN=token) as served,
        pages.at(served.url + "/") as look,
    ):
        page = look.page
        await sees_members(served, 3)
        await lab.fault("kill", "follower")
        await page.locator(".headline .cause", has_text="member-down").wait_for()

        await page.get_by_role("link", name="Silence", exact=True).click()
        await page.get_by_label("Comment").fill(COMMENT)
        await page.get_by_role("button", name="Create silence").click()
        await look.sees("--write-token-file" if token else "/write-token")
        assert await look.sideways() <= 0
        await page.get_by_label("Write token").fill(token or await served.write_token())
        await page.get_by_role("button", name="Create silence").click()
        await look.sees(COMMENT, 'cause="member-down"', 'severity!="critical"', "Silenced:")
        assert not await look.barriers()
        await page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        assert await look.sideways() <= 0

        await look.go("#/c/default/incidents")
        await look.sees("open, silenced")
        await look.go("#/c/default")
        await look.sees("Silenced until")
        await page.get_by_role("link", name="Silenced until").click()
        await page.get_by_role("button", name="Expire").click()
        await look.sees("No silences.")

        (silence,) = (await served.ask("/silences"))["silences"]
        assert (silence["state"], silence["comment"]) == ("expired", COMMENT)


async def test_a_recurring_silence_is_created_in_the_zone_of_the_browser(pages):
    async with (
        Lab.start(LabSpec(members=1, network="loopback")) as lab,
        agent(lab.endpoints[0]) as served,
        pages.at(served.url + "/", "#/silences", timezone_id="Europe/Berlin") as look,
    ):
        page = look.page
        await page.get_by_label("Matchers").fill("cluster=default")
        await page.get_by_label("Duration").select_option(label="Recurring")
        await page.get_by_label("Comment").fill("patches")
        await page.get_by_label("Every").fill("Sun 22:00")
        await page.get_by_role("button", name="Create silence").click()
        await page.get_by_label("Write token").fill(await served.write_token())
        await page.get_by_role("button", name="Create silence").click()
        await look.sees("is not a recurring window")
        await page.get_by_label("Every").fill("Sun 22:00-06:00")
        await page.get_by_role("button", name="Create silence").click()

        await look.sees("Every Sun 22:00-06:00 (Europe/Berlin)", "22:00:00")
        assert not await look.barriers()

        await page.get_by_role("button", name="Expire", exact=True).click()
        await look.sees("This ends the silence for good")
        assert not await look.barriers()
        await page.get_by_role("button", name="Keep it").click()
        assert (await served.ask("/silences"))["silences"][0]["state"] != "expired"
        await page.get_by_role("button", name="Expire", exact=True).click()
        await page.get_by_role("button", name="Expire for good").click()
        await look.sees("No silences.")


async def test_an_accepted_incident_is_shown_with_its_reason(pages, tmp_path):
    config = tmp_path / "etcdscope.toml"
    async with Lab.start(EXPIRING) as lab:
        config.write_text(with_tls(lab) + ACCEPT)
        async with configured("--config", config) as served, pages.at(served.url + "/") as look:
            await look.sees("warning, accepted")
            assert "certificate" not in await look.page.locator("h1").inner_text()

            await look.page.locator(".inc-link", has_text="accepted").click()

            await look.sees("Accepted until", REASON)
            assert not await look.barriers()


async def test_a_deletion_is_closed_as_intended_with_the_write_token(pages):
    async with deleted_keys(ETCDSCOPE_WRITE_TOKEN="write") as (_, served):
        (opened,) = served.run.events("opened", cause="keys-deleted")
        address = f"{served.url}/#/c/default/incident/{quote(opened['incident'], safe='')}"
        async with pages.at(address) as look:
            page = look.page
            await page.get_by_role("button", name="Close as intended").click()
            await page.get_by_label("Why was it intended?").fill(COMMENT)
            await page.get_by_role("button", name="Close the incident").click()
            await page.get_by_label("Write token").fill("write")
            assert not await look.barriers()
            await page.get_by_role("button", name="Close the incident").click()

            await look.sees(f"Closed as intended: {COMMENT}")
            await page.get_by_role("button", name="Close as intended").wait_for(state="detached")
