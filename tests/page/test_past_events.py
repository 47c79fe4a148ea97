"""The web UI lists the events near a past time, and reads what is typed into "Go to"."""

import asyncio

import pytest
import pytest_asyncio
from tests.frozen_leader import served
from tests.restarted_agent import RESTARTED, simulate

pytestmark = [pytest.mark.browser, pytest.mark.slow, pytest.mark.asyncio(loop_scope="session")]

NEAR = "[aria-labelledby=h-near]"
NOON = 1_772_366_400  # 2026-03-01 UTC


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def url(tmp_path_factory):
    data_dir = tmp_path_factory.mktemp("near") / "data"
    async with served(data_dir, await asyncio.to_thread(simulate, data_dir)) as found:
        yield found


async def test_a_period_lists_the_events_around_it_and_a_restart_is_no_election(pages, url):
    async with pages.at(url, f"#/c/default?period={RESTARTED:.0f}-{RESTARTED + 20:.0f}") as look:
        await look.page.locator(NEAR).get_by_text("Quorum lost").first.wait_for()
        listed = await look.page.locator(f"{NEAR} li").all_inner_texts()

    first = next(one for one in listed if "elected" in one)
    assert "m1 was elected" not in first
    assert first.endswith("while the agent was not running")


async def test_go_to_takes_an_offset_and_refuses_a_reversed_period(pages, url):
    times = {
        "2026-03-01T12:08+01:00": -52,
        "2026-03-01T06:30-05:00": -30,
        "12:30+0100": -30,
        "2026-03-01T13:08+01:00": None,
        "2026-02-28 09:00-10:00": None,
    }
    periods = {
        "11:08 to 11:02": None,
        "11:08 to 11:08": None,
        "23:50 to 00:10": [-730, -710],
        "2026-02-28 09:00 to 23:00": [-1620, -780],
        "2026-03-01 09:00-10:00": [-180, -120],
        "2026-03-01T12:08+01:00 to 12:10": [-52, -50],
        "2026-03-01T06:30-05:00 to 2026-03-01T06:40-05:00": [-30, -20],
    }
    async with pages.at(url, "#/c/default", timezone_id="UTC") as look:
        field = look.page.get_by_label("Go to a time")
        await field.fill("06:08 to 06:02")
        await field.press("Enter")
        refusal = await field.evaluate("field => field.validationMessage")
        found = await look.page.evaluate(
            """async ([times, periods, now]) => {
              const { typedTime } = await import("./assets/lib/typed_time.js");
              const { typedPeriod } = await import("./assets/lib/period.js");
              const minutes = (at) => at && (at - now) / 60;
              return [
                times.map((text) => minutes(typedTime(text, now))),
                periods.map((text) => typedPeriod(text, now)?.map(minutes)),
              ];
            }""",
            [[*times], [*periods], NOON],
        )

    assert refusal.startswith("The period must end after it begins.")
    assert found == [[*times.values()], [*periods.values()]]
