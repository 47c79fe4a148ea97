"""The rules hold for fixed seeds, apart from the known failures."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from tests.simulation.rules import violations
from tests.simulation.simulate import breaks, command_to_repeat, known_failures, simulate

KNOWN = known_failures()
EVENTS_OF_A_SEED = """
from tests.simulation.simulate import simulate
run = simulate({seed})
print(*run.events, *run.notifications, *run.shown, sep="\\n")
"""


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("seed", range(44))
def test_a_seed_breaks_no_rule_in_a_new_way(seed):
    new = [one for one in violations(simulate(seed)) if one.kind not in KNOWN]

    assert not new, f"To repeat and shrink it: {command_to_repeat(seed)}"


@pytest.mark.replay
@pytest.mark.xfail(strict=True, raises=AssertionError, reason="a known failure of the agent")
@pytest.mark.parametrize("kind", KNOWN)
def test_a_known_failure_is_fixed(kind):
    assert not breaks(KNOWN[kind], kind)


@pytest.mark.system
@pytest.mark.slow
@pytest.mark.parametrize("seed", [1])
def test_a_seed_gives_the_same_events_under_any_hash_seed(seed):
    first, second = (
        subprocess.check_output(
            [sys.executable, "-c", EVENTS_OF_A_SEED.format(seed=seed)],
            env={**os.environ, "PYTHONHASHSEED": hash_seed},
            cwd=Path(__file__).parents[2],
            text=True,
        )
        for hash_seed in ("1", "2")
    )

    assert "OPENED" in first
    assert first == second
