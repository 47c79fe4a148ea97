"""Members that are far away, behind etcd's gRPC proxy, or have a separate HTTP port."""

import asyncio
import time
from contextlib import AsyncExitStack, suppress
from functools import partial

import pytest
from tests.clients.etcd.servers import free_port, serving
from tests.deadline import HANG_S, until
from tests.system.live.test_faults import LOAD, Case, breaks_and_heals
from tests.system.live.watched import watching

from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import Cluster
from etcdscope.model.source import SourceName
from etcdscope.tools.check.command import check
from etcdscope_lab.children import end, spawn
from etcdscope_lab.cluster import Lab, LabError, LabSpec

pytestmark = pytest.mark.etcd

SPEC = LabSpec(version="3.5", network="loopback")


async def checked(observe=0.0, watched=None, **flags):
    return await check(settings_of(Cluster(**flags))[0], observe=observe, watched=watched)


async def tunnel(address, reader, writer):
    """Relay a connection with a round trip of 1.2 s."""

    async def carry(source, sink):
        def deliver(data):
            if not sink.is_closing():
                sink.write(data)

        while data := await source.read(1 << 20):
            asyncio.get_running_loop().call_later(0.6, deliver, data)

    there, back = await asyncio.open_connection(address, 2379)
    try:
        await asyncio.gather(carry(reader, back), carry(there, writer))
    finally:
        back.transport.abort()


@pytest.mark.live
async def test_raised_timeouts_reach_a_distant_cluster():
    async with Lab.start(SPEC) as lab, AsyncExitStack() as stack:
        tunnels = [serving(partial(tunnel, member.address)) for member in lab.members]
        endpoints = [f"127.0.0.1:{await stack.enter_async_context(one)}" for one in tunnels]
        result = await checked(6.0, endpoints=endpoints, command_timeout="30s", dial_timeout="30s")

    assert result.verdict.sentence.startswith("Healthy: 3 of 3")


@pytest.mark.live
async def test_raised_timeouts_and_rare_scrapes_do_not_delay_a_hard_fault():
    options = {"command_timeout": 600.0, "command_timeout_given": True, "scrape_interval": 60.0}
    async with watching(LabSpec(version="3.5", load=LOAD), **options) as watched:
        await breaks_and_heals(watched, Case("freeze", "follower", "member-frozen"))
        await breaks_and_heals(watched, Case("freeze", "majority", "quorum-lost", named=False))


async def test_the_grpc_proxy_is_not_taken_for_a_member(exact):
    async with Lab.start(SPEC) as lab:
        address = f"127.0.0.1:{free_port()}"
        flags = (f"--endpoints={lab.endpoints[0]}", f"--listen-addr={address}")
        command = (*lab.members[0].program.argv, "grpc-proxy", "start", *flags)
        command += (f"--advertise-client-url={address}", f"--data-dir={lab.directory}/proxy")
        proxy = await spawn(command, lab_id=lab.lab_id, log=lab.directory / "proxy.log")
        try:
            deadline = time.monotonic() + HANG_S
            while time.monotonic() < deadline:
                with suppress(LabError):
                    await lab.gateway.get(f"http://{address}/health")
                    break
                await asyncio.sleep(0.1)
            alone = await checked(endpoints=[address])
            beside = await checked(5.0 if exact else 2.0, endpoints=[address, lab.endpoints[1]])
        finally:
            await end(proxy)

    assert "gRPC proxy" in alone.verdict.sentence
    assert (alone.verdict.level.exit_code, alone.verdict.voters) == (3, 0)
    assert beside.verdict.voters == 3
    if exact:
        assert beside.verdict.sentence.startswith("Healthy: 3 of 3")
    assert any("gRPC proxy" in notice for notice in beside.notices)


async def test_pages_are_read_from_a_separate_http_port():
    async with Lab.start(LabSpec(members=1, version="3.5", network="loopback")) as lab:
        member = lab.members[0]
        await member.kill()
        member.with_flags(f"--listen-client-http-urls=http://{member.address}:2382")
        logged = len(member.log_path.read_text())
        await member.start()
        await until(lambda: "serving client traffic" in member.log_path.read_text()[logged:])
        without = await checked(3.0, endpoints=lab.endpoints)
        states = []
        await checked(1.0, states.append, endpoints=lab.endpoints, http_url=["http://{host}:2382"])

    assert any("--http-url" in spot.remedy for spot in without.blind_spots)
    polls = states[-1].window.targets_of(member.member_id)
    assert polls[SourceName.METRICS].last_ok
    assert polls[SourceName.RAFTVARS].last_ok
