"""A person overrules a link that is really cut, and gets what the command said was risked."""

import asyncio

import pytest
from tests.deadline import HANG_S
from tests.system.live.test_operations import EVERY_MEMBER, command, followers, refusal, spec

from etcdscope_lab.cluster import Lab

pytestmark = pytest.mark.etcd


async def test_a_refusal_names_the_flag_and_the_plan_then_says_what_is_risked():
    async with Lab.start(spec(network="namespaces")) as lab:
        leader, (one, other) = await lab.leader(), (m.name for m in await followers(lab))
        flag = ("--overrule-link", f"{one},{other}")
        await lab.fault("cut-pair", "followers")

        refused = await refusal(lab, "move-leader", one, "--yes", "--observe=0s")
        assert refused["summary"].endswith(f"add {' '.join(flag)}.")

        stop = await command(lab, "ok-to-stop", leader, *flag)
        assert f"really cut, etcd loses its quorum while {leader} is stopped" in stop["summary"]

        planned = await command(lab, "defrag", "--dry-run", *EVERY_MEMBER, *flag)
        assert f"may wait while {leader} is defragmented" in " ".join(planned["warnings"])

        moved = await command(lab, "move-leader", one, "--yes", "--observe=0s", *flag)
        assert f"{other} fails its clients once {one} leads" in " ".join(moved["warnings"])

        assert await lab.leader() == one
        async with asyncio.timeout(HANG_S):
            while "leader" in await lab.call("maintenance/status", member=other):  # noqa: ASYNC110
                await asyncio.sleep(0.2)
