"""When there is nothing to show, nobody answers, or a token is wanted."""

import asyncio
import time
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio
from tests.clients.etcd.servers import free_port
from tests.deadline import until
from tests.system.ui.web import fake_data, stories
from tests.system.ui.web.conftest import PHONE, Pages
from tests.system.ui.web.fake_agent import FakeAgent

pytestmark = [pytest.mark.browser, pytest.mark.asyncio(loop_scope="session")]

TOKEN = "kein-wört-davon"


def one(level: str = "ok") -> dict[str, fake_data.Cluster]:
    return {"prod": fake_data.Cluster("prod", time.time(), level)}


@pytest_asyncio.fixture(loop_scope="session")
async def port() -> AsyncIterator[int]:
    yield free_port()


async def test_agent_without_clusters(pages: Pages) -> None:
    async with FakeAgent().open() as url, pages.at(url) as look:
        await look.sees("This agent monitors no clusters.", "etcdscope serve --endpoints")

        assert await look.barriers() == []


async def test_single_cluster_opens_directly(pages: Pages) -> None:
    async with FakeAgent(one()).open() as url, pages.at(url) as look:
        await look.sees("Healthy: 3 of 3 members up")

        await look.page.wait_for_url("**/#/c/prod")


async def test_a_link_with_a_former_name_opens_the_cluster(pages: Pages) -> None:
    async with FakeAgent(one()).open() as url, pages.at(url, "#/c/former-prod/incidents") as look:
        await look.page.wait_for_url("**/#/c/prod/incidents")


async def test_loading_state(pages: Pages) -> None:
    agent = FakeAgent(one(), released=asyncio.Event())
    async with agent.open() as url, pages.at(url, "#/c/prod") as look:
        await look.page.get_by_role("status").filter(has_text="Loading the cluster").wait_for()
        assert await look.barriers() == []
        agent.released.set()
        await look.sees("Healthy: 3 of 3 members up")


@pytest.mark.parametrize("keep", [False, True], ids=["for this tab", "for this browser"])
async def test_token_form(pages: Pages, keep: bool) -> None:
    agent = FakeAgent(one(), token=TOKEN)
    async with agent.open() as url, pages.at(url, "#/c/prod", size=PHONE) as look:
        await look.sees("This agent requires a token.")
        assert await look.barriers() == []
        field = look.page.get_by_label("Token", exact=True)
        await look.until("document.activeElement.type === 'password'")
        await field.fill("falsch")
        await field.press("Enter")
        await look.sees("Wrong token.")
        await field.fill(TOKEN)
        if keep:
            await look.page.get_by_label("Remember it in this browser").check()
        await field.press("Enter")
        await look.sees("Healthy: 3 of 3 members up")

        other = await look.page.context.new_page()
        await other.goto(url + "#/c/prod")
        expected = "Healthy: 3 of 3 members up" if keep else "This agent requires a token."
        await other.get_by_text(expected).first.wait_for()


async def test_page_reconnects_to_the_agent(pages: Pages, port: int) -> None:
    agent = FakeAgent(one())
    async with pages.at(f"http://127.0.0.1:{port}/", None) as look:
        async with agent.open(port):
            await look.go("#/c/prod")
            await look.sees("Healthy: 3 of 3 members up")
        await look.sees("No connection to the agent.", "The web UI reconnects automatically.")
        assert await look.barriers() == []
        assert "Healthy: 3 of 3 members up" in await look.text()  # what was known stays
        await look.until("document.title === '? prod · Cluster · etcdscope'")

        agent.started = time.time()
        cluster = agent.clusters["prod"]
        cluster.level = "critical"
        cluster.incidents = [stories.slow_disk(cluster, time.time() - 3)]
        async with agent.open(port):
            await look.sees("Writes are slow")
            # The title comes from the list of clusters, which is a request of its own.
            await look.until("document.title === '✖ prod · Cluster · etcdscope'")
            await look.page.get_by_role("alert").wait_for(state="detached")


async def test_missing_heartbeat_is_a_lost_connection(pages: Pages) -> None:
    """A connection that stays open and says nothing is no connection."""
    agent = FakeAgent(one())
    async with agent.open() as url, pages.at(url, None) as look:
        await look.page.clock.install()
        await look.go("#/c/prod")
        await look.sees("Healthy: 3 of 3 members up")
        await until(lambda: "prod" in agent.listeners.values())
        agent.released = asyncio.Event()  # the page cannot connect again
        agent.clusters["prod"].term = 15
        agent.show("prod")
        await look.sees("leader · term 15")
        await look.page.clock.fast_forward(12_500)

        await look.sees("No connection to the agent.")


async def test_live_events_are_shown(pages: Pages) -> None:
    agent = FakeAgent(one())
    cluster = agent.clusters["prod"]
    async with agent.open() as url, pages.at(url, "#/c/prod") as look:
        await look.sees("Healthy: 3 of 3 members up")
        await until(lambda: "prod" in agent.listeners.values())
        cluster.leader, cluster.term, cluster.now = 1, 15, time.time()
        incident = stories.slow_disk(cluster, time.time() - 1)
        incident["severity"] = "warning"
        cluster.incidents = [incident]
        agent.show("prod")
        agent.publish("incident", incident | {"key": "prod"}, "prod")

        await look.sees("leader · term 15")
        await look.page.locator("[data-mark=election]").last.wait_for()
        await look.page.locator("[data-mark=incident]").last.wait_for()

        ended = incident | {"key": "prod", "event": "closed", "until": fake_data.iso(time.time())}
        ended["seconds"] = 2.0
        cluster.incidents = [ended]  # the page may still be loading them
        agent.publish("incident", ended, "prod")
        await look.sees("resolved after 2 s")


async def test_a_later_note_does_not_paint_over_a_warning(pages: Pages) -> None:
    agent = FakeAgent(one())
    cluster = agent.clusters["prod"]
    warning = stories.slow_disk(cluster, time.time() - 60) | {"severity": "warning"}
    note = stories.slow_disk(cluster, time.time() - 30) | {"severity": "info", "id": "note"}
    cluster.incidents = [warning, note]
    async with agent.open() as url, pages.at(url, "#/c/prod") as look:
        signs = look.page.locator("[data-mark=incident]")
        await look.page.locator("[data-mark=incident].sev-info").wait_for()

        assert await signs.last.get_attribute("class") == "inc-sign sev-warning"
