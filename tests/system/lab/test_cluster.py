"""A lab without faults: TLS, membership, load, the end of it."""

import asyncio
import json
import signal
import ssl
import time
from datetime import UTC, datetime
from pathlib import Path

import pytest
from tests.deadline import HANG_S
from tests.system.lab.looks import connects, eventually, metric, put_seconds, replicates, state

from etcdscope_lab.children import run, which
from etcdscope_lab.cluster import Lab, LabError, LabSpec, LoadSpec
from etcdscope_lab.queries import status
from etcdscope_lab.spec import MIB, Distance

pytestmark = pytest.mark.etcd


async def test_lab_serves_and_leaves_nothing(tmp_path: Path, exact) -> None:
    spec = LabSpec(
        network="loopback", directory=tmp_path, load=LoadSpec(watches=20, leases=2, rate=100)
    )
    async with Lab.start(spec) as lab:
        begin = datetime.now(UTC)
        pids = [member.pid for member in lab.members]
        assert await lab.leader() in {"m1", "m2", "m3"}
        assert len(lab.endpoints) == 3
        assert lab.load

        async def works() -> bool:
            return bool(lab.load and lab.load.report(begin).ok >= 50)

        await eventually(works)
        report = lab.load.report(begin)
        if exact:
            assert report.failed == 0
            assert (report.quantile(0.5) or 1) < 0.1

    assert [state(pid) for pid in pids] == ["", "", ""]
    assert content(tmp_path) == []


async def test_the_host_gets_no_address_that_appears_later() -> None:
    """An IPv6 address does, and Chromium then aborts the requests for the demo's page."""
    async with Lab.start(LabSpec(members=1, network="namespaces")) as lab:
        interfaces = json.loads(await run((which("ip"), "-json", "address")))
        addresses = [[one["local"] for one in each["addr_info"]] for each in interfaces]

        assert [lab.network.observer] in addresses


@pytest.mark.live
async def test_member_with_open_watches_drains_before_it_exits() -> None:
    """Its client port closes at once, but it stays in raft until the streams are given up."""
    load = LoadSpec(watches=20, leases=2)
    async with Lab.start(LabSpec(version="3.5", network="loopback", load=load)) as lab:
        leader = await lab.leader()
        follower = next(member for member in lab.members if member.name != leader)

        async def watched() -> bool:
            return await metric(lab, follower.name, "etcd_debugging_mvcc_watcher_total") == 20

        await eventually(watched)
        began = time.monotonic()
        follower.signal(signal.SIGTERM)

        async def refuses() -> bool:
            try:
                return not await connects(follower)
            except OSError:
                return True

        await eventually(refuses)
        assert follower.running
        assert await replicates(lab, leader, follower.name)
        await lab.stop_member(follower.name)

        assert time.monotonic() - began > 5


@pytest.mark.live
async def test_distance_is_between_us_and_the_members_not_between_clients_and_members() -> None:
    distance = Distance(delay_ms=50)
    async with Lab.start(
        LabSpec(distance=distance, load=LoadSpec(watches=20, leases=2, rate=50))
    ) as lab:
        assert lab.load
        assert await put_seconds(lab) > 0.1

        async def works() -> bool:
            return bool(lab.load and lab.load.report().ok >= 20)

        await eventually(works)
        assert (lab.load.report().quantile(0.1) or 1) < 0.05


async def test_members_speak_tls() -> None:
    async with Lab.start(LabSpec(network="loopback", tls=True, members=1)) as lab:
        assert lab.certificates
        assert lab.endpoints[0].startswith("https://")
        assert await put_seconds(lab) < HANG_S
        with pytest.raises((ssl.SSLError, ConnectionError)):
            await speaks_without_certificate(lab.members[0].address, lab.certificates.ca)


async def speaks_without_certificate(address: str, ca: Path) -> None:
    context = ssl.create_default_context(cafile=ca)
    reader, writer = await asyncio.open_connection(address, 2379, ssl=context)
    try:
        writer.write(b"GET /health HTTP/1.0\r\n\r\n")
        await reader.readexactly(1)
    finally:
        writer.transport.abort()


async def test_replaced_leader_comes_back_as_a_member_with_a_new_id() -> None:
    async with Lab.start(LabSpec(network="namespaces")) as lab:
        leader = await lab.leader()
        replaced = await lab.replace_member(leader)
        names = {member.name for member in lab.members}
        assert names == {"m1", "m2", "m3", "m4"} - {leader}

        pid = replaced.pid
        await lab.restart_member("m4")
        assert replaced.pid not in {pid, None}
        said = await status(lab.gateway, replaced)
        assert said
        assert f"{int(said['header']['member_id']):x}" == replaced.member_id


async def test_quota_fault_restarts_members_that_have_another_quota() -> None:
    async with Lab.start(LabSpec(network="loopback", members=1)) as lab:
        pid = lab.members[0].pid

        await lab.fault("quota", bytes=2 * MIB)

        assert lab.members[0].pid != pid
        with pytest.raises(LabError, match="space exceeded"):
            await put_seconds(lab)
        await lab.heal()
        await put_seconds(lab)


@pytest.mark.parametrize("version", ["3.4"])
async def test_older_etcd_is_served_as_well(version: str) -> None:
    async with Lab.start(LabSpec(network="loopback", version=version)) as lab:
        assert lab.version.startswith(version)
        await lab.fault("kill")
        await lab.heal()
        await lab.ready()


async def test_etcd_that_does_not_start_says_why() -> None:
    spec = LabSpec(network="loopback", members=1, extra_flags=("--no-such-flag",))

    with pytest.raises(LabError, match=r"etcd m1 exited: .*no-such-flag"):
        async with Lab.start(spec):
            pass


async def test_cancelled_lab_cleans_up(tmp_path: Path) -> None:
    up = asyncio.Event()
    pids: list[int | None] = []

    async def hold() -> None:
        async with Lab.start(LabSpec(network="namespaces", directory=tmp_path)) as lab:
            pids.extend(member.pid for member in lab.members)
            await lab.fault("flap")
            await lab.fault("cpu-quota", "m1")
            up.set()
            await asyncio.Event().wait()

    task = asyncio.create_task(hold())
    await up.wait()
    task.cancel()
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)

    assert {state(pid) for pid in pids} == {""}
    assert content(tmp_path) == []


def content(directory: Path) -> list[Path]:
    return list(directory.iterdir())
