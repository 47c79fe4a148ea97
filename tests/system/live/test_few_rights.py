"""What etcd itself counts and answers when etcdscope's user has no role."""

import asyncio
import re
from contextlib import aclosing

import pytest
from tests.agent.sources.fakes import FakePages, value
from tests.deadline import HANG_S
from tests.system.live.watched import agent_for, security_of

from etcdscope.agent.sources.alarms import AlarmsSource
from etcdscope.agent.views.traffic import traffic
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.signal import ALARMS, HAS_LEADER
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd

NO_ROLE = LabSpec(version="3.5", members=1, auth=True, rights="no-role")


async def handled(url, code):
    async with HttpClient() as http:
        page = (await http.get(f"{url}/metrics", max_bytes=1 << 20)).body.decode()
    return sum(map(int, re.findall(rf'handled_total{{grpc_code="{code}".*"unary"}} (\d+)', page)))


def has_scrapes(watched, count):
    window = watched.state and watched.state.window
    members = window.members if window else ()
    return bool(members) and all(len(window.points(m.id, HAS_LEADER)) >= count for m in members)


@pytest.mark.live
async def test_our_calls_are_neither_the_errors_nor_the_load_of_the_cluster():
    async with Lab.start(NO_ROLE) as lab:
        access = Access(tuple(lab.endpoints), security_of(lab, "nobody"))
        async with agent_for(lab, Settings(access=access)) as watched:
            await asyncio.sleep(30)  # the refusals are counted for a fixed time
            assert await watched.until(lambda: has_scrapes(watched, 5)) is not None

            shown = traffic(watched.state)
            assert watched.state.verdict.sentence.startswith("Healthy")
            assert (shown.requests_per_s, shown.errors_per_s) == (0, 0)
            assert await handled(lab.endpoints[0], "PermissionDenied") <= 15


async def test_a_learner_gets_no_call_that_it_refuses():
    async with Lab.start(LabSpec(members=1)) as lab:
        voter = lab.endpoints[0]
        learner = await lab.add_member(learner=True)
        before = await handled(learner.client_url, "Unavailable")
        async with agent_for(lab, Settings(access=Access((voter,)))) as watched:
            assert await watched.until(lambda: has_scrapes(watched, 3)) is not None

            assert await handled(learner.client_url, "Unavailable") == before


async def test_two_alarms_are_read_from_health_and_from_the_alarm_list():
    async with Lab.start(NO_ROLE) as lab, HttpClient() as http:
        [url] = lab.endpoints
        async with Clients(Access((url,), security_of(lab))).caller(url, HANG_S) as root:
            for kind in ("NOSPACE", "CORRUPT"):
                await root.once("Maintenance", "Alarm", action="ACTIVATE", memberID=1, alarm=kind)
        access = Access((url,), security_of(lab, "nobody"))
        async with aclosing(Clients(access, deadline_seconds=HANG_S)) as clients:
            health = await AlarmsSource(clients, http, {}).read(url, 0.0)
            listed = await AlarmsSource(clients, FakePages(status=404), {}).read(url, 0.0)

    assert {(a.kind, a.member) for a in value(health, ALARMS)} == {("NOSPACE", ""), ("CORRUPT", "")}
    assert {(a.kind, a.member) for a in value(listed, ALARMS)} == {
        ("NOSPACE", "1"),
        ("CORRUPT", "1"),
    }
