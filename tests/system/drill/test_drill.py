"""The printed steps repair real clusters, and the chat hears only of the fault."""

import asyncio

import pytest
from tests.system.drill.faults import DRILLS
from tests.system.drill.outcome import TRANSCRIPTS, outcomes_of

from etcdscope_lab.network import NAMESPACES_WANTED, may_make_namespaces
from etcdscope_lab.spec import HostUnsupported

pytestmark = pytest.mark.etcd

IN_CI = "wiped"
SATURATES_A_CORE = "cpu-neighbour"
CASES = [
    pytest.param(name, marks=[pytest.mark.alone] if name == SATURATES_A_CORE else [])
    for name in DRILLS
]


def outcome_of(name):
    async def collect():
        return [one async for one in outcomes_of([DRILLS[name]])]

    if not may_make_namespaces():
        raise HostUnsupported(NAMESPACES_WANTED)
    (outcome,) = asyncio.run(collect())
    return outcome


def end_of_transcript(name):
    return (TRANSCRIPTS / f"{name}.txt").read_text()[-6_000:]


@pytest.mark.timeout(1_200)
def test_a_fault_is_repaired_by_the_printed_steps():
    """A busy machine has faults of its own, so only `make test-live` judges the chat."""
    outcome = outcome_of(IN_CI)

    assert outcome.complaints == [], end_of_transcript(IN_CI)
    assert outcome.commands


@pytest.mark.live
@pytest.mark.timeout(1_200)
@pytest.mark.parametrize("name", CASES)
def test_the_drill_passes(name):
    assert outcome_of(name).all_complaints == [], end_of_transcript(name)
