"""etcdscope on a real etcd under a small Kubernetes API: it finds etcd by itself and compares."""

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from tests.clients.kubernetes import recorded
from tests.clients.kubernetes.recorded import NODES, PODS
from tests.clients.kubernetes.server import FakeKubernetes, Trouble
from tests.clients.kubernetes.stacked import kubelets, kubernetes
from tests.system.e2e.agents import configured
from tests.system.e2e.commands import assert_pages, run, running

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.system


@pytest.fixture
async def lab() -> AsyncIterator[Lab]:
    spec = LabSpec(members=3, version="3.5", network="loopback", tls=True)
    async with Lab.start(spec) as started:
        yield started


@contextlib.asynccontextmanager
async def living(api: FakeKubernetes) -> AsyncIterator[None]:
    """Let kubelets renew their leases until the block ends."""
    task = asyncio.create_task(kubelets(api))
    try:
        yield
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


def causes(checked: dict[str, Any]) -> set[str]:
    return {i["cause"] for i in checked["incidents"] if i["severity"] != "info"}


def blind(told: list[dict[str, Any]], source: str) -> bool:
    return any(line["source"].startswith(source) for line in told)


@pytest.mark.etcd
async def test_it_finds_etcd_and_its_certificates_by_the_static_pods(
    lab: Lab, tmp_path: Path
) -> None:
    """No endpoint and no certificate is given; the healthy cluster is called healthy."""
    async with kubernetes(tmp_path, lab) as (api, config), living(api):
        ran = await run("check", "--json", "--kubeconfig", config)

    assert ran.code == 0, ran.told
    assert ran.json["verdict"] == "ok"
    assert [m["reachable"] for m in ran.json["members"]] == [True] * 3
    assert causes(ran.json) == set()
    assert not [b for b in ran.json["blind_spots"] if b["source"].startswith(("kube", "api"))]


@pytest.mark.etcd
async def test_a_working_etcd_is_not_healthy_without_a_ready_api_server(lab, tmp_path):
    async with kubernetes(tmp_path, lab) as (api, config), living(api):
        api.troubles["/readyz"] = Trouble(500, body=b"[+]etcd ok\n[-]informer-sync failed: x\n")
        ran = await run("check", "--json", "--kubeconfig", config)

    signs = {sign["name"]: sign["state"] for sign in ran.json["vital_signs"]}
    assert (signs["quorum"], signs["apiservers"]) == ("good", "bad")
    assert (ran.code, causes(ran.json)) == (2, {"apiserver-unready"}), ran.json["summary"]


@pytest.mark.etcd
@pytest.mark.live
async def test_the_misfits_of_the_recording_are_found_and_named(lab: Lab, tmp_path: Path) -> None:
    async with kubernetes(tmp_path, lab) as (api, config):
        misfits = recorded.lists(time.time())
        api.lists[PODS] = [p for p in api.lists[PODS] if p["metadata"]["name"] != "etcd-cp-3"]
        api.lists[recorded.LEASES] = misfits[recorded.LEASES]
        servers = [n for n in api.lists[NODES] if n["metadata"]["name"].startswith("cp-")]
        workers = [n for n in misfits[NODES] if not n["metadata"]["name"].startswith("cp-")]
        api.lists[NODES] = servers + workers
        ran = await run("check", "--json", "--kubeconfig", config)

    reported = {i["cause"]: i for i in ran.json["incidents"]}
    assert causes(ran.json) == {"etcd-pod-missing", "node-leases-stale"}
    assert reported["etcd-pod-missing"]["subject"]["member"] == "m3"
    assert reported["node-leases-stale"]["subject"] == {"kind": "node", "node": "worker-023"}
    assert "37 min" in reported["node-leases-stale"]["summary"]
    assert reported["node-not-ready"]["subject"]["node"] == "worker-017"
    assert "cni plugin not initialized" in reported["node-not-ready"]["summary"]
    assert reported["node-not-ready"]["severity"] == "info"
    assert ran.code == 1


@pytest.mark.etcd
@pytest.mark.live
async def test_a_lost_quorum_is_one_incident_with_its_impact_measured(
    lab: Lab, tmp_path: Path
) -> None:
    """Kubelets that can renew nothing and writes that fail are its effects, no incidents."""
    async with kubernetes(tmp_path, lab) as (api, config), contextlib.AsyncExitStack() as stack:
        watched = await stack.enter_async_context(running("watch", "--kubeconfig", config))
        async with living(api):
            await watched.until(lambda: watched.events("verdict"))
            await asyncio.sleep(8)
        # From here on nobody renews anything: the API cannot write either.
        await asyncio.gather(lab.member("m1").kill(), lab.member("m2").kill())
        await watched.until(lambda: watched.events("opened", cause="quorum-lost"))
        api.troubles["/readyz"] = Trouble(
            500, body=b"[-]etcd failed: reason withheld\n[+]ping ok\nreadyz check failed\n"
        )
        await asyncio.sleep(26)
    opened = watched.events("opened", "changed")
    serious = {line["cause"] for line in opened if line["severity"] != "info"}
    assert serious <= {"quorum-lost", "member-down"}, f"{watched}"
    assert_pages([watched], ["quorum-lost"], exact=True)
    (first, *_) = watched.events("opened", cause="quorum-lost")
    assert first["impact"].count("running pods keep running") == 1


@pytest.mark.etcd
async def test_an_api_that_hangs_keeps_nobody_from_seeing_etcd(lab: Lab, tmp_path: Path) -> None:
    async with kubernetes(tmp_path, lab) as (api, config):
        api.troubles["*"] = Trouble(hang=True)
        flags = ("--endpoints", lab.endpoints[0], "--kubeconfig", config)
        files = lab.member("m1").flags.certificates
        assert files
        tls = ("--cacert", files.ca, "--cert", files.cert, "--key", files.key)
        ran = await run("check", "--json", *flags, *tls)

    assert ran.code == 0, ran.told
    assert [m["reachable"] for m in ran.json["members"]] == [True] * 3
    assert ran.json["summary"].startswith("No fault found, but the state of the API servers")
    assert any("no answer yet" in b["why"] for b in ran.json["blind_spots"])


@pytest.mark.etcd
@pytest.mark.sampled(1)
@pytest.mark.parametrize("hangs", [False, True], ids=["gone", "hangs"])
async def test_an_agent_that_is_started_while_no_api_server_answers_knows_where_etcd_was(
    lab: Lab, tmp_path: Path, hangs: bool
) -> None:
    """An API server waits for etcd: that is when a monitor must not need it.

    Where the certificates are, only the static pods' flags said, and before the restart.
    """
    filed = tmp_path / "etcdscope.toml"
    words = ("--config", filed, "--data-dir", tmp_path / "data")
    async with contextlib.AsyncExitStack() as stack:
        api, config = await stack.enter_async_context(kubernetes(tmp_path, lab))
        filed.write_text(f'[clusters.prod]\nkubeconfig = "{config}"\n')
        async with living(api), configured(*words) as first:
            await first.judged("ok")
            assert await first.run.end() == 0
        if hangs:
            api.troubles["*"] = Trouble(hang=True)
        else:
            await stack.aclose()
        async with configured(*words) as second:
            # An API server that refuses connections is down; a silent one may be out of reach.
            await second.judged("ok" if hangs else "critical")
            await second.run.until(lambda: blind(second.run.events("blind-spot"), "kubernetes"))
            checked = await second.check()
            await second.run.end()

    assert [member["reachable"] for member in checked["members"]] == [True] * 3
    assert any("Using the last known endpoints" in line for line in second.run.complaints)


# --- without an etcd that we could reach ---------------------------------------------------------


async def test_a_managed_control_plane_is_judged_by_its_api_servers_and_says_so(
    tmp_path: Path,
) -> None:
    async with kubernetes(tmp_path, None) as (api, config):
        api.lists = recorded.healthy(time.time())
        api.lists[PODS] = []
        api.lists[NODES] = [
            n for n in api.lists[NODES] if not n["metadata"]["name"].startswith("cp-")
        ]
        api.troubles[f"{recorded.SLICES}/kubernetes"] = Trouble(403)
        async with living(api):
            ran = await run("check", "--json", "--kubeconfig", config)

    assert ran.code == 0, ran.told
    assert any("resources: [endpointslices]" in b["remedy"] for b in ran.json["blind_spots"])
    assert ran.json["summary"].startswith("1 of 1 API servers ready.")
    assert ran.json["members"] == []
    (spot,) = [b for b in ran.json["blind_spots"] if b["source"] == "etcd"]
    assert "sees no quorum, members, disks or quota" in spot["why"]
    assert "reads only the API servers" in ran.err


@pytest.mark.parametrize(
    ("status", "says"),
    [
        pytest.param(401, "invalid or has expired", id="a token that ended"),
        pytest.param(403, "forbidden", id="no role"),
        pytest.param(500, "told to be 500", id="an error"),
    ],
)
async def test_an_api_that_refuses_is_reported_in_one_line(
    tmp_path: Path, status: int, says: str
) -> None:
    async with kubernetes(tmp_path, None) as (api, config):
        api.troubles["*"] = Trouble(status)
        ran = await run("check", "--kubeconfig", config)

    assert ran.code == 3
    assert says in ran.err
    assert "Traceback" not in ran.told
    assert len(ran.err.splitlines()) == 1


async def test_an_api_that_is_not_there_is_reported_in_one_line(tmp_path: Path) -> None:
    async with kubernetes(tmp_path, None) as (_, config):
        pass
    ran = await run("check", "--kubeconfig", config)

    assert ran.code == 3
    assert "refuses connections" in ran.err
    assert len(ran.err.splitlines()) == 1
