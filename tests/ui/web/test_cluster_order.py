"""The API, `top` and the page list clusters in one order."""

import re
from importlib.resources import files

import aiohttp
from tests.output.states import AT

from etcdscope.core.diagnose.step import State
from etcdscope.model.incident import Level, Verdict
from etcdscope.output.terminal.symbols import WORST_FIRST
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.server import serving


def cluster(level: Level) -> ClusterHandle:
    return ClusterHandle(level.value, lambda: State((), verdict=Verdict(level, "")))


async def test_the_api_lists_a_known_trouble_before_an_unknown_state() -> None:
    async with (
        serving("127.0.0.1:0", "", [*map(cluster, Level)], lambda: AT) as (url, *_),
        aiohttp.ClientSession() as session,
        session.get(f"{url}/api/v1/clusters") as answer,
    ):
        rows = (await answer.json())["clusters"]

    assert [row["level"] for row in rows] == ["critical", "warning", "unknown", "ok"]


def test_the_page_has_the_order_of_the_agent() -> None:
    script = files("etcdscope.ui.web").joinpath("page/parts/sign.js").read_text()

    (order,) = re.findall(r"WORST_FIRST = \[(.*)\]", script)

    assert re.findall(r"\w+", order) == [*WORST_FIRST]
