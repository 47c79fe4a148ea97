"""Overlapping faults on real etcd, judged by a client that writes through each member."""

import sys
from pathlib import Path

import pytest
from bench.faults.overlap.plan import draw
from bench.faults.overlap.report import result_of, timeline
from bench.faults.overlap.trial import Setup, carry_out
from tests.recordings import recorded
from tests.versions import CHOSEN

pytestmark = [pytest.mark.live, pytest.mark.etcd]


@pytest.mark.parametrize("seed", [5, 9, 11, 12])
async def test_the_agent_and_check_report_what_clients_get(seed):
    with recorded() as evidence:
        setup = Setup(Path(sys.executable).parent)
        run = await carry_out(draw(seed, CHOSEN), setup, evidence.directory)
        result = result_of(run)

        assert result.is_right, f"{result}\n{timeline(run)}"
