"""The benchmark's own engine, as anyone runs it: real processes, five members, two faults at once.

One fault at a time on three members is `test_faults.py`'s; no injection is made in both.
"""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio
from bench.faults.rows import Haste, Row
from bench.faults.score import Score, score
from bench.faults.specs import SPECS
from bench.faults.table import FAULTS
from bench.faults.trial import Company, Schedule, Stand, beside, take_before, take_fault, warm_up
from tests.recordings import recorded

from etcdscope_lab.cluster import Lab

pytestmark = [pytest.mark.live, pytest.mark.etcd, pytest.mark.asyncio(loop_scope="module")]

OURS = "etcdscope"
# On a machine that others use as well; the benchmark itself reports what it was.
GENEROUS = {Haste.HARD: 10.0, Haste.SOFT: 25.0}
PACE = Schedule(warm=5.0, settle=1.0, window=30.0, recovery=5.0)
ROWS = {row.id: row for row in FAULTS}
SHARED = (
    "five-leader-disk-slow",
    "kill-and-freeze",
    "unseen-and-kill",
)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def stand(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Stand]:
    with recorded() as evidence:
        company = Company(tmp_path_factory.mktemp("bench"), recordings=evidence.directory)
        async with Lab.start(SPECS["five"]) as lab, beside(lab, company) as one:
            await warm_up(one, PACE)
            yield one


async def judged(stand: Stand, row: Row) -> Score:
    await stand.lab.ready()
    trial = await take_before(stand, row, 1, PACE)
    return score(row, trial, OURS)


def right(row: Row, one: Score) -> bool:
    return one.exact and not one.unrelated and (one.named_s or 0.0) <= GENEROUS[row.haste]


@pytest.mark.parametrize("fault", SHARED)
async def test_each_fault_is_named_with_its_member(stand: Stand, fault: str) -> None:
    row = ROWS[fault]
    assert row.spec == "five"

    one = await judged(stand, row)

    assert right(row, one), one
    assert one.closed_s is not None
    assert one.pages == len(row.harms), one


async def test_a_trial_is_measured_and_its_replay_agrees(tmp_path: Path) -> None:
    row = ROWS["follower-killed"]

    with recorded() as evidence:
        company = Company(tmp_path, recordings=evidence.directory)
        async with Lab.start(SPECS["three"]) as lab:
            trial = await take_fault(row, 1, lab, company, PACE)
    ours = score(row, trial, OURS)

    assert right(row, ours), ours
    assert trial.replay
    assert all(seen.cost and not seen.died for seen in trial.observers.values())
