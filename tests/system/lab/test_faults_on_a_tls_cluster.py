"""Faults that leave all members running, on one cluster with TLS."""

import shutil
from datetime import UTC, datetime, timedelta

import pytest
import pytest_asyncio
from tests.system.lab.looks import answers, eventually, raft

from etcdscope.clients.etcd.certificates import own_certificate
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.spec import MIB

pytestmark = [pytest.mark.live, pytest.mark.etcd, pytest.mark.asyncio(loop_scope="module")]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def shared():
    async with Lab.start(LabSpec(network="namespaces", tls=True)) as lab:
        yield lab


@pytest_asyncio.fixture(loop_scope="module")
async def lab(shared):
    await shared.ready()
    yield shared
    await shared.heal()


async def test_a_short_certificate_lasts_until_it_is_healed(lab):
    def remaining():
        return own_certificate(lab.certificates.ca.with_name("m1.crt")).not_after - datetime.now(
            UTC
        )

    await lab.fault("short-certificate", "m1")
    assert timedelta(hours=19) < remaining() <= timedelta(hours=20)

    await lab.heal()
    assert remaining() > timedelta(days=300)


async def test_a_filling_disk_keeps_losing_space(lab):
    await lab.fault("disk-filling", "m1", bytes=400 * MIB, left=200 * MIB, bytes_per_s=10 * MIB)

    async def shrunk():
        return shutil.disk_usage(lab.member("m1").data_dir).free < 175 * MIB

    await eventually(shrunk)


async def test_a_rejected_peer_port_fails_the_leaders_connections_but_no_client(lab):
    log = lab.member(await lab.leader()).log_path
    before = len(log.read_text())

    (name,) = (await lab.fault("peer-reject")).members

    async def rejected():
        return f"{lab.member(name).address}:2380: " in log.read_text()[before:]

    await eventually(rejected)
    assert await answers(lab, lab.member(name))


async def test_a_small_mtu_keeps_a_large_entry_from_the_follower(lab):
    leader = await lab.leader()

    (name,) = (await lab.fault("mtu")).members

    status = await raft(lab, leader)
    assert status["progress"][lab.member(name).member_id]["match"] < status["commit"]
