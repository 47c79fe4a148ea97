"""The availability of a month, from a generated history to the API and to `report`."""

import json
from contextlib import closing
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import aiohttp
import pytest
from bench.availability.history import served, write_record, write_samples, write_story
from bench.availability.story import DAY, HOUR, KEY, Fault, Story, Upgrade
from tests.deadline import until

from etcdscope.agent.store import causes, ledger, samples, setups
from etcdscope.agent.store.database import FILE, open_for_reading, open_for_writing
from etcdscope.agent.store.estimates import outages
from etcdscope.agent.store.history import History
from etcdscope.agent.store.settings import StoreSettings
from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.core.diagnose.step import State
from etcdscope.model.calendar_month import CalendarMonth
from etcdscope.model.disruption import Disruption, Harm, Requests, ServiceRecord, Witness
from etcdscope.model.finding import CLUSTER
from etcdscope.tools.report.availability import percent
from etcdscope.tools.report.rendering import report_text
from etcdscope.tools.report.request import ReportRequest
from etcdscope.ui.federation.agent import RemoteAgent
from etcdscope.ui.federation.server import serving_agents
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.server import serving

TARGET = 0.9995


def at(text):
    return datetime.fromisoformat(f"2026-{text}").replace(tzinfo=UTC).timestamp()


NOW = at("12-05 12:00")
STORY = Story(
    at("11-29 00:00"),
    NOW,
    (
        Fault("quorum", at("11-30 23:59"), 111),
        Fault("disk", at("12-01 14:40"), 840),
        Fault("gap", at("12-02 01:00"), 2 * HOUR),
        Fault("apiservers", at("12-03 11:25"), 45),
    ),
    (
        Upgrade(at("12-01 10:00"), "3.5.21"),
        Upgrade(at("12-02 10:00"), "3.5.30", load=2.5),
        Upgrade(at("12-04 10:00"), "3.6.5", latency=1.8),
        Upgrade(at("12-05 10:00"), "3.6.6"),
    ),
)


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    path = tmp_path_factory.mktemp("month")
    write_story(path, STORY, sample_days=1, target=TARGET)
    return path


async def get(url, path, status=200):
    async with aiohttp.ClientSession() as session, session.get(f"{url}/api/v1{path}") as answer:
        assert answer.status == status, await answer.text()
        return await answer.json()


async def month_of(directory, query="", status=200):
    async with served(directory, lambda: NOW, target=TARGET) as url:
        return await get(url, f"/clusters/prod/availability?{query}", status)


def seconds(figures):
    return [figures[f"{state}_seconds"] for state in ("unavailable", "slow", "not_observed")]


async def test_kubernetes_and_etcd_have_their_own_figures_for_the_month_and_each_day(directory):
    month = await month_of(directory)

    assert month["headline"] == (
        "Kubernetes could save changes for 99.974 % of the observed time in December 2026 so far."
    )
    assert month["details"] == [
        "It could not for 96 s, and was slow for 14 min.",
        "It was not observed for 2 h.",
    ]
    assert seconds(month["services"]["Kubernetes"]) == [51 + 45, 840, 7200]
    assert seconds(month["services"]["etcd"]) == [51, 840, 7200]
    assert month["services"]["etcd"]["available_seconds"] == 4.5 * DAY - 7200 - 51
    by_day = [seconds(day["services"]["Kubernetes"]) for day in month["days"][:5]]
    assert by_day == [[51, 840, 0], [0, 0, 7200], [45, 0, 0], [0, 0, 0], [0, 0, 0]]
    assert [day["services"] for day in month["days"][5:]] == [{}] * 26
    assert month["gaps"] == [{"began": at("12-02 01:00"), "until": at("12-02 03:00")}]
    assert (month["first_month"], month["last_month"]) == ("2026-11", "2026-12")


@pytest.mark.parametrize(
    ("zone", "in_november"), [("UTC", 60), ("Europe/Berlin", 0), ("America/New_York", 111)]
)
async def test_an_outage_belongs_to_the_month_of_the_time_zone(directory, zone, in_november):
    month = await month_of(directory, f"month=2026-11&timezone={zone}")

    assert month["services"]["etcd"]["unavailable_seconds"] == in_november
    assert sum(one["seconds"] for one in month["costs"]) == in_november


async def test_an_outage_still_counts_after_the_clock_was_set_back_before_it(directory):
    async with served(directory, lambda: at("12-03 11:00"), target=TARGET) as url:
        month = await get(url, "/clusters/prod/availability")

    assert month["services"]["Kubernetes"]["unavailable_seconds"] == 51 + 45


async def test_an_outage_counts_while_the_disk_is_too_full_to_store_it(tmp_path):
    began = NOW - 75
    stop = CLUSTER, Requests.ALL, Harm.FAILING, Witness.STATUS
    outage = Disruption(*stop, NOW - 31, NOW - 20, ongoing=False)
    async with History.open(tmp_path, StoreSettings(max_pages=100)) as history:
        history.keep_record(KEY, ServiceRecord(((began, NOW - 40),)))
        await history.flush()
        history.persist(KEY, "filler", bytes(2**23))
        history.keep_record(KEY, ServiceRecord(((began, NOW - 10),), (outage,)))
        await history.flush()
        history.keep_record(KEY, ServiceRecord(((began, NOW),)))
        handle = ClusterHandle(
            "prod", lambda: State(()), archive=history.archive, stored_as=lambda: (KEY,)
        )
        async with serving("127.0.0.1:0", "", [handle], lambda: NOW) as server:
            month = await get(server.url, "/clusters/prod/availability")
        assert "no space left" in history.health().last_error

    assert "for 85 % of the 75 s observed" in month["headline"]
    assert month["details"][0] == "It could not for 11 s."


def test_a_day_has_25_hours_when_daylight_saving_time_ends():
    days = CalendarMonth(2026, 10, ZoneInfo("Europe/Berlin")).days

    assert {day.day: end - begin for day, (begin, end) in days if end - begin != DAY} == {
        25: 25 * HOUR
    }


async def test_outages_come_before_longer_slow_periods_and_each_has_its_cause(directory):
    costs = (await month_of(directory))["costs"]

    assert [(one["seconds"], one["cause_text"]) for one in costs] == [
        (51, "Members m2 and m3 were down."),
        (45, "All API servers were down."),
        (840, "The disk of member m1 was slow."),
    ]
    assert "The scheduler lost its leadership" in costs[1]["text"]
    assert costs[2]["text"] == "Writes typically took 400 ms or more for 14 min."


async def test_latency_is_compared_only_at_a_similar_load(directory):
    changes = (await month_of(directory))["changes"]

    assert [(one["change"], one["outcome"]) for one in changes] == [
        ("etcd 3.5.19 → 3.5.21", "unchanged"),
        ("etcd 3.5.21 → 3.5.30", "loads differ"),
        ("etcd 3.5.30 → 3.6.5", "slower"),
        ("etcd 3.6.5 → 3.6.6", "too little data"),
    ]
    reads, fsyncs = changes[2]["latencies"]
    assert reads["after"] / reads["before"] == pytest.approx(1.8, rel=0.05)
    assert fsyncs["after"] == pytest.approx(fsyncs["before"])
    assert changes[1]["latencies"] == []


async def test_only_observed_time_and_the_rest_of_the_month_earn_an_allowance(directory):
    december, november = await month_of(directory), await month_of(directory, "month=2026-11")

    allowed = 0.0005 * (31 * DAY - 7200)
    assert december["allowance"]["left_seconds"] == pytest.approx(allowed - 96)
    assert november["allowance_text"] == (
        "The target of 99.95 % allows 86 s of outages. 26 s of that is left."
    )


async def test_the_report_has_the_figures_of_the_view(directory):
    month = await month_of(directory, "month=2026-11")
    request = {"span": (month["since"], month["until"]), "incident": None, "timezone": "UTC"}

    text = await report_text(directory, None, ReportRequest(format="markdown", **request))
    found = await report_text(directory, None, ReportRequest(format="json", **request))

    (cluster,) = json.loads(found)["clusters"]
    assert cluster["availability"] == month["services"]["etcd"]["availability"]
    assert cluster["allowance"] == month["allowance"]
    assert f"Kubernetes was available for {month['services']['Kubernetes']['percent']} of" in text
    assert month["allowance_text"] in text
    assert month["costs"][0]["cause_text"] in text


async def test_the_report_does_not_claim_to_know_when_a_change_began(directory):
    month = await month_of(directory)
    request = {"span": (month["since"], month["until"]), "incident": None, "timezone": "UTC"}

    text = await report_text(directory, None, ReportRequest(format="markdown", **request))

    assert "| First seen | Change | Latency |" in text


async def test_the_fleet_has_the_figures_of_the_view_also_from_another_agent(directory):
    async with served(directory, lambda: NOW, target=TARGET) as url:
        month = await get(url, "/clusters/prod/availability?month=2026-11")
        agent = RemoteAgent(AgentAddress("worker", url))
        async with serving_agents("127.0.0.1:0", "", [agent], lambda: NOW) as front:
            await until(lambda: not agent.trouble)
            fleet = await get(front.url, "/availability?month=2026-11")
            await get(front.url, "/availability?month=2027-01", 400)

    (row,) = fleet["clusters"]
    assert row == {"key": "prod"} | {name: month[name] for name in row.keys() - {"key"}}
    assert fleet["failures"] == []


@pytest.mark.parametrize(
    ("query", "error"),
    [
        ("month=2026-13", "such as 2026-12"),
        ("month=12", "such as 2026-12"),
        ("month=2027-01", "has not begun"),
        ("timezone=Berlin", "write Europe/Berlin"),
    ],
)
async def test_a_wrong_month_or_zone_is_refused(directory, query, error):
    assert error in (await month_of(directory, query, 400))["error"]


async def test_a_month_before_the_history_has_no_availability(directory):
    month = await month_of(directory, "month=2026-10")

    assert month["headline"] == "The cluster was not observed in October 2026."
    assert month["allowance"] is None


async def test_an_agent_without_a_history_says_what_it_needs():
    handle = ClusterHandle("prod", lambda: State(()))
    async with serving("127.0.0.1:0", "", [handle], lambda: NOW) as server:
        refused = await get(server.url, "/clusters/prod/availability", 404)
        fleet = await get(server.url, "/availability")

    assert "without a history" in refused["error"]
    assert fleet == {"clusters": [], "failures": [refused["error"]]}


async def test_the_month_needs_neither_samples_nor_incidents(directory, tmp_path, monkeypatch):
    write_story(tmp_path, STORY, sample_days=0, target=TARGET)
    with closing(open_for_writing(tmp_path / FILE)) as file:
        ledger.forget(file, NOW + 1)
        assert file.execute("SELECT count(*) FROM incident").get == 0
    without = await month_of(tmp_path)
    monkeypatch.delattr(samples, "load")

    assert await month_of(directory) == without


def test_causes_expire_and_the_setup_of_that_time_stays(tmp_path):
    write_record(tmp_path, STORY)
    with closing(open_for_writing(tmp_path / FILE)) as file:
        for table in (causes, setups):
            table.forget(file, at("12-03 00:00"))

        assert [one.cause for one in causes.read(file, 1, 0, NOW)] == ["apiserver-unready"]
        assert {one.version for one in setups.read(file, 1)[0].members} == {"3.5.30"}


async def test_kubernetes_is_not_observed_while_the_agent_watches_only_etcd(tmp_path):
    write_record(tmp_path, STORY)
    with closing(open_for_writing(tmp_path / FILE)) as file:
        file.execute("UPDATE setup SET kubernetes = 0 WHERE at < ?", (at("12-01 10:00"),))

    services = (await month_of(tmp_path))["services"]

    assert services["etcd"]["not_observed_seconds"] == 2 * HOUR
    assert services["Kubernetes"]["not_observed_seconds"] == 12 * HOUR - 51


async def test_kubernetes_has_no_row_if_the_agent_has_only_seen_its_keys(tmp_path):
    """Release 0.7.0 recorded each outage of such an etcd as one of Kubernetes too."""
    write_record(tmp_path, STORY)
    with closing(open_for_writing(tmp_path / FILE)) as file:
        file.execute("UPDATE setup SET kubernetes = 0")

    month = await month_of(tmp_path, "month=2026-11")

    assert [*month["services"]] == ["etcd"]
    assert "Kubernetes" not in json.dumps(month)


@pytest.mark.parametrize("sample_days", [3, 1], ids=["samples", "only summaries"])
async def test_history_without_a_record_shows_what_it_knows(tmp_path, sample_days):
    faults = Fault("quorum", at("12-03 03:12"), 110), Fault("gap", at("12-04 01:10"), 600)
    story = Story(at("12-03 00:00"), NOW, faults)
    write_record(tmp_path, story)
    write_samples(tmp_path, story, sample_days)
    with closing(open_for_writing(tmp_path / FILE)) as file:
        file.execute("DROP TABLE disruption; DROP TABLE observed; DROP TABLE cause")
        file.execute("DROP TABLE setup; PRAGMA user_version = 6")

    month = await month_of(tmp_path)

    assert [*month["services"]] == ["etcd"]
    # The summary of an hour does not say where in it the gap was.
    gap = 600 if sample_days == 3 else HOUR
    assert seconds(month["services"]["etcd"]) == pytest.approx([110, 0, 2 * DAY + gap], abs=5)
    assert [one["cause"] for one in month["costs"]] == ["quorum-lost"]
    assert "knows only of etcd's outages" in month["details"][-1]


def test_skipping_the_samples_of_good_hours_changes_no_figure(tmp_path):
    faults = Fault("frozen", at("12-05 03:12"), 12), Fault("gap", at("12-05 05:59"), 70)
    write_samples(tmp_path, Story(at("12-05 00:20"), NOW, faults), 1)
    span = at("12-05 00:00"), NOW + 600

    with closing(open_for_reading(tmp_path / FILE)) as file:
        found, _ = outages.estimate(file, [1], span, NOW)
        observed, stopped = outages.by_samples(file, [1], span, ())

    assert [*found.spans] == observed
    assert [(one.began, one.until) for one in found.disruptions] == stopped
    assert stopped


@pytest.mark.parametrize(
    ("observed", "text"),
    [(600, "99 %"), (HOUR, "99.9 %"), (DAY, "99.98 %"), (31 * DAY, "99.987 %"), (0, "99 %")],
)
def test_a_percentage_has_the_decimals_that_the_observed_time_supports(observed, text):
    assert percent(0.9998765, observed) == text
