"""A whole agent writes its history across a month's end and a change of daylight saving time."""

import json
import sys
from datetime import UTC, datetime

import pytest
from tests import virtual_time
from tests.frozen_leader import served
from tests.simulation.run import agent_of
from tests.simulation.scenario import parse
from tests.tools.report.test_month import get

from etcdscope.tools.report.rendering import report_text
from etcdscope.tools.report.request import ReportRequest

pytestmark = pytest.mark.system
HOUR = 3600
CLUSTER = "/clusters/default"
# The quorum is lost for 20 s before the second 100, and for 30 s after it.
OUTAGE = "80s m1,m2 frozen\n130s m1,m2 continued"


def history(folder, began, events):
    """Return the data directory and the last state of an agent that starts at this time."""
    usual, scenario = virtual_time.T0, parse(f"cluster m1 m2 m3 leader=m1\n{events}")
    with pytest.MonkeyPatch.context() as patched:
        for name, module in [*sys.modules.items()]:
            if name.startswith("tests.") and getattr(module, "T0", None) == usual:
                patched.setattr(module, "T0", began)
        return folder / "data", agent_of(scenario, folder / "data").state


# In Paraguay, September 2023 ended at this moment, and October began at 01:00.
SPRING = datetime(2023, 10, 1, 4, tzinfo=UTC).timestamp()
# In Cuba, November 2026 begins at this moment, and an hour later the clocks show 00:00 again.
AUTUMN = datetime(2026, 11, 1, 4, tzinfo=UTC).timestamp()


@pytest.fixture(scope="module")
def spring(tmp_path_factory):
    return history(tmp_path_factory.mktemp("spring"), SPRING - 100, f"{OUTAGE}\n240s end")


@pytest.fixture(scope="module")
def autumn(tmp_path_factory):
    again = "160s agent restarts down=3470s\n3690s m1,m2 frozen\n3715s m1,m2 continued\n3800s end"
    return history(tmp_path_factory.mktemp("autumn"), AUTUMN - 100, f"{OUTAGE}\n{again}")


def outage_seconds(month_or_day):
    return month_or_day["services"]["etcd"]["unavailable_seconds"]


async def reported(data_dir, month, zone):
    span = month["since"], month["until"]
    request = ReportRequest(span=span, incident=None, format="json", timezone=zone)
    (cluster,) = json.loads(await report_text(data_dir, None, request))["clusters"]
    return cluster


async def test_an_outage_is_split_at_a_midnight_that_no_clock_shows(spring):
    zone = "America/Asuncion"
    async with served(*spring) as url:
        september, october, in_utc = [
            await get(url, f"{CLUSTER}/availability?month=2023-{month}&timezone={name}")
            for month, name in (("09", zone), ("10", zone), ("10", "UTC"))
        ]
        answer = await get(url, f"{CLUSTER}/period?time={SPRING}&timezone={zone}")

    assert september["until"] == october["since"] == SPRING
    assert october["days"][0]["until"] - SPRING == 23 * HOUR
    assert [*map(outage_seconds, (september, october))] == pytest.approx([20, 30], abs=3)
    assert outage_seconds(september) + outage_seconds(october) == pytest.approx(
        outage_seconds(in_utc), abs=0.01
    )
    assert (october["first_month"], in_utc["first_month"]) == ("2023-09", "2023-10")
    for month, day in ((september, -1), (october, 0)):
        assert outage_seconds(month["days"][day]) == outage_seconds(month)
        assert [one["cause"] for one in month["costs"] if one["is_outage"]] == ["quorum-lost"]
        in_report = await reported(spring[0], month, zone)
        assert in_report["unavailable_seconds"] == pytest.approx(outage_seconds(month), abs=0.01)
    assert answer["answer"] == "disturbed"
    assert answer["period"].startswith("2023-09-30 23:59:00 UTC-04:00 to 2023-10-01 01:02:00 ")


@pytest.mark.nightly
async def test_both_passes_of_a_repeated_first_hour_belong_to_the_new_month(autumn):
    zone = "America/Havana"
    async with served(*autumn) as url:
        october, november = [
            await get(url, f"{CLUSTER}/availability?month=2026-{month}&timezone={zone}")
            for month in (10, 11)
        ]
        first, second = [
            await get(url, f"{CLUSTER}/period?time={AUTUMN + at}&timezone={zone}")
            for at in (5, HOUR + 5)
        ]
        listed = await get(url, f"{CLUSTER}/incidents?cause=quorum-lost")

    day = november["days"][0]
    assert (day["since"], day["until"]) == (AUTUMN, AUTUMN + 25 * HOUR)
    assert outage_seconds(october) == pytest.approx(20, abs=3)
    assert outage_seconds(day) == outage_seconds(november) == pytest.approx(30 + 25, abs=5)
    assert day["services"]["etcd"]["not_observed_seconds"] == pytest.approx(3470, abs=15)
    in_report = await reported(autumn[0], november, zone)
    assert in_report["unavailable_seconds"] == pytest.approx(outage_seconds(november), abs=0.01)
    assert len(listed["incidents"]) == 2
    # Both are about 00:00:05, so only the offsets tell them apart.
    assert (first["answer"], second["answer"]) == ("disturbed", "disturbed")
    assert "-05:00" not in first["text"]
    when = second["disturbances"][0]["when"].split()
    assert (when[0][:5], when[1], when[3][:5], when[4]) == (
        ("00:59", "UTC-04:00", "00:00", "UTC-05:00")
    )
