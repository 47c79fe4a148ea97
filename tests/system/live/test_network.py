"""Slow ways, wrong addresses, and two faults at once, on a real cluster."""

from collections.abc import AsyncIterator

import pytest
from tests.system.live.test_faults import Case, breaks_and_heals
from tests.system.live.watched import WatchedLab, watching
from tests.versions import SERIES

from etcdscope_lab.cluster import LabSpec, LoadSpec

pytestmark = [pytest.mark.live, pytest.mark.etcd]

CASES = [
    Case("latency", "follower", "link-slow", options={"delay_s": 0.1}),
    Case("advertise", "follower", "advertised-url-unreachable"),
    Case("forced-alone", "follower", "split-brain"),
]


@pytest.fixture
async def watched() -> AsyncIterator[WatchedLab]:
    async with watching(
        LabSpec(version=SERIES, load=LoadSpec(watches=20, leases=2, rate=50, reads=0.2))
    ) as one:
        yield one


@pytest.mark.parametrize("case", CASES, ids=str)
async def test_a_fault_is_reported_with_its_cause(watched: WatchedLab, case: Case) -> None:
    await breaks_and_heals(watched, case)


async def test_two_faults_at_once_are_two_incidents(watched: WatchedLab) -> None:
    """A slow disk of the leader, and a dead follower, to which the smaller margin belongs."""
    await watched.lab.ready()
    assert await watched.quiet(), [i.summary for i in watched.serious]
    mark = len(watched.effects)
    await watched.lab.fault("slow-disk", "leader")
    (dead,) = (await watched.lab.fault("kill", "follower")).members
    missing = watched.lab.member(dead).member_id

    def both() -> bool:
        open_now = {i.cause: i for i in watched.serious}
        return (
            {"wal-fsync-slow", "member-down"} <= open_now.keys()
            and open_now["member-down"].subject.name == missing
            and "quorum-margin-zero" in open_now["member-down"].effects
        )

    took = await watched.until(both)
    told = [(i.cause, i.summary, i.effects) for i in watched.serious]
    await watched.lab.heal()
    assert took is not None, told
    assert await watched.quiet(), [i.summary for i in watched.serious]
    assert len(watched.pages(mark)) == 2, watched.pages(mark)
