"""What every screen keeps to: colours need an incident, members keep their marks, past is past."""

import os
import time
from pathlib import Path

import pytest
from tests.output import test_identities
from tests.output.states import incident
from tests.output.terminal import test_colours
from tests.output.watching import BEGAN
from tests.ui.web.test_past_keys import FULL, REPAIRED, directory, handle  # noqa: F401 - a fixture

from etcdscope.agent.store.archive import Archive
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.core.diagnose.verdict import verdict
from etcdscope.model.changes.summary import ChangeRow, ChangeSummary
from etcdscope.model.finding import CLUSTER, Limits, Severity, Subject
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.records import replace
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.server import serving

pytestmark = [pytest.mark.browser, pytest.mark.asyncio(loop_scope="session")]

COLOURED_NUMBERS = """() => {
  const probe = document.body.appendChild(document.createElement("i"));
  const alarming = ["--warning", "--critical"].map((name) => {
    probe.style.color = `var(${name})`;
    return getComputedStyle(probe).color;
  });
  const ownText = (one) => [...one.childNodes].filter((n) => n.nodeType === 3).map((n) => n.data);
  return [...document.querySelectorAll("main *")]
    .filter((one) => /\\d/.test(ownText(one).join("")) || one.matches(".bar-fill"))
    .filter((one) => {
      const { color, fill, backgroundColor } = getComputedStyle(one);
      return [color, fill, backgroundColor].some((used) => alarming.includes(used));
    })
    .map((one) => one.textContent);
}"""
LANES = """() => [...document.querySelectorAll(".lane-names span:has(b)")].map((row, i) => [
  row.textContent,
  document.querySelectorAll(".lane-box g:has(> .absent)")[i]?.style.color,
  document.querySelectorAll(".lane-box g:has(> .absent)")[i]?.querySelectorAll(".run").length,
])"""


async def keep_picture(look, name):
    if folder := os.environ.get("TEST_SCREENSHOTS"):
        for theme in ("dark", "light"):
            await look.page.emulate_media(color_scheme=theme)
            await look.page.screenshot(path=Path(folder, f"{name}-{theme}.png"))


def served(state):
    cluster = ClusterHandle("prod", lambda: state)
    return serving("127.0.0.1:0", "", [cluster], lambda: state.window.now)


async def test_under_healthy_no_number_is_coloured_and_words_say_why(pages):
    state, _ = test_colours.watched(5)
    accepted = replace(incident("quota-near", CLUSTER, Severity.WARNING, ""), accepted="known")
    high = verdict(state.window, [accepted], {"quota-near": Limits({"warning": 0.001})})
    members = tuple(replace(m, db_bytes=int(0.96 * m.quota_bytes)) for m in high.members)
    slow_link = incident("link-slow", Subject.link("a1", "b2"), Severity.INFO, "A link is slow")
    state = replace(
        state,
        verdict=replace(state.verdict, members=members),
        tracking=Tracking(open=(OpenIncident(slow_link, frozenset()),)),
    )
    reasons = ("An incident needs a p90 above 100 ms", "the accepted incident quota-near")

    async with served(state) as server, pages.at(server.url, None) as look:
        for where, texts in (
            ("/#/fleet", ("Healthy", "96 %")),
            ("#/c/prod", ("Healthy", "The database uses", *reasons)),
            ("#/c/prod/member/a1", ("quota usage", "Links", *reasons)),
        ):
            await look.go(where)
            await look.sees(*texts)
            assert await look.page.evaluate(COLOURED_NUMBERS) == [], where
            await keep_picture(look, f"high-{where.rpartition('/')[2]}")


async def test_the_number_of_an_incident_is_coloured(pages):
    state, _ = test_colours.watched(100)

    async with served(state) as server, pages.at(server.url, "/#/c/prod") as look:
        await look.sees("fsync p99")
        assert "509\N{NO-BREAK SPACE}ms" in await look.page.evaluate(COLOURED_NUMBERS)


async def test_a_replaced_member_stays_in_the_lanes_with_its_name_and_colour(pages):
    where = f"/#/c/prod?from={BEGAN - 5}&to={BEGAN + 20}"

    async with served(test_identities.STATE) as server, pages.at(server.url, where) as look:
        await look.until("document.querySelectorAll('.lane-box .run').length === 4")
        assert await look.page.evaluate(LANES) == [
            [name, f"var(--m{mark})", 1] for name, mark in test_identities.ALL
        ]
        await look.page.locator(".lanes").scroll_into_view_if_needed()
        await keep_picture(look, "lanes")


async def test_no_view_shows_the_present_under_a_past_time(pages, directory):  # noqa: F811
    async def present_writers(_):
        return ChangeSummary(bytes=1, to_revision=1, loudest=ChangeRow(writer="newcomer"))

    def closed(summary, since):
        one = replace(incident("member-down", CLUSTER, Severity.WARNING, summary), id=summary)
        one = replace(one, since=since, opened_at=since, closed_at=since + 50)
        return Event(EventKind.CLOSED, one.closed_at, "cdf8", one)

    async with Archive.open(directory) as archive:
        cluster = handle(archive, compacted=1599, counts=(REPAIRED,))
        cluster = replace(cluster, changes=present_writers)
        async with (
            serving("127.0.0.1:0", "", [cluster], time.time) as server,
            pages.at(server.url, "/#/c/prod/load") as look,
        ):
            server.publish("prod", [closed("Earlier", BEGAN + 330), closed("Later", BEGAN + 450)])
            await look.sees("newcomer")
            for view, second, shown, hidden in (
                ("load", 350, "culprit", "newcomer"),
                ("load", 100, "No writers are known", "culprit"),
                ("registry", 400, f"in {FULL.total.keys} keys", "in 2 keys"),
                ("registry", 100, "no count of the keys from that time", "in 200 keys"),
                ("incidents", 350, "Earlier", "Later|resolved after"),
                ("audit", 350, "This view shows the present", "Past state"),
            ):
                await look.go(f"#/c/prod/{view}?at={BEGAN + second}")
                await look.sees(shown)
                text = await look.text()
                assert not [one for one in hidden.split("|") if one in text], view
                await keep_picture(look, f"past-{view}-{second}")
