"""Data that is not the same everywhere, lost, or of an older day, on a real cluster."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.system.live.watched import WatchedLab, agent_for, watching

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access
from etcdscope.tools.check.command import check
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec

pytestmark = pytest.mark.etcd


@dataclass(frozen=True)
class Case:
    """A fault, the cause that is right, and whether its member is named."""

    fault: str
    cause: str
    named: bool = True


CASES = [
    Case("wipe", "data-dir-empty"),
    Case("corrupt", "alarm-corrupt", named=False),
    Case("diverge", "data-diverged"),
]


@pytest.fixture
async def watched(tmp_path: Path) -> AsyncIterator[WatchedLab]:
    spec = LabSpec(version="3.5", load=LoadSpec(watches=20, leases=2, rate=50), network="loopback")
    async with watching(spec, tmp_path) as one:
        yield one


@pytest.mark.parametrize("case", [pytest.param(c, id=c.fault) for c in CASES])
@pytest.mark.live
async def test_data_that_is_wrong_is_reported_with_its_member(
    watched: WatchedLab, case: Case
) -> None:
    await watched.lab.ready()
    assert await watched.quiet(), [i.summary for i in watched.serious]
    mark = len(watched.effects)
    fault = await watched.lab.fault(case.fault)
    names = {watched.lab.member(name).member_id for name in fault.members}

    def right() -> bool:
        reported = [i for i in watched.told(mark) if i.cause == case.cause]
        return any(not case.named or i.subject.name in names for i in reported)

    try:
        took = await watched.until(right)
    finally:
        await watched.lab.heal(fault)

    assert took is not None, [(i.cause, i.summary) for i in watched.told(mark)]
    assert await watched.quiet(), [i.summary for i in watched.serious]
    assert [list(page) for page in watched.pages(mark)] == [[case.cause]]


async def test_a_quorum_loss_warns_against_rebuilding_from_the_diverged_survivor():
    async with watching(LabSpec(version="3.5", network="loopback")) as watched:

        def incident(cause):
            return next((i for i in watched.serious if i.cause == cause), None)

        (damaged,) = (await watched.lab.fault("diverge")).members
        assert await watched.until(lambda: incident("data-diverged")) is not None
        for member in watched.lab.members:
            if member.name != damaged:
                await member.kill()

        assert await watched.until(lambda: incident("quorum-lost")) is not None
        assert f"Do not start {damaged} or rebuild" in incident("quorum-lost").runbook[0].say


def watching_again(lab: Lab, data_dir: Path):
    """Watch with what an earlier life has left in its data directory."""
    return agent_for(lab, Settings(access=Access((lab.endpoints[0],)), data_dir=data_dir))


def revision(watched: WatchedLab) -> float:
    return watched.state.window.persisted.revision.value if watched.state else 0.0


@pytest.mark.live
async def test_restore_is_reported_by_who_was_away_meanwhile(tmp_path: Path) -> None:
    async with Lab.start(LabSpec(version="3.5", network="loopback")) as lab:
        for _ in range(100):  # the restore of an empty backup would be a wipe
            await lab.call("kv/put", key="YQ==")
        async with watching_again(lab, tmp_path) as first:
            await first.until(lambda: revision(first) > 100)
            before = revision(first)
            restoring = asyncio.create_task(lab.fault("restore", writes=300))
            await first.until(lambda: revision(first) > before + 100)
            assert first.told() == []
        await restoring
        async with watching_again(lab, tmp_path) as second:
            took = await second.until(lambda: bool(second.told()))
            reported = {i.cause for i in second.told()}

    assert took is not None
    assert reported == {"revision-rewound"}


@pytest.mark.slow
async def test_the_only_member_is_wiped():
    async with watching(LabSpec(members=1, version="3.5", network="loopback"), warm=False) as seen:
        for _ in range(20):
            await seen.lab.call("kv/put", key="YQ==")
        assert await seen.until(lambda: revision(seen) > 20) is not None
        await seen.lab.fault("wipe", "m1")
        await seen.until(lambda: any(i.cause == "data-dir-empty" for i in seen.serious))
        (incident,) = (i for i in seen.serious if i.cause == "data-dir-empty")

    assert incident.summary.startswith("The data is gone")
    assert not any(" save " in step.run for step in incident.runbook)
    assert "revision-rewound" not in {i.cause for i in seen.told()}


async def test_a_plain_check_names_the_member_with_a_wrong_value():
    async with Lab.start(LabSpec(version="3.5", network="loopback")) as lab:
        (member,) = (await lab.fault("diverge")).members
        await lab.ready()
        wrong = lab.member(member).member_id

        checked = await check(Settings(access=Access(lab.endpoints[:1])), observe=None)

    assert ("data-diverged", wrong) in [(i.cause, i.subject.name) for i in checked.incidents]
    assert checked.verdict.exit_code() == 2
