"""The rules on verdicts also hold for a `check` that starts at any moment of a seed."""

import random
from math import inf

import pytest
from tests.simulation.checking import check_with_truth
from tests.simulation.rules import NEVER_HEALTHY
from tests.simulation.seeds import scenario_of
from tests.simulation.truth import Kind
from tests.simulation.verdict_rules import contradictions, understatements

# Through a Prometheus, `check` has that server's history, and gives the agent's verdict.
SEEDS = [seed for seed in range(300) if "scraped" not in scenario_of(seed).settings]
# CI runs the first ones, and `make test-live` the others.
IN_CI = 10
NIGHTLY = (pytest.mark.replay, pytest.mark.nightly)
CASES = [
    pytest.param(seed, marks=pytest.mark.replay if number < IN_CI else NIGHTLY)
    for number, seed in enumerate(SEEDS)
]
SLOW = (Kind.SLOW_DISK, Kind.STARVED, Kind.LOSSY_LINK, Kind.CUT_LINK)


@pytest.mark.parametrize("seed", CASES)
def test_a_check_breaks_no_rule(seed):
    scenario, dice = scenario_of(seed), random.Random(seed)
    at = dice.choice([event.at for event in scenario.events]) + dice.uniform(0.1, 10.0)

    checked, truth = check_with_truth(scenario, at)

    verdict, broken = checked.verdict, [*contradictions(checked.verdict)]
    lasting = [fault for fault in truth.faults if fault.start <= at and fault.end == inf]
    can_see = verdict.members and not truth.lacks and not truth.of(Kind.HIDDEN)
    for fault in lasting if can_see else ():
        broken += understatements(verdict, fault)
    assert not broken, f"At {at:.1f}s"
    has_load = scenario.amount("writes", "50/s")
    visible = (*NEVER_HEALTHY, *(SLOW if has_load and can_see else ()))
    # A learner that was added and has yet to start neither votes nor has clients.
    learners = {member.id for member in verdict.members if member.is_learner}
    awaited = [f for f in lasting if f.kind is Kind.NEVER_STARTED and f.members <= learners]
    faults = [str(fault) for fault in lasting if fault.kind in visible and fault not in awaited]
    assert not (faults and verdict.sentence.startswith("Healthy")), f"At {at:.1f}s: {faults}"
