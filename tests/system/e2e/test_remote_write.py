"""The history in a real Prometheus, through an outage of both sides."""

import asyncio
import json
import signal
import time
from collections import Counter
from contextlib import AsyncExitStack
from pathlib import Path

import cramjam
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from tests.deadline import HANG_S, until
from tests.system.e2e.agents import agent, configured
from tests.system.e2e.commands import assert_pages
from tests.system.e2e.prometheus import prometheus, query, samples

from etcdscope.agent.store.remote_write import _message
from etcdscope.tools import dashboard as grafana
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.system, pytest.mark.etcd]

STEP_S = 5
OUTAGE_S = 60


def counting(port: int, got: Counter[tuple[str, int]]) -> RawTestServer:
    """Return a receiver that counts samples by series and second; Prometheus would hide doubles."""

    async def take(request: web.BaseRequest) -> web.Response:
        body = bytes(cramjam.snappy.decompress_raw(await request.content.read()))
        for series in _message("WriteRequest").FromString(body).timeseries:
            name = " ".join(label.value for label in series.labels)
            got.update((name, sample.timestamp // 1000) for sample in series.samples)
        return web.Response(status=204)

    return RawTestServer(take, port=port)


@pytest.mark.live
async def test_an_outage_of_a_minute_and_a_killed_agent_lose_and_double_nothing(
    tmp_path: Path, unused_tcp_port: int
) -> None:
    words = ("--data-dir", tmp_path, "--remote-write", f"http://127.0.0.1:{unused_tcp_port}/write")
    got = Counter[tuple[str, int]]()
    async with AsyncExitStack() as stack:
        lab = await stack.enter_async_context(Lab.start(LabSpec(members=1, network="loopback")))
        async with counting(unused_tcp_port, got):
            first = await stack.enter_async_context(agent(lab.endpoints[0], *words))
            await until(lambda: got)
            await asyncio.sleep(1)  # an answer that is lost would rightly make it send again
        await asyncio.sleep(OUTAGE_S - 2 * STEP_S)
        killed = time.time()
        await first.run.end(signal.SIGKILL)
        second = await stack.enter_async_context(agent(lab.endpoints[0], *words))
        await second.judged("ok")
        again = time.time()
        await asyncio.sleep(2 * STEP_S)
        async with counting(unused_tcp_port, got):
            await until(lambda: max(at for _, at in got) > again + STEP_S)

    steps = {at for _, at in got}
    missing = {*range(min(steps), max(steps), STEP_S)} - steps
    assert {*got.values()} == {1}
    assert len(steps) >= OUTAGE_S / STEP_S - 1
    assert all(killed - STEP_S < at < again + STEP_S for at in missing), "only while no agent ran"


async def test_an_agent_without_a_disk_reads_its_history_from_prometheus(
    tmp_path: Path, unused_tcp_port: int, exact
) -> None:
    async with (
        Lab.start(LabSpec(members=3, version="3.5", network="loopback")) as lab,
        prometheus(tmp_path, unused_tcp_port, scraping(lab)) as url,
    ):
        clusters = tmp_path / "clusters.toml"
        clusters.write_text(f"[clusters.prod]\nendpoints = {json.dumps(lab.endpoints)}\n")
        writes = ("--remote-write", f"{url}/api/v1/write")
        words = ("--config", clusters, *writes, "--history-from", url)
        async with configured(*words) as first:
            await first.judged("ok")
            await lab.fault("kill", "follower")
            await first.run.until(lambda: first.run.events("opened", cause="member-down"))
            await until_incident(url)
            marks = await annotations(url)
            now = time.time()
            ranges = await first.ask("/clusters/prod/ranges?charts=db-size,wal-fsyncs")
            then = await first.ask(f"/clusters/prod/at?time={int(now)}")
            await first.run.end(signal.SIGKILL)
        async with configured(*words) as second:
            await second.judged("warning")
            known = (await second.check())["incidents"]

    assert_pages([first.run, second.run], ["member-down"], exact=exact)
    cause = "" if exact else "member-down"  # that of all incidents, or only of the fault
    (opened,) = first.run.events("opened", cause=cause)
    assert {one for one in marks if one.startswith(cause)} == {opened["incident"]}
    assert all(chart["lines"] for chart in ranges["ranges"])
    assert then["rebuilt_from"] == "samples"
    for incidents in (then["incidents"], known):
        ids = [one["incident"] for one in incidents if one["cause"].startswith(cause)]
        assert ids == [opened["incident"]]
    assert not second.run.events("opened", cause=cause), "the incident goes on"


@pytest.mark.nightly
async def test_prometheus_shows_one_leader_soon_after_an_election(tmp_path, unused_tcp_port, exact):
    async def only_leader(url, other_than=""):
        async with asyncio.timeout(HANG_S):  # without stale markers it takes five minutes
            while True:
                found = await query(url, 'etcdscope_history_raft_state{value="leader"}')
                if len(found) == 1 and found[0]["metric"]["member"] != other_than:
                    return found[0]["metric"]["member"]
                await asyncio.sleep(0.5)

    async with (
        Lab.start(LabSpec(members=3, network="loopback")) as lab,
        prometheus(tmp_path, unused_tcp_port, {}) as url,
        agent(",".join(lab.endpoints), "--remote-write", f"{url}/api/v1/write") as served,
    ):
        first = await only_leader(url)
        await lab.fault("kill", "leader")
        await only_leader(url, other_than=first)
        await served.run.until(lambda: served.run.events("opened", "changed", cause="member-down"))

    assert_pages([served.run], ["member-down"], exact=exact)
    assert "dropped" not in str(served.run)


async def until_incident(url: str) -> None:
    """Wait until Prometheus has three samples of an incident: a rate needs two."""
    down = 'etcdscope_history_incident{incident=~"member-down/.*"}'
    async with asyncio.timeout(HANG_S):
        while not any(len(one["values"]) > 2 for one in await samples(url, down)):  # noqa: ASYNC110
            await asyncio.sleep(0.5)


def scraping(lab: Lab) -> dict[str, object]:
    targets = [{"targets": [url.removeprefix("http://") for url in lab.endpoints]}]
    job = {"job_name": "etcd", "scrape_interval": "2s", "static_configs": targets}
    return {"scrape_configs": [job]}


async def annotations(url: str) -> set[str]:
    """Return the incidents that Grafana marks for a cluster without the label ``cluster``."""
    expr = grafana.board("cluster")["annotations"]["list"][1]["expr"]
    expr = expr.replace("$k8s_cluster_name", "").replace("$cluster", "").replace("$namespace", "")
    assert not await query(url, expr.replace("$job", "another"))
    return {one["metric"]["incident"] for one in await query(url, expr.replace("$job", "etcd"))}
