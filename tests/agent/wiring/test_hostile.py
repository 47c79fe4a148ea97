"""One endpoint that means harm, beside a member of another cluster: the agent's loop stays free."""

import asyncio
import time

import pytest
from tests.agent.sources import recorded
from tests.agent.wiring.hostile import HARMS, Harm
from tests.clients.etcd.servers import serving
from tests.deadline import HANG_S

from etcdscope.agent.sources.exposition import IncrementalParser
from etcdscope.agent.sources.metrics import MetricsSource
from etcdscope.agent.sources.samples import SeriesCache
from etcdscope.agent.sources.series import SeriesNames
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.model.reading import Failure

pytestmark = pytest.mark.system

# What the loop may do at once, in ordinary first scrapes of a member: some 10 ms each.
MOST_SCRAPES = 60


def ordinary_scrape() -> float:
    """Return how long this machine takes for one, in seconds of CPU."""
    body, names = recorded.metrics("3.5.30/member1"), SeriesNames({})
    began = time.thread_time()
    for _ in range(5):
        IncrementalParser(SeriesCache(names)).read(body)
    return (time.thread_time() - began) / 5


@pytest.mark.parametrize("harm", [pytest.param(harm, id=name) for name, harm in HARMS.items()])
async def test_it_is_reported_and_other_polls_go_on(harm: Harm) -> None:
    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while await reader.readuntil(b"\r\n\r\n"):
            await harm.answer(writer)

    longest = 0.0

    async def others() -> None:
        nonlocal longest
        while True:
            began = time.thread_time()
            await asyncio.sleep(0)
            longest = max(longest, time.thread_time() - began)

    allowed = MOST_SCRAPES * ordinary_scrape()
    async with serving(talk) as port, HttpClient() as http, asyncio.timeout(HANG_S):
        source, url = MetricsSource(http), f"http://127.0.0.1:{port}"
        beside = asyncio.create_task(others())
        failures = {(await source.read(url, float(poll))).failure for poll in range(3)}
        beside.cancel()

    assert failures <= {Failure.TOO_LARGE, Failure.NOT_ETCD}
    assert longest < allowed
