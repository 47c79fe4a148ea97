"""The printed steps repair real clusters, and the chat hears only of the fault."""

import asyncio

import pytest
from tests.drill.faults import DRILLS
from tests.drill.outcome import TRANSCRIPTS, outcomes_of

from etcdscope_lab.network import NAMESPACES_WANTED, may_make_namespaces
from etcdscope_lab.spec import HostUnsupported

pytestmark = pytest.mark.etcd

IN_CI = ("wiped", "nospace-old-revisions")


def outcomes(names):
    """Run the drills side by side, because they mostly wait."""

    async def collect():
        return {one.name: one async for one in outcomes_of([DRILLS[name] for name in names])}

    if not may_make_namespaces():
        raise HostUnsupported(NAMESPACES_WANTED)
    return asyncio.run(collect())


def end_of_transcript(name):
    return (TRANSCRIPTS / f"{name}.txt").read_text()[-6_000:]


@pytest.mark.timeout(1_200)
def test_two_faults_are_repaired_by_the_printed_steps():
    """A busy machine has faults of its own, so only `make test-live` judges the chat."""
    for name, outcome in outcomes(IN_CI).items():
        assert outcome.complaints == [], end_of_transcript(name)
        assert outcome.commands


@pytest.mark.live
@pytest.mark.timeout(1_200)
@pytest.mark.parametrize("name", DRILLS)
def test_the_drill_passes(name):
    assert outcomes([name])[name].all_complaints == [], end_of_transcript(name)
