"""Every view at both widths, each in one theme: what it says, how it fits, who can use it."""

import time
from collections.abc import AsyncIterator
from urllib.parse import quote

import pytest
import pytest_asyncio
from tests.system.ui.web import fake_data, keyspaces, stories
from tests.system.ui.web.conftest import DESKTOP, PHONE, OpenPage, Pages, Theme
from tests.system.ui.web.fake_agent import FakeAgent, fleet

pytestmark = [pytest.mark.browser, pytest.mark.asyncio(loop_scope="session")]

NOW = time.time()
SICK = fake_data.Cluster("sick", NOW, "critical")
SICK.incidents = [
    stories.slow_disk(SICK, NOW - 200),
    stories.slow_disk(SICK, NOW - 7000, NOW - 6900),
]
INCIDENT = quote(SICK.incidents[0]["incident"], safe="")
OVER = quote(SICK.incidents[1]["incident"], safe="")
MEMBER = SICK.rows[0]["id"]

# View: its address, and what must be read there.
VIEWS: dict[str, tuple[str, tuple[str, ...]]] = {
    "fleet": (
        "#/fleet",
        ("2 critical, 3 degraded, 1 unknown.", "sick", "13 clusters"),
    ),
    "fleet, one group a tier": ("#/fleet?group=tier", ("prod", "stage", "edge", "no tier")),
    "fleet, filtered": ("#/fleet?q=us-2%20edge", ("No matching cluster.",)),
    "cluster": (
        "#/c/prod-eu-1",
        (
            "Healthy: 3 of 3 members up",
            "margin 1",
            "tolerates 1 more failure",
            "leader · term 14",
            "Roles",
        ),
    ),
    "five members": ("#/c/five", ("margin 2", "m5", "tolerates 2 more failures")),
    "long names": ("#/c/long", ("ip-…rnal-1", "ip-10…internal-1")),
    "cluster in trouble": (
        "#/c/sick",
        (
            "Writes are slow: m1 waits 412 ms for its WAL disk.",
            "almost certain",
            "What to do",
            "Service to clients",
            "margin 0",
            "tolerates no more failure",
            "1 blind spot",
            "WAL fsync p99",
            "At the current growth it is full in 9 to 12 days",
        ),
    ),
    "incidents": ("#/c/sick/incidents", ("Open", "resolved after 100 s", "wal-fsync-slow")),
    "incident": (
        f"#/c/sick/incident/{INCIDENT}",
        (
            "wal-fsync-slow on m1",
            "First symptom on m1.",
            "served clients slowly or with errors for 100 s",
            "etcdctl --endpoints=https://10.0.0.1:2379 move-leader 2c0ffee",
            "m2 writes as quickly as ever",
            "Status and /debug/vars of m1 answer within 2 ms",
            "slow fdatasync took 412.1ms",
            "Writes are slow: m1 waits 210 ms for its WAL disk",
            "another writer",
        ),
    ),
    "incident that is over": (
        f"#/c/sick/incident/{OVER}",
        ("No write was lost", "Resolved after 100 s", "Steps recommended at that time"),
    ),
    "member": (
        f"#/c/sick/member/{MEMBER}",
        ("10.0.0.1:2379", "etcd 3.5.30", "WAL fsync p99", "412 ms", "peer lag", "cut"),
    ),
    "registry": (
        "#/c/sick/registry",
        (
            "Largest resource: events, 42 % of 1.1 GiB",
            "Since yesterday",
            "+58 MiB",
            "sh.helm.release.v1.shop.v0",
        ),
    ),
    "registry, one resource": ("#/c/sick/registry?open=events", ("kube-system", "all keys")),
    "catalogue": (
        "#/catalogue",
        ("quorum-lost", "Causes that etcdscope detects", "Clients and requests"),
    ),
    "no receivers": ("#/receivers", ("This agent notifies nobody.",)),
    "paste": ("#/explain", ("Explain a log or an error",)),
    "explain": ("#/catalogue/wal-fsync-slow", ("The member's WAL disk is slow.",)),
    "benchmarks": ("#/benchmarks", ("Benchmark results", "seconds", "make bench")),
    "past": (
        f"#/c/sick?at={NOW - 600:.0f}",
        ("Past state:", "not live", "Back to now", "leader m2", "could not save changes for 14 s"),
    ),
    "past without history": (
        f"#/c/sick?at={NOW - 90_000:.0f}",
        ("etcd was not observed at this time.", "an hour", "Back to now"),
    ),
    "no such cluster": ("#/c/nope", ("Not found.", "Unknown cluster.")),
    "no such incident": ("#/c/sick/incident/nope", ("Unknown incident.",)),
    "no such member": ("#/c/sick/member/nope", ("Member not found.",)),
    "no such page": ("#/nope", ("There is no such view.",)),
    "nothing known": ("#/catalogue/nope", ("Not found.",)),
}
LOOKS: dict[str, tuple[tuple[int, int], Theme]] = {
    "desktop": (DESKTOP, "light"),
    "phone": (PHONE, "dark"),
}
ON_A_PHONE = pytest.mark.sampled(6)


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def agent() -> AsyncIterator[str]:
    made_up = {"prod-eu-1": fake_data.Cluster("prod-eu-1", NOW), **fleet(9, NOW), "sick": SICK}
    made_up["long"] = fake_data.Cluster(
        "long", NOW, prefix="ip-10-1-200-12.eu-central-1.compute.internal-"
    )
    made_up["five"] = fake_data.Cluster("five", NOW, members=5, ids_descend=True)
    async with FakeAgent(made_up, registry=keyspaces.registry(NOW)).open() as url:
        yield url


@pytest_asyncio.fixture(
    loop_scope="session", params=["desktop", pytest.param("phone", marks=ON_A_PHONE)]
)
async def look(request: pytest.FixtureRequest, pages: Pages, agent: str) -> AsyncIterator[OpenPage]:
    size, theme = LOOKS[request.param]
    async with pages.at(agent, "#/fleet", size=size, theme=theme) as opened:
        yield opened


@pytest.mark.parametrize("view", VIEWS)
async def test_view_shows_its_text_and_fits_the_screen(look: OpenPage, view: str) -> None:
    where, texts = VIEWS[view]

    await look.go(where)
    await look.sees(*texts)

    assert not look.complaints
    assert await look.sideways() <= 0
    assert await look.barriers() == []


async def test_the_first_screen_of_an_incident_has_its_chart_and_first_step(look: OpenPage) -> None:
    await look.go(f"#/c/sick/incident/{INCIDENT}")
    await look.page.locator("[data-cause-chart] canvas").wait_for()

    for part in (".picture", "#runbook li"):
        box = await look.page.locator(part).first.bounding_box()
        assert box["y"] + box["height"] <= look.page.viewport_size["height"], part
    assert "Effect:" not in await look.text()


async def test_members_are_listed_by_name_whatever_their_ids(look: OpenPage) -> None:
    await look.go("#/c/five")
    await look.sees("margin 2", "m5")

    names = await look.page.locator("table.members tbody th span[title]").all_text_contents()

    assert names == ["m1", "m2", "m3", "m4", "m5"]


@pytest.mark.parametrize("dialog", ["palette", "help"])
async def test_dialogs_are_accessible(look: OpenPage, dialog: str) -> None:
    await look.go("#/c/sick")
    await look.sees("almost certain")

    await look.page.keyboard.press({"palette": "/", "help": "?"}[dialog])
    await look.page.get_by_role("dialog").wait_for()

    assert await look.barriers() == []
    await look.page.keyboard.press("Escape")
    await look.page.get_by_role("dialog").wait_for(state="detached")
