"""The API, `report` and the MCP server begin with the same answer to "Was it etcd?"."""

import json
import shutil
from datetime import UTC
from zoneinfo import ZoneInfo

import aiohttp
import jsonschema
import pytest
from tests.agent.store.test_summaries import run_agent
from tests.agent.store.weeks import DAY
from tests.frozen_leader import FROZEN, QUIET, served, simulate
from tests.test_mcp import call, in_process

from etcdscope.inputs.errors import SettingsError
from etcdscope.mcp.asked_period import asked_period
from etcdscope.tools.report.objects import schema
from etcdscope.tools.report.rendering import report_text
from etcdscope.tools.report.request import ReportRequest

pytestmark = pytest.mark.system


@pytest.fixture(scope="module")
def history(tmp_path_factory):
    data_dir = tmp_path_factory.mktemp("period") / "data"
    return data_dir, simulate(data_dir)


async def get(url, **query):
    path = f"{url}/api/v1/clusters/default/period"
    async with aiohttp.ClientSession() as session, session.get(path, params=query) as response:
        return response.status, await response.json()


async def report(data_dir, begin, end, format_):
    request = ReportRequest(span=(begin, end), incident=None, format=format_, timezone="UTC")
    return await report_text(data_dir, None, request)


async def test_all_three_tell_of_a_freeze_ten_seconds_after_the_time(history):
    async with served(*history) as url, in_process(url) as client:
        _, answer = await get(url, time=FROZEN - 10)
        told = await call(client, "was_it_etcd", time="2026-11-22 07:50", timezone="Europe/Berlin")
    span = FROZEN - 70, FROZEN + 110
    reported = json.loads(await report(history[0], *span, "json"))
    markdown, html = [await report(history[0], *span, one) for one in ("markdown", "html")]

    assert (answer["answer"], answer["elections"]) == ("disturbed", 1)
    assert answer["longest_stall_seconds"] == pytest.approx(8, abs=1.5)
    jsonschema.validate(reported, schema())
    assert reported["clusters"][0]["answer"] | {"text": ""} == answer | {"text": ""}
    for text in (markdown, html):
        assert text.index(answer["headline"]) < text.index("Availability")
    assert told.startswith(f"[disturbed] {answer['headline']}\n2026-11-22 07:49:00 to 07:52:00 CET")


async def test_the_report_of_a_week_has_no_answer(history):
    assert "Was it etcd" not in await report(history[0], FROZEN - 7 * DAY, FROZEN, "markdown")


async def test_a_quiet_time_a_month_and_the_future(history):
    async with served(*history) as url:
        _, quiet = await get(url, time=QUIET)
        _, month = await get(url, **{"from": FROZEN - 30 * DAY, "to": FROZEN + DAY})
        _, future = await get(url, time=FROZEN + DAY)

    assert (quiet["answer"], quiet["longest_stall_seconds"]) == ("undisturbed", 0)
    assert (month["answer"], len(month["disturbances"])) == ("disturbed", 1)
    assert (future["answer"], future["evidence"]) == ("not observed", [])


@pytest.mark.parametrize(
    ("query", "says"),
    [
        ({"time": FROZEN, "to": FROZEN}, "either time, or from and to"),
        ({"from": FROZEN, "to": FROZEN}, "must be before"),
        ({"from": FROZEN - 40 * DAY, "to": FROZEN}, "at most 31 days"),
        ({"time": FROZEN, "timezone": "Berlin"}, "write Europe/Berlin"),
        ({"time": "nan"}, "time"),
    ],
)
async def test_a_wrong_question_is_refused(history, query, says):
    async with served(*history) as url:
        status, body = await get(url, **query)

    assert status == 400
    assert says in body["error"]


async def test_the_record_still_answers_once_the_samples_have_expired(history, tmp_path):
    shutil.copytree(history[0], data_dir := tmp_path / "data")
    run_agent(data_dir, FROZEN + 40 * DAY, cluster="another")

    async with served(data_dir, history[1]) as url:
        _, answer = await get(url, time=FROZEN)

    assert answer["answer"] == "disturbed"
    assert answer["longest_stall_seconds"] == pytest.approx(8, abs=1.5)
    assert "hourly summaries" in answer["text"]


def test_the_end_of_a_period_is_the_next_such_time_after_its_start():
    begin, end = asked_period("2026-11-22 23:50", "00:10", ZoneInfo("Asia/Tokyo"))

    assert end - begin == 1200
    with pytest.raises(SettingsError, match="no time of day"):
        asked_period("2026-11-22", "", UTC)
    with pytest.raises(SettingsError, match="is not after"):
        asked_period("2026-11-22", "2026-11-21", UTC)
