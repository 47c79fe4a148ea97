"""The first screen of a cluster: vital signs, members and charts."""

import time

import pytest
from tests.system.ui.web import fake_data
from tests.system.ui.web.conftest import PHONE
from tests.system.ui.web.fake_agent import FakeAgent

from etcdscope.model.public.reshaping import moment

pytestmark = [pytest.mark.browser, pytest.mark.slow, pytest.mark.asyncio(loop_scope="session")]

LAPTOP = (1440, 900)
FEWEST_TICKS = """async () => {
  const app = document.querySelector("script[type=module]").src;
  const { ticks } = await import(new URL("lib/ticks.js", app));
  let fewest = Infinity;
  for (let span = 20; span < 3e6; span *= 1.1) {
    for (const width of [120, 150, 200, 400]) {
      const labels = ticks(1.8e9 - span, 1.8e9, width).map((tick) => tick.text);
      fewest = Math.min(fewest, new Set(labels).size);
    }
  }
  return fewest;
}"""


class PartlySeen(fake_data.Cluster):
    @property
    def rows(self):
        *others, last = super().rows
        return [*others, last | {"reachable": False, "seen_by_peers": True, "state": "unreachable"}]

    @property
    def headline(self):
        return "No fault found, but free space is unknown."

    def vital_signs(self):
        space = {"name": "space", "state": "unknown", "reason": "<b>m3</b>", "fix": "open a tunnel"}
        return [*super().vital_signs()[:3], space]


async def test_the_first_screen_has_the_vital_signs_and_a_whole_chart(pages):
    fake = FakeAgent({"a": fake_data.Cluster("a", time.time())})
    async with fake.open() as url, pages.at(url, "#/c/a", size=LAPTOP) as look:
        await look.page.locator(".lane-names").wait_for()
        chart = await look.page.locator(".charts canvas").first.bounding_box()
        bar = await look.page.locator(".timebar").bounding_box()

        assert chart["y"] + chart["height"] <= bar["y"] < LAPTOP[1]
        assert await look.page.locator(".vital[data-state=good]").count() == 4
        assert (await look.text()).lower().count("tolerates") == 1


class BadlyServed(fake_data.Cluster):
    @property
    def rows(self):
        first, second, third = super().rows
        return [first, second | {"serves": "badly"}, third | {"serves": "not at all"}]


async def test_a_member_that_responds_but_fails_its_clients_says_so(pages):
    fake = FakeAgent({"a": BadlyServed("a", time.time())})
    async with fake.open() as url, pages.at(url, "#/c/a", size=LAPTOP) as look:
        await look.sees("follower, stalling", "follower, not serving")

        assert await look.page.locator(".pips .is-lost").count() == 1


class Compared(fake_data.Cluster):
    def whole(self):
        return super().whole() | {"data_agreed": {"at": "2026-11-22T06:46:40.000Z", "revision": 77}}


async def test_the_overview_says_when_the_data_last_agreed(pages):
    fake = FakeAgent({"a": Compared("a", time.time())})
    async with fake.open() as url, pages.at(url, "#/c/a", size=LAPTOP) as look:
        line = await look.page.locator(".data-agreed").inner_text()

    assert line.startswith("The members' data last agreed at 2026-11-2")
    assert line.endswith("up to revision 77.")


class Upgrading(fake_data.Cluster):
    def standing(self):
        backup = {"state": "found", "last_good_at": moment(time.time() - 3 * 3600)}
        return super().standing() | {"versions": ["3.5.30", "3.6.4"], "backup": backup}


async def test_the_cluster_and_the_fleet_show_versions_and_the_last_good_backup(pages):
    clusters = {"a": Upgrading("a", time.time()), "b": fake_data.Cluster("b", time.time())}
    async with FakeAgent(clusters).open() as url, pages.at(url, "#/c/a", size=PHONE) as look:
        await look.sees("etcd 3.5.30 and 3.6.4", "last good backup 3.0 h ago")
        assert await look.sideways() <= 0

        await look.go("#/fleet")
        await look.sees("3.5.30, 3.6.4", "backup 3.0 h ago", "backups not monitored")
        assert await look.sideways() <= 0


class WithoutQuorum(fake_data.Cluster):
    @property
    def rows(self):
        return [row | {"role": "pre-candidate", "serves": "not at all"} for row in super().rows]


@pytest.mark.parametrize("size", [LAPTOP, PHONE])
async def test_a_long_role_stays_within_the_ring(pages, size):
    fake = FakeAgent({"a": WithoutQuorum("a", time.time())})
    async with fake.open() as url, pages.at(url, "#/c/a", size=size) as look:
        await look.sees("pre-candidate, not serving")
        room = await look.page.locator(".raft-ring").bounding_box()
        labels = [await one.bounding_box() for one in await look.page.locator(".node .what").all()]

    assert len(labels) == 3
    assert min(one["x"] for one in labels) >= room["x"]
    assert max(one["x"] + one["width"] for one in labels) <= room["x"] + room["width"]


async def test_an_unknown_sign_shows_its_fix_and_a_member_that_peers_see_is_not_lost(pages):
    cluster = PartlySeen("a", time.time())
    async with FakeAgent({"a": cluster}).open() as url, pages.at(url, "#/c/a") as look:
        await look.sees("<b>m3</b>", "open a tunnel", "not reachable from here")

        assert await look.page.locator("[data-sign=space] .level.is-unknown").count() == 1
        assert await look.page.locator(".is-lost, .is-dead").count() == 0
        assert await look.barriers() == []


async def test_the_fleet_counts_only_proven_clusters_as_healthy(pages):
    clusters = {"a": PartlySeen("a", time.time()), "b": fake_data.Cluster("b", time.time())}
    async with FakeAgent(clusters).open() as url, pages.at(url, "#/fleet") as look:
        await look.sees("1 not proven healthy.", "1 healthy.")

        assert "clusters are healthy" not in await look.text()


async def test_a_time_axis_has_at_least_two_labels(pages):
    async with FakeAgent({}).open() as url, pages.at(url) as look:
        assert await look.page.evaluate(FEWEST_TICKS) == 2
