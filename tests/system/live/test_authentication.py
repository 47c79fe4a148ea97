"""Clusters with authentication and mutual TLS."""

import asyncio
from contextlib import aclosing

import pytest
from tests.deadline import HANG_S
from tests.system.live.test_faults import LOAD, Case, breaks_and_heals
from tests.system.live.watched import security_of, watching
from tests.versions import skip_before

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.records import replace
from etcdscope.tools.check.command import check
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd

SPEC = LabSpec(version="3.5", tls=True, auth=True)
HARD_FAULTS = [
    Case("kill", "leader", "member-down"),
    Case("kill", "majority", "quorum-lost", named=False),
    Case("freeze", "leader", "member-frozen"),
    Case("freeze", "majority", "quorum-lost", named=False),
    Case("isolate", "leader", "member-isolated"),
    Case("host-cut", "follower", "member-down"),
]


@pytest.fixture
async def lab():
    async with Lab.start(SPEC) as started:
        yield started


@pytest.mark.parametrize(
    "spec",
    [
        pytest.param(SPEC, id="the member list needs a login"),
        pytest.param(replace(SPEC, version="3.4"), id="3.4"),
        pytest.param(replace(SPEC, auth=False), id="no authentication"),
    ],
)
async def test_check_reports_a_lost_quorum_although_it_cannot_log_in(spec):
    async with Lab.start(spec) as lab:
        await lab.fault("kill", "majority")
        security = replace(security_of(lab), user="root", password=lab.password or "unused")
        survivor = tuple(member.client_url for member in lab.members if member.running)
        for endpoints in (tuple(lab.endpoints), survivor):
            checked = await check(Settings(access=Access(endpoints, security)))

            assert "quorum-lost" in {i.cause for i in checked.incidents}, checked.verdict.sentence
            assert checked.verdict.level.exit_code == 2


@pytest.mark.parametrize("case", HARD_FAULTS, ids=str)
@pytest.mark.live
async def test_a_hard_fault_is_reported_with_its_cause(case):
    async with watching(replace(SPEC, load=LOAD)) as watched:
        await breaks_and_heals(watched, case)


async def test_a_wrong_password_is_rarely_retried_and_its_file_is_read_again(lab, tmp_path):
    path = tmp_path / "password"
    path.write_text("outdated")
    security = replace(security_of(lab), password_file=path)
    async with EtcdClient(lab.endpoints[0], security, deadline_seconds=HANG_S) as client:
        for _ in range(50):
            with pytest.raises(EtcdError, match="rejects the login"):
                await client.status()
        path.write_text(lab.password)
        async with asyncio.timeout(HANG_S):
            while True:
                try:
                    await client.status()
                    break
                except EtcdError:
                    await asyncio.sleep(0.2)

    assert 1 <= lab.members[0].log_path.read_text().count("invalid authentication was") <= 3


async def test_a_jwt_replaces_the_login(lab):
    security = replace(security_of(lab), user="", password="", token=lab.gateway.token)

    async with EtcdClient(lab.endpoints[0], security, deadline_seconds=HANG_S) as client:
        assert (await client.status()).db_bytes


async def test_a_reader_learns_that_this_release_answers_status_only_to_root(lab):
    skip_before("3.5.30", lab.version, "an etcd that gives its status only to root")
    access = Access(tuple(lab.endpoints), security_of(lab, "reader"))

    checked = await check(Settings(access=access), observe=3.0)

    assert any("upgrade etcd to 3.5.32" in spot.remedy for spot in checked.blind_spots)


async def test_a_learner_is_read_with_the_token_of_a_voter():
    async with Lab.start(replace(SPEC, members=1, extra_flags=("--auth-token=simple",))) as lab:
        learner = await lab.add_member(learner=True)
        await lab.fault("latency", learner.name, delay_s=0.2)  # it learns of the token late
        access = Access((lab.endpoints[0],), security_of(lab))
        async with aclosing(Clients(access, deadline_seconds=HANG_S)) as clients:
            status = await clients(learner.client_url).status()

    assert status.is_learner
    assert status.db_bytes
