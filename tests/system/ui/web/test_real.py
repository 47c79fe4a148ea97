"""The page on a real agent on a real cluster: what it shows, how soon, and over a restart."""

import logging
import signal
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from tests.clients.etcd.servers import free_port
from tests.system.e2e.agents import Agent, agent
from tests.system.e2e.history import until_stored
from tests.system.ui.web.conftest import PHONE, OpenPage, Pages

from etcdscope.model.public.reshaping import parse_iso_time
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec

pytestmark = [pytest.mark.etcd, pytest.mark.browser, pytest.mark.asyncio(loop_scope="session")]

log = logging.getLogger(__name__)
# The page's word for a moment: unix seconds of when something could first be seen.
WATCH = """() => {
  const firsts = (window.firsts = {});
  const crowned = () => document.querySelector(".node.is-leader")?.getAttribute("href");
  const before = crowned();
  const elections = document.querySelectorAll("[data-mark=election]").length;
  const signs = {
    role: () => crowned() && crowned() !== before,
    election: () => document.querySelectorAll("[data-mark=election]").length > elections,
    incident: () => document.querySelector("[data-mark=incident]"),
    headline: () => document.querySelector("h1").innerText.includes("is down"),
  };
  new MutationObserver(() => {
    for (const [name, seen] of Object.entries(signs)) {
      if (!(name in firsts) && seen()) firsts[name] = Date.now() / 1000;
    }
  }).observe(document.body, { subtree: true, childList: true, attributes: true });
}"""
WITHIN_S = 5.0
SHOWN_S = "(s => s.ariaValueMax - s.ariaValueMin)(document.querySelector('[role=slider]'))"


@pytest_asyncio.fixture(loop_scope="session")
async def lab() -> AsyncIterator[Lab]:
    spec = LabSpec(
        members=3,
        version="3.5",
        network="loopback",
        load=LoadSpec(watches=20, leases=2, rate=20, reads=0.2),
    )
    async with Lab.start(spec) as started:
        yield started


async def knew(served: Agent, term: int) -> dict[str, float]:
    """Return when the agent knew of each, by its own lines."""

    def elected() -> list[dict[str, Any]]:
        verdicts = served.run.events("verdict")
        return [one for one in verdicts if one.get("leader_id") and one.get("term", 0) > term]

    await served.run.until(lambda: elected() and served.run.events("opened", cause="member-down"))
    down = served.run.events("opened", cause="member-down")[0]
    at = {"role": elected()[0]["at"], "incident": down["at"]}
    return {name: parse_iso_time(moment) for name, moment in at.items()}


@pytest.mark.quick
async def test_killed_leader_is_shown_soon_after_its_detection(
    lab: Lab, pages: Pages, tmp_path: Path, exact
) -> None:
    async with agent(lab.endpoints[0], "--data-dir", tmp_path) as served:
        await served.judged("ok")
        term = served.run.events("verdict")[-1]["term"]
        async with pages.at(served.url + "/") as look:
            await look.sees("Healthy:")
            await look.page.locator(".run.is-leader").first.wait_for()
            assert await look.page.evaluate(SHOWN_S) <= 300  # there is no older data
            await look.page.evaluate(WATCH)
            await lab.fault("kill", "leader")
            known = await knew(served, term)
            await look.until("Object.keys(window.firsts).length === 4")
            seen = await look.page.evaluate("window.firsts")
            late = {
                "role": seen["role"] - known["role"],
                "election": seen["election"] - known["role"],
                "incident": seen["incident"] - known["incident"],
                "headline": seen["headline"] - known["incident"],
            }
            log.info("seconds after the agent knew: %s", {k: round(v, 2) for k, v in late.items()})
            if exact:
                assert max(late.values()) <= WITHIN_S
            assert await look.sideways() <= 0
            assert await look.barriers() == []
            await _its_story(look)


async def _its_story(look: OpenPage) -> None:
    """From the headline to what to do about it."""
    await look.page.get_by_role("link", name="What to do").click()
    await look.sees("Timeline", "Evidence", "Ruled out", "systemctl start etcd")
    await look.page.locator(".service .is-not-at-all").first.wait_for()
    assert await look.barriers() == []


async def test_restart_of_the_agent_loses_no_incident(
    lab: Lab, pages: Pages, tmp_path: Path
) -> None:
    listen = ("--listen", f"127.0.0.1:{free_port()}", "--data-dir", tmp_path)
    async with agent(lab.endpoints[0], *listen) as first:
        await first.judged("ok")
        async with pages.at(first.url + "/", size=PHONE) as look:
            await look.sees("Healthy:")
            await lab.fault("kill", "follower")
            await look.sees("is down")
            await first.run.until(lambda: first.run.events("opened"))
            await until_stored(tmp_path, first.run.events("opened")[0]["incident"])
            await first.run.end(signal.SIGKILL)
            await look.sees("No connection to the agent.")
            async with agent(lab.endpoints[0], *listen) as second:
                await second.run.until(lambda: second.run.lines)
                await look.page.get_by_role("alert").wait_for(state="detached")
                await look.sees("is down")
                reported = await second.ask("/clusters/default/incidents")
                await look.go("#/c/default/incidents")
                await look.page.locator("[data-incident]").first.wait_for()
                shown = await look.page.evaluate(
                    "[...document.querySelectorAll('[data-incident]')].map(a => a.dataset.incident)"
                )

    assert {one["incident"] for one in reported["incidents"]} == {*shown}
    assert any(one["cause"] == "member-down" for one in reported["incidents"])
