"""What the agent says that Kubernetes' clients got, beside their own log."""

import pytest
from bench.impact import report
from bench.impact.judge import judge
from bench.impact.lanes import run_all
from bench.impact.plan import draw, named

from etcdscope_lab.control_plane.component import CONTROLLERS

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
async def test_no_sentence_about_drawn_faults_contradicts_the_clients(tmp_path):
    judgements = await judged([draw(seed) for seed in range(6)], tmp_path)

    wrong = [report.details(one) for one in judgements if one.problems]
    assert not wrong, "\n\n".join(wrong)
    assert sum(one.count("right") for one in judgements) >= len(judgements)
