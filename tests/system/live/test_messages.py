"""What a chat with the default waits gets of real faults."""

import asyncio
import json
import time
from contextlib import asynccontextmanager

import pytest
from tests.agent.sinks.services import any_json
from tests.deadline import until
from tests.system.live.test_deletions import delete, put
from tests.system.live.watched import WARM_SECONDS, agent_for
from tests.versions import SERIES

from etcdscope.agent.sinks.receivers.slack import SlackOptions
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.finding import Severity
from etcdscope.model.signal import KEYS
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec

pytestmark = [pytest.mark.live, pytest.mark.etcd]
LOAD = LoadSpec(rate=20, workers=1, watches=5, leases=0)


@asynccontextmanager
async def with_chat(members):
    """Yield the watched lab, and the list of messages that Slack's stand-in has accepted."""
    async with Lab.start(LabSpec(members, SERIES, load=LOAD)) as lab, any_json() as chat:
        receivers = (SlackOptions(slack=(chat.url,)),)
        settings = Settings(access=Access(tuple(lab.endpoints)), receivers=receivers)
        async with agent_for(lab, settings) as watched:
            await asyncio.sleep(WARM_SECONDS)
            yield watched, chat.accepted


@pytest.mark.parametrize(
    ("members", "fault", "target", "seconds"),
    [
        (3, "freeze", "follower", 2),
        (3, "disk-hang", "follower", 2.5),
        (3, "isolate", "follower", 5),
        (3, "kill", "follower", 5),
        (1, "freeze", "m1", 3),
    ],
)
async def test_a_short_fault_is_recorded_and_sends_no_message(members, fault, target, seconds):
    async with with_chat(members) as (watched, messages):
        await watched.lab.fault(fault, target)
        await asyncio.sleep(seconds)
        await watched.lab.heal()

        assert await watched.until(watched.told, 15) is not None
        assert await watched.quiet()

    assert messages == []


async def test_pruned_pods_and_jobs_are_a_note_and_send_no_message():
    async with with_chat(1) as (watched, messages):
        lab = watched.lab

        def deletions():
            return [one for one in watched.told(notes=True) if one.cause == "keys-deleted"]

        for resource, keys in ((b"pods", 4000), (b"jobs", 2000), (b"configmaps", 2800)):
            await put(lab, b"/registry/%s/ci/" % resource, keys)
        await until(lambda: watched.state.window.number(lab.members[0].member_id, KEYS) >= 8800)
        await delete(lab, b"/registry/pods/ci/")
        await delete(lab, b"/registry/jobs/ci/")
        await until(deletions)

    assert {one.severity for one in deletions()} == {Severity.INFO}
    assert messages == []


@pytest.mark.parametrize("role", ["leader", "follower"])
async def test_a_dead_member_and_a_hung_disk_are_one_outage_with_its_cause(role):
    async with with_chat(3) as (watched, messages):
        lab = watched.lab
        leader = await lab.leader()
        dead, follower = (member.name for member in lab.members if member.name != leader)
        hung = leader if role == "leader" else follower
        await lab.fault("kill", dead)
        await asyncio.sleep(5)
        fault = await lab.fault("disk-hang", hung)
        await until(lambda: messages)
        delay = time.time() - fault.at.timestamp()
        await asyncio.sleep(20)
        await lab.heal()
        assert await watched.quiet()
        await until(lambda: "Resolved" in messages[-1]["text"])

    assert len(messages) == 2, "\n".join(map(json.dumps, messages))
    first = json.dumps(messages[0])
    assert f"Disk of {hung} hangs" in first
    assert "Quorum lost" in first
    assert delay <= 15
