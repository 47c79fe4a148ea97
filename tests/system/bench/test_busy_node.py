import sys
from pathlib import Path

import pytest
from bench.faults.busy_node.judge import result_of
from bench.faults.busy_node.plan import KINDS, draw
from bench.faults.busy_node.trial import carry_out
from bench.faults.overlap.trial import Setup


@pytest.mark.live
@pytest.mark.alone
@pytest.mark.etcd
@pytest.mark.timeout(300)
@pytest.mark.parametrize("seed", range(len(KINDS)))
async def test_the_agent_and_check_give_the_reason(seed, tmp_path):
    run = await carry_out(draw(seed), Setup(Path(sys.executable).parent), tmp_path, brief=True)

    result = result_of(run)

    assert result.felt
    assert result.is_right, result
