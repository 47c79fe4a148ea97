"""Members advertise a real round-robin HAProxy. etcd's own logs show where each action arrived.

BALANCER_ROUNDS=10 runs each command 20 times.
"""

import os
from collections import Counter

import pytest
from tests.haproxy import haproxy
from tests.system.e2e.commands import run
from tests.system.live.test_operations import EVERY_MEMBER, alarms, spec
from tests.versions import is_before

from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab
from etcdscope_lab.writes import fill

pytestmark = pytest.mark.etcd
ROUNDS = int(os.environ.get("BALANCER_ROUNDS", "1"))
LOGGED = {"defragment": '"msg":"defragmenting"', "move-leader": "received MsgTimeoutNow"}


def logged(lab):
    return Counter(
        {
            (action, member.name): member.log_path.read_text().count(text)
            for member in lab.members
            for action, text in LOGGED.items()
        }
    )


async def assert_acts_as_planned(lab, endpoints, *words):
    before = logged(lab)

    ran = await run(*words, "--yes", "--json", *flags_of(lab, endpoints))

    assert (ran.code, ran.json["status"]) == (0, "done"), ran.told
    for part in ("plan", "completed"):
        named = [(one["action"], one["member"]) for one in ran.json[part] if "member" in one]
        assert logged(lab) - before == Counter(named), ran.told


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    "own_url",
    [pytest.param(False, id="only"), pytest.param(True, id="too")],
)
async def test_actions_reach_the_planned_member_if_all_advertise_a_balancer(tmp_path, own_url):
    async with (
        Lab.start(spec(tls=True, auth=True, quota_bytes=8 << 20)) as lab,
        haproxy(tmp_path, lab.endpoints) as shared,
    ):
        for member in lab.members:
            member.with_advertised(f"{shared},{member.client_url}" if own_url else shared)
            await member.kill()
            await member.start()
        await lab.ready()
        endpoints = shared if own_url else ",".join(lab.endpoints)
        # Older releases crash if the disk fills, and the balancer hides which disk is whose.
        risk = ["--allow-unknown-disk-space"] * is_before("3.5.17", lab.version)

        for _ in range(ROUNDS):
            await assert_acts_as_planned(lab, endpoints, "defrag", *EVERY_MEMBER, *risk)
            await assert_acts_as_planned(lab, endpoints, "move-leader", "--observe=0s")
            await fill(lab, b"/data/", keys=20)
            await assert_acts_as_planned(lab, endpoints, "fix", *risk)
            assert not await alarms(lab)

        if not own_url:
            before = logged(lab)
            blind = await run("defrag", "--yes", "--json", *flags_of(lab, shared))
            assert (blind.code, logged(lab)) == (3, before), blind.told
            assert "--endpoints" in blind.json["summary"]
