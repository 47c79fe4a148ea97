"""The member list in a real database file: `upgrade` names what etcd 3.6 would take from it.

Both mistakes are those of old releases: `etcdctl snapshot restore` 3.4 keeps the members of before
(a cluster upgraded to 3.6 calls them back), and 3.5.16 does not write there that a learner was
promoted (3.6 finds too many learners).
"""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio
from tests.deadline import HANG_S
from tests.system.clients.etcd.writer import Writer
from tests.versions import skip_before

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access
from etcdscope.clients.etcd.stored_members import stored_members
from etcdscope.tools.upgrade.command import upgrade
from etcdscope.tools.upgrade.results import Check
from etcdscope_lab.cluster import Lab, LabError, LabSpec

pytestmark = [pytest.mark.etcd, pytest.mark.asyncio(loop_scope="module")]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab() -> AsyncIterator[Lab]:
    async with Lab.start(LabSpec(members=1, version="3.4", network="loopback")) as one:
        await one.fault("restore", writes=1)
        await one.ready()
        await one.restart_member("m1", version="3.5.16")
        learner = await one.add_member(learner=True)
        await promote(one, learner.member_id)
        yield one


async def promote(lab: Lab, member: str) -> None:
    """Promote a learner as soon as etcd finds that it has caught up."""
    async with asyncio.timeout(HANG_S):
        while True:
            try:
                await lab.call("cluster/member/promote", ID=str(int(member, 16)))
            except LabError:
                await asyncio.sleep(0.2)
            else:
                return


async def snapshot(endpoint: str, path: Path) -> dict[str, bool]:
    """Save a member's snapshot; return which of the members in it are learners."""
    async with Writer(endpoint) as writer:
        data = await writer.snapshot()
    await asyncio.to_thread(path.write_bytes, data)
    return dict(stored_members(path).learners)


async def named(lab: Lab, file: Path) -> list[Check]:
    """Return what `etcdscope upgrade --to 3.6 --snapshot FILE` finds in the file."""
    settings = Settings(access=Access(tuple(lab.endpoints)))
    report, _ = await upgrade(settings, (3, 6, 14), [file])
    assert report.path
    return [check for check in report.checks if check.id == "members-stored"]


async def test_removed_members_and_promoted_learners_are_named(lab: Lab, tmp_path: Path) -> None:
    file = tmp_path / "before.db"
    stored = await snapshot(lab.endpoints[0], file)
    (removed,) = stored.keys() - {member.member_id for member in lab.members}

    (check,) = await named(lab, file)

    # It finds the same in the files of both members, which run on this machine.
    assert set(check.why) > {
        f"{file}: {removed} is listed, but was removed from the cluster",
        f"{file}: m2 is a learner, but a voter in the cluster",
    }
    assert "3.5.26 or later" in check.steps[0].say


async def test_one_rolling_upgrade_can_leave_a_learner(lab: Lab, tmp_path: Path) -> None:
    """m1 runs the old version still when m2 publishes its record."""
    for name in ("m2", "m1"):
        await lab.restart_member(name, version="3.5")
        await lab.ready()

    assert True in (await snapshot(lab.endpoints[0], tmp_path / "between.db")).values()


async def test_they_are_gone_after_the_steps(lab: Lab, tmp_path: Path) -> None:
    for member in lab.members:
        await lab.restart_member(member.name, version="3.5")
    skip_before("3.5.26", lab.version, "an etcd that repairs its stored members")
    members, file = {member.member_id: False for member in lab.members}, tmp_path / "after.db"

    async with asyncio.timeout(HANG_S):  # etcd repairs its list soon after the start
        for endpoint in lab.endpoints:
            while await snapshot(endpoint, file) != members:
                pass

    assert await named(lab, file) == []
