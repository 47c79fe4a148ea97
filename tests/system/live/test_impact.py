"""What the agent says that Kubernetes' clients got, beside their own log."""

import asyncio
import re

import pytest
from bench.impact import report
from bench.impact.agent import serving, until
from bench.impact.claims import Topic, claims
from bench.impact.judge import judge
from bench.impact.lanes import run_all
from bench.impact.plan import draw, named
from bench.impact.trial import AFTER_S, LAST_MESSAGE_S, RESOLVED_WITHIN_S, WARM_S, stand_of

from etcdscope_lab.control_plane.component import CONTROLLERS
from etcdscope_lab.control_plane.plane import EXTERNAL

pytestmark = [pytest.mark.etcd, pytest.mark.timeout(1800)]


async def judged(plans, folder):
    records = []
    assert await run_all(plans, folder, 1, records.append) == {}
    return [judge(record) for record in records]


async def test_a_stall_that_ends_the_controllers_is_reported_with_its_length(tmp_path):
    (judgement,) = await judged([named("1:stall:all:16")], tmp_path)

    details = report.details(judgement)
    assert {one.program for one in judgement.exits} == set(CONTROLLERS), details
    assert judgement.problems == [], details
    assert judgement.length_is_right, details


@pytest.mark.live
@pytest.mark.parametrize(("fault", "seconds"), [("disk-hang", 14), ("freeze", 40)])
async def test_the_only_api_server_fails_with_a_member_of_an_external_etcd(
    fault, seconds, tmp_path
):
    """Nothing shows that the API server uses only m1."""
    async with stand_of(3, layout=EXTERNAL) as stand:
        plane = stand.plane
        flags = [*await stand.agent_flags(), f"--endpoints={','.join(plane.lab.endpoints)}"]
        async with serving(tmp_path, flags) as agent:
            await asyncio.sleep(WARM_S)
            await plane.lab.fault(fault, ["m1"])
            await asyncio.sleep(seconds)
            await plane.lab.heal()
            await asyncio.gather(plane.ready(), asyncio.sleep(AFTER_S))
            assert await until(agent.is_quiet, RESOLVED_WITHIN_S), agent.incidents
            await asyncio.sleep(LAST_MESSAGE_S)
        exited = {one.program for one in plane.exits}

    chat = "\n\n".join(map(str, agent.chat))
    assert exited == set(CONTROLLERS), chat
    assert {name for claim in claims(chat) for name in claim.programs} == exited, chat
    assert re.search("Kubernetes (cannot|could not) save changes", chat), chat
    assert Topic.ONLY_A_RISK not in {claim.topic for claim in claims(chat)}, chat


@pytest.mark.live
async def test_no_sentence_about_drawn_faults_contradicts_the_clients(tmp_path):
    judgements = await judged([draw(seed) for seed in range(6)], tmp_path)

    wrong = [report.details(one) for one in judgements if one.problems]
    assert not wrong, "\n\n".join(wrong)
    assert sum(one.count("right") for one in judgements) >= len(judgements)
