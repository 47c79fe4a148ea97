"""A slow disk is found however a real Prometheus stores histograms, or is a blind spot."""

import asyncio
import re
from itertools import count

import pytest
from aiohttp import ClientSession, web
from aiohttp.test_utils import RawTestServer
from tests.deadline import HANG_S
from tests.system.e2e.commands import run
from tests.system.e2e.prometheus import prometheus, query
from tests.versions import skip_before

from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find

pytestmark = pytest.mark.etcd
FSYNC = "etcd_disk_wal_fsync_duration_seconds"
NATIVE = {"convert_classic_histograms_to_nhcb": True}
DROP = {"source_labels": ["__name__"], "regex": f"{FSYNC}.*", "action": "drop"}
JOBS = {
    "classic": {},
    "native": NATIVE,
    "both": NATIVE | {"always_scrape_classic_histograms": True},
    "dropped": {"metric_relabel_configs": [DROP]},
}


def with_slow_fsyncs(page, fsyncs):
    """Return the metrics as if the member had made so many fsyncs, of 400 ms each."""

    def sample(line):
        value = 0.4 * fsyncs if line[2] == "sum" else fsyncs * (float(line[3] or "inf") > 0.4)
        return f"{line[1]} {value}"

    return re.sub(rf'(?m)^({FSYNC}_(\w+)(?:{{le="(.*)"}})?) .*$', sample, page)


async def test_a_slow_disk_is_never_overlooked(tmp_path, unused_tcp_port):
    skip_before("3.0", find("prometheus").version, "a Prometheus with these scrape settings")
    async with (
        Lab.start(LabSpec(members=1, version="3.5", network="loopback")) as lab,
        ClientSession() as session,
        session.get(f"{lab.endpoints[0]}/metrics") as response,
    ):
        page = await response.text()
    fsyncs = count(0, 5)

    async def metrics(_):
        return web.Response(text=with_slow_fsyncs(page, next(fsyncs)))

    async with RawTestServer(metrics) as member:
        target = {"static_configs": [{"targets": [f"127.0.0.1:{member.port}"]}]}
        jobs = [{"job_name": name} | target | options for name, options in JOBS.items()]
        config = {"global": {"scrape_interval": "3s"}, "scrape_configs": jobs}
        async with prometheus(tmp_path, unused_tcp_port, config) as url:
            async with asyncio.timeout(HANG_S):
                while len(await query(url, "sum_over_time(up[5m]) > 3")) < len(JOBS):  # noqa: ASYNC110
                    await asyncio.sleep(0.5)
            stored = {one["metric"]["job"] for one in await query(url, f"{FSYNC}_sum")}
            check = ("check", "--json", "--prometheus", url, "--selector")
            reports = {job: (await run(*check, f'job="{job}"')).json for job in JOBS}

    assert stored == {"classic", "both"}
    (spot,) = missing_series(reports.pop("dropped"))
    assert spot["why"].endswith(f"lack {FSYNC}")
    assert "wal-fsync-slow" in spot["hides"]
    for report in reports.values():
        assert missing_series(report) == []
        assert len(slow_disks(report)) == 1
        assert slow_disks(report) == slow_disks(reports["classic"])


def missing_series(report):
    return [spot for spot in report["blind_spots"] if spot["source"] == "prometheus-metrics"]


def slow_disks(report):
    return [one["summary"] for one in report["incidents"] if one["cause"] == "wal-fsync-slow"]
