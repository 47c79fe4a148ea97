"""Every view ends with its own content when the agent is slow, absent or restarted."""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import dataclass
from urllib.parse import quote

import pytest
import pytest_asyncio
from tests.deadline import HANG_S, until
from tests.frozen_leader import FROZEN, QUIET, simulate
from tests.output.watching import BEGAN
from tests.system.ui.web.slow_agent import SlowAgent
from tests.ui.web.test_past_keys import FULL, REPAIRED, directory, handle  # noqa: F401 - a fixture

from etcdscope.agent.store.archive import Archive
from etcdscope.model.changes.summary import ChangeSummary
from etcdscope.model.records import replace
from etcdscope.ui.web.handle import ClusterHandle

pytestmark = [pytest.mark.browser, pytest.mark.slow, pytest.mark.asyncio(loop_scope="session")]

NOW = BEGAN + 600
DELAY_MS = 8000
# CI visits one of so many parts of the views, and the nightly run visits all.
PARTS = 4
MAIN = "document.querySelector('main')?.textContent.replace(/\\s/g, ' ') ?? ''"
# Notes whether a text is ever in the page, however briefly.
WATCH = """text => {
  window.watcher?.disconnect();
  window.appeared = false;
  window.watcher = new MutationObserver(() => (appeared ||= (MAIN).includes(text)));
  watcher.observe(document.body, { subtree: true, childList: true, characterData: true });
}""".replace("MAIN", MAIN)


@dataclass(frozen=True)
class View:
    """``other``: the same view of another time or subject, which has ``other_text`` instead."""

    address: str
    text: str
    other: str = ""
    other_text: str = ""


def views(incident):
    at_fault, at_rest = f"at={FROZEN + 6:.0f}", f"at={QUIET:.0f}"
    return (
        View("#/fleet", "leader m2"),
        View("#/incidents", "0 open, 1 resolved", "#/incidents?days=7"),
        View("#/receivers", "This agent notifies nobody."),
        View("#/c/a", "up, leader m2", f"#/c/a?{at_fault}", "etcd disturbed its clients"),
        View(f"#/c/a?{at_fault}", "etcd disturbed its", f"#/c/a?{at_rest}", "It was not etcd"),
        View("#/c/a/incidents", "member-frozen", f"#/c/a/incidents?{at_rest}", "No incidents."),
        View(f"#/c/a/incident/{incident}", "Who was notified", "#/c/a/incident/x", "Unknown inc"),
        View(f"#/c/a/member/m1?{at_fault}", "m1frozen", f"#/c/a/member/m1?{at_rest}", "m1leader"),
        View("#/c/a/availability", "in November", "#/c/a/availability?month=2026-10", "in October"),
        View(
            f"#/c/prod/load?at={BEGAN + 350}", "culprit",
            f"#/c/prod/load?at={BEGAN + 100}", "No writers are known",
        ),
        View(
            "#/c/prod/registry", f"in {REPAIRED.total.keys} keys",
            f"#/c/prod/registry?at={BEGAN + 400}", f"in {FULL.total.keys} keys",
        ),
        View("#/c/a/audit", "cannot be audited from here"),
        View("#/catalogue", "Causes that etcdscope detects"),
        View("#/catalogue/wal-fsync-slow", "WAL disk is slow", "#/catalogue/x", "Not found."),
        View("#/silences", "No silences."),
        View("#/explain", "kubeadm"),
        View("#/benchmarks", "The figures are from"),
    )  # fmt: skip


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def clusters(tmp_path_factory, directory):  # noqa: F811
    async def no_changes(_):
        return ChangeSummary(to_revision=1, oldest_revision=1599)

    data_dir = tmp_path_factory.mktemp("loading") / "data"
    state = await asyncio.to_thread(simulate, data_dir)
    async with Archive.open(data_dir) as frozen, Archive.open(directory) as filled:
        keys = tuple(await frozen.clusters())
        yield [
            ClusterHandle("a", lambda: state, archive=frozen, stored_as=lambda: keys),
            replace(handle(filled, compacted=1599, counts=(REPAIRED,)), changes=no_changes),
        ]


@asynccontextmanager
async def opened(pages, clusters, where, **context):
    async with (
        SlowAgent(clusters, lambda: FROZEN + 125) as agent,
        pages.at(agent.url, None, reduced_motion="reduce", **context) as look,
    ):
        await look.page.clock.install(time=NOW)
        await look.go(where)
        yield agent, look


async def shows(look, text):
    return await look.page.evaluate(f"text => ({MAIN}).includes(text)", text)


async def ends_with(look, text):
    await look.page.locator("html[data-stale=false] main", has_text=text).wait_for()
    await look.page.locator("main .loading").first.wait_for(state="detached")


async def after_a_restart(agent, look, view):
    """The view is opened while the agent is stopped."""
    await look.go("#/nowhere")
    await agent.stop()
    await look.sees("There is no such view.", "No connection to the agent.")
    await look.go(view.address)
    await look.page.get_by_text("There is no such view.").wait_for(state="detached")
    await look.page.locator("main .loading").first.wait_for(state="detached")
    await agent.start()
    await ends_with(look, view.text)


async def with_delayed_answers(agent, look, view):
    """Each answer arrives 8 s after its request, on the clock of the browser."""
    await look.go("#/nowhere")
    await look.sees("There is no such view.")
    agent.holds = True
    await look.go(view.address)
    async with asyncio.timeout(HANG_S):
        while not await shows(look, view.text):
            if waiting := [*agent.held]:
                agent.held.clear()
                await look.page.clock.fast_forward(DELAY_MS)
                for answer in waiting:
                    answer.set()
            await asyncio.sleep(0.1)
    agent.release()
    await ends_with(look, view.text)


async def while_the_time_changes(agent, look, view):
    agent.holds = True
    await look.go(view.other or f"{view.address}?at={QUIET:.0f}")
    if view.other_text:
        await until(lambda: agent.held)
        await look.until(f"!({MAIN}).includes({view.text!r})")
        await look.page.evaluate(WATCH, view.other_text)
    await look.go(view.address)
    agent.release()
    await ends_with(look, view.text)
    if view.other_text:
        assert not await look.page.evaluate("appeared"), view
        await look.go(view.other)
        await ends_with(look, view.other_text)
        assert not await shows(look, view.text), view


@pytest.mark.sampled(1)
@pytest.mark.parametrize("part", range(PARTS))
async def test_every_view_with_a_slow_or_restarted_agent_and_a_changing_time(pages, clusters, part):
    async with opened(pages, clusters, "#/nowhere") as (agent, look):
        listed = await look.page.request.get(f"{agent.url}api/v1/clusters/a/incidents")
        frozen = next(i for i in (await listed.json())["incidents"] if "frozen" in i["cause"])
        visited = views(quote(frozen["incident"], safe=""))
        left_out = await look.page.evaluate(
            """async (addresses) => {
              const { find, VIEWS } = await import("./assets/views/table.js");
              const seen = addresses.map((one) => find(one.split("?")[0].split("/").slice(1)).view);
              return VIEWS.filter((one) => one.path && !seen.includes(one)).map((one) => one.path);
            }""",
            [view.address for view in visited],
        )
        assert left_out == []

        for view in visited[part::PARTS]:
            await with_delayed_answers(agent, look, view)
            await while_the_time_changes(agent, look, view)
            await after_a_restart(agent, look, view)


async def test_what_is_old_or_unknown_says_so(pages, clusters):
    async with opened(pages, clusters, "#/c/a/member/m1") as (agent, look):
        await look.page.get_by_role("heading", name="Now", exact=True).wait_for()
        await agent.stop()
        await look.page.get_by_role("heading", name="Last known, at").wait_for()
        await agent.start()

        await look.go("#/incidents")
        await ends_with(look, "1 resolved")
        agent.holds = True
        await look.page.get_by_role("combobox", name="Last").select_option("7")
        await look.page.get_by_role("heading", name="resolved").wait_for(state="detached")
        for _ in range(4):
            await look.page.clock.fast_forward(5000)
            await asyncio.sleep(0.3)
        await look.sees("Not up to date.", "The agent is slow to answer.")
        assert await look.page.evaluate("document.documentElement.dataset.stale") == "true"
        assert await look.barriers() == []
        agent.release()
        await ends_with(look, "1 resolved")


async def test_nothing_typed_is_lost(pages, clusters):
    async with opened(pages, clusters, "#/silences") as (agent, look):
        page, comment = look.page, look.page.get_by_label("Comment")
        await comment.fill("new disk")
        await comment.press("Escape")
        assert page.url.endswith("#/silences")

        await look.go("#/explain")
        text = page.get_by_label("Text to explain")
        await text.fill("wal: sync duration of 2s")
        await text.press("Escape")
        assert page.url.endswith("#/explain")

        # The page loads itself again for the script of this view.
        await after_a_restart(agent, look, View("#/catalogue/wal-fsync-slow", "WAL disk is slow"))
        await page.go_back()
        await page.go_back()
        assert await text.input_value() == "wal: sync duration of 2s"
        await page.go_back()
        assert await comment.input_value() == "new disk"
        assert await page.evaluate("sessionStorage.length") == 0


async def test_go_to_takes_its_placeholder_and_brings_the_answer_into_view(pages, clusters):
    context = {"timezone_id": "America/New_York", "locale": "de-DE"}
    async with opened(pages, clusters, "#/c/a", **context) as (agent, look):
        page, field = look.page, look.page.get_by_label("Go to a time")
        await ends_with(look, "Roles")
        assert await field.get_attribute("placeholder") == "Go to 14:05 EST"
        await field.press_sequentially("01:50 to 01:40")
        assert await page.evaluate("scrollY") == 0
        await field.press("Enter")
        await look.sees("The period must end after it begins.")
        assert await field.input_value() == "01:50 to 01:40"

        await page.evaluate("scrollTo(0, 9999)")
        await field.fill("today 01:50 EST")
        await field.press("Enter")
        await ends_with(look, "etcd disturbed its clients")
        assert f"at={FROZEN - 10:.0f}" in page.url
        assert (await page.locator(".answer h1").bounding_box())["y"] > 0

        agent.holds = True
        await field.press_sequentially("5m")
        await look.go(f"#/c/a?at={QUIET:.0f}")
        await look.sees("Loading the answer")
        agent.release()
        await ends_with(look, "It was not etcd")
        await page.keyboard.type(" ago")
        assert await field.input_value() == "5m ago"
