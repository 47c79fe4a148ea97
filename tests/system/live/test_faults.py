"""Real faults on a real cluster: the right cause and member, in time, and then silence.

What `test_benchmark.py` injects is not injected here again.
"""

from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import pytest
from tests.system.live.watched import WatchedLab, watching
from tests.versions import CHOSEN, SERIES

from etcdscope_lab.cluster import LabSpec, LoadSpec
from etcdscope_lab.spec import MIB

pytestmark = [pytest.mark.live, pytest.mark.etcd]

LOAD = LoadSpec(watches=20, leases=2, rate=50, reads=0.2)


@dataclass(frozen=True)
class Case:
    """A fault and the cause that is right."""

    fault: str
    target: str | None
    cause: str
    options: Mapping[str, Any] = field(default_factory=dict)
    named: bool = True
    note: bool = False  # of severity info

    def __str__(self) -> str:
        return f"{self.fault}-{self.target or 'cluster'}"


NETWORK_AND_PROCESS = [
    Case("kill", "leader", "member-down"),
    Case("kill", "majority", "quorum-lost", named=False),
    Case("freeze", "leader", "member-frozen"),
    Case("freeze", "majority", "quorum-lost", named=False),
    Case("isolate", "follower", "member-isolated"),
    Case("host-cut", "follower", "member-down"),
    Case("cut-pair", None, "link-one-way"),
    Case("loss", "follower", "link-lossy", options={"p": 0.3}),
    Case("restart-loop", "follower", "member-restarting"),
    Case("flap", None, "member-frozen", named=False),
]
MACHINE = [
    Case("slow-disk", "follower", "wal-fsync-slow"),
    Case("cpu-quota", "leader", "cpu-starved", options={"fraction": 0.03}),
]
ON_3_4 = [
    Case("kill", "leader", "member-down"),
    Case("freeze", "follower", "member-frozen"),
    Case("isolate", "leader", "member-isolated"),
    Case("cut-pair", None, "link-one-way"),
]
MEMBERSHIP = [
    Case("unstarted", None, "member-never-started", named=False),
    Case("learner", None, "learner-stuck", options={"running": False}, named=False, note=True),
]
SPACE = [
    Case("quota-near", None, "quota-near", named=False),
    Case("fragment", None, "db-fragmented", named=False),
    Case("quota", None, "quota-exhausted", named=False),
]


@pytest.fixture
async def watched() -> AsyncIterator[WatchedLab]:
    async with watching(LabSpec(version=SERIES, load=LOAD)) as one:
        yield one


@pytest.fixture
async def small() -> AsyncIterator[WatchedLab]:
    spec = LabSpec(
        version=SERIES, quota_bytes=64 * MIB, load=LoadSpec(watches=20, leases=2, rate=20)
    )
    async with watching(spec) as one:
        yield one


@pytest.fixture
async def old() -> AsyncIterator[WatchedLab]:
    async with watching(LabSpec(version="3.4", load=LOAD)) as one:
        yield one


async def breaks_and_heals(watched: WatchedLab, case: Case) -> None:
    """Inject, wait for the right cause, heal, wait for silence, and count the pages."""
    await watched.lab.ready()
    assert await watched.quiet(), [i.summary for i in watched.serious]
    mark = len(watched.effects)
    fault = await watched.lab.fault(case.fault, case.target, **case.options)
    ids = {m.member_id for m in watched.lab.members if m.name in fault.members}

    def right() -> bool:
        return any(
            i.cause == case.cause and (not case.named or bool({i.subject.name, i.subject.to} & ids))
            for i in watched.told(mark, notes=case.note)
        )

    try:
        took = await watched.until(right)
    finally:
        await watched.lab.heal(fault)
    reported = [(i.cause, i.summary) for i in watched.told(mark)]
    assert took is not None, reported
    await watched.lab.ready()
    assert await watched.quiet(), [i.summary for i in watched.serious]
    pages = watched.pages(mark)
    assert [case.cause in page for page in pages] == ([] if case.note else [True]), pages


@pytest.mark.parametrize("case", NETWORK_AND_PROCESS + MACHINE + MEMBERSHIP, ids=str)
async def test_a_fault_is_reported_with_its_cause(watched: WatchedLab, case: Case) -> None:
    await breaks_and_heals(watched, case)


@pytest.mark.parametrize("case", SPACE, ids=str)
async def test_space_is_reported_with_its_cause(small: WatchedLab, case: Case) -> None:
    await breaks_and_heals(small, case)


@pytest.mark.skipif(bool(CHOSEN), reason="another version is being tested")
@pytest.mark.parametrize("case", ON_3_4, ids=str)
async def test_etcd_3_4_is_judged_alike(old: WatchedLab, case: Case) -> None:
    await breaks_and_heals(old, case)
