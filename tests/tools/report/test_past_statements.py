"""What the API says about past times around two restarts of the agent and an outage."""

import re
import shutil
from contextlib import closing
from datetime import datetime

import aiohttp
import pytest
from tests.frozen_leader import served
from tests.restarted_agent import OUTAGE, RESTARTED, STOPPED, simulate
from tests.virtual_time import T0

from etcdscope.agent.store import disruptions
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.database import FILE, open_for_writing
from etcdscope.model.disruption import ServiceRecord
from etcdscope.tools.report.rendering import report_text
from etcdscope.tools.report.request import ReportRequest
from etcdscope.ui.web.handle import ONLY, ClusterHandle
from etcdscope.ui.web.server import serving

pytestmark = pytest.mark.system


@pytest.fixture(scope="module")
def history(tmp_path_factory):
    data_dir = tmp_path_factory.mktemp("past") / "data"
    return data_dir, simulate(data_dir)


async def get(url, route, **query):
    path = f"{url}/api/v1/clusters/default/{route}"
    async with aiohttp.ClientSession() as session, session.get(path, params=query) as response:
        return await response.json()


async def test_a_time_just_after_the_agent_stopped_has_no_state(history):
    times = STOPPED - 20, STOPPED + 2, RESTARTED + 10
    async with served(*history) as url:
        before, during, after = [await get(url, "at", time=at) for at in times]

    assert during == {"error": "No data for this time. The agent was not running."}
    assert (before["level"], after["level"]) == ("ok", "ok")


async def test_an_election_that_the_agent_missed_is_not_dated_to_its_start(history):
    async with served(*history) as url:
        lanes = await get(url, "lanes", **{"from": T0, "to": OUTAGE})

    (said,) = [mark["say"] for mark in lanes["marks"] if mark["kind"] == "election"]
    assert said.endswith("before this time, while the agent was not running")


@pytest.mark.parametrize("seconds", [12, 18])
async def test_the_impact_at_a_past_time_is_measured_until_that_time(history, seconds):
    async with served(*history) as url:
        (incident,) = (await get(url, "at", time=OUTAGE + seconds))["incidents"]

    said = re.match(r"etcd has been unable to save changes for (\d+) s\.", incident["impact"])
    since = datetime.fromisoformat(incident["outage_since"]).timestamp()
    assert int(said[1]) == pytest.approx(OUTAGE + seconds - since, abs=1)


async def test_an_outage_without_a_stored_cause_gets_that_of_its_incident(history, tmp_path):
    data_dir = shutil.copytree(history[0], tmp_path / "data")
    with closing(open_for_writing(data_dir / FILE)) as file:
        assert file.execute("SELECT count(*) FROM cause").get
        file.execute("DELETE FROM cause")

    async with served(*history) as url, served(data_dir, history[1]) as url_without:
        stored, found = [(await get(one, "availability"))["costs"] for one in (url, url_without)]

    assert found[0]["cause"] == "quorum-lost"
    assert found[0] == stored[0]


async def test_the_time_of_a_former_cluster_is_named_as_such(history, tmp_path):
    data_dir = shutil.copytree(history[0], tmp_path / "data")
    state, begin = history[1], T0 - 600
    with closing(open_for_writing(data_dir / FILE)) as file:
        own = tuple(name for (name,) in file.execute("SELECT name FROM cluster"))
        file.execute("INSERT INTO cluster (name) VALUES ('former')")
        disruptions.write(file, file.last_insert_rowid(), ServiceRecord(((begin, begin + 90),)))

    async with Archive.open(data_dir) as archive:
        handle = ClusterHandle(ONLY, lambda: state, archive=archive, stored_as=lambda: own)
        async with serving("127.0.0.1:0", "", [handle], lambda: state.evaluated_at) as server:
            during, after = [await get(server.url, "at", time=begin + s) for s in (30, 120)]
            month = await get(server.url, "availability")

    assert during["error"].endswith("The agent was watching another cluster, but not this one.")
    assert "The agent was not running" in after["error"]
    assert "For 90 s, the agent watched another cluster instead" in " ".join(month["details"])


async def test_the_headline_of_a_month_says_how_little_was_observed(history):
    async with served(*history) as url:
        month = await get(url, "availability")

    observed = month["services"]["etcd"]
    assert observed["available_seconds"] + observed["unavailable_seconds"] < 240
    assert re.search(r"% of the \d min( \d+ s)? observed in November 2026", month["headline"])


async def test_a_report_gives_a_gap_one_length(history):
    span = T0 - 86 * 3600, STOPPED - 20
    request = ReportRequest(span=span, incident=None, format="html", timezone="UTC")

    text = await report_text(history[0], None, request)

    assert "Not observed: 3 d 14 h." in text
    assert "not observed, 3 d 14 h" in text
