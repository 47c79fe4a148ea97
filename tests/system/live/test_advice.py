"""Each case harms a real cluster, and cannot harm one with the flags that `audit` has advised."""

import asyncio
import re
import time
from contextlib import suppress

import pytest
from tests.deadline import HANG_S
from tests.system.e2e.commands import run

from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.gateway import encoded
from etcdscope_lab.spec import KIB, MIB, LabError

pytestmark = [pytest.mark.live, pytest.mark.etcd]


async def writes(lab, member, value=b"v"):
    with suppress(LabError):
        await lab.gateway.call(
            member.gateway_url, "kv/put", key=encoded(b"k"), value=encoded(value)
        )
        return True
    return False


async def term(lab):
    return int((await lab.call("maintenance/status"))["raftTerm"])


async def roles(lab):
    leader = lab.member(await lab.leader())
    return leader, *(member for member in lab.members if member is not leader)


async def elections_by_a_slow_disk(lab, audit):
    before = await term(lab)
    _, follower, _ = await roles(lab)
    await lab.fault("slow-disk", "leader", delay_s=0.4, files="wal")
    for _ in range(10):
        await writes(lab, follower)
        await asyncio.sleep(0.5)
    await lab.heal()
    await audit()
    return await term(lab) - before


async def seconds_without_writes_after_a_crash(lab, audit):
    await audit()
    leader, follower, _ = await roles(lab)
    await leader.kill()
    began = time.monotonic()
    while time.monotonic() - began < HANG_S:
        with suppress(TimeoutError):
            async with asyncio.timeout(0.5):
                if await writes(lab, follower):
                    break
        await asyncio.sleep(0.1)
    return round(time.monotonic() - began, 1)


async def refused_rewrites_of_one_key(lab, audit):
    """Write one and a half times the quota, at up to 1 MiB a second."""
    results = []

    async def rewrite(times):
        for _ in range(times):
            results.append(await writes(lab, lab.members[0], bytes(256 * KIB)))
            await asyncio.sleep(1 / 4)

    await rewrite(40)
    await asyncio.gather(audit(), rewrite(152))
    return results.count(False)


async def elections_by_a_returning_follower(lab, audit):
    await audit()
    before = await term(lab)
    await lab.fault("isolate", "follower")
    await asyncio.sleep(6)
    await lab.heal()
    await lab.ready()
    return await term(lab) - before


async def refused_writes_after_adding_a_replacement_first(lab, audit):
    await audit()
    leader, broken, _ = await roles(lab)
    await broken.kill()
    with suppress(LabError):
        await lab.call("cluster/member/add", peerURLs=[f"http://{broken.address}:2390"])
    return [await writes(lab, leader) for _ in range(2)].count(False)


# The rule, the cluster that breaks it, the harm, and how much of that is harmless.
CASES = [
    ("election-timeout", {"heartbeat_ms": 30, "election_ms": 150}, elections_by_a_slow_disk, 0),
    ("failover-slow", {"election_ms": 10_000}, seconds_without_writes_after_a_crash, 5),
    ("compaction", {"quota_bytes": 32 * MIB}, refused_rewrites_of_one_key, 0),
    ("pre-vote-off", {"extra_flags": ("--pre-vote=false",)}, elections_by_a_returning_follower, 0),
    (
        "strict-reconfig-check",
        {"extra_flags": ("--strict-reconfig-check=false",)},
        refused_writes_after_adding_a_replacement_first,
        0,
    ),
]


async def harm_and_advice(rule, options, harm):
    advice = []
    async with Lab.start(LabSpec(version="3.5", **options)) as lab:

        async def audit():
            report = (await run("audit", "--json", *flags_of(lab))).json
            lines = (line for section in report["sections"] for line in section["lines"])
            advice.extend(one for one in lines if (one["id"], one["level"]) == (rule, "advice"))

        return await harm(lab, audit), advice


@pytest.mark.parametrize(("rule", "options", "harm", "harmless"), CASES, ids=[c[0] for c in CASES])
async def test_the_advised_flags_end_the_harm(rule, options, harm, harmless, record_property):
    before, (advice,) = await harm_and_advice(rule, options, harm)
    advised = re.findall(r"--[a-z-]+=\w+", advice["change"])
    flags = (*options.get("extra_flags", ()), *advised)  # of two values, etcd takes the last

    after, left = await harm_and_advice(rule, options | {"extra_flags": flags}, harm)

    record_property(harm.__name__, f"{before} without {' '.join(advised)}, and {after} with")
    assert before > harmless >= after
    assert left == []
