"""Disks, the backend and space on a real cluster: the right cause and member, then silence."""

from collections.abc import AsyncIterator

import pytest
from tests.deadline import HANG_S
from tests.system.live.test_faults import Case, breaks_and_heals
from tests.system.live.watched import WatchedLab, watching
from tests.versions import SERIES

from etcdscope_lab.cluster import LabSpec, LoadSpec
from etcdscope_lab.spec import MIB

pytestmark = [pytest.mark.live, pytest.mark.etcd]

CASES = [
    Case("disk-hang", "leader", "disk-hung", options={"files": "wal"}),
    Case("slow-disk", "majority", "storage-stalled-together", named=False),
    Case("slow-disk", "follower", "backend-commit-slow", options={"files": "db"}),
]


@pytest.fixture
async def watched() -> AsyncIterator[WatchedLab]:
    spec = LabSpec(
        version=SERIES,
        quota_bytes=256 * MIB,
        load=LoadSpec(watches=20, leases=2, rate=50, reads=0.2),
    )
    async with watching(spec) as one:
        yield one


@pytest.mark.parametrize("case", CASES, ids=str)
async def test_a_disk_is_reported_with_its_cause(watched: WatchedLab, case: Case) -> None:
    await breaks_and_heals(watched, case)


async def test_a_leaders_disk_is_named_although_no_follower_can_take_over() -> None:
    async with watching(LabSpec(version=SERIES, load=LoadSpec(rate=50))) as watched:
        lab = watched.lab
        await lab.ready()
        assert await watched.quiet(), [i.summary for i in watched.serious]
        mark = len(watched.effects)
        cut = await lab.fault("cut-pair", "followers")
        hang = await lab.fault("disk-hang", "leader", files="wal")

        def hung() -> set[str]:
            return {i.subject.name for i in watched.told(mark) if i.cause == "disk-hung"}

        try:
            await watched.until(lambda: bool(hung()))
            named = {m.name for m in lab.members if m.member_id in hung()}
        finally:
            await lab.heal(hang)
            await lab.heal(cut)

        assert named == set(hang.members), [i.summary for i in watched.told(mark)]


async def test_a_defragmentation_is_a_note(watched: WatchedLab) -> None:
    """Fragmented to a sixth of its quota, compacted, then defragmented one by one."""
    mark = len(watched.effects)
    fault = await watched.lab.fault("uneven", "leader", bytes=40 * MIB)

    noted = await watched.until(
        lambda: any(
            e.incident and e.incident.cause == "db-fragmented" for e in watched.effects[mark:]
        ),
    )
    await watched.lab.heal(fault)

    assert noted is not None
    assert watched.pages(mark) == []


async def test_a_fill_is_foreseen(watched: WatchedLab) -> None:
    """At 2 MiB a second the quota is full in two minutes; it is reported after one."""
    mark = len(watched.effects)
    fault = await watched.lab.fault("fill", bytes_per_s=2 * MIB)

    # A busy machine writes more slowly, and the page waits for a quarter of the time left.
    took = await watched.until(lambda: bool(watched.told(mark)), 4 * HANG_S)
    await watched.lab.heal(fault)

    assert took is not None
    first = watched.told(mark)[0]
    assert first.cause == "quota-forecast"
    assert "will reach its quota in" in first.summary
    assert len(watched.pages(mark)) == 1, watched.pages(mark)
