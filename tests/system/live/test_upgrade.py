"""An upgrade of a real cluster from 3.4 to 3.5: `upgrade` names every trap that is laid before."""

import os
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from pathlib import Path

import aiohttp
import pytest
from tests.system.clients.etcd.writer import Writer
from tests.versions import is_before

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.incident import Level
from etcdscope.model.knowledge.version import Version
from etcdscope.tools.upgrade.command import upgrade
from etcdscope.tools.upgrade.results import UpgradeReport
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd

TO_35, TO_36 = (3, 5, 30), (3, 6, 18)
# The 3.5 of these tests has defects that later patches fix.
DEFECTS = {"target-known-bad": Level.WARNING}
V2_KEY = "/v2/keys/old/application"
TRAPS = {
    "backup",
    "flags-refused",
    "learners",
    "member-down",
    "quota-exhausted",
    "v2-data",
    "v2-wal",
}
Trap = Callable[[Lab, Path], AbstractAsyncContextManager[None]]


@pytest.fixture
async def lab() -> AsyncIterator[Lab]:
    async with Lab.start(LabSpec(version="3.4")) as one:
        yield one


@pytest.fixture
async def backup(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("backups") / "backup.db"
    async with Writer(lab.endpoints[0]) as writer:
        path.write_bytes(await writer.snapshot())
    return path


async def judged(lab: Lab, backup: Path, release: Version = TO_35) -> UpgradeReport:
    settings = Settings(access=Access((lab.endpoints[0],)), backups=(backup,))
    report, _ = await upgrade(settings, release)
    return report


async def assert_found(lab, backup, release, wanted, *, exact):
    """Judge the cluster once it is ready. A busy machine may add findings that are no traps."""
    await lab.ready()
    found = levels(await judged(lab, backup, release))
    assert {name: found[name] for name in found if exact or name in {*TRAPS, *wanted}} == wanted


def levels(report: UpgradeReport) -> dict[str, Level]:
    return {check.id: check.level for check in report.checks}


async def asked(lab: Lab, method: str, path: str, **fields: str) -> int:
    """Send a request of etcd's plain HTTP; return its status."""
    url = lab.endpoints[0] + path
    async with aiohttp.request(method, url, data=fields or None) as answer:
        return answer.status


# --- the traps -----------------------------------------------------------------------------------


@asynccontextmanager
async def alarm(lab: Lab, backup: Path) -> AsyncIterator[None]:
    member = str(int(lab.members[0].member_id, 16))
    await lab.call("maintenance/alarm", action="ACTIVATE", memberID=member, alarm="NOSPACE")
    yield
    await lab.call("maintenance/alarm", action="DEACTIVATE", memberID=member, alarm="NOSPACE")


@asynccontextmanager
async def stopped_member(lab: Lab, backup: Path) -> AsyncIterator[None]:
    await lab.stop_member("m2")
    yield
    await lab.start_member("m2")
    await lab.ready()


@asynccontextmanager
async def learner(lab: Lab, backup: Path) -> AsyncIterator[None]:
    member = await lab.add_member(learner=True)
    yield
    await lab.remove_member(member.name)


@asynccontextmanager
async def removed_flag(lab: Lab, backup: Path) -> AsyncIterator[None]:
    lab.member("m3").with_flags("--debug")
    await lab.restart_member("m3")
    yield
    lab.member("m3").with_flags("--log-level=debug")
    await lab.restart_member("m3")


@asynccontextmanager
async def v2_data(lab: Lab, backup: Path) -> AsyncIterator[None]:
    for member in lab.members:
        member.with_flags("--enable-v2")
        await lab.restart_member(member.name)
    assert await asked(lab, "PUT", V2_KEY, value="x") == 201
    yield
    assert await asked(lab, "DELETE", "/v2/keys/old?recursive=true") == 200


@asynccontextmanager
async def old_backup(lab: Lab, backup: Path) -> AsyncIterator[None]:
    os.utime(backup, (time.time() - 7 * 86_400,) * 2)
    yield
    os.utime(backup)


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("trap", "check", "level"),
    [
        (alarm, "quota-exhausted", Level.CRITICAL),
        (stopped_member, "member-down", Level.CRITICAL),
        (learner, "learners", Level.WARNING),
        (removed_flag, "flags-refused", Level.CRITICAL),
        (old_backup, "backup", Level.CRITICAL),
        (v2_data, "v2-data", Level.WARNING),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
async def test_a_trap_is_named_until_its_steps_are_done(
    lab: Lab, backup: Path, trap: Trap, check: str, level: Level, exact
) -> None:
    async with trap(lab, backup):
        laid = await judged(lab, backup)

    assert levels(laid).get(check) is level
    assert next(c for c in laid.checks if c.id == check).steps
    await assert_found(lab, backup, TO_35, DEFECTS, exact=exact)


# --- the upgrade ---------------------------------------------------------------------------------


async def test_after_the_steps_the_upgrade_works(lab: Lab, backup: Path, exact) -> None:
    """What 3.4 wrote to the WAL for /health, 3.6 would refuse: it is named on 3.5 as well."""
    await assert_found(lab, backup, TO_35, DEFECTS, exact=exact)
    assert await asked(lab, "GET", "/health") == 200

    for member in lab.members:
        member.with_flags("--enable-v2")
        await lab.restart_member(member.name, version="3.5")

    assert (await judged(lab, backup)).summary == f"The cluster runs etcd {lab.version} already."
    refused = {"flags-refused": Level.CRITICAL, "v2-wal": Level.CRITICAL}  # --enable-v2
    patch = {"version-first": Level.CRITICAL if is_before("3.5.26", lab.version) else Level.WARNING}
    await assert_found(lab, backup, TO_36, refused | patch, exact=exact)

    # A Raft snapshot clears the WAL.
    for flags in (("--snapshot-count=1",), ()):
        for member in lab.members:
            member.with_flags(*flags)
            await lab.restart_member(member.name)
        for _ in range(5):
            await lab.call("kv/put", key="a2V5", value="dmFsdWU=")

    await assert_found(lab, backup, TO_36, patch, exact=exact)
