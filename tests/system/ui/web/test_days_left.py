"""The forecast of days, from a real history to the fleet view and the size chart."""

import time

import pytest
from tests.agent.store.weeks import DAY, past, write_history
from tests.agent.views.test_view import NAMES, readings, status

from etcdscope.agent.sources.baseline import BaselineSource
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.past_hours import stored_hours
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State, step
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.server import serving

pytestmark = [pytest.mark.browser, pytest.mark.slow, pytest.mark.asyncio(loop_scope="session")]
SIZE, QUOTA = 1e9, 2e9
GROWTH_A_DAY = {"alpha": 0, "beta": 5e7, "gamma": 2e8, "delta": 1e8}


async def monitored(archive, name, now):
    source = BaselineSource(lambda *hours: stored_hours(archive, [name], *hours))
    state, new = State(DETECTORS), await source.read(now)
    for second in range(9):
        at = now - 8 + second
        sizes = past(at, NAMES, days=0, size=SIZE, quota=QUOTA)
        sizes = [
            replace(one, endpoint="", source=SourceName.HISTORY, observations=one.observations[:3])
            for one in sizes
        ]
        others = [one for one in readings(at, second) if one.source is not SourceName.STATUS]
        statuses = [status(m, at - 0.1, index=100 + 10 * second, size=SIZE) for m in NAMES]
        state, new = step(state, [*new, *others, *statuses, *sizes], at)[0], ()
    return ClusterHandle(name, lambda: state, name=name, archive=archive, stored_as=lambda: (name,))


async def test_the_fleet_is_sorted_by_days_left_and_the_chart_shows_the_week(pages, tmp_path):
    now = time.time()
    for name, a_day in GROWTH_A_DAY.items():
        write_history(tmp_path, name, past(now - 60, [*NAMES][:1], size=SIZE, a_day=a_day))
    async with Archive.open(tmp_path) as archive:
        handles = [await monitored(archive, name, now) for name in GROWTH_A_DAY]
        async with (
            serving("127.0.0.1:0", "", handles, lambda: now) as server,
            pages.at(server.url, "/#/?sort=days", timezone_id="UTC") as look,
        ):
            await look.sees("d left")
            names = await look.page.locator(".row-name").all_inner_texts()
            left = await look.page.locator(".row-full").all_inner_texts()
            await look.go("#/c/gamma")
            await look.sees("At the current growth it is full in")
            first_hour = (now - 60 - 8 * DAY) // 3600 * 3600 + 3600
            await look.sees(time.strftime("%Y-%m-%d", time.gmtime(first_hour)))
            assert await look.page.locator(".forecast :is(.cone, .quota, .size)").count() == 3

    assert names == ["gamma", "delta", "beta", "alpha"]
    assert [text.split()[0] for text in left] == ["5", "10", "20"]
