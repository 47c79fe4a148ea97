"""Our alerts and dashboards on a real Prometheus that scrapes a real etcd."""

import asyncio
import itertools
import re
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import pytest
import pytest_asyncio
from aiohttp import web
from tests.clients.kubernetes import recorded
from tests.deadline import HANG_S
from tests.system.e2e.prometheus import prometheus, query

from etcdscope.tools import dashboard as grafana
from etcdscope.tools.rules.alerting import RuleSettings, inhibitions
from etcdscope.tools.rules.formats import formatted
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [
    pytest.mark.system,
    pytest.mark.etcd,
    pytest.mark.asyncio(loop_scope="module"),
]

MUTED = inhibitions(RuleSettings())
# Rightly: some members are killed three times in these few minutes.
REPEATED = {"EtcdMemberRestarting"}
# Rightly too: other tests write to the same disk.
SHARED_DISK = {"EtcdWalFsyncSlow"}
EVERY = {"scrape_interval": "1s", "scrape_timeout": "1s", "evaluation_interval": "1s"}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab() -> AsyncIterator[Lab]:
    async with Lab.start(LabSpec(members=3, version="3.5")) as found:
        yield found


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def url(
    lab: Lab, tmp_path_factory: pytest.TempPathFactory, unused_tcp_port_factory: Callable[[], int]
) -> AsyncIterator[str]:
    """Prometheus with our rules, which only wait for seconds here."""
    folder = tmp_path_factory.mktemp("prometheus")
    rules = re.sub(r"for: \d+[mhd]", "for: 3s", formatted("prometheus", RuleSettings()))
    (folder / "rules.yaml").write_text(rules)
    async with apiserver(unused_tcp_port_factory()) as apiserver_target:
        jobs = {
            "kube-etcd": [member.metrics_url.split("/")[2] for member in lab.members],
            "apiserver": [apiserver_target],
        }
        config = {
            "global": EVERY,
            "rule_files": ["rules.yaml"],
            "scrape_configs": [
                {"job_name": name, "static_configs": [{"targets": targets}]}
                for name, targets in jobs.items()
            ],
        }
        async with prometheus(folder, unused_tcp_port_factory(), config) as running:
            await scraped_targets(running, "kube-etcd", len(lab.members))
            yield running


@asynccontextmanager
async def apiserver(port: int) -> AsyncIterator[str]:
    """Serve the metrics of a recorded API server, as they were and as they were 30 s later."""
    bodies = itertools.cycle([recorded.raw("metrics.txt"), recorded.raw("metrics.t30.txt")])

    async def metrics(_: web.Request) -> web.Response:
        return web.Response(body=next(bodies), content_type="text/plain")

    app = web.Application()
    app.router.add_get("/metrics", metrics)
    runner = web.AppRunner(app)
    await runner.setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", port).start()
        yield f"127.0.0.1:{port}"
    finally:
        await runner.cleanup()


async def scraped_targets(url, job, count=1):
    """Wait until Prometheus has scraped that many targets of a job; return their `up` series."""
    async with asyncio.timeout(HANG_S):
        while True:
            up = await query(url, f'up{{job="{job}"}} == 1')
            if len(up) >= count:
                return up
            await asyncio.sleep(0.2)


async def until_firing(url: str, alerts: set[str]) -> None:
    """Wait until these alerts fire, and no other that Alertmanager does not mute."""
    found: set[str] = set()
    try:
        async with asyncio.timeout(HANG_S):
            while found != alerts:
                await asyncio.sleep(0.5)
                firing = await query(url, 'ALERTS{alertstate="firing", severity!="info"}')
                found = {one["metric"]["alertname"] for one in firing} - REPEATED - SHARED_DISK
                found -= {t for one in MUTED if one.source in found for t in one.targets}
    except TimeoutError:
        raise AssertionError(f"{found} fire instead of {alerts}") from None


@pytest.mark.parametrize(
    ("fault", "target", "alert"),
    [
        ("isolate", "follower", "EtcdMemberIsolated"),
        ("quota", None, "EtcdQuotaExhausted"),
        ("kill", "follower", "EtcdMemberDown"),
        ("kill", "majority", "EtcdQuorumLost"),
        ("kill", "all", "EtcdClusterUnreachable"),
    ],
)
@pytest.mark.live
async def test_a_fault_fires_its_alert(
    lab: Lab, url: str, fault: str, target: str | None, alert: str
) -> None:
    await until_firing(url, set())
    injected = await lab.fault(fault, target)
    try:
        await until_firing(url, {alert})
    finally:
        await lab.heal(injected)
        await lab.ready()


@pytest.mark.parametrize("name", grafana.BOARDS)
async def test_every_query_of_a_dashboard_has_data(lab: Lab, url: str, name: str) -> None:
    job = "apiserver" if name == "registry" else "kube-etcd"
    up = await scraped_targets(url, job)
    values = {
        "$instance": up[0]["metric"]["instance"],
        "$cluster": "",
        "$k8s_cluster_name": "",
        "$namespace": "",
        "$jobs": ".*etcd.*",
        "$job": job,
        "[$__rate_interval]": "[30s]",
        "[$__range]": "[30s]",
    }

    async def without_data() -> list[tuple[str, str]]:
        found = []
        for panel in grafana.board(name)["panels"]:
            for target in panel["targets"]:
                expr = target["expr"]
                for variable, value in values.items():
                    expr = expr.replace(variable, value)
                if not await query(url, expr):
                    found.append((panel["title"], expr))
        return found

    deadline = asyncio.get_running_loop().time() + HANG_S
    # After a restart a rate needs two scrapes.
    while empty := await without_data():
        assert asyncio.get_running_loop().time() < deadline, empty
        for endpoint in lab.endpoints:  # an idle member has no requests to show
            await lab.gateway.call(endpoint, "kv/put", key="YQ==")
        await asyncio.sleep(1.0)
